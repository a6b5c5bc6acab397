// Collects the shells that a workload started, from a proposal or from a policy's violations. The plugin suggests
// exceptions for shells from this list.
import { toRecordedArgument } from '@runtime-enforcer/api/shell/redaction-mark';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import { FIRST_PROGRAM, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { isChanged } from '@runtime-enforcer/api/resources/file-state';
import type { ViolationAction, ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type {
  Observation,
  WorkloadPolicyProposal,
} from '@runtime-enforcer/api/resources/workload-policy-proposal';
import {
  type Call,
  handlersOf,
  isProgram,
  observationsOf,
  withoutPersonalCalls,
} from '@runtime-enforcer/api/learning/call-graph';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';

/**
 * If a shell is the caller of a program that ran within this time after the shell was started, the program is listed
 * among the `children` of that {@link ShellStart}.
 */
const CHILD_MS = 5_000;

/**
 * A group of execs in which one caller started the same shell or wrapper, with the same arguments if they were
 * recorded.
 */
export interface ShellStart extends RecordedExec {
  /** The violation's `action`, `monitor` or `protect`. It is absent if the shell is not known from a violation. */
  readonly action?: ViolationAction;
  readonly count: number;
  /** The time of the first start, in RFC 3339 format. */
  readonly firstSeen: string;
  readonly lastSeen: string;
  /** The programs that the shell was seen to start just after `firstSeen` or `lastSeen`. */
  readonly children: readonly string[];
}

type Times = Pick<ShellStart, 'firstSeen' | 'lastSeen'>;

/**
 * Returns the starts of shells and wrappers that learning saw in a container. Starts that only `kubectl exec` can have
 * caused are left out. So are those that the container runtime made itself, for the entrypoint, a probe or a hook.
 */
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
      // Choose which of the shell's children to show. If the shell command was recorded, the user can read the programs
      // in it. Then show only the children whose files the container wrote.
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

/**
 * Returns how often and when one caller ran each of its shell commands. Older agents did not count single commands. A
 * command from such an agent gets the count and the times of all starts of that shell.
 */
function samplesOf({ caller, outside, commands }: Call, shell: Observation): readonly Sample[] {
  const { count, firstSeen, lastSeen, shellStarts = [] } = shell;
  const own = outside === true ? [] : shellStarts.filter((each) => each.caller === caller);
  if (commands === undefined && own.length > 0) return own;
  const counted = new Set(own.map(({ command }) => command?.join('\0')));
  const uncounted = (commands ?? [undefined]).filter((command) => !counted.has(command?.join('\0')));
  return [...own, ...uncounted.map((command) => ({ command, count, firstSeen, lastSeen }))];
}

/**
 * Converts the violation of a shell to a {@link ShellStart}.
 * @param all the violations in which the programs that the shell started are looked up
 */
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

/**
 * Whether a program started just after a shell, so that the shell may have started it. Only the first and the last
 * start are recorded for each of the two, so only those times are compared.
 */
function follows(child: Times, shell: Times): boolean {
  const childTimes = [child.firstSeen, child.lastSeen].map((time) => Date.parse(time));
  return [shell.firstSeen, shell.lastSeen].some((time) =>
    childTimes.some((childMs) => childMs >= Date.parse(time) && childMs <= Date.parse(time) + CHILD_MS),
  );
}
