/** An error that the user can act on. The message names the affected object. */
export class PluginError extends Error {
  /** What to do, unless the message implies it. */
  readonly remedy: string | undefined;

  constructor(message: string, remedy?: string, options?: ErrorOptions) {
    super(message, options);
    this.name = 'PluginError';
    this.remedy = remedy;
  }
}

/** The command line is invalid. */
export class UsageError extends PluginError {
  constructor(message: string, remedy?: string) {
    super(message, remedy);
    this.name = 'UsageError';
  }
}
