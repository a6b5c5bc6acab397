import { compareText } from '../base/text-order.ts';
import { isMemoryFile, loadsOf } from './learned-files.ts';
import { isChanged, toFileFacts } from '../resources/file-state.ts';
import { toRecordedArgument } from '../shell/redaction-mark.ts';
import { RUNTIME } from '../resources/exec-origin.ts';
import { commandsStarting, handlersOf, observationsOf } from './call-graph.ts';
import { UNKNOWN_CALLER } from './callers.ts';
import { withLearnedCommands } from './learned-commands.ts';
import { listedPaths, observationsOfRules, pathKey } from './learned-paths.ts';
import { type Decision, isCovered } from '../policy/matcher.ts';
import { hasConditions } from '../resources/rule-settings.ts';
import {
  decideRecorded,
  toCallFacts,
  toRecordedCall,
  type RecordedCall,
  type RecordedExec,
} from '../policy/recorded-exec.ts';
import type { ViolationRecord } from '../resources/violation.ts';
import type { Observation, WorkloadPolicyProposal } from '../resources/workload-policy-proposal.ts';
import { rulesForRecord, type EffectiveRules, type WrittenRules } from '../policy/effective-rules.ts';
import { type RecordedContainer, subjectOf } from '../policy/exceptions/exceptions.ts';
import type { Writable } from '../base/writable.ts';

/** A recorded exec with the number of times that it occurred. Its workload and image decide which exceptions apply. */
export interface CountedExec extends RecordedExec, RecordedContainer {
  readonly occurrences: number;
  /**
   * The distinct combinations of caller and arguments with which the program was started. They are not counted
   * separately. So if one combination violates the policy, all `occurrences` count as violations.
   */
  readonly calls?: readonly RecordedCall[];
}

/**
 * A recorded exec, and whether the policy would allow it. The exec's workload is set only if an exception for a
 * workload applies to it. Its image is set only if an exception for an image applies.
 */
export interface SimulatedExec extends CountedExec {
  readonly decision: Decision;
}

export interface Simulation {
  /** The distinct execs. Violations come first, and the rest of the order is by container and path. */
  readonly execs: readonly SimulatedExec[];
}

/**
 * Decides whether a policy would allow each recorded exec at the time `nowMs`. Execs are merged into one result if they
 * differ only in the fields that {@link withDecidingFacts} removes, such as the pod's name.
 */
export function simulate(policy: WrittenRules, recorded: Iterable<CountedExec>, nowMs: number): Simulation {
  const rulesBySubject = new Map<string, EffectiveRules>();
  const merged = new Map<string, SimulatedExec>();
  for (const { calls = [], ...counted } of recorded) {
    const subject = JSON.stringify(subjectOf(counted, nowMs));
    const rules = rulesBySubject.getOrInsertComputed(subject, () => rulesForRecord(policy, counted, nowMs));
    const call = calls.find((each) => decideRecorded(rules, { ...counted, ...each }).outcome === 'violation');
    const exec = withDecidingFacts({ ...counted, ...(call ?? calls[0]) }, rules);
    const key = JSON.stringify([
      [exec.containerName, exec.workloadKind, exec.workloadName, exec.image],
      exec.executablePath,
      exec.reason,
      exec.foreignRoot,
      toFileFacts(exec),
      toCallFacts(exec),
    ]);
    const known = merged.get(key);
    if (known === undefined) merged.set(key, { ...exec, decision: decideRecorded(rules, exec) });
    else merged.set(key, add(known, exec));
  }
  return { execs: [...merged.values()].toSorted(byOutcomeAndName) };
}

/**
 * Removes the pod's name from an exec. Also removes the caller, arguments, origin, workload and image if the given
 * rules do not depend on them. Execs that differ only in those fields then become equal, and can be merged.
 */
function withDecidingFacts(given: CountedExec, { executables, exceptions }: EffectiveRules): CountedExec {
  const { podName: _podName, ...exec } = given;
  if (!hasConditions(executables)) {
    delete exec.caller;
    delete exec.callerChanged;
    delete exec.arguments;
    delete exec.argumentsTruncated;
    delete exec.origin;
  }
  if (exceptions.every(({ workload }) => workload === undefined)) {
    delete exec.workloadKind;
    delete exec.workloadName;
  }
  if (exceptions.every(({ image }) => image === undefined)) delete exec.image;
  return exec;
}

export function execsOfViolations(violations: readonly ViolationRecord[]): CountedExec[] {
  return violations.map((record) => {
    const { containerName, executablePath, occurrences } = record;
    const exec: Writable<CountedExec> = { containerName, executablePath, occurrences };
    if (record.reason !== undefined) exec.reason = record.reason;
    if (record.foreignRoot === true) exec.foreignRoot = true;
    // Copy these two fields even if a newer release wrote values that this one does not know. If they were dropped, the
    // exec would look like an ordinary program, and could get the wrong decision.
    if (record.fileState !== undefined) exec.fileState = record.fileState;
    if (record.loadedAs !== undefined) exec.loadedAs = record.loadedAs;
    return { ...exec, ...toFileFacts(record), ...toRecordedCall(record), ...toRecordScope(record) };
  });
}

type Place = Omit<RecordedContainer, 'containerName'>;

/**
 * Returns the fields of a record that decide which exceptions apply: its workload, pod name and image. The pod's name
 * is included because an exception can also match a workload name that is derived from it.
 */
export function toRecordScope({ podName, workloadKind, workloadName, image }: Place): Place {
  const place: Writable<Place> = {};
  if (workloadKind && workloadName) {
    place.workloadKind = workloadKind;
    place.workloadName = workloadName;
    if (podName) place.podName = podName;
  }
  if (image) place.image = image;
  return place;
}

/**
 * Returns the execs that a proposal has learned, as input for {@link simulate}. If a path on the allow-list has no
 * observation, it counts as one exec. The commands of probes and hooks are taken from `podSpec`.
 */
export function execsOfProposal(proposal: WorkloadPolicyProposal, podSpec?: unknown): CountedExec[] {
  const observations = observationsOfRules(proposal);
  const listed = [...proposal.spec.rulesByContainer].flatMap(([containerName, { executables }]) =>
    listedPaths(executables).map((executablePath) => {
      const observation = observations.get(`${containerName} ${executablePath}`);
      const calls = observation && callsOf(observation, proposal, podSpec);
      return {
        containerName,
        executablePath,
        occurrences: observation?.count ?? 1,
        ...toFileFacts(observation ?? {}),
        ...calls,
      };
    }),
  );
  const others = (proposal.status?.observations ?? []).flatMap((observation): CountedExec[] => {
    const { containerName, executablePath, count: occurrences, foreignRoot } = observation;
    const exec = {
      containerName,
      executablePath,
      occurrences,
      ...toFileFacts(observation),
      ...callsOf(observation, proposal, podSpec),
    };
    if (foreignRoot === true) return [{ ...exec, reason: 'ForeignMount', foreignRoot }];
    const rules = proposal.spec.rulesByContainer.get(containerName)?.executables;
    return !observations.has(pathKey(observation)) && isCovered(rules, executablePath) ? [exec] : [];
  });
  const loaded = [...proposal.spec.rulesByContainer.keys()].flatMap((containerName) =>
    (loadsOf(observationsOf(proposal, containerName)).files ?? []).map((file): CountedExec => {
      const exec = { containerName, executablePath: file.path, occurrences: 1, ...toFileFacts(file) };
      return isMemoryFile(file) ? { ...exec, reason: 'Memfd' } : exec;
    }),
  );
  return [...listed, ...others, ...loaded];
}

function callsOf(
  observation: Observation,
  proposal: WorkloadPolicyProposal,
  podSpec: unknown,
): Pick<CountedExec, 'calls'> {
  const { containerName, executablePath: path } = observation;
  const { callers } = withLearnedCommands(observation);
  const calls = callers?.flatMap(({ caller, commands = [] }): RecordedCall[] => {
    if (caller === UNKNOWN_CALLER) return [{}];
    const declared =
      caller === RUNTIME ? commandsStarting(path, handlersOf(proposal, containerName, podSpec), [path]) : [];
    const known = declared.length > 0 ? declared : commands;
    const isChangedCaller = observationsOf(proposal, containerName).some(
      ({ executablePath, fileState }) => executablePath === caller && isChanged(fileState),
    );
    const call: RecordedCall = isChangedCaller ? { caller, callerChanged: true } : { caller };
    return known.length === 0
      ? [call]
      : known.map((each) => ({ ...call, arguments: each.map((argument) => toRecordedArgument(argument)) }));
  });
  return calls === undefined ? {} : { calls };
}

function add(known: SimulatedExec, repeat: CountedExec): SimulatedExec {
  const occurrences = Math.min(known.occurrences + repeat.occurrences, Number.MAX_SAFE_INTEGER);
  return { ...known, occurrences };
}

function byOutcomeAndName(one: SimulatedExec, other: SimulatedExec): number {
  const rank = ({ decision }: SimulatedExec) => (decision.outcome === 'violation' ? 0 : 1);
  return (
    rank(one) - rank(other) ||
    compareText(one.containerName, other.containerName) ||
    compareText(one.executablePath, other.executablePath)
  );
}
