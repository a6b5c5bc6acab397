import { parseExecutablePath } from '../paths/executable-path.ts';
import { report, type Check } from '../schema/validators.ts';

/**
 * Where an exec came from:
 * - `entrypoint`: the container's own process tree.
 * - `exec`: a command that was run from outside, by `kubectl exec`, a probe or a lifecycle hook.
 * - `probe`: such a command whose program the pod's spec names. Only learning distinguishes it from `exec`.
 * - `snapshot`: no exec was seen, but the process was found running.
 */
export type ExecOrigin = (typeof EXEC_ORIGINS)[number];

export const EXEC_ORIGINS = ['entrypoint', 'exec', 'probe', 'snapshot', 'unknown'] as const;

/** The caller that is recorded when the container runtime starts a container's first program. */
export const FIRST_PROGRAM = 'FirstProgram';
/** The caller that is recorded when the container runtime starts a probe, a hook or the command of `kubectl exec`. */
export const RUNTIME = 'Runtime';

/** Who made an exec: {@link FIRST_PROGRAM}, {@link RUNTIME}, or the path of the program that called `execve`. */
export type ExecCaller = string;

/** Validates a caller that a user has written, which is a program's path, `FirstProgram` or `Runtime`. */
export const execCaller: Check<ExecCaller> = (input, at, findings) => {
  if (input === FIRST_PROGRAM || input === RUNTIME) return input;
  const path = typeof input === 'string' ? parseExecutablePath(input) : undefined;
  if (path?.ok === true) return path.value;
  return report(findings, at, {
    message: path?.errors[0]?.message ?? 'the caller is not text',
    expected: `the path of a program, ${FIRST_PROGRAM} or ${RUNTIME}`,
  });
};

/** Describes a caller for use in a sentence, such as "the runtime" or "/usr/bin/bash". */
export function describeCaller(caller: ExecCaller): string {
  if (caller === FIRST_PROGRAM) return 'the runtime as the first program';
  return caller === RUNTIME ? 'the runtime' : caller;
}
