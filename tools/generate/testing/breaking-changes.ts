// This file lists what this version changes on purpose for programs that were written for the last release. The tests
// of the released interface and of the recorded command lines accept no other difference.

export interface BreakingChange {
  /**
   * What users must do, quoted from this version's section of CHANGELOG.md, such as "Use `test` instead of `simulate`".
   * Line breaks and `**` in the changelog do not count.
   */
  readonly step: string;
  /** The lines of released-interface.txt that no longer exist. A command includes its flags. */
  readonly removed?: readonly string[];
  /** Matches the lines of test/harness/released/command-lines.txt that now behave differently. */
  readonly lines?: RegExp;
  /** Matches the accepted differences, as the failing test prints them. Without it, the `lines` are not run at all. */
  readonly differences?: RegExp;
}

export const BREAKING_CHANGES: readonly BreakingChange[] = [
  {
    step: 'The annotation `evidence-enforced` now holds the time of the switch to monitor mode',
    lines: /unprotect (?:cluster|namespace shop) --mode monitor|--enforce-privileged/,
    differences: /^(?:newly|no longer) writes .*evidence-enforced/,
  },
  {
    step: 'Before a rollback, run `doctor --rollback-to 0.11.0`',
    lines: /--rollback-to 0\.10\.0/,
  },
  { step: 'If you run the plugin in a pod with a kubeconfig whose context has no namespace, pass `-n`' },
];
