import { dangerOf } from './dangerous-executables.ts';

/** Init programs, supervisors, and what waits for a child or between two rounds of a script. */
const LAUNCHERS =
  /\/(?:tini(?:-static)?|dumb-init|docker-init|catatonit|runit|runsv|runsvdir|s6-[\w-]+|gosu|su-exec|setpriv|su|runuser|sudo|env|flock|nohup|timeout|sleep)$/;

/** By its file name. Multi-call binaries such as busybox count. */
export function isShell(path: string): boolean {
  return dangerOf(path)?.class === 'shell';
}

/** Whether `PROGRAM -c TEXT` runs the text. For other programs, `-c` names a setting or a file. */
export function runsText(path: string): boolean {
  return isShell(path) || dangerOf(path)?.class === 'interpreter';
}

/** Whether it only starts other programs. It is not the application, however long it runs. */
export function isLauncher(path: string): boolean {
  return isShell(path) || LAUNCHERS.test(path);
}
