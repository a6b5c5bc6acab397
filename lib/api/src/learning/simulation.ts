import { parseExecutablePath, type ExecutableKind } from '../paths/executable-path.ts';
import { toFileFacts, type FileFacts } from '../resources/file-state.ts';
import { observationsOfRules, observationKey } from './learned-paths.ts';
import { type Decision, decidePath, isCovered } from '../policy/matcher.ts';
import { type ViolationReason, type ViolationRecord, isHostFile } from '../resources/violation.ts';
import type { WorkloadPolicySpec } from '../resources/workload-policy.ts';
import type { WorkloadPolicyProposal } from '../resources/workload-policy-proposal.ts';

export interface RecordedExec extends FileFacts {
  readonly containerName: string;
  /** Display text, also for paths that cannot be allowed, such as a deleted file. */
  readonly executablePath: string;
  readonly occurrences: number;
  /** The reason, if it was a violation. Some reasons do not depend on the allow-list. */
  readonly reason?: ViolationReason;
  readonly foreignRoot?: boolean;
}

export interface SimulatedExec extends RecordedExec {
  readonly decision: Decision;
}

export interface Simulation {
  /** Violations first, then by container and path. */
  readonly execs: readonly SimulatedExec[];
  /** Distinct execs, and how often they happened. */
  readonly passing: { readonly execs: number; readonly occurrences: number };
  readonly violating: { readonly execs: number; readonly occurrences: number };
}

/** Reasons that do not depend on the allow-list. */
const UNLISTABLE_REASONS: ReadonlySet<ViolationReason> = new Set([
  'Unresolved',
  'TooLong',
  'Unlinked',
  'Memfd',
  'ForeignMount',
  'NoScratch',
]);

const KIND_BY_REASON: Partial<Record<ViolationReason, ExecutableKind>> = {
  Memfd: 'memfd',
  Unlinked: 'deleted',
  ForeignMount: 'foreignMount',
};

/** Evaluates recorded execs against a policy, merging equal ones. */
export function simulate(
  policy: Pick<WorkloadPolicySpec, 'mode' | 'unlistedContainers' | 'rulesByContainer' | 'defaultRules'>,
  recorded: Iterable<RecordedExec>,
): Simulation {
  const merged = new Map<string, RecordedExec>();
  for (const exec of recorded) {
    const key = JSON.stringify([
      exec.containerName,
      exec.executablePath,
      exec.reason,
      exec.foreignRoot,
      toFileFacts(exec),
    ]);
    const known = merged.get(key);
    merged.set(key, known === undefined ? exec : add(known, exec));
  }
  const execs = [...merged.values()]
    .map((exec): SimulatedExec => ({ ...exec, decision: decideRecorded(policy, exec) }))
    .toSorted(byOutcomeAndName);
  const total = (wanted: boolean) => {
    const counted = execs.filter(({ decision }) => (decision.outcome === 'violation') === wanted);
    return {
      execs: counted.length,
      occurrences: counted.reduce((sum, { occurrences }) => sum + occurrences, 0),
    };
  };
  return { execs, passing: total(false), violating: total(true) };
}

export function execsOfViolations(violations: readonly ViolationRecord[]): RecordedExec[] {
  return violations.map(({ containerName, executablePath, occurrences, reason, foreignRoot, ...record }) => ({
    containerName,
    executablePath,
    occurrences,
    ...(reason !== undefined && { reason }),
    ...(foreignRoot === true && { foreignRoot }),
    ...toFileFacts(record),
  }));
}

/** The execs of a proposal; a path without an observation counts once. */
export function execsOfProposal(proposal: WorkloadPolicyProposal): RecordedExec[] {
  const observations = observationsOfRules(proposal);
  const listed = [...proposal.spec.rulesByContainer].flatMap(([containerName, { executables }]) =>
    executables.allowed.map((executablePath) => ({
      containerName,
      executablePath,
      occurrences: observations.get(`${containerName} ${executablePath}`)?.count ?? 1,
    })),
  );
  const others = (proposal.status?.observations ?? []).flatMap((observation): RecordedExec[] => {
    const { containerName, executablePath, count: occurrences, foreignRoot } = observation;
    const exec = { containerName, executablePath, occurrences };
    if (foreignRoot === true) return [{ ...exec, reason: 'ForeignMount', foreignRoot }];
    const rules = proposal.spec.rulesByContainer.get(containerName)?.executables;
    return !observations.has(observationKey(observation)) && isCovered(rules, executablePath) ? [exec] : [];
  });
  return [...listed, ...others];
}

/** A file whose state was not recorded counts as unchanged. */
export function decideRecorded(policy: Parameters<typeof simulate>[0], exec: RecordedExec): Decision {
  const { containerName: container, executablePath, reason } = exec;
  const name = executablePath.replace(/ \(deleted\)$/, '');
  const kind = (reason && KIND_BY_REASON[reason]) ?? (name === executablePath ? 'file' : 'deleted');
  const path = parseExecutablePath(name);
  const isUnlistable = reason !== undefined && UNLISTABLE_REASONS.has(reason);
  // Even without a valid path, the matcher decides whether the container is restricted.
  const hasPath = path.ok && (!isUnlistable || kind === 'deleted' || kind === 'foreignMount');
  const decision = decidePath(policy, container, hasPath ? path.value : undefined, {
    ...(reason === 'Changed' && { fileState: 'Modified' }),
    ...toFileFacts(exec),
    kind,
    mountNamespace: reason === 'OtherMountNamespace' ? 'other' : 'own',
    foreignRoot: isHostFile(exec),
  });
  return decision.outcome === 'violation' && isUnlistable && decision.reason !== 'Denied'
    ? { ...decision, reason }
    : decision;
}

function add(known: RecordedExec, repeat: RecordedExec): RecordedExec {
  const occurrences = Math.min(known.occurrences + repeat.occurrences, Number.MAX_SAFE_INTEGER);
  return { ...known, occurrences };
}

function byOutcomeAndName(one: SimulatedExec, other: SimulatedExec): number {
  const rank = ({ decision }: SimulatedExec) => (decision.outcome === 'violation' ? 0 : 1);
  return (
    rank(one) - rank(other) ||
    compare(one.containerName, other.containerName) ||
    compare(one.executablePath, other.executablePath)
  );
}

function compare(one: string, other: string): number {
  if (one === other) return 0;
  return one < other ? -1 : 1;
}
