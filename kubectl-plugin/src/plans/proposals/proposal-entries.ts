import { posix } from 'node:path';
import { observationsOfRules } from '@runtime-enforcer/api/learning/learned-paths';
import { lookedUpInVolume } from '@runtime-enforcer/api/paths/dated-directory';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { findPattern } from '@runtime-enforcer/api/paths/path-pattern';
import type { RulesByContainer } from '@runtime-enforcer/api/resources/container-rules';
import { type Settings, splitSettings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { isShell } from '@runtime-enforcer/api/shell/known-programs';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { plugin } from '../../base/command.ts';
import { type Prose, prose } from '../../base/prose.ts';
import { parseExecutableArgument, parsePatternArgument } from '../../base/executable-argument.ts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import { objectAt, proposalOf, PROPOSALS, withReadStatus } from '../../cluster/objects.ts';
import { findUnused } from '../../cluster/proposal-workload.ts';
import { counted } from '../../output/named.ts';
import { changeWarnings, type EditedObject, editProposal, toRemoval } from '../../rules/rule-edits.ts';
import { type Plan, reporting, saying, type Shortfall, toWarnings } from '../plan.ts';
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

  const current = await get();
  const { changed, rules } = edit(current);
  const unlisted =
    verb === 'deny' ? describeUnlisted(proposalOf(current), container, entries, rules) : undefined;
  const notes = toWarnings([...changeWarnings(change, rules), ...(unlisted?.warnings ?? [])]);
  const findShortfall = () => Promise.resolve(unlisted?.shortfall);
  if (changed.size === 0) return { notes, steps: [saying(`${title} is unchanged.`)], findShortfall };
  const write = async () => await update((latest) => edit(latest).object);
  return {
    notes,
    steps: [{ write, ...reporting('Updated', 'update', `executables for ${title}`) }],
    findShortfall,
  };
}

/**
 * Describes the paths and patterns that `proposal deny` cannot remove, because they are not listed. That is only a
 * warning, unless the proposal seems to list the same program under another path.
 * @param after the rules of the proposal once the other entries have been removed
 */
function describeUnlisted(
  { metadata, spec, status }: WorkloadPolicyProposal,
  container: string,
  entries: Settings,
  after: RulesByContainer,
): { readonly warnings: readonly Prose[]; readonly shortfall: Shortfall | undefined } {
  const { rest } = splitSettings(entries, spec.rulesByContainer.get(container)?.executables);
  const remaining = after.get(container)?.executables.allowed ?? [];
  const deny = (paths: readonly ExecutablePath[]) =>
    plugin`proposal deny ${metadata.name} ${container} ${paths} -n ${metadata.namespace}`;
  const review = plugin`proposal review ${metadata.name} -n ${metadata.namespace}`;
  const cause = `was not removed, because the proposal does not list it for container ${container}.`;

  const warnings: Prose[] = [];
  const missed = new Map<ExecutablePath, ExecutablePath[]>();
  for (const path of rest.allowed ?? []) {
    // Learning records only resolved paths. So an observed path is no link, and an earlier command has removed it.
    const isObserved = status?.observations.some(
      (each) => each.containerName === container && each.executablePath === path,
    );
    const targets = isObserved === true ? [] : remaining.filter((listed) => mayLeadTo(path, listed));
    // If a pattern or another rule allows the path, `changeWarnings` already says what to do.
    const isExplained = [...changeWarnings(toRemoval(container, path), after)].length > 0;
    if (targets.length > 0) missed.set(path, targets);
    else if (!isExplained) warnings.push(prose`${path} ${cause} To see the listed programs: ${review}`);
  }
  for (const pattern of rest.allowedPatterns ?? []) {
    const text = `the pattern ${pattern} ${cause}`;
    const matched = remaining.filter((path) => findPattern([pattern], lookedUpInVolume(path).path));
    if (matched.length === 0) warnings.push(prose`${text} To see the listed programs: ${review}`);
    else warnings.push(prose`${text} To remove the listed paths that match the pattern: ${deny(matched)}`);
  }
  if (missed.size === 0) return { warnings, shortfall: undefined };
  const targets = [...new Set([...missed.values()].flat())];
  const problem = `the proposal does not list ${[...missed.keys()].join(', ')} for container ${container}, but still allows ${targets.join(', ')}`;
  const text = 'A proposal lists each program with all symbolic links resolved. To remove what it lists:';
  return {
    warnings,
    shortfall: { problem, details: [{ text, commands: [deny(targets)] }] },
  };
}

/** Returns whether `path` may be a link to the program `listed`: both have the same name, or `sh` leads to a shell. */
function mayLeadTo(path: string, listed: string): boolean {
  const name = posix.basename(path);
  return name === posix.basename(listed) || (name === 'sh' && isShell(listed));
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
