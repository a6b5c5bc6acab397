/** A command failed for an external reason; the message names the remedy. */
export class CommandError extends Error {
  override readonly name = 'CommandError';
}
