import type { AllowedCommand } from '../resources/allowed-command.ts';

/** The name of a login shell starts with a dash. */
const SHELL = /(?:^-?|\/)(?:a|ba|c|da|fi|k|mk|tc|ya|z)?sh$/;
const MULTI_CALL = /(?:^|\/)(?:busybox|toybox)$/;
/** Init programs, supervisors, and programs that prepare a process for the program in their arguments. */
const LAUNCHER =
  /\/(?:catatonit|docker-init|dumb-init|env|flock|gosu|nohup|runit|runsv(?:dir)?|runuser|s6-[\w-]+|setpriv|su|su-exec|sudo|timeout|tini(?:-static)?)$/;

/** Whether the file is a shell, or contains one. */
export function isShell(path: string): boolean {
  return SHELL.test(path) || MULTI_CALL.test(path);
}

/** Whether the file only serves to start other programs. */
export function isLauncher(path: string): boolean {
  return isShell(path) || LAUNCHER.test(path) || path.endsWith('.sh');
}

/**
 * Whether a command starts a shell that takes its commands from its input or from further arguments.
 * @param path the file that it starts, if that is known
 */
export function isOpenShell({ command }: AllowedCommand, path = ''): boolean {
  const [name = '', ...rest] = MULTI_CALL.test(command[0] ?? '') ? command.slice(1) : command;
  if (name !== '' && !SHELL.test(name) && !SHELL.test(path)) return false;
  const operand = rest.findIndex((argument) => !argument.startsWith('-'));
  if (operand < 0 || rest.slice(0, operand).some((option) => /^-[a-z]*s/.test(option))) return true;
  // As in `sh -c 'clear; (bash || sh)'`, which dashboards use for their terminals, and in Erlang's `exec sh -s NAME`.
  const steps = rest[operand]?.split(/[;&|()]+/) ?? [];
  return steps.some((step) =>
    SHELL.test(
      step
        .trim()
        .replace(/^exec +/, '')
        .replace(/ -s(?: .*)?$/s, ''),
    ),
  );
}
