import { parseExecutablePath } from '../paths/executable-path.ts';
import type { ExecutableRules } from '../resources/container-rules.ts';
import { FIRST_PROGRAM, RUNTIME } from '../resources/exec-origin.ts';
import { isEnabled, type ListEntry, type Settings, toMarked } from '../resources/rule-settings.ts';
import { isCovered, isDeniedShell, isRestrictedPath } from '../policy/matcher.ts';
import { listablePath, toCallFacts, type RecordedExec } from '../policy/recorded-exec.ts';
import { hasShellName, isLauncher, isShell } from '../shell/known-programs.ts';
import { answerFor, type SeenCommand, toConstant } from '../policy/suggestions/command-suggestion.ts';
import { toShellCommand } from '../policy/suggestions/command-structure.ts';

type CountedViolation = RecordedExec & { readonly occurrences?: number };

/**
 * Returns policy changes that may allow an exec in a container that restricts callers and arguments, for example with
 * `shells: Deny`. The narrowest change comes first. No change sets `shells: Allow` or adds to `shellCallers`, which
 * would let the application run arbitrary shell commands.
 * @param listings the changes that put the file on the allow-list
 * @param similar the violations of the same container in the same workload
 */
export function conditionalCandidates(
  exec: RecordedExec,
  rules: ExecutableRules,
  listings: readonly Settings[],
  similar: readonly CountedViolation[],
): Settings[] {
  const path = listablePath(exec);
  if (path === undefined || exec.loadedAs === 'Library') return [...listings];
  const listed = listCommand(exec, rules, similar);
  const commands = typeof listed === 'string' ? [] : [listed];
  const { caller = '' } = exec;
  if (isDeniedShell(rules, path) && !isRestrictedPath(rules, path) && !isEnabled(rules, 'unlistedCommands'))
    return [...listings, ...commands];
  const isNew = !isCovered(rules, path) && !isRestrictedPath(rules, path);
  const pattern = listings.flatMap(({ allowedPatterns = [] }) => allowedPatterns).at(0);
  const restricted = isNew && belongsToScripts(exec, rules) ? toRestriction(pattern ?? path) : [];
  const withCommand = (others: readonly Settings[]) =>
    others.flatMap((each) => commands.map((command) => ({ ...each, ...command })));
  // A shell or a wrapper may start the programs in `allowedInScripts` with any arguments only if it is in that list
  // itself. So if the caller is a shell or a wrapper, adding the caller to the list is another possible fix.
  const callers = isLauncher(caller) ? toRestriction(caller) : [];
  const candidates = [...commands, ...restricted];
  // If the program is a shell, or a probe or a hook started it, also try adding it to `allowedInScripts` and listing
  // its exact command. Do not try that for other programs. The application passes varying arguments to them, so an
  // exact command would not match the next time.
  if (isShell(path) || caller === RUNTIME) candidates.push(...withCommand(restricted));
  if (!isShell(path)) candidates.push(...listings, ...withCommand(listings));
  return [...candidates, ...callers];
}

/**
 * Whether a program that is not listed yet can safely be added to `allowedInScripts`. The application must never be on
 * that list, because it could then start every program on it, including a shell. So only launchers such as shells and
 * wrappers, and the programs of probes or `kubectl exec`, qualify. Another new program that an entrypoint script starts
 * does not qualify, because it may be the application under a new name.
 */
function belongsToScripts(
  { executablePath: path, caller, origin }: RecordedExec,
  { allowed }: ExecutableRules,
) {
  if (isShell(path)) return true;
  if (caller === FIRST_PROGRAM) return isLauncher(path);
  const isFromOutside = caller === RUNTIME || origin === 'probe' || origin === 'exec';
  if (!isFromOutside && !isLauncher(path)) return false;
  const nameOf = (each: string) => each.slice(each.lastIndexOf('/')).replace(/[-.\d]{1,16}$/, '');
  return !allowed.some((each) => nameOf(each) === nameOf(path));
}

/**
 * Returns a warning if the suggested fix allows more than is needed. That is the case if a program in
 * `allowedInScripts` started the file, but the fix puts the file on the allow-list, where the application may start it
 * too.
 */
export function describeUnrestricted(
  { caller = '', loadedAs }: RecordedExec,
  rules: Settings | undefined,
  remedy: Settings,
): string | undefined {
  const [entry] = remedy.allowed ?? remedy.allowedPatterns ?? [];
  const script = parseExecutablePath(caller);
  if (entry === undefined || loadedAs === 'Library' || isShell(entry)) return undefined;
  if (!script.ok || !isRestrictedPath(rules, script.value)) return undefined;
  return `once ${entry} is allowed, the application may start it too; if only scripts need it, and it does not run the application, add it to allowedInScripts with policy set`;
}

function toRestriction(text: string): { allowedInScripts: ListEntry[] }[] {
  return toMarked(text).map((entry) => ({ allowedInScripts: [entry] }));
}

/**
 * Returns the rule that allows the command of an exec. The rule for a shell command can have placeholders for the
 * values that vary among the `similar` violations. If no rule can list the command, returns a string that tells the
 * user why.
 */
function listCommand(
  exec: RecordedExec,
  rules: Settings | undefined,
  similar: readonly CountedViolation[],
): Settings | string {
  const own = toShellCommand(exec);
  if (own === undefined)
    return 'the policy does not record arguments, so the command is unknown. Set violationArguments: Record, or pass the command to "explain" after "--"';
  const { caller, command: unredacted = [] } = toCallFacts(exec);
  if (caller === RUNTIME || !hasShellName(exec.executablePath, 'restricted')) {
    // The command of a probe is already visible in the pod's spec, so it need not be redacted. It must be listed in
    // full, because `allowedCommands` has no placeholders.
    const isFromSpec = caller === RUNTIME && exec.isCommandGiven === true;
    const command = isFromSpec ? unredacted : own.command;
    const constant = toConstant([{ ...own, command, count: 1 }]);
    if (constant.kind === 'unlistable' && constant.cause === 'credential' && caller === RUNTIME)
      return `${constant.why}; for a probe or hook, pass the command from the pod's spec to "explain" after "--"`;
    if (constant.kind !== 'listed') return constant.why;
    return { allowedCommands: [caller === RUNTIME ? { command } : { command, startedBy: 'Anyone' }] };
  }
  const others = similar.flatMap((other): SeenCommand | [] => {
    const isOfCaller = other.caller === caller;
    const command = isOfCaller && hasShellName(other.executablePath, 'restricted') && toShellCommand(other);
    return command ? { ...command, count: other.occurrences ?? 1 } : [];
  });
  // Pass this exec's own command with the count 0, so that it is not counted twice. If the exec really happened,
  // `others` already contains its violation.
  const answer = answerFor({ ...own, count: 0 }, others, rules);
  return answer.kind === 'listed' ? answer.settings : answer.why;
}

/** Returns a clause that says why the command of an exec cannot be listed, or undefined if it can. */
export function describeMissingCommand(
  exec: RecordedExec,
  rules: Settings | undefined,
  similar: readonly CountedViolation[],
): string | undefined {
  if (exec.arguments === undefined && isEnabled(rules, 'violationArguments')) {
    // An exec without a reason is no violation, but only a user's question.
    const unknown =
      exec.reason === undefined
        ? 'the answer depends on the command, which was not given'
        : 'this violation has no arguments, because it occurred before arguments were recorded, or exceeded the limits of the recording';
    return `${unknown}. If you know the command, pass it to "explain" after "--"`;
  }
  const listed = listCommand(exec, rules, similar);
  return typeof listed === 'string' ? listed : undefined;
}

/** Returns a clause that says which rule on callers or arguments an exec violated. It never quotes the arguments. */
export function describeCondition(
  exec: RecordedExec,
  reason: 'Caller' | 'Command',
  rules?: Settings,
): string {
  if (reason === 'Command')
    return 'a probe, a hook or kubectl exec may start this program only with a command that the policy lists';
  const { caller = '' } = exec;
  const name = parseExecutablePath(caller).ok ? `its caller ${caller}` : 'its caller';
  const state = exec.callerChanged === true ? 'was changed in the container' : 'is not one of them';
  if (isDeniedShell(rules, exec.executablePath))
    return `only shells, wrappers and the programs in shellCallers may start this program, and ${name} ${state}`;
  // If the policy's rules are unknown, a shell may have been denied by `allowedInScripts` or by `shells: Deny`. In that
  // case, use a message that is true for both.
  const isEither = rules === undefined && hasShellName(exec.executablePath, 'restricted');
  if (!isEither) return `only the programs in allowedInScripts may start this program, and ${name} ${state}`;
  const what = isShell(exec.executablePath) ? 'a shell' : 'a program that can start a shell';
  const rule = `applications may not start ${what}, unless the policy lists the command`;
  return exec.callerChanged === true ? `${rule}, and ${name} ${state}` : rule;
}
