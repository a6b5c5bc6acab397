import { dangerOf, type Danger } from '../policy/dangerous-executables.ts';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { FULL_CONDITION, listedPaths, observationsOfRules, type LearnedPath } from './learned-paths.ts';
import type { Observation, WorkloadPolicyProposal } from '../resources/workload-policy-proposal.ts';
import { isWorldWritable } from '../paths/world-writable.ts';
import { findUndeclaredPrograms, handlersOf, observationsOf, withoutPersonalCalls } from './call-graph.ts';
import { containersOf } from './hook-command.ts';
import type { Writable } from '../base/writable.ts';

/**
 * The reasons why a reviewer should look at a learned path.
 * - `dangerous`: the program is useful to an attacker, as a shell, a compiler or a download tool is.
 * - `interactive`: it was only started from outside the container, as by `kubectl exec`, and no probe or hook names it.
 * - `writable`: it is in a world-writable directory.
 * - `once`: it ran only once.
 * - `oneNode`: it ran on one node, while other programs of the container ran on more.
 * - `noEvidence`: it has no observation.
 * - `unused`: it has not run recently (see `unusedPaths`).
 */
export type Concern = 'dangerous' | 'interactive' | 'writable' | 'once' | 'oneNode' | 'noEvidence' | 'unused';

/** Concerns that count as warnings; the others are informational. */
export const WARNINGS: ReadonlySet<Concern> = new Set(['dangerous', 'interactive', 'writable']);

export interface ReviewedPath {
  readonly containerName: string;
  readonly executablePath: ExecutablePath;
  readonly observation?: Observation;
  readonly danger?: Danger;
  readonly concerns: readonly Concern[];
}

export interface ProposalReview {
  /** The paths on the allow-lists of all containers, in the order in which they appear in the proposal. */
  readonly paths: readonly ReviewedPath[];
  /** How many paths have a concern that is a warning. */
  readonly warnings: number;
  /** Whether the proposal has reached a size limit, so that programs may be missing. */
  readonly full: boolean;
}

/** Returns each path of a proposal with its observation, and the reasons why a reviewer should look at it. */
export function reviewProposal(
  proposal: WorkloadPolicyProposal,
  unused: readonly LearnedPath[] = [],
): ProposalReview {
  const { spec, status } = proposal;
  const observations = observationsOfRules(proposal);
  const mostNodes = new Map<string, number>();
  for (const observation of status?.observations ?? []) {
    const { containerName, nodes } = observation;
    mostNodes.set(containerName, Math.max(mostNodes.get(containerName) ?? 0, nodes.length));
  }
  const paths = [...spec.rulesByContainer].flatMap(([containerName, { executables }]) =>
    listedPaths(executables).map((executablePath): ReviewedPath => {
      const observation = observations.get(`${containerName} ${executablePath}`);
      const danger = dangerOf(executablePath);
      const concerns: Concern[] = [];
      if (danger !== undefined) concerns.push('dangerous');
      if (isWorldWritable(executablePath)) concerns.push('writable');
      concerns.push(...evidenceConcerns(observation, mostNodes.get(containerName) ?? 0));
      if (
        unused.some((each) => each.containerName === containerName && each.executablePath === executablePath)
      )
        concerns.push('unused');
      const reviewed: Writable<ReviewedPath> = { containerName, executablePath, concerns };
      if (observation !== undefined) reviewed.observation = observation;
      if (danger !== undefined) reviewed.danger = danger;
      return reviewed;
    }),
  );
  return {
    paths,
    warnings: paths.filter(({ concerns }) => concerns.some((concern) => WARNINGS.has(concern))).length,
    full:
      status?.conditions.some(({ type, status: is }) => type === FULL_CONDITION && is === 'True') ?? false,
  };
}

/**
 * Returns, for each container, the allowed paths that seem to have been started only through `kubectl exec`. A path is
 * left out if a probe or a hook in `podSpec` may have started it, or if `podSpec` does not show all the probes and
 * hooks of its container.
 */
export function findSessionPaths(
  proposal: WorkloadPolicyProposal,
  podSpec: unknown,
): Map<string, ExecutablePath[]> {
  const found = new Map<string, ExecutablePath[]>();
  const declared = containersOf(podSpec);
  const { paths } = reviewProposal(proposal);
  for (const [container, own] of Map.groupBy(paths, ({ containerName }) => containerName)) {
    // Only the pod spec shows which probes a container has. The spec may be unknown, or lack a sidecar or a probe that a
    // webhook adds to the pods. Any exec that looks like `kubectl exec` may then have come from a probe.
    if (!declared.has(container) || findUndeclaredPrograms(proposal, container, podSpec).length > 0) continue;
    const handlers = handlersOf(proposal, container, podSpec);
    const calls = observationsOf(proposal, container).flatMap(({ executablePath: path, callers = [] }) =>
      callers.map((each) => ({ ...each, path })),
    );
    const needed = new Set(withoutPersonalCalls(calls, handlers).map(({ path }) => path));
    const isPersonal = ({ executablePath, observation, concerns }: ReviewedPath) =>
      concerns.includes('interactive') &&
      proposal.spec.rulesByContainer.get(container)?.executables.allowed.includes(executablePath) === true &&
      (handlers.commands.length === 0 || (observation?.callers !== undefined && !needed.has(executablePath)));
    const personal = own.filter(isPersonal).map(({ executablePath }) => executablePath);
    if (personal.length > 0) found.set(container, personal);
  }
  return found;
}

/**
 * Returns the reasons to review a path that follow from how often, where and how it ran.
 * @param mostNodes the largest number of nodes on which any path of the container ran
 */
function evidenceConcerns(observation: Observation | undefined, mostNodes: number): Concern[] {
  if (observation === undefined) return ['noEvidence'];
  const { origins, count, nodes } = observation;
  const concerns: Concern[] = [];
  if (origins.length > 0 && origins.every((origin) => origin === 'exec')) concerns.push('interactive');
  if (count === 1) concerns.push('once');
  if (nodes.length === 1 && mostNodes > 1) concerns.push('oneNode');
  return concerns;
}
