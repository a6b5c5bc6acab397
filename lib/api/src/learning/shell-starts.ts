// The evidence for an offer of shell exceptions: from a proposal, or from the violations of a policy.
import { toRecordedArgument } from '../shell/redaction-mark.ts';
import { hasShellName } from '../shell/known-programs.ts';
import { FIRST_PROGRAM, RUNTIME } from '../resources/exec-origin.ts';
import { isChanged } from '../resources/file-state.ts';
import type { ViolationAction, ViolationRecord } from '../resources/violation.ts';
import type { Observation, WorkloadPolicyProposal } from '../resources/workload-policy-proposal.ts';
import { type Call, handlersOf, isProgram, observationsOf, withoutPersonalCalls } from './call-graph.ts';
import type { Writable } from '../base/writable.ts';
import type { RecordedExec } from '../policy/recorded-exec.ts';

/** A program that starts within this time after a shell counts as started by it. */
const CHILD_MS = 5_000;

/** The starts of a shell or a wrapper by one caller, with the same arguments if those were recorded. */
export interface ShellStart extends RecordedExec {
  /** Of a violation. */
  readonly action?: ViolationAction;
  readonly count: number;
  /** RFC 3339. */
  readonly firstSeen: string;
  readonly lastSeen: string;
  /** The programs that the shell was seen to start at that time. */
  readonly children: readonly string[];
}

type Times = Pick<ShellStart, 'firstSeen' | 'lastSeen'>;

/** The shells and wrappers that learning saw in a container. A person's `kubectl exec` does not count. */
export function findLearnedStarts(
  proposal: WorkloadPolicyProposal,
  container: string,
  podSpec: unknown,
): ShellStart[] {
  const observations = observationsOf(proposal, container);
  const observed = observations.flatMap(({ executablePath: path, callers = [] }) =>
    callers.map((each) => ({ ...each, path })),
  );
  const starts: ShellStart[] = [];
  for (const call of withoutPersonalCalls(observed, handlersOf(proposal, container, podSpec))) {
    const { path, caller, outside } = call;
    const shell = observations.find(({ executablePath }) => executablePath === path);
    if (!shell || !hasShellName(path, 'restricted') || caller === FIRST_PROGRAM || caller === RUNTIME)
      continue;
    const children = observations.filter(({ callers }) =>
      callers?.some((each) => each.caller === path && each.outside === outside),
    );
    for (const { command, count, firstSeen, lastSeen } of samplesOf(call, shell)) {
      // A text already names its programs, so only the files that those programs have written are added.
      const shown = children.filter(({ fileState }) => command === undefined || isChanged(fileState));
      const exec: Writable<RecordedExec> = {
        containerName: container,
        executablePath: path,
        fileState: 'Image',
      };
      if (isProgram(caller)) exec.caller = caller;
      if (outside === true) exec.origin = 'exec';
      if (command !== undefined) exec.arguments = command.map((each) => toRecordedArgument(each));
      else if (call.commands !== undefined) exec.argumentsTruncated = true;
      starts.push({
        ...exec,
        count,
        firstSeen,
        lastSeen,
        children: shown
          .filter((child) => follows(child, { firstSeen, lastSeen }))
          .map(({ executablePath }) => executablePath),
      });
    }
  }
  return starts;
}

interface Sample extends Times {
  readonly command?: readonly string[] | undefined;
  readonly count: number;
}

/** An earlier agent has counted only the shell, whatever its caller and text. */
function samplesOf({ caller, outside, commands }: Call, shell: Observation): readonly Sample[] {
  const { count, firstSeen, lastSeen, shellStarts = [] } = shell;
  const own = outside === true ? [] : shellStarts.filter((each) => each.caller === caller);
  if (commands === undefined && own.length > 0) return own;
  const counted = new Set(own.map(({ command }) => command?.join('\0')));
  const uncounted = (commands ?? [undefined]).filter((command) => !counted.has(command?.join('\0')));
  return [...own, ...uncounted.map((command) => ({ command, count, firstSeen, lastSeen }))];
}

/** @param all the violations of the policy, among which are the programs that the shell started */
export function toReportedStart(record: ViolationRecord, all: readonly ViolationRecord[]): ShellStart {
  const times = timesOf(record);
  const children = all.filter(
    (each) =>
      each.podName === record.podName &&
      each.containerName === record.containerName &&
      each.caller === record.executablePath &&
      follows(timesOf(each), times),
  );
  return {
    ...record,
    ...times,
    count: record.occurrences,
    children: children.map(({ executablePath }) => executablePath),
  };
}

function timesOf(record: ViolationRecord): Times {
  return { firstSeen: record.firstObservedTimestamp, lastSeen: record.lastObservedTimestamp };
}

/** Only the first and the last time of each are known. */
function follows(child: Times, shell: Times): boolean {
  const childTimes = [child.firstSeen, child.lastSeen].map((time) => Date.parse(time));
  return [shell.firstSeen, shell.lastSeen].some((time) =>
    childTimes.some((childMs) => childMs >= Date.parse(time) && childMs <= Date.parse(time) + CHILD_MS),
  );
}
