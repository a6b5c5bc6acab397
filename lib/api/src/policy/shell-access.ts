import type { ExecutablePath } from '../paths/executable-path.ts';
import type { ExecutableRules } from '../resources/container-rules.ts';
import { FIRST_PROGRAM } from '../resources/exec-origin.ts';
import { isEnabled } from '../resources/rule-settings.ts';
import { isShell, KNOWN_PROGRAMS } from '../shell/known-programs.ts';
import { reviewEntry } from '../shell/shell-entry.ts';
import { decidePath, isRestrictedPath } from './matcher.ts';
import { isOpenShell } from './shell-command.ts';
import { findChosenCode, listApplicationCommands } from './shell-scripts.ts';
import { toProtectingRules, type EffectiveRules } from './effective-rules.ts';

/**
 * Whether the application of a container can start a shell, from the most open to the most closed. `reported`: it can,
 * and that is a violation. `limited`: only with a listed text. A program of `shellCallers` may pass any text, and the
 * application may be that program or start it, so that is `allowed`. So is an entry whose value can be any command, or
 * whose script the application can write.
 */
export const SHELL_ACCESS = ['allowed', 'reported', 'limited', 'denied'] as const;
export type ShellAccess = (typeof SHELL_ACCESS)[number];

const USUAL_SHELLS = [...KNOWN_PROGRAMS.keys()]
  .filter(isShell)
  .flatMap((name) => [`/bin/${name}`, `/usr/bin/${name}`]);

/** Every pod of a namespace asks about the same rules. */
const known = new WeakMap<ExecutableRules, ShellAccess>();

/** An exec must pass every policy, so the strictest counts. */
export function shellAccessOf(policies: readonly EffectiveRules[]): ShellAccess {
  const ranks = policies.map(({ executables: rules, mode }) => {
    const access = rules === undefined ? 'denied' : (known.get(rules) ?? findAccess(rules));
    if (rules !== undefined) known.set(rules, access);
    return SHELL_ACCESS.indexOf(mode === 'protect' || access === 'allowed' ? access : 'reported');
  });
  return SHELL_ACCESS[Math.max(0, ...ranks)] ?? 'allowed';
}

function findAccess(executables: ExecutableRules): ShellAccess {
  const rules = toProtectingRules(executables);
  const listed = [...executables.allowed, ...(executables.allowedInScripts ?? [])].filter(isShell);
  const shells = [...listed.slice(0, USUAL_SHELLS.length), ...USUAL_SHELLS] as ExecutablePath[];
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

/** Whether the entries for the application's commands, alone or together, let it run any command. */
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
