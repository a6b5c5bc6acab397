/** The exit codes of the plugin. Users' scripts rely on these values, so they must not change. */
export type ExitCode = typeof EXIT_OK | typeof EXIT_ERROR | typeof EXIT_USAGE | typeof EXIT_FINDING;

export const EXIT_OK = 0;
export const EXIT_ERROR = 1;
export const EXIT_USAGE = 2;
/** The command ran and found a difference, a violation, a failed test or a problem. */
export const EXIT_FINDING = 3;
