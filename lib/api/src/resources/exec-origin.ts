/**
 * Where an exec came from: the container's own process tree; a command run in the container from outside
 * (`kubectl exec`); a probe or lifecycle hook of the pod; found running when learning began.
 */
export type ExecOrigin = (typeof EXEC_ORIGINS)[number];

export const EXEC_ORIGINS = ['entrypoint', 'exec', 'probe', 'snapshot', 'unknown'] as const;

/** The container runtime starts the container's first program. */
export const FIRST_PROGRAM = 'FirstProgram';
/** The container runtime starts a later program: a probe, a hook or `kubectl exec`. */
export const RUNTIME = 'Runtime';

/** Who called `execve`: {@link FIRST_PROGRAM}, {@link RUNTIME}, or the display path of the file that the calling process runs. */
export type ExecCaller = string;
