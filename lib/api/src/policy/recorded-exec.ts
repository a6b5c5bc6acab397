// Decides an exec again from a violation or a learned observation, for example to see whether new rules would allow it.
// Such a record has fewer facts than the kernel had, so this file also holds the assumptions that fill the gaps.
import { FIRST_PROGRAM, RUNTIME } from '../resources/exec-origin.ts';
import {
  parseExecutablePath,
  pathOfDeleted,
  type ExecutableKind,
  type ExecutablePath,
} from '../paths/executable-path.ts';
import { isWorldWritable } from '../paths/world-writable.ts';
import { isChanged, toFileFacts, type FileFacts } from '../resources/file-state.ts';
import { hasValidFacts, isHostFile, type ExecFacts, type ViolationReason } from '../resources/violation.ts';
import {
  decide,
  toAttempt,
  type CallFacts,
  type Decision,
  type MatcherStep,
  decideUnderAll,
  findShellCommand,
  type ExecAttempt,
  type JointDecision,
} from './matcher.ts';
import type { EffectiveRules } from './effective-rules.ts';
import { hasShellName, mayStartAsShell } from '../shell/known-programs.ts';
import { hasMark, mayStandFor, parseRecordedArgument } from '../shell/redaction-mark.ts';
import { dependsOnRedacted, fitsShellEntries } from '../shell/shell-entry.ts';
import type { Settings } from '../resources/rule-settings.ts';
import type { Writable } from '../base/writable.ts';

/** What a record says about who started an exec, and how. */
export type RecordedCall = Pick<ExecFacts, (typeof CALL_FACTS)[number]>;

const CALL_FACTS = ['caller', 'callerChanged', 'arguments', 'argumentsTruncated', 'origin'] as const;

/** Replaces a recorded argument that was truncated or is not valid text. No allowed command can contain this value. */
export const UNKNOWN_ARGUMENT = '\0';

/** One exec, as a violation or a proposal has recorded it. */
export interface RecordedExec extends FileFacts, RecordedCall {
  readonly containerName: string;
  /** The path as it is shown to users. It can be text that no rule can list, such as the path of a deleted file. */
  readonly executablePath: string;
  /** The reason, if the exec was a violation. For some reasons, such as `Memfd`, no entry of the allow-list helps. */
  readonly reason?: ViolationReason;
  readonly foreignRoot?: boolean;
  /** Set if the arguments come from a user or from a pod's spec, and were not recorded by an agent. */
  readonly isCommandGiven?: true;
}

const KIND_BY_REASON = new Map<string | undefined, ExecutableKind>([
  ['Memfd', 'memfd'],
  ['Unlinked', 'deleted'],
  ['ForeignMount', 'foreignMount'],
]);
const PATHLESS_REASONS = new Set<string | undefined>(['Unresolved', 'TooLong', 'NoScratch']);

type RecordedFile = Pick<RecordedExec, 'executablePath' | 'reason' | 'origin'>;

/**
 * Returns whether a recorded file is a regular, deleted or memory file, or is on a foreign mount. The violation's
 * `reason` decides, because a tenant can give any file a name that ends in ` (deleted)`. That ending is used only if
 * the kernel gave no reason, as for learned execs and for processes that were found running.
 */
function kindOf({ executablePath, reason, origin }: RecordedFile): ExecutableKind {
  const kind = KIND_BY_REASON.get(reason);
  if (kind !== undefined) return kind;
  const isFromKernel = reason !== undefined && origin !== 'snapshot';
  return !isFromKernel && pathOfDeleted(executablePath) !== undefined ? 'deleted' : 'file';
}

/** Returns the path under which a rule can list the file. For a deleted file, that is the path that it had before. */
export function listablePath(file: RecordedFile): ExecutablePath | undefined {
  const formerPath = kindOf(file) === 'deleted' ? pathOfDeleted(file.executablePath) : undefined;
  const path = parseExecutablePath(formerPath ?? file.executablePath);
  return path.ok ? path.value : undefined;
}

/**
 * Whether this release knows the record's `reason`, `fileState` and `loadedAs`. A newer agent can send other values.
 */
export function isUnderstood({ reason, fileState, loadedAs }: RecordedExec): boolean {
  return hasValidFacts({ reason, fileState, loadedAs });
}

/**
 * Decides whether the given rules would allow a recorded exec. If the file's state was not recorded, the file counts as
 * unchanged, unless the record has the reason `Changed`. If the record has a value that only a newer release knows, its
 * path is ignored, so no listed path can allow it.
 */
export function decideRecorded(rules: EffectiveRules, exec: RecordedExec, steps?: MatcherStep[]): Decision {
  return withRecordedReason(decide(rules, toRecordedAttempt(exec), undefined, steps), exec);
}

/** Returns {@link decideRecorded} for one exec that is decided under many rules. The record is converted only once. */
export function prepareRecorded(exec: RecordedExec): (rules: EffectiveRules) => Decision {
  const attempt = toRecordedAttempt(exec);
  return (rules) => withRecordedReason(decide(rules, attempt), exec);
}

/**
 * Decides whether several policies together would allow a recorded exec. Facts that the record lacks are filled in as
 * in {@link decideRecorded}.
 */
export function decideRecordedUnderAll(
  policies: readonly EffectiveRules[],
  exec: RecordedExec,
): JointDecision {
  const { decision, decisions } = decideUnderAll(policies, toRecordedAttempt(exec));
  return {
    decision: withRecordedReason(decision, exec),
    decisions: decisions.map((each) => withRecordedReason(each, exec)),
  };
}

/**
 * Whether the decision on a recorded command depends on a credential that was redacted from it. In that case
 * {@link decideRecorded} returns a violation although the kernel may allow the exec, so treat the result as unknown.
 */
export function isHiddenByRedaction(rules: Settings | undefined, exec: RecordedExec): boolean {
  const { command = [], caller } = toCallFacts(exec);
  if (!command.some(hasMark)) return false;
  const mayBeListed = rules?.allowedCommands?.some((entry) => {
    const compared = entry.moreArguments === true ? command.slice(0, entry.command.length) : command;
    const isForCaller = caller === RUNTIME || entry.startedBy === 'Anyone';
    return isForCaller && compared.some(hasMark) && mayStandFor(compared, entry.command);
  });
  if (mayBeListed === true) return true;
  const text = findShellCommand(exec.executablePath, command) ?? '';
  const entries = rules?.allowedShellCommands ?? [];
  return !fitsShellEntries(entries, text) && entries.some((entry) => dependsOnRedacted(entry, text));
}

/**
 * Whether a recorded exec cannot be compared with the paths in a policy. That is the case if the record has no usable
 * path, or has a value that only a newer release understands.
 */
function isOpaque(exec: RecordedExec): boolean {
  return PATHLESS_REASONS.has(exec.reason) || !isUnderstood(exec);
}

function toRecordedAttempt(exec: RecordedExec): ExecAttempt {
  const { reason } = exec;
  const facts: Writable<FileFacts> = isUnderstood(exec) ? toFileFacts(exec) : {};
  if (reason === 'Changed') facts.fileState ??= 'Modified';
  // Return an exec even if the record has no usable path. The policy may not restrict this container at all, and then
  // the exec is allowed whatever its path is.
  return toAttempt(isOpaque(exec) ? undefined : listablePath(exec), {
    ...facts,
    ...toCallFacts(exec),
    kind: kindOf(exec),
    mountNamespace: reason === 'OtherMountNamespace' ? 'other' : 'own',
    foreignRoot: isHostFile(exec),
  });
}

function withRecordedReason(decision: Decision, exec: RecordedExec): Decision {
  const { reason } = exec;
  if (decision.outcome !== 'violation' || reason === undefined || !isOpaque(exec)) return decision;
  return { ...decision, reason };
}

/**
 * Returns the caller and the arguments of a recorded exec. If the record names no caller, the caller is guessed from
 * the record's `origin` and `reason`.
 */
export function toCallFacts(exec: RecordedExec): CallFacts {
  const command = exec.arguments?.map((each) => parseRecordedArgument(each) ?? UNKNOWN_ARGUMENT);
  return {
    caller: exec.caller ?? assumeCaller(exec),
    callerChanged: exec.callerChanged,
    command: exec.argumentsTruncated === true ? command?.toSpliced(-1, 1, UNKNOWN_ARGUMENT) : command,
    ...inferShellFacts(exec),
  };
}

/**
 * Guesses the facts that `shells: Deny` needs but that a record does not hold, such as whether the caller descends from
 * a probe. The guesses are based on the violation's `reason` and `origin`.
 */
function inferShellFacts(exec: RecordedExec): CallFacts {
  const { executablePath, reason, origin, caller = '' } = exec;
  if (!hasShellName(executablePath, 'restricted')) {
    // The file is not named like a shell, but it may be a hard link to busybox that was started with an `argv[0]` such
    // as `sh`. The kernel records `argv[0]` for such a violation. If it could not read the arguments, it marks them as
    // truncated, so that counts as a possible shell too.
    const [startedAs] = exec.arguments ?? [];
    const mayBeShell =
      startedAs === undefined ? exec.argumentsTruncated === true : mayStartAsShell(startedAs);
    return reason === 'Caller' && mayBeShell ? { isStartedAsShell: true } : {};
  }
  if (reason === 'Caller') return hasShellName(caller, 'coreutils') ? { isCallerTool: true } : {};
  // The `origin` shows whether the caller descends from a probe, a hook or `kubectl exec`, but only in a violation. A
  // learned program has one `origin` for all of its callers, which says nothing about this particular caller.
  const isFromOutside = reason !== undefined && (origin === 'exec' || origin === 'probe');
  return isFromOutside && parseExecutablePath(caller).ok ? { descendsFromRuntime: true } : {};
}

function assumeCaller({ reason, origin, arguments: given }: RecordedExec): string | undefined {
  // The agent found this process already running, so its caller is unknown. Treat it as the container's first program,
  // to which no rule on callers applies. Then only its file is checked.
  if (origin === 'snapshot') return FIRST_PROGRAM;
  // Older agents recorded no caller. If the exec came from a probe, a hook or `kubectl exec`, assume that the container
  // runtime was the caller. Do not assume that for a record with arguments or with the reason `Caller`. Only newer
  // agents write those, and they would have named the runtime.
  const mayBeRuntime =
    given === undefined && reason !== 'Caller' && (origin === 'exec' || origin === 'probe');
  return reason === 'Command' || mayBeRuntime ? RUNTIME : undefined;
}

/** Copies the fields that describe the caller and the arguments, and leaves out those that are undefined. */
export function toRecordedCall(source: RecordedCall): RecordedCall {
  return Object.fromEntries(
    CALL_FACTS.flatMap((fact) => (source[fact] === undefined ? [] : [[fact, source[fact]]])),
  );
}

/**
 * Gives a violation that has no `fileState` a state other than `Image`. A file without a state counts as a file of the
 * image, so a policy that allows all files of the image would wrongly appear to allow it.
 */
export function asViolation<T extends RecordedExec>(exec: T): T {
  return { fileState: exec.reason === 'Changed' ? 'Modified' : 'Volume', ...exec };
}

/**
 * Whether the container may itself have written the file that it executed. A writable volume counts too, because it is
 * the only place for such a file if the root is read-only. If the file's state was not recorded, the answer is guessed
 * from the path, such as `/tmp/x`.
 */
export function mayBeDropped(exec: RecordedExec): boolean {
  const { reason, fileState, executablePath, foreignRoot } = exec;
  if (foreignRoot === true || reason === 'OtherMountNamespace') return false;
  if (reason === 'Changed' || reason === 'Memfd' || reason === 'Unlinked') return true;
  if (fileState === undefined) return isWorldWritable(executablePath);
  if (exec.initFile === 'Left') return false;
  return isChanged(fileState) || isOnWritableVolume(exec);
}

/** Whether the record shows that the file is on a writable volume. False if the file's state was not recorded. */
export function isOnWritableVolume({ fileState, readOnlyVolume }: RecordedExec): boolean {
  return fileState === 'Volume' && readOnlyVolume !== true;
}

export function isAllowedBy(rules: EffectiveRules, exec: RecordedExec): boolean {
  return decideRecorded(rules, asViolation(exec)).outcome !== 'violation';
}
