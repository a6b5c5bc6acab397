import { truncate } from '@runtime-enforcer/api/base/truncate';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import { displayExecutable, type ExecutableKind } from '@runtime-enforcer/api/paths/executable-path';
import {
  MAX_CALLER_CHARACTERS,
  toExecFacts,
  violationVariant,
  type ExecFacts,
  type ViolationReason,
} from '@runtime-enforcer/api/resources/violation';
import type { ExecEvent } from '../kernel/enforcer.ts';
import type { NodeViolation } from './node-violation.ts';

/** A single occurrence of a violation. It was either reported by the kernel, or found as a running process in /proc. */
export type Occurrence = Pick<
  NodeViolation,
  'executablePath' | 'action' | keyof ExecFacts | 'pid' | 'uid' | 'parentName'
> & { readonly origin: NonNullable<NodeViolation['origin']>; readonly timeMs: number };

/** Reconstructs the latest occurrence of a violation from the record that the previous agent saved. */
export function latestOccurrence(violation: NodeViolation): Occurrence {
  const { executablePath, action, pid, uid, parentName } = violation;
  const occurrence: Writable<Occurrence> = {
    executablePath,
    action,
    origin: violation.origin ?? 'unknown',
    timeMs: Date.parse(violation.lastObservedTimestamp),
    ...toExecFacts(violation),
  };
  if (pid !== undefined) occurrence.pid = pid;
  if (uid !== undefined) occurrence.uid = uid;
  if (parentName !== undefined) occurrence.parentName = parentName;
  return occurrence;
}

export function toOccurrence(event: ExecEvent): Occurrence {
  const { mode, reason, origin, pid, uid, parentCommand, timeMs, path, caller = '' } = event;
  const occurrence: Writable<Occurrence> = {
    executablePath: displayExecutable(path, EXECUTABLE_KINDS[reason ?? 'Unlisted'] ?? 'file'),
    action: mode ?? 'monitor',
    origin,
    pid,
    uid,
    parentName: parentCommand,
    timeMs,
    ...toExecFacts(event),
  };
  if (caller.length > MAX_CALLER_CHARACTERS) occurrence.caller = truncate(caller, MAX_CALLER_CHARACTERS);
  return occurrence;
}

const REDUCTIONS = [
  (occurrence: Occurrence) => occurrence,
  withoutArguments,
  withArgumentsCut,
  withoutCaller,
];

/**
 * Returns the occurrence without its arguments, and with `argumentsTruncated` set. This is used when too many shell
 * commands are recorded already. The flag shows readers that the list of recorded commands is incomplete.
 */
export function withArgumentsCut(occurrence: Occurrence): Occurrence {
  return { ...withoutArguments(occurrence), argumentsTruncated: true };
}

export function withoutArguments({
  arguments: _all,
  argumentsTruncated: _cut,
  ...others
}: Occurrence): Occurrence {
  return others;
}

export function withoutCaller(occurrence: Occurrence): Occurrence {
  const { caller: _path, callerChanged: _changed, ...others } = withoutArguments(occurrence);
  return others;
}

/**
 * Prepares a new `occurrence` for being counted in an existing violation, whose previous occurrence is `latest`. If
 * `latest` has no arguments or no caller, they are removed from `occurrence` too. Keeping them would turn the violation
 * into a different one, because arguments and caller are part of its identity.
 */
export function reduceTo(latest: Occurrence, occurrence: Occurrence): Occurrence {
  const wanted = JSON.stringify(violationVariant(latest));
  const fitting = REDUCTIONS.values()
    .map((reduce) => reduce(occurrence))
    .find((each) => JSON.stringify(violationVariant(each)) === wanted);
  return fitting ?? { ...latest, timeMs: occurrence.timeMs };
}

const EXECUTABLE_KINDS: Partial<Record<ViolationReason, ExecutableKind>> = {
  Unlinked: 'deleted',
  Memfd: 'memfd',
  ForeignMount: 'foreignMount',
};
