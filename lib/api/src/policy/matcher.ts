// Decides one exec with the same rules as the kernel program (bpf/rules.h), so that tools can predict the kernel's
// decision. A test compares the two implementations.
import { hasPosixShell, hasShellName, isHarmlessApplet, namesPosixShell } from '../shell/known-programs.ts';
import { hasMark, replaceMarks } from '../shell/redaction-mark.ts';
import { fitsShellEntries, shellCommandIn } from '../shell/shell-entry.ts';
import { fitsShellTable } from '../shell/shell-table.ts';
import { compileShellCommands } from '../shell/table-compiler.ts';
import { MAX_COMMAND_BYTES } from '../resources/limits.ts';
import type { ExecutableRules } from '../resources/container-rules.ts';
import { commandBytes, type AllowedCommand } from '../resources/allowed-command.ts';
import { FIRST_PROGRAM, RUNTIME, type ExecCaller } from '../resources/exec-origin.ts';
import {
  allowsSharedMappings,
  entriesOf,
  isEnabled,
  isPattern,
  type ListEntry,
  type ListName,
  type SettingName,
  type Settings,
  type SwitchName,
} from '../resources/rule-settings.ts';
import { isListed, lookedUpInVolume } from '../paths/dated-directory.ts';
import {
  executablePathBytes,
  executablePathFromBytes,
  MAX_PATH_BYTES,
  parseExecutablePath,
  type ExecutableKind,
  type ExecutablePath,
} from '../paths/executable-path.ts';
import { isChanged, toFileFacts, type FileFacts, type FileState } from '../resources/file-state.ts';
import { findPattern } from '../paths/path-pattern.ts';
import type { ViolationAction, ViolationReason } from '../resources/violation.ts';
import type { EffectiveRules } from './effective-rules.ts';

/** The facts about who starts a program, and with which arguments. Only rules on callers and arguments use them. */
export interface CallFacts {
  /**
   * Who makes the exec. If this is absent, the caller is treated as an ordinary program of the container, which neither
   * `allowedInScripts` nor `shellCallers` lists.
   */
  readonly caller?: ExecCaller | undefined;
  /** The caller's file was changed or created in the container. */
  readonly callerChanged?: boolean | undefined;
  /**
   * True if the caller is the single `coreutils` binary that provides many tools, and it is acting as an ordinary tool
   * such as `split`. It is not set if that binary is acting as a wrapper such as `env`.
   */
  readonly isCallerTool?: boolean | undefined;
  /** The calling process descends from a probe, a hook or `kubectl exec`. */
  readonly descendsFromRuntime?: boolean | undefined;
  /**
   * True if the file may be a shell or a wrapper although its name does not say so. That is assumed if the file has
   * several hard links, as busybox often has, and `argv[0]` is a name such as `sh`.
   */
  readonly isStartedAsShell?: boolean | undefined;
  /** The arguments, including `argv[0]`. If they are absent, no entry of `allowedCommands` matches. */
  readonly command?: readonly string[] | undefined;
}

/**
 * The facts about one exec that are needed to decide it. If `fileState` is absent, a regular file is treated as an
 * unchanged file of the image.
 */
export interface ExecAttempt extends FileFacts, CallFacts {
  /** The file's path after the kernel has resolved all links. It is empty if the kernel could not resolve the path. */
  readonly path: Uint8Array;
  /**
   * True if the kernel removed the kubelet's timestamped directory (`..2026_01_02_…`) from the path of a volume file.
   */
  readonly shortened?: boolean;
  readonly kind: ExecutableKind;
  /** Whether the task is in the mount namespace that the container was started in. */
  readonly mountNamespace: 'own' | 'other';
  /**
   * True if the executed file is on a mount of the host. It is set only if the process is in the mount namespace of the
   * container or of the host.
   */
  readonly foreignRoot?: boolean;
}

export type Decision =
  | { readonly outcome: 'allowed' }
  /** The policy does not name the container and allows unlisted containers. */
  | { readonly outcome: 'unrestricted' }
  /** The policy skips this exec, because `otherMountNamespaces` or `foreignRoot` lets such execs run unchecked. */
  | { readonly outcome: 'unchecked' }
  | { readonly outcome: 'violation'; readonly action: ViolationAction; readonly reason: ViolationReason };

/**
 * Records that a decision looked at one field of `executables`, such as `drift` or `allowed`. `holds` is true if that
 * field is switched on or, for a list, if one of its items matches the exec. For `shells`, it is true if the exec
 * starts a shell or a wrapper. For `memoryFiles`, it is false if the exec is spared as a shared mapping.
 */
export interface MatcherStep {
  readonly setting: SettingName;
  readonly holds: boolean;
  readonly pattern?: string;
  /** Set if the list was searched for the caller's path. Otherwise it was searched for the executed file's path. */
  readonly isOfCaller?: true;
}

export type AttemptFacts = Partial<Omit<ExecAttempt, 'path' | 'shortened'>>;

const SLASH = 0x2f;

const REASON_BY_KIND = {
  deleted: 'Unlinked',
  memfd: 'Memfd',
  foreignMount: 'ForeignMount',
} as const satisfies Record<Exclude<ExecutableKind, 'file'>, ViolationReason>;

/**
 * Decides whether the rules allow an exec, exactly as the kernel program does.
 * @param maxPathBytes the longest path that the kernel can compare, which is 508 before Linux 5.11
 * @param steps receives a record of each field of `executables` that was consulted, in order
 */
export function decide(
  rules: EffectiveRules,
  attempt: ExecAttempt,
  maxPathBytes = MAX_PATH_BYTES,
  steps: MatcherStep[] = [],
): Decision {
  if (!rules.isRestricted) return { outcome: 'unrestricted' };
  const { executables } = rules;
  const result = match(createReader(executables, attempt, steps, maxPathBytes), attempt, maxPathBytes);
  if (result === 'allowed' || result === 'unchecked') return { outcome: result };
  const action = attempt.loadedAs === 'Script' ? 'monitor' : rules.mode;
  const reason = executables === undefined && result === 'Unlisted' ? 'UnlistedContainer' : result;
  return { outcome: 'violation', action, reason };
}

export interface JointDecision {
  /** The strictest decision among all policies. If several are equally strict, the first one is used. */
  readonly decision: Decision;
  /** The decision of each policy, in the order of the policies. Each policy reports its own violation. */
  readonly decisions: readonly Decision[];
}

/** Decides an exec under several policies. The exec must pass all of them, and each policy acts in its own mode. */
export function decideUnderAll(
  policies: readonly EffectiveRules[],
  attempt: ExecAttempt,
  maxPathBytes?: number,
): JointDecision {
  const decisions = policies.map((rules) => decide(rules, attempt, maxPathBytes));
  const [decision = { outcome: 'unrestricted' }] = decisions.toSorted((a, b) => severity(b) - severity(a));
  return { decision, decisions };
}

const SEVERITIES = ['unrestricted', 'unchecked', 'allowed', 'monitor', 'protect'];

function severity(decision: Decision): number {
  return SEVERITIES.indexOf(decision.outcome === 'violation' ? decision.action : decision.outcome);
}

/**
 * Builds the facts of an exec from a path. If the path contains the timestamped directory that the kubelet creates in
 * volumes, that directory is removed, as the kernel would remove it.
 */
export function toAttempt(path: ExecutablePath | undefined, facts: AttemptFacts = {}): ExecAttempt {
  return {
    path: path === undefined ? new Uint8Array() : executablePathBytes(lookedUpInVolume(path).path),
    shortened: true,
    kind: facts.kind ?? 'file',
    mountNamespace: facts.mountNamespace ?? 'own',
    foreignRoot: facts.foreignRoot ?? false,
    caller: facts.caller,
    callerChanged: facts.callerChanged,
    isCallerTool: facts.isCallerTool,
    descendsFromRuntime: facts.descendsFromRuntime,
    isStartedAsShell: facts.isStartedAsShell,
    command: facts.command,
    ...toFileFacts(facts),
  };
}

/** Decides whether the rules allow an exec of the file at `path`. This is a shorthand for {@link decide}. */
export function decidePath(
  rules: EffectiveRules,
  path: ExecutablePath | undefined,
  facts?: AttemptFacts,
): Decision {
  return decide(rules, toAttempt(path, facts));
}

/** Whether `allowed` contains this exact path, or a pattern in `allowedPatterns` matches it. */
export function isCovered(rules: ExecutableRules | undefined, path: ExecutablePath): boolean {
  return (
    rules !== undefined &&
    (rules.allowed.includes(path) || findPattern(rules.allowedPatterns, path) !== undefined)
  );
}

/**
 * Answers questions about the rules for one exec, and records which fields of `executables` were consulted. The
 * matching code reads the rules only through this interface, so an explanation of a decision can list the recorded
 * checks.
 */
interface Reader {
  isOn(setting: SwitchName): boolean;
  /** Whether a field of `executables` is switched on or is a non-empty list. This check is not recorded. */
  has(setting: SettingName): boolean;
  lists(setting: ListName): boolean;
  /**
   * Whether the rules allow mapping a memory file as shared, executable memory, as a JIT compiler does. If the answer
   * is yes, this method records that `memoryFiles` did not apply to the exec.
   */
  sparesSharedMappings(): boolean;
  isShell(): boolean;
  /**
   * Whether the caller is trusted to start the programs that a list protects. For `allowedInScripts` those are the
   * listed programs, and for `shellCallers` they are the shells.
   */
  trustsCaller(setting: CallerList): boolean;
  listsCommand(): boolean;
  listsShellCommand(): boolean;
}

function createReader(
  rules: ExecutableRules | undefined,
  attempt: ExecAttempt,
  steps: MatcherStep[],
  maxPathBytes: number,
): Reader {
  const take = (step: MatcherStep): boolean => {
    if (!steps.some(({ setting, isOfCaller }) => setting === step.setting && isOfCaller === step.isOfCaller))
      steps.push(step);
    return step.holds;
  };
  return {
    isOn: (setting) => take({ setting, holds: isEnabled(rules, setting) }),
    has: (setting) => isEnabled(rules, setting),
    lists(setting) {
      const entry = findEntry(rules, setting, attempt);
      const isMatch = entry !== undefined && setting !== 'allowed' && isPattern(entry);
      if (isMatch) return take({ setting, holds: true, pattern: entry });
      return take({ setting, holds: entry !== undefined });
    },
    sparesSharedMappings: () =>
      allowsSharedMappings(rules) && !take({ setting: 'memoryFiles', holds: false }),
    isShell: () => take({ setting: 'shells', holds: actsAsShell(attempt) }),
    trustsCaller: (setting) =>
      take({ setting, holds: isTrustedCaller(rules, setting, attempt), isOfCaller: true }),
    listsCommand: () =>
      take({
        setting: 'allowedCommands',
        holds: (rules?.allowedCommands ?? []).some(
          // The kernel cannot match a command that is longer than its limit for paths, because it keeps both in one
          // map. The 2 is for the marker byte that it adds at each end of a command.
          (entry) => fitsCommand(entry, attempt) && commandBytes(entry.command) + 2 <= maxPathBytes,
        ),
      }),
    listsShellCommand: () =>
      isEnabled(rules, 'allowedShellCommands') &&
      take({ setting: 'allowedShellCommands', holds: fitsShellCommands(rules, attempt) }),
  };
}

/**
 * Whether the exec starts a shell, a wrapper such as `env`, or a dynamic loader. For a multi-call binary such as
 * busybox, the answer depends on `argv[0]`.
 */
function actsAsShell({ path, command = [], isStartedAsShell = false }: ExecAttempt): boolean {
  const file = new TextDecoder().decode(path);
  const [startedAs = ''] = command;
  if (!hasShellName(file, 'restricted')) return isStartedAsShell;
  // If `argv[0]` is too long, the kernel does not read it, and cannot tell whether busybox will act as a harmless tool.
  // The kernel then treats the exec as the start of a shell.
  return commandBytes([startedAs]) > MAX_COMMAND_BYTES || !isHarmlessApplet(file, startedAs);
}

/**
 * Returns the shell command of an exec of the form `sh -c COMMAND` or `sh -c -- COMMAND`, as `system()` makes it.
 * Returns undefined for any other exec, and if the arguments are too long for the kernel to read.
 */
export function findShellCommand(path: string, command: readonly string[] = []): string | undefined {
  const [name = ''] = command;
  // Check `argv[0]` as well as the path, because a multi-call binary such as busybox picks its tool by `argv[0]`.
  const isCalledAsShell = namesPosixShell(name) && !name.startsWith('-');
  // The marker that replaces a redacted value can be longer than the value was. Count each marker as one byte, so that
  // a command which the kernel read in full does not appear too long.
  const isWhole = commandBytes(command.map((argument) => replaceMarks(argument, 'x'))) <= MAX_COMMAND_BYTES;
  return hasPosixShell(path) && isCalledAsShell && isWhole ? shellCommandIn(command) : undefined;
}

function fitsShellCommands(rules: Settings | undefined, { path, command }: ExecAttempt): boolean {
  const text = findShellCommand(new TextDecoder().decode(path), command);
  if (text === undefined) return false;
  const entries = rules?.allowedShellCommands ?? [];
  const table = compileShellCommands(entries);
  if (table === undefined) return false;
  return hasMark(text) ? fitsShellEntries(entries, text) : fitsShellTable(table, text);
}

/** Whether `allowedInScripts` has this very path, or a pattern that matches it. */
export function isRestrictedPath(rules: Settings | undefined, path: ExecutablePath): boolean {
  return findEntry(rules, 'allowedInScripts', toAttempt(path)) !== undefined;
}

/** Whether `shells: Deny` is set and covers this file, which is the case if the file is a known shell or wrapper. */
export function isDeniedShell(rules: Settings | undefined, path: string): boolean {
  return isEnabled(rules, 'shells') && hasShellName(path, 'restricted');
}

type CallerList = 'allowedInScripts' | 'shellCallers';

function isTrustedCaller(
  rules: Settings | undefined,
  list: CallerList,
  { caller = '', callerChanged = false, isCallerTool = false }: CallFacts,
): boolean {
  const path = parseExecutablePath(caller);
  if (!path.ok || (callerChanged && isEnabled(rules, 'drift'))) return false;
  if (list === 'shellCallers' && hasShellName(caller, 'callers') && !isCallerTool) return true;
  return findEntry(rules, list, toAttempt(path.value)) !== undefined;
}

function fitsCommand(entry: AllowedCommand, { caller, command = [] }: CallFacts): boolean {
  return (
    (caller === RUNTIME || entry.startedBy === 'Anyone') &&
    (entry.moreArguments === true || command.length === entry.command.length) &&
    entry.command.every((argument, index) => argument === command[index])
  );
}

function findEntry(
  rules: Settings | undefined,
  setting: ListName,
  { path, shortened = false }: ExecAttempt,
): ListEntry | undefined {
  if (setting === 'allowedPatterns') return findPattern(rules?.allowedPatterns, path);
  const entries = entriesOf(rules, setting);
  if (entries.length === 0) return undefined;
  const parsed = executablePathFromBytes(path);
  const exact = parsed.ok ? parsed.value : undefined;
  if (setting === 'allowed')
    return exact && isListed(rules?.allowed ?? [], { path: exact, shortened }) ? exact : undefined;
  return entries.find((entry) => entry === exact) ?? findPattern(entries.filter(isPattern), path);
}

/** Checks an exec against the rules. The checks must stay in the same order as in `apply_rules` in bpf/rules.h. */
function match(
  rules: Reader,
  attempt: ExecAttempt,
  maxPathBytes: number,
): 'allowed' | 'unchecked' | ViolationReason {
  const { kind, mountNamespace, foreignRoot = false, loadedAs = 'Program' } = attempt;
  const pathProblem = findPathProblem(attempt.path, maxPathBytes);
  const unlistable = findUnlistableReason(attempt) ?? pathProblem;
  // For a file that was deleted from the container, the kernel still reports the path that the file had. That path can
  // be trusted, so it may be compared with lists such as `denied`.
  const isDeletedFromContainer = unlistable === 'Unlinked' && pathProblem === undefined && !foreignRoot;
  const isOwnPath = unlistable === undefined || isDeletedFromContainer;

  const isProgram = loadedAs === 'Program';
  const checksDenied = rules.has('denied') && (isProgram || loadedAs === 'Interpreter');
  const checksConditions = isProgram && (rules.has('allowedInScripts') || rules.has('unlistedCommands'));
  const checksShells = isProgram && rules.has('shells');

  if (checksDenied && kind !== 'memfd') {
    // A path that is unresolved or too long cannot be compared with the `denied` list. The file might be on that list,
    // so the exec is a violation.
    if (pathProblem !== undefined) return unlistable ?? pathProblem;
    if (rules.lists('denied')) return 'Denied';
  }

  if (unlistable !== undefined) {
    if (mountNamespace !== 'own' && rules.isOn('otherMountNamespaces')) return 'unchecked';
    if (foreignRoot && rules.isOn('foreignRoot')) return 'unchecked';
    // The file's path cannot be trusted. For example, a mount from outside the container can give a shell a harmless
    // name. If the policy denies or restricts programs by path, those checks cannot be made, so the exec is a
    // violation. Only `denied` can still be checked for a file that was deleted from the container.
    if (checksConditions || checksShells || (checksDenied && !isOwnPath)) return unlistable;
    return isExempt(rules, attempt, isOwnPath) ? 'allowed' : unlistable;
  }

  if (checksShells && isShellOfApplication(rules, attempt)) return 'Caller';
  if (checksConditions) {
    const objection = findObjection(rules, attempt);
    if (objection !== undefined) return objection;
  }
  if (isExempt(rules, attempt, isOwnPath)) return 'allowed';
  return matchAllowList(rules, attempt);
}

function findPathProblem(path: Uint8Array, maxPathBytes: number): 'Unresolved' | 'TooLong' | undefined {
  if (path[0] !== SLASH) return 'Unresolved';
  if (path.length > maxPathBytes) return 'TooLong';
  return undefined;
}

/**
 * Returns the reason why listing the file's path in `allowed` could not allow this exec, for example because the file
 * was deleted or is on a mount of the host. Returns undefined for an ordinary file of the container.
 */
function findUnlistableReason({
  kind,
  mountNamespace,
  foreignRoot,
}: ExecAttempt): ViolationReason | undefined {
  if (mountNamespace !== 'own') return 'OtherMountNamespace';
  if (kind !== 'file') return REASON_BY_KIND[kind];
  if (foreignRoot === true) return 'ForeignMount';
  return undefined;
}

function matchAllowList(rules: Reader, { fileState, loadedAs }: ExecAttempt): 'allowed' | ViolationReason {
  if (isChanged(fileState)) {
    if (loadedAs === 'Library') return 'Changed';
    if (rules.isOn('drift') && !rules.lists('allowedDrift')) return 'Changed';
  }
  if (rules.lists('allowed') || rules.lists('allowedPatterns') || rules.lists('allowedInScripts'))
    return 'allowed';
  return isChanged(fileState) && rules.isOn('imageFiles') ? 'Changed' : 'Unlisted';
}

function isShellOfApplication(rules: Reader, { caller, descendsFromRuntime = false }: CallFacts): boolean {
  if (caller === FIRST_PROGRAM || caller === RUNTIME || descendsFromRuntime || !rules.isShell()) return false;
  return !rules.trustsCaller('shellCallers') && !rules.listsCommand() && !rules.listsShellCommand();
}

/**
 * Checks whether this caller may start the program, according to `allowedInScripts` and `unlistedCommands`. Returns the
 * reason for the violation, or undefined if the caller may start it.
 */
function findObjection(rules: Reader, { caller }: CallFacts): 'Caller' | 'Command' | undefined {
  const isRestricted = rules.lists('allowedInScripts');
  if (caller === FIRST_PROGRAM) return undefined;
  if (caller === RUNTIME)
    return (isRestricted || rules.isOn('unlistedCommands')) && !rules.listsCommand() ? 'Command' : undefined;
  if (!isRestricted || rules.trustsCaller('allowedInScripts')) return undefined;
  return rules.listsCommand() || rules.listsShellCommand() ? undefined : 'Caller';
}

/** Whether the file may run without being on the allow-list. */
function isExempt(rules: Reader, attempt: ExecAttempt, isOwnPath: boolean): boolean {
  const { kind, mountNamespace, loadedAs = 'Program' } = attempt;
  const isOwn = mountNamespace === 'own';
  let fileState = attempt.fileState ?? defaultFileState(attempt);
  if (fileState === 'Volume' && isOwn && countsAsImage(rules, attempt)) fileState = 'Image';

  if (loadedAs === 'Program') return fileState === 'Image' && isOwn && rules.isOn('imageFiles');
  if (fileState === 'Image') return true;
  if (fileState === 'Volume' && (!isOwn || loadedAs === 'Script')) return true;
  if (loadedAs !== 'Library') return !rules.isOn('drift');
  if (kind === 'memfd')
    return (attempt.sharedMapping === true && rules.sparesSharedMappings()) || !rules.isOn('memoryFiles');
  if (!rules.isOn('libraries')) return true;
  return isOwnPath && rules.lists('allowedLibraries');
}

/** Whether a file on a volume is treated like a file of the image, because of `readOnlyVolumes` or `initFiles`. */
function countsAsImage(rules: Reader, { readOnlyVolume, initFile }: FileFacts): boolean {
  if (readOnlyVolume === true && rules.isOn('readOnlyVolumes')) return true;
  return initFile === 'Left' && rules.isOn('initFiles');
}

function defaultFileState({ path, kind, foreignRoot = false }: ExecAttempt): FileState {
  const isRegularFile = kind === 'file' && !foreignRoot && path[0] === SLASH;
  return isRegularFile ? 'Image' : 'Volume';
}
