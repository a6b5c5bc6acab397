import { observationsOf } from '@runtime-enforcer/api/learning/call-graph';
import {
  CHOSEN_COMMANDS_ANNOTATION,
  type ChosenCommands,
  isApplicationCall,
  readChosenCommands,
} from '@runtime-enforcer/api/learning/chosen-commands';
import { MAX_SAMPLED_COMMAND_BYTES, MAX_SAMPLED_COMMANDS } from '@runtime-enforcer/api/resources/limits';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { plugin } from '../../base/command.ts';
import { prose } from '../../base/prose.ts';
import { PluginError, UsageError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import { objectAt, proposalOf, PROPOSALS, withReadStatus } from '../../cluster/objects.ts';
import { parseChange } from '../../rules/setting-text.ts';
import { type Plan, reporting } from '../plan.ts';

/** The most arguments that `--command` accepts. The longest form that learning records is `sh -c -- COMMAND`. */
const MAX_ARGUMENTS = 4;

/**
 * Parses the values of `--command`. Throws a UsageError if they exceed a limit, or if not exactly one path is given.
 */
export function parseChosenCommands(
  container: string,
  { allowed = [] }: Settings,
  texts: readonly string[],
): ChosenCommands {
  const [path] = allowed;
  if (path === undefined || allowed.length > 1)
    throw new UsageError('--command needs exactly one executable, and no pattern');
  const entries = texts.flatMap(
    (text) => parseChange(container, `allowedCommands+=${text}`).settings.allowedCommands ?? [],
  );
  const commands = entries.map(({ command }) => command);
  const isTooLong = (command: readonly string[]) =>
    command.length > MAX_ARGUMENTS || command.some((word) => word.length > MAX_SAMPLED_COMMAND_BYTES);
  if (
    commands.length > MAX_SAMPLED_COMMANDS ||
    commands.some(isTooLong) ||
    entries.some((each) => each.moreArguments)
  ) {
    throw new UsageError(
      `--command takes at most ${MAX_SAMPLED_COMMANDS} whole commands, each with at most ${MAX_ARGUMENTS} arguments of ${MAX_SAMPLED_COMMAND_BYTES} characters`,
    );
  }
  return { container, path, commands };
}

/**
 * Returns a plan to store in a proposal which commands the user wants to allow for one program. These commands take the
 * place of those that learning has recorded, or records later, for the application's calls of that program.
 */
export async function planChosenCommands(
  connection: Connection,
  name: string,
  choice: ChosenCommands,
): Promise<Plan> {
  const { container, path } = choice;
  const { title, namespace, get, update } = objectAt(connection, PROPOSALS, name);
  const learned = observationsOf(withReadStatus(proposalOf(await get())), container);
  if (
    !learned.some(
      ({ executablePath, callers }) => executablePath === path && callers?.some(isApplicationCall),
    )
  ) {
    throw new PluginError(
      `in ${title}, the application of container ${quote(container)} has not started ${path}`,
      prose`to see the caller of each program: ${plugin`proposal review ${name} -n ${namespace} -o wide`}`,
    );
  }
  function change(object: KubeObject): KubeObject {
    const others = readChosenCommands(proposalOf(object).metadata.annotations).filter(
      (each) => each.container !== container || each.path !== path,
    );
    const annotations = {
      ...object.metadata.annotations,
      [CHOSEN_COMMANDS_ANNOTATION]: JSON.stringify([...others, choice]),
    };
    return { ...object, metadata: { ...object.metadata, annotations } };
  }
  const write = async () => await update(change);
  return { steps: [{ write, ...reporting('Replaced', 'replace', `the commands of ${path} in ${title}`) }] };
}
