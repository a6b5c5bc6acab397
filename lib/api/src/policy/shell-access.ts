import { type ExecutablePath, fileNameOf } from '../paths/executable-path.ts';
import { findPattern, type PathPattern } from '../paths/path-pattern.ts';
import type { ExecutableRules } from '../resources/container-rules.ts';
import { FIRST_PROGRAM } from '../resources/exec-origin.ts';
import { isEnabled, isPattern } from '../resources/rule-settings.ts';
import { isShell, KNOWN_PROGRAMS } from '../shell/known-programs.ts';
import { reviewEntry } from '../shell/shell-entry.ts';
import { decidePath, isRestrictedPath } from './matcher.ts';
import { isOpenShell } from './shell-command.ts';
import { findChosenCode, listApplicationCommands } from './shell-scripts.ts';
import { toProtectingRules, type EffectiveRules } from './effective-rules.ts';

/**
 * How freely the application in a container can start a shell, from the least to the most restricted:
 * - `allowed`: it can run any shell command. This can also apply if `shellCallers` is set, because the application may
 *   be a listed caller or start one. It can also apply if a listed command lets the application choose what runs.
 * - `reported`: the rules limit or forbid shells, but the policy is in monitor mode and only reports violations.
 * - `limited`: it can run only the listed shell commands.
 * - `denied`: it cannot start a shell.
 *
 * The container's files are not known. So the known shells are assumed to be in `/bin` and `/usr/bin`, and wherever a
 * path or a pattern of the rules could match one. Only a limited number of those paths and patterns are checked.
 */
export const SHELL_ACCESS = ['allowed', 'reported', 'limited', 'denied'] as const;
export type ShellAccess = (typeof SHELL_ACCESS)[number];

const SHELLS = [...KNOWN_PROGRAMS.keys()].filter(isShell);
const USUAL_SHELLS = SHELLS.flatMap((name) => [`/bin/${name}`, `/usr/bin/${name}`]);
/** The most shells that are derived from the patterns of one container. Each is compared with all of its rules. */
const MAX_MATCHED_SHELLS = 256;

/**
 * Caches the result for each set of rules, because all pods of a namespace are usually checked against the same rules.
 */
const known = new WeakMap<ExecutableRules, ShellAccess>();

/** Returns how freely an application can start a shell under its policies. The strictest policy decides. */
export function shellAccessOf(policies: readonly EffectiveRules[]): ShellAccess {
  const ranks = policies.map(({ executables: rules, mode }) => {
    const access =
      rules === undefined ? 'denied' : (known.get(rules) ?? findAccess(rules, listMatchedShells(rules)));
    if (rules !== undefined) known.set(rules, access);
    return SHELL_ACCESS.indexOf(mode === 'protect' || access === 'allowed' ? access : 'reported');
  });
  return SHELL_ACCESS[Math.max(0, ...ranks)] ?? 'allowed';
}

/**
 * Whether the application can run any shell command in a shell that probably exists: one in `/bin` or `/usr/bin`, or
 * one that the rules list by its path. Unlike {@link shellAccessOf}, this does not assume a shell wherever a pattern
 * could match one, so use it to decide that a further rule is unnecessary or harmless.
 */
export function allowsUsualShell({ executables }: EffectiveRules): boolean {
  return executables !== undefined && findAccess(executables, []) === 'allowed';
}

/** Returns paths of shells that the patterns would match, such as `/opt/conda/bin/bash` for `/opt/conda/bin/*`. */
function listMatchedShells({ allowedPatterns = [], allowedInScripts = [] }: ExecutableRules): string[] {
  const patterns = [...allowedPatterns, ...allowedInScripts.filter(isPattern)];
  return patterns.values().flatMap(listShellsOf).take(MAX_MATCHED_SHELLS).toArray();
}

function listShellsOf(pattern: PathPattern): string[] {
  const directory = pattern.slice(0, pattern.lastIndexOf('/')).replaceAll('*', 'x');
  const last = fileNameOf(pattern);
  if (!last.includes('*')) return isShell(last) ? [`${directory}/${last}`] : [];
  const names = SHELLS.filter((name) => matchesName(last, name));
  return names.map((name) => `${directory}/${name}`);
}

function matchesName(component: string, name: string): boolean {
  return findPattern([`/${component}` as PathPattern], `/${name}` as ExecutablePath) !== undefined;
}

function findAccess(executables: ExecutableRules, matchedShells: readonly string[]): ShellAccess {
  const rules = toProtectingRules(executables);
  const listed = [...executables.allowed, ...(executables.allowedInScripts ?? [])].filter(isShell);
  const shells = [
    ...listed.slice(0, USUAL_SHELLS.length),
    ...USUAL_SHELLS,
    ...matchedShells,
  ] as ExecutablePath[];
  const commands = (executables.allowedCommands ?? []).filter(({ startedBy }) => startedBy === 'Anyone');
  const hasTexts = commands.length > 0 || isEnabled(executables, 'allowedShellCommands');
  const isOpen = hasOpenCommand(executables);
  let access: ShellAccess = 'denied';
  for (const path of shells) {
    const decision = decidePath(rules, path);
    if (decision.outcome !== 'violation') return 'allowed';
    const isListed = decidePath(rules, path, { caller: FIRST_PROGRAM }).outcome !== 'violation';
    if (decision.reason !== 'Caller' || !isListed) continue;
    const hasCallers = isEnabled(executables, 'shellCallers') && !isRestrictedPath(executables, path);
    if (hasCallers || isOpen) return 'allowed';
    if (hasTexts) access = 'limited';
  }
  return access;
}

/**
 * Whether the application can run any code through the commands that the policy lists for it. One example is a bare
 * `bash`. Another is a pair of commands, of which one downloads a script and the other runs that script.
 */
export function hasOpenCommand(executables: ExecutableRules): boolean {
  const { allowedCommands = [], allowedShellCommands = [] } = executables;
  return (
    allowedCommands.some((each) => each.startedBy === 'Anyone' && isOpenShell(each)) ||
    allowedShellCommands.some(opensShell) ||
    listApplicationCommands(executables).some((command, _, all) => findChosenCode(command, all) !== undefined)
  );
}

function opensShell(entry: string): boolean {
  const review = reviewEntry(entry);
  return review.ok && (review.opensShell || isOpenShell({ command: ['sh', '-c', entry] }));
}
