import { parseExecutablePath } from '../paths/executable-path.ts';
import { report, type Check } from '../schema/validators.ts';

/**
 * Where an exec came from: the container's own process tree; a command run in the container from outside
 * (`kubectl exec`, a probe or a lifecycle hook); found running. Only learning has `probe`: it compares the program with the
 * commands in the pod's spec.
 */
export type ExecOrigin = (typeof EXEC_ORIGINS)[number];

export const EXEC_ORIGINS = ['entrypoint', 'exec', 'probe', 'snapshot', 'unknown'] as const;

/** The container runtime starts the container's first program. */
export const FIRST_PROGRAM = 'FirstProgram';
/** The container runtime starts a later program: a probe, a hook or `kubectl exec`. */
export const RUNTIME = 'Runtime';

/** Who called `execve`: {@link FIRST_PROGRAM}, {@link RUNTIME}, or the display path of the file that the calling process runs. */
export type ExecCaller = string;

/** A caller that a user names. */
export const execCaller: Check<ExecCaller> = (input, at, findings) => {
  if (input === FIRST_PROGRAM || input === RUNTIME) return input;
  const path = typeof input === 'string' ? parseExecutablePath(input) : undefined;
  if (path?.ok === true) return path.value;
  return report(findings, at, {
    message: path?.errors[0]?.message ?? 'the caller is not text',
    expected: `the path of a program, ${FIRST_PROGRAM} or ${RUNTIME}`,
  });
};

/** The caller as a noun phrase. */
export function describeCaller(caller: ExecCaller): string {
  if (caller === FIRST_PROGRAM) return 'the runtime as the first program';
  return caller === RUNTIME ? 'the runtime' : caller;
}
