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
    step: 'If you install tools in debug containers, put those tools into the debug image',
    lines: /promote deploy-cart --(?:deny-drift|restrict)/,
    differences: /default-rules/,
  },
  {
    step: 'Before a rollback, run `doctor --rollback-to 0.10.0`',
    lines: /--rollback-to 0\.9\.2/,
  },
  {
    step: "A switch of a namespace's policy to monitor mode adds the annotation `evidence-enforced` to the policy",
    lines: /unprotect namespace shop --mode monitor/,
    differences: /^newly writes .*evidence-enforced/,
  },
];
