// Decides an exec again from its record. A record has fewer facts than the kernel had, so this module states what is
// assumed.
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
  findShellText,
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

/** Stands for an argument that was cut or is not text. No command contains it. */
export const UNKNOWN_ARGUMENT = '\0';

/** An exec as a violation or an observation describes it. */
export interface RecordedExec extends FileFacts, RecordedCall {
  readonly containerName: string;
  /** Display text, also for paths that cannot be allowed, such as a deleted file. */
  readonly executablePath: string;
  /** The reason, if it was a violation. Some reasons do not depend on the allow-list. */
  readonly reason?: ViolationReason;
  readonly foreignRoot?: boolean;
  /** The arguments are not recorded, but from a user or from a pod's spec. */
  readonly isCommandGiven?: true;
}

const KIND_BY_REASON = new Map<string | undefined, ExecutableKind>([
  ['Memfd', 'memfd'],
  ['Unlinked', 'deleted'],
  ['ForeignMount', 'foreignMount'],
]);
const PATHLESS_REASONS = new Set<string | undefined>(['Unresolved', 'TooLong', 'NoScratch']);

type RecordedFile = Pick<RecordedExec, 'executablePath' | 'reason' | 'origin'>;

/** A tenant can give a file any name, so the reason from the kernel decides. A snapshot or an observation has none. */
function kindOf({ executablePath, reason, origin }: RecordedFile): ExecutableKind {
  const kind = KIND_BY_REASON.get(reason);
  if (kind !== undefined) return kind;
  const isFromKernel = reason !== undefined && origin !== 'snapshot';
  return !isFromKernel && pathOfDeleted(executablePath) !== undefined ? 'deleted' : 'file';
}

/** The path by which a list can name the file, also a deleted one. */
export function listablePath(file: RecordedFile): ExecutablePath | undefined {
  const formerPath = kindOf(file) === 'deleted' ? pathOfDeleted(file.executablePath) : undefined;
  const path = parseExecutablePath(formerPath ?? file.executablePath);
  return path.ok ? path.value : undefined;
}

/** Whether this version knows the facts that the decision depends on. */
export function isUnderstood({ reason, fileState, loadedAs }: RecordedExec): boolean {
  return hasValidFacts({ reason, fileState, loadedAs });
}

/** A file whose state was not recorded counts as unchanged. An exec with a fact of a newer version stays a violation. */
export function decideRecorded(rules: EffectiveRules, exec: RecordedExec, steps?: MatcherStep[]): Decision {
  return withRecordedReason(decide(rules, toRecordedAttempt(exec), undefined, steps), exec);
}

/** {@link decideUnderAll} for a recorded exec, which is read as in {@link decideRecorded}. */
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
 * Whether a redacted value decides if an entry lists the command. {@link decideRecorded} then returns a violation, but
 * the kernel may allow the exec: it cannot be judged, like a record without arguments.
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
  const text = findShellText(exec.executablePath, command) ?? '';
  const entries = rules?.allowedShellCommands ?? [];
  return !fitsShellEntries(entries, text) && entries.some((entry) => dependsOnRedacted(entry, text));
}

/** Whether the record names no file that a list could have. */
function isOpaque(exec: RecordedExec): boolean {
  return PATHLESS_REASONS.has(exec.reason) || !isUnderstood(exec);
}

function toRecordedAttempt(exec: RecordedExec): ExecAttempt {
  const { reason } = exec;
  const facts: Writable<FileFacts> = isUnderstood(exec) ? toFileFacts(exec) : {};
  if (reason === 'Changed') facts.fileState ??= 'Modified';
  // Even without a path, the matcher decides whether the container is restricted.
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

/** Where the record does not name the caller, assumes the one that conditions treat most strictly. */
export function toCallFacts(exec: RecordedExec): CallFacts {
  const command = exec.arguments?.map((each) => parseRecordedArgument(each) ?? UNKNOWN_ARGUMENT);
  return {
    caller: exec.caller ?? assumeCaller(exec),
    callerChanged: exec.callerChanged,
    command: exec.argumentsTruncated === true ? command?.toSpliced(-1, 1, UNKNOWN_ARGUMENT) : command,
    ...inferShellFacts(exec),
  };
}

/** Infers the facts that `shells: Deny` depends on and that no record holds, from the reason of the violation. */
function inferShellFacts(exec: RecordedExec): CallFacts {
  const { executablePath, reason, origin, caller = '' } = exec;
  if (!hasShellName(executablePath, 'restricted')) {
    // The kernel records the first argument of a file that it denies for that argument, if it can read it.
    const [startedAs] = exec.arguments ?? [];
    const mayBeShell =
      startedAs === undefined ? exec.argumentsTruncated === true : mayStartAsShell(startedAs);
    return reason === 'Caller' && mayBeShell ? { isStartedAsShell: true } : {};
  }
  if (reason === 'Caller') return hasShellName(caller, 'coreutils') ? { isCallerTool: true } : {};
  // An observation has one origin for all of its callers.
  const isFromOutside = reason !== undefined && (origin === 'exec' || origin === 'probe');
  return isFromOutside && parseExecutablePath(caller).ok ? { descendsFromRuntime: true } : {};
}

function assumeCaller({ reason, origin, arguments: given }: RecordedExec): string | undefined {
  // A process that was found running has passed its exec, so only its file counts.
  if (origin === 'snapshot') return FIRST_PROGRAM;
  // Agents that record arguments or enforce conditions always name the runtime. Earlier ones named no caller.
  const mayBeRuntime =
    given === undefined && reason !== 'Caller' && (origin === 'exec' || origin === 'probe');
  return reason === 'Command' || mayBeRuntime ? RUNTIME : undefined;
}

/** Copies the facts of the call that are set. */
export function toRecordedCall(source: RecordedCall): RecordedCall {
  return Object.fromEntries(
    CALL_FACTS.flatMap((fact) => (source[fact] === undefined ? [] : [[fact, source[fact]]])),
  );
}

/** A file that caused a violation is not assumed to be the image's. */
export function asViolation<T extends RecordedExec>(exec: T): T {
  return { fileState: exec.reason === 'Changed' ? 'Modified' : 'Volume', ...exec };
}

/**
 * Whether the container may have written the file of an exec. With a read-only root, a
 * writable volume is the only place for that. Of a file whose state was not recorded, only the path is known.
 */
export function mayBeDropped(exec: RecordedExec): boolean {
  const { reason, fileState, executablePath, foreignRoot } = exec;
  if (foreignRoot === true || reason === 'OtherMountNamespace') return false;
  if (reason === 'Changed' || reason === 'Memfd' || reason === 'Unlinked') return true;
  if (fileState === undefined) return isWorldWritable(executablePath);
  if (exec.initFile === 'Left') return false;
  return isChanged(fileState) || isOnWritableVolume(exec);
}

/** Only a record that has the state of its file can show this. */
export function isOnWritableVolume({ fileState, readOnlyVolume }: RecordedExec): boolean {
  return fileState === 'Volume' && readOnlyVolume !== true;
}
