import { MAX_ARGUMENT_CHARACTERS } from '../credentials/redaction.ts';
import { MAX_PATH_TEXT_CHARACTERS } from '../paths/executable-path.ts';
import { EXEC_ORIGINS } from './exec-origin.ts';
import { FILE_FACT_FIELDS, type FileUse } from './file-state.ts';
import { MAX_COMMAND_ARGUMENTS, MAX_MATCHED_USERS, MAX_USER_CHARACTERS } from './limits.ts';
import {
  list,
  mapped,
  object,
  oneOf,
  parseWith,
  text,
  tolerant,
  wholeNumber,
  type Check,
  type ObjectOf,
  flag,
} from '../schema/validators.ts';
import { earlier, later, timestamp } from '../schema/timestamp.ts';
import type { Writable } from '../base/writable.ts';

/** The policy's mode at the time of the violation. */
export type ViolationAction = (typeof VIOLATION_ACTIONS)[number];

/** Why an exec was a violation. Only the first two are lifted by listing the path in `allowed`. */
export type ViolationReason = (typeof VIOLATION_REASONS)[number];

export const VIOLATION_ACTIONS = ['monitor', 'protect'] as const;
export const VIOLATION_REASONS = [
  'Unlisted',
  'UnlistedContainer',
  'Unresolved',
  'TooLong',
  'Unlinked',
  'Memfd',
  'ForeignMount',
  'OtherMountNamespace',
  'NoScratch',
  'NoPolicy',
  'Changed',
  'Denied',
  'Caller',
  'Command',
] as const;

/** Repeats of one violation in a policy's status. Optional fields describe the latest occurrence. */
export interface ViolationRecord extends Given {
  readonly occurrences: number;
  readonly firstObservedTimestamp: string;
  /** Unique within the policy. */
  readonly id: number;
  /** Kubernetes users whose sessions fit an occurrence, most recent first. The controller adds them. */
  readonly matchedUsers?: readonly string[];
}

/** What the kernel found out about an exec. A fact has the same name in its record, in logs, in gRPC and in the status. */
export type ExecFacts = Pick<Given, keyof typeof facts>;

/** Repeats of one violation as an agent reports them. */
export interface Violation extends Omit<ViolationRecord, 'id' | 'matchedUsers'> {
  readonly namespace: string;
  readonly policyName: string;
}

/** The fields that identify a violation. Within a policy's status, the namespace is implied. */
export type ViolationIdentity = Pick<
  ViolationRecord,
  'podName' | 'containerName' | 'executablePath' | 'action' | 'loadedAs' | keyof VariantFacts
> & { readonly namespace?: string };

/** Equal exactly for repeats of one violation, whatever characters the names hold. */
export function violationKey(violation: ViolationIdentity): string {
  const { namespace = '', podName, containerName, executablePath, action } = violation;
  return JSON.stringify([
    namespace,
    podName,
    containerName,
    executablePath,
    action,
    fileUseOf(violation),
    ...violationVariant(violation),
  ]);
}

/** Equal for the violations of one executable in a container, whatever their pod, caller and arguments. */
export function executableKey(violation: ViolationIdentity): string {
  const { containerName, executablePath, action } = violation;
  return JSON.stringify([containerName, executablePath, action, fileUseOf(violation)]);
}

/** An exec and a library load of one path are decided by different rules. Rules that report no use check only execs. */
export function fileUseOf({ loadedAs = 'Program' }: Pick<ExecFacts, 'loadedAs'>): FileUse {
  return loadedAs;
}

type VariantFacts = Pick<
  ExecFacts,
  'reason' | 'caller' | 'callerChanged' | 'arguments' | 'argumentsTruncated'
>;

/**
 * What separates violations of one executable: caller and arguments, where a condition depends on them or arguments are
 * recorded. Otherwise it is empty, and the caller is that of the latest occurrence.
 */
export function violationVariant(facts: VariantFacts): readonly unknown[] {
  if (facts.arguments === undefined && !isConditionReason(facts.reason)) return [];
  const { caller = '', callerChanged = false, argumentsTruncated = false } = facts;
  return [caller, callerChanged, facts.arguments ?? [], argumentsTruncated];
}

export function isConditionReason(reason: ViolationReason | undefined): reason is 'Caller' | 'Command' {
  return reason === 'Caller' || reason === 'Command';
}

/** Whether the latest occurrence was a host file. A container's file of the same path shares the record. */
export function isHostFile({
  foreignRoot,
  reason,
}: Pick<ViolationRecord, 'foreignRoot' | 'reason'>): boolean {
  return (
    foreignRoot === true &&
    (reason === 'ForeignMount' || reason === 'OtherMountNamespace' || reason === 'Denied')
  );
}

/** Adds the occurrences and users, and spans the times. Other fields come from the later record, the id from `known`. */
export function mergeViolation<T extends Omit<ViolationRecord, 'id'>>(known: T, repeat: Omit<T, 'id'>): T {
  const latest = later(known.lastObservedTimestamp, repeat.lastObservedTimestamp);
  const [older, newer] = latest === known.lastObservedTimestamp ? [repeat, known] : [known, repeat];
  const details = { ...older, ...newer } as Writable<T>;
  // These would allow the file, so they must not outlast an occurrence without them.
  for (const fact of ['readOnlyVolume', 'initFile', 'sharedMapping'] as const)
    if (newer[fact] === undefined) Reflect.deleteProperty(details, fact);
  const users = new Set([...(repeat.matchedUsers ?? []), ...(known.matchedUsers ?? [])]);
  if (users.size > 0) details.matchedUsers = [...users].slice(0, MAX_MATCHED_USERS);
  return {
    ...details,
    occurrences: known.occurrences + repeat.occurrences,
    firstObservedTimestamp: earlier(known.firstObservedTimestamp, repeat.firstObservedTimestamp),
    lastObservedTimestamp: latest,
  };
}

/** The longest path plus `/memfd:` or ` (deleted)`. */
const MAX_DISPLAY_CHARACTERS = MAX_PATH_TEXT_CHARACTERS + 16;

/** The agent cuts a longer path, so that callers cannot fill a status. */
export const MAX_CALLER_CHARACTERS = 512;

const name = text({ max: 253 });

const required = {
  podName: name,
  containerName: name,
  /** For display: also memfd, deleted and unresolved executables, which no list can hold. */
  executablePath: text({ max: MAX_DISPLAY_CHARACTERS }),
  nodeName: name,
  action: oneOf(VIOLATION_ACTIONS),
  lastObservedTimestamp: timestamp,
};

const facts = {
  reason: oneOf(VIOLATION_REASONS),
  /** The executable is a host file, which `foreignRoot: Allow` would allow. */
  foreignRoot: flag,
  ...FILE_FACT_FIELDS,
  origin: oneOf(EXEC_ORIGINS),
  /** An `ExecCaller`. Absent if the kernel could not name it. */
  caller: text({ max: MAX_CALLER_CHARACTERS }),
  /** The caller's file is in `allowedInScripts`, but was changed in the container, and `drift` is `Deny`. */
  callerChanged: flag,
  /** The argument vector, each argument escaped like a path, with a mark for each credential. Only with `violationArguments: Record`. */
  arguments: list(text({ max: MAX_ARGUMENT_CHARACTERS }), { max: MAX_COMMAND_ARGUMENTS }),
  /** The exec had more arguments, or the last one was longer. */
  argumentsTruncated: flag,
};
const FACTS = Object.entries<Check<unknown>>(facts);

/** Reads the facts of a violation that any version wrote. */
export const recordedFacts: Check<ExecFacts> = tolerant(object({}, facts));

/** Copies the facts that are set. One with a value of a newer version is left out. */
export function toExecFacts(source: object): ExecFacts {
  const known: Record<string, unknown> = {};
  for (const [fact, check] of FACTS) {
    const value: unknown = Reflect.get(source, fact);
    const isSet = Array.isArray(value) ? value.length > 0 : Boolean(value);
    if (isSet && parseWith(check, value).ok) known[fact] = value;
  }
  return known;
}

/** Whether every fact that is set has a known value. */
export function hasValidFacts(source: Readonly<Record<string, unknown>>): boolean {
  return FACTS.every(([fact, check]) => source[fact] === undefined || parseWith(check, source[fact]).ok);
}

const optional = {
  occurrences: wholeNumber({ min: 0 }),
  firstObservedTimestamp: timestamp,
  ...facts,
  workloadName: name,
  workloadKind: text({ max: 63 }),
  /** Of the process, in the host's pid namespace. */
  pid: wholeNumber({ min: 0, max: 4_194_304 }),
  uid: wholeNumber({ min: 0, max: 4_294_967_295 }),
  /** Command name of the parent process: chosen by the tenant. */
  parentName: text({ max: 64 }),
  containerId: name,
  image: text({ max: 1024 }),
};

type Given = ObjectOf<typeof required, typeof optional>;

const matchedUsers = list(text({ max: MAX_USER_CHARACTERS }), { max: MAX_MATCHED_USERS });

/** A record of a policy's status. */
export const violationRecord: Check<ViolationRecord> = mapped(
  object({ id: wholeNumber({ min: 0 }), ...required }, { ...optional, matchedUsers }),
  withDefaults,
);

/** A violation as an agent reports it. */
export const violation: Check<Violation> = mapped(
  object({ namespace: name, policyName: name, ...required }, optional),
  withDefaults,
);

function withDefaults<T extends Given>(record: T) {
  return {
    ...record,
    occurrences: record.occurrences ?? 1,
    firstObservedTimestamp: record.firstObservedTimestamp ?? record.lastObservedTimestamp,
  };
}
