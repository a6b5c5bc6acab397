// Decides what a known exec is to its workload: the entrypoint of a container, a `kubectl exec`, or anything else.
import { isDeepStrictEqual } from 'node:util';
import { hookCommands, containersOf, isProgramOf } from '@runtime-enforcer/api/learning/hook-command';
import { listablePath, mayBeDropped, type RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import { FIRST_PROGRAM, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { type ViolationRecord, violationVariant } from '@runtime-enforcer/api/resources/violation';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import { attributeExec } from '@runtime-enforcer/api/status/violations/exec-attribution';
import type { Pod } from '../base/kube-types.ts';
import { oncePerObject } from '../base/memoize.ts';
import type { Namespace } from '../model/namespace.ts';
import type { Workload } from '../model/workload.ts';
import type { KnownExec } from './known-execs.ts';
import { kernelPaths } from '../model/pod-volumes.ts';
import { findCommand } from '../model/spec-starts.ts';
import { handlerCommandsOf } from '@runtime-enforcer/api/resources/handler-commands';

/**
 * Returns the containers that have an exec probe or hook, or that share their process namespace. In these containers,
 * an exec that is recorded as coming from outside is not necessarily a `kubectl exec`.
 */
export const findEntered = oncePerObject(({ allSpecs }: Workload): ReadonlySet<string> => {
  const entered = new Set<string>();
  for (const { spec } of allSpecs) {
    const sharesProcesses = spec?.shareProcessNamespace === true || spec?.hostPID === true;
    for (const [container, programs] of hookCommands(spec))
      if (sharesProcesses || programs.length > 0) entered.add(container);
  }
  return entered;
});

/** A container cannot start without its `entrypoint`. A `session` is an exec that came from `kubectl exec`. */
export type ExecRole = 'entrypoint' | 'session' | 'application';

/** What the pods that have started since show about a known exec. */
export interface Sequel {
  /** Whether the user has acknowledged the exec, and a new image or a later pod has not repeated it. */
  readonly isOutdated: boolean;
  /** Whether a pod has started under rules that forbid the exec. If it is the entrypoint, a violation then says so. */
  readonly hasMonitoredStart: () => boolean;
}

export function findRole(
  namespace: Namespace,
  workload: Workload,
  known: KnownExec,
  sequel: Sequel,
): ExecRole {
  const { exec } = known;
  if (isEntrypoint(namespace, workload, known, sequel)) return 'entrypoint';
  const isEnteredOnlyBySessions = !findEntered(workload).has(exec.containerName);
  const isSession = attributeExec(exec, { isEnteredOnlyBySessions }) === 'session';
  return isSession && !isNamedByHook(workload, exec) ? 'session' : 'application';
}

function isEntrypoint(namespace: Namespace, workload: Workload, known: KnownExec, sequel: Sequel): boolean {
  const { exec } = known;
  const isCommand = ({ spec }: Pod): boolean =>
    kernelPaths(findCommand(spec, exec.containerName) ?? '').includes(exec.executablePath);
  if (known.source === 'violation') {
    if (exec.caller !== FIRST_PROGRAM) return false;
    if (!workload.isActive) return namespace.areWorkloadsHidden && workload.allSpecs.length === 0;
    return (
      startsAgain(workload, exec.containerName) && (!sequel.isOutdated || workload.specs.some(isCommand))
    );
  }
  if (!workload.isActive || !startsAgain(workload, exec.containerName)) return false;
  if (known.source === 'entrypoint') return true;
  if (known.source === 'learning')
    return known.isFirstProgram === true && !sequel.isOutdated && !sequel.hasMonitoredStart();
  if (known.source !== 'spec' || exec.loadedAs !== 'Program' || !workload.specs.some(isCommand)) return false;
  // The command can be a symbolic link to a file that the policy allows. A monitored start of this command shows that.
  return !workload.allPods.every(isCommand) || !sequel.hasMonitoredStart();
}

/** Whether the workload still has this container. A container of `kubectl debug` never starts again, and does not count. */
export function startsAgain({ specs }: Workload, container: string): boolean {
  return specs.some(({ spec }) => containersOf(spec).has(container));
}

/** Whether an exec came from outside the container, and is one that a probe or a lifecycle hook of the workload makes. */
export function isNamedByHook({ specs }: Workload, exec: RecordedExec): boolean {
  const { containerName, executablePath, origin, reason, fileState = 'Image' } = exec;
  if (origin !== 'exec' && origin !== 'probe') return false;
  const path = listablePath(exec);
  // A name such as `sh` can lead to a file of the image through a symbolic link, but hardly to a downloaded file.
  const isNamed = (name: string): boolean =>
    kernelPaths(name).includes(executablePath) ||
    (fileState === 'Image' && path !== undefined && isProgramOf(name, path));
  return specs.some(({ spec }) => {
    // With this reason only the arguments are forbidden, and a user may have run the probe's program with others.
    if (reason !== 'Command')
      return (
        hooksOf(spec ?? {})
          .get(containerName)
          ?.some(isNamed) === true
      );
    const commands = handlerCommandsOf(containersOf(spec).get(containerName));
    return commands.values().some((each) => isDeepStrictEqual(each, exec.arguments));
  });
}

const hooksOf = oncePerObject((spec: object) => hookCommands(spec));

/** Whether a violation is certain to be a shell that a user started with `kubectl exec`, and no need of the workload. */
export function isSessionShell(namespace: Namespace, record: ViolationRecord): boolean {
  const { executablePath, containerName, origin, caller } = record;
  const workload = namespace.workloadOfRecord(record);
  if (namespace.areWorkloadsHidden || origin !== 'exec' || mayBeDropped(record)) return false;
  // Such a record counts all callers together, and names only the latest. The application may have been an earlier one.
  if (record.occurrences > 1 && violationVariant(record).length === 0) return false;
  if (!hasShellName(executablePath, 'restricted') || isNamedByHook(workload, record)) return false;
  // The runtime starts only probes, hooks and the command of `kubectl exec`. With the reason `Command` and without its
  // arguments, the shell may still be that of a probe.
  const isEnteredOnlyBySessions = !findEntered(workload).has(containerName);
  const mayBeProbe =
    isNamedByHook(workload, { ...record, reason: 'Unlisted' }) && record.arguments === undefined;
  if (caller === RUNTIME) return !mayBeProbe;
  return attributeExec(record, { isEnteredOnlyBySessions }) === 'session';
}
