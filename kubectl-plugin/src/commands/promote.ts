import { quote } from '@runtime-enforcer/api/schema/field-error';
import { UsageError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import { ClusterReader } from '../cluster/cluster-reader.ts';
import { type CommandOptions, modeOf } from '../cluster/command-context.ts';
import { listObjects, proposalOf, PROPOSALS } from '../cluster/objects.ts';
import { policyName, proposalName } from '../cluster/resource-names.ts';
import { createWriteCommand, PROMOTING, isConfirmed } from '../plans/apply-plan.ts';
import { planPromotion, type Promotion } from '../plans/proposals/promotion.ts';
import { compareWithDraft } from '../plans/proposals/proposal-draft.ts';
import { planAmendments } from '../plans/proposals/amendments.ts';

/** Parses the options that `promote` and `export --proposals` share, such as `--mode` and `--restrict`. */
export function readPromotion(terminal: Terminal, options: CommandOptions): Omit<Promotion, 'name'> {
  const newName = options.text('name');
  return {
    mode: modeOf(options),
    restricts: options.flag('restrict'),
    deniesDrift: options.flag('deny-drift'),
    policyName: newName === undefined ? undefined : policyName(newName),
    addsDraft: options.flag('add-draft'),
    insists: isConfirmed(options),
    async amend(object, podSpec) {
      const drafted = await compareWithDraft(terminal, proposalOf(object), podSpec, options);
      return planAmendments(object, podSpec, options, drafted);
    },
  };
}

export const promote = createWriteCommand(PROMOTING, async ({ terminal, connect }, operands, options) => {
  const selector = options.text('selector');
  const promotion = readPromotion(terminal, options);
  if ([operands.length > 0, options.flag('all'), selector !== undefined].filter(Boolean).length !== 1)
    throw new UsageError(
      'select the proposals in exactly one way: by their names, with --all, or with -l SELECTOR',
    );
  if (promotion.policyName !== undefined && operands.length !== 1)
    throw new UsageError('--name requires exactly one proposal');
  const wanted = [...new Set(operands.map(proposalName))];
  const connection = await connect();
  const { client, namespace } = connection;
  // The connection's own reader forgets its lists at each write, so each proposal would list all policies again.
  const reader = new ClusterReader(client);
  const listed = wanted.length > 0 ? [] : await listObjects(reader, PROPOSALS, namespace, selector);
  const parts = [...wanted, ...listed.map(({ metadata }) => metadata.name)].map(
    (name) => async () => await planPromotion({ ...connection, reader }, { ...promotion, name }),
  );
  if (parts.length > 1) return { parts };
  return (await parts[0]?.()) ?? { notes: [`No proposals found in namespace ${quote(namespace)}.`] };
});
