// What the review of one entry with placeholders finds, while it reads the entry's commands.

/** Ends the review. The message is a clause that says why the entry cannot have its placeholders. */
export class Refusal extends Error {}

/** The widest placeholder whose value can reach a command. Every placeholder in quotes counts as wide. */
export const REACH = { none: 0, plain: 1, wide: 2 } as const;

export class PlaceholderFindings {
  /** What a value can do although the entry is accepted, as clauses. */
  readonly risks = new Set<string>();
  /** The programs and scripts that can get a value, and of which nothing is known. */
  readonly unknownPrograms = new Set<string>();
  /** A value with spaces and shell syntax can reach a program that runs it. */
  opensShell = false;
  /** Release 0.4.0 refuses the entry. */
  isNewer = false;

  /** Records that a command could run a value, if one reaches it. */
  addCodeRisk(clause: string, reach: number): void {
    if (reach !== REACH.none) this.risks.add(clause);
    if (reach === REACH.wide) this.opensShell = true;
  }
}
