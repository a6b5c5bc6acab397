import type { RunCommand } from '../cluster/command-context.ts';
import { proposalName } from '../cluster/resource-names.ts';
import { createWriteCommand, EDITING } from '../plans/apply-plan.ts';
import { parseChosenCommands, planChosenCommands } from '../plans/proposals/proposal-commands.ts';
import { parseEntries } from '../plans/proposals/proposal-entries.ts';
import { createProposalCommand } from './entries.ts';

const chooseCommands = createWriteCommand(
  EDITING,
  async ({ connect }, [operand = '', container = '', ...texts], options) => {
    const entries = parseEntries(texts, options.flag('pattern') ? 'patterns' : 'paths');
    const choice = parseChosenCommands(container, entries, options.texts('command'));
    return await planChosenCommands(await connect(), proposalName(operand), choice);
  },
);

/**
 * Implements `proposal allow`, which adds programs to a proposal. With `--command`, it instead replaces the commands
 * (lists of arguments) that learning has recorded for one program.
 */
export const allowInProposal: RunCommand = async (context, operands, options) => {
  const run = options.texts('command').length > 0 ? chooseCommands : createProposalCommand('allow');
  return await run(context, operands, options);
};
