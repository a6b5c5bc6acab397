/**
 * Where an exec came from: the container's own process tree; a command run in the container from outside
 * (`kubectl exec`); a probe or lifecycle hook of the pod; found running when learning began.
 */
export type ExecOrigin = (typeof EXEC_ORIGINS)[number];

export const EXEC_ORIGINS = ['entrypoint', 'exec', 'probe', 'snapshot', 'unknown'] as const;
