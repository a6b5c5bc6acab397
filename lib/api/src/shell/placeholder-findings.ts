// Holds the results of checking whether the placeholders in one entry of `allowedShellCommands` are safe.

/** Thrown to reject an entry. The message is a clause that says why its placeholders are not safe. */
export class Refusal extends Error {}

/**
 * Ranks the most permissive placeholder whose value can reach a command. `plain` is an unquoted `{}`, and `wide` is
 * `{}{}` or any placeholder in quotes.
 */
export const REACH = { none: 0, plain: 1, wide: 2 } as const;

export class PlaceholderFindings {
  /** What an attacker could still do by choosing a placeholder's value, although the entry is accepted. */
  readonly risks = new Set<string>();
  /** The programs and scripts that can receive a placeholder's value, and whose behaviour is not known. */
  readonly unknownPrograms = new Set<string>();
  /** True if a value with spaces and shell syntax can reach a program that runs it, so that any command is possible. */
  opensShell = false;
  /** True if the entry uses syntax that release 0.4.0 rejects, which matters for a rollback. */
  isNewer = false;

  /**
   * Records that a command could run a placeholder's value. Nothing is recorded if `reach` says that no value gets
   * there.
   */
  addCodeRisk(clause: string, reach: number): void {
    if (reach !== REACH.none) this.risks.add(clause);
    if (reach === REACH.wide) this.opensShell = true;
  }
}
