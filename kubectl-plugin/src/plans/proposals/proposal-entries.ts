import { observationsOfRules } from '@runtime-enforcer/api/learning/learned-paths';
import { lookedUpInVolume } from '@runtime-enforcer/api/paths/dated-directory';
import { findPattern } from '@runtime-enforcer/api/paths/path-pattern';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { parseExecutableArgument, parsePatternArgument } from '../../base/executable-argument.ts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import { objectAt, proposalOf, PROPOSALS, withReadStatus } from '../../cluster/objects.ts';
import { findUnused } from '../../cluster/proposal-workload.ts';
import { counted } from '../../output/named.ts';
import { changeWarnings, type EditedObject, editProposal, toRemoval } from '../../rules/rule-edits.ts';
import { type Plan, reporting, saying, toWarnings } from '../plan.ts';
import { clusterNow } from '../../base/cluster-clock.ts';

export interface ProposalEdit {
  readonly verb: 'allow' | 'deny';
  readonly name: string;
  readonly container: string;
  readonly entries: Settings;
}

/** Parses paths or patterns from the command line. Throws a UsageError if one is invalid. */
export function parseEntries(texts: readonly string[], kind: 'paths' | 'patterns'): Settings {
  return kind === 'patterns'
    ? { allowedPatterns: texts.map(parsePatternArgument) }
    : { allowed: texts.map(parseExecutableArgument) };
}

/**
 * Returns a plan to add paths or patterns to a container of a proposal, or to remove them. Adding a pattern also
 * removes the listed paths that it matches.
 */
export async function planProposalEdit(
  connection: Connection,
  { verb, name, container, entries }: ProposalEdit,
): Promise<Plan> {
  const { title, get, update } = objectAt(connection, PROPOSALS, name);
  const change = { verb, container, settings: entries };

  function edit(object: KubeObject): EditedObject {
    const allowed = proposalOf(object).spec.rulesByContainer.get(container)?.executables.allowed;
    if (allowed === undefined) throw new PluginError(`container ${quote(container)} not found in ${title}`);
    if (verb === 'deny') return editProposal(object, [change]);
    const matched = allowed.filter((path) =>
      findPattern(entries.allowedPatterns, lookedUpInVolume(path).path),
    );
    return editProposal(object, [{ verb: 'deny', container, settings: { allowed: matched } }, change]);
  }

  const { changed, rules } = edit(await get());
  const notes = toWarnings(changeWarnings(change, rules));
  if (changed.size === 0) return { notes, steps: [saying(`${title} is unchanged.`)] };
  const write = async () => await update((latest) => edit(latest).object);
  return { notes, steps: [{ write, ...reporting('Updated', 'update', `executables for ${title}`) }] };
}

/**
 * Returns a plan to remove the unused paths from a proposal, which are those that `proposal review --unused-for` marks.
 */
export async function planPruning(connection: Connection, name: string, unusedFor: string): Promise<Plan> {
  const { title, get, update } = objectAt(connection, PROPOSALS, name);
  const proposal = withReadStatus(proposalOf(await get()));
  const unused = await findUnused(connection, proposal, unusedFor, clusterNow());
  const changes = unused.map((each) => toRemoval(each.containerName, each.executablePath));
  const write = async () =>
    await update((object) => (changes.length === 0 ? undefined : editProposal(object, changes).object));
  const observations = observationsOfRules(proposal);
  const lines = unused.map(({ containerName, executablePath }) => {
    const images = observations.get(`${containerName} ${executablePath}`)?.images;
    return `${containerName}: ${executablePath}${images ? ` (${images.join(', ')})` : ''}`;
  });
  const what = `${counted(unused.length, 'path')} from ${title}`;
  return { steps: [{ write, ...reporting('Removed', 'remove', what) }, saying(...lines)] };
}
