/** An error whose cause lies outside the agent, such as an unusable directory. Its message is meant for the user. */
export class CommandError extends Error {
  override readonly name = 'CommandError';
}
