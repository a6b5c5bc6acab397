// Holds the results of checking whether the placeholders in one entry of `allowedShellCommands` are safe.

/** Thrown to reject an entry. The message is a clause that says why its placeholders are not safe. */
export class Refusal extends Error {}

/**
 * Ranks how freely an attacker can choose a value that reaches a command through a placeholder. With `plain`, an
 * unquoted `{}`, the value has no spaces or shell syntax. With `wide`, which is `{}{}` or a quoted `{}`, it can have
 * both.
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
   * Records the risk that a command runs a placeholder's value as code. `reach` is a value of `REACH`, and with
   * `REACH.none` no placeholder's value gets to the command, so nothing is recorded.
   */
  addCodeRisk(clause: string, reach: number): void {
    if (reach !== REACH.none) this.risks.add(clause);
    if (reach === REACH.wide) this.opensShell = true;
  }
}
