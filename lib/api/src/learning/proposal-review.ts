import { dangerOf, type Danger } from '../policy/dangerous-executables.ts';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { FULL_CONDITION, listedPaths, observationsOfRules, type LearnedPath } from './learned-paths.ts';
import type { Observation, WorkloadPolicyProposal } from '../resources/workload-policy-proposal.ts';
import { isWorldWritable } from '../paths/world-writable.ts';

/**
 * Reasons to review a path. `dangerous`: can run or create anything. `interactive`: only started from outside, as by
 * `kubectl exec`. `writable`: in a world-writable directory. `once`: seen once. `oneNode`: other paths of the container ran
 * on more nodes. `noEvidence`: has no observation. `unused`: see `unusedPaths`.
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
  /** In the order of the rules. */
  readonly paths: readonly ReviewedPath[];
  /** How many paths have a concern that is a warning. */
  readonly warnings: number;
  /** Learning reached a limit. */
  readonly full: boolean;
}

/** Evaluates the observations of each path in a proposal. */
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
      const elsewhere = (mostNodes.get(containerName) ?? 0) > 1;
      const concerns: Concern[] = [
        ...(danger === undefined ? [] : (['dangerous'] as const)),
        ...(isWorldWritable(executablePath) ? (['writable'] as const) : []),
        ...evidenceConcerns(observation, elsewhere),
      ];
      if (
        unused.some((each) => each.containerName === containerName && each.executablePath === executablePath)
      )
        concerns.push('unused');
      return {
        containerName,
        executablePath,
        concerns,
        ...(observation && { observation }),
        ...(danger && { danger }),
      };
    }),
  );
  return {
    paths,
    warnings: paths.filter(({ concerns }) => concerns.some((concern) => WARNINGS.has(concern))).length,
    full:
      status?.conditions.some(({ type, status: is }) => type === FULL_CONDITION && is === 'True') ?? false,
  };
}

function evidenceConcerns(observation: Observation | undefined, elsewhere: boolean): Concern[] {
  if (observation === undefined) return ['noEvidence'];
  const { origins, count, nodes } = observation;
  return [
    ...(origins.length > 0 && origins.every((origin) => origin === 'exec') ? (['interactive'] as const) : []),
    ...(count === 1 ? (['once'] as const) : []),
    ...(nodes.length === 1 && elsewhere ? (['oneNode'] as const) : []),
  ];
}
