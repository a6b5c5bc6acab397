/** A difference from a release that the replay accepts. */
interface IntendedDifference {
  /** Why users are better off, or why no version can serve all releases. */
  readonly reason: string;
  readonly release: RegExp;
  /** Of command-lines.txt. */
  readonly line: RegExp;
  /** As the failing test prints it. */
  readonly difference: RegExp;
}

/**
 * Add an entry only for a corrected wrong result, or for another way to store the same decision. Otherwise change the
 * plugin. CHANGELOG.md names each change that a script can notice.
 */
const INTENDED_DIFFERENCES: readonly IntendedDifference[] = [
  {
    reason: '0.2.0 inserted columns, and scripts of both versions count them',
    release: /^0\.1/,
    line: /(policy|proposal) list|violations .*-o wide/,
    difference: /^column ((CONTAINERS|PATHS|FULL|AGE) is number|EXECUTABLE is number 15, was 14)/,
  },
  {
    reason: 'STATUS is the phase in every release but 0.2.0',
    release: /^0\.2/,
    line: /policy list/,
    difference: /^column STATUS has "Ready Ready Ready", had "Ready Unused Ready"/,
  },
  {
    reason:
      'since 0.2.0 an annotation names the entries that the command derived, so that it can update them',
    release: /^0\.1\.0\+2/,
    line: /protect-namespace/,
    difference: /^newly writes .*\/derived-entries = ""$/,
  },
  {
    reason:
      'an exception with an end is in an annotation: an earlier CRD dropped the end, and kept the grant',
    release: /^0\.3/,
    line: /(unprotect|policy allow) .*--for /,
    difference: /^(no longer writes \S+ [+-]\.spec\.exceptions|newly writes .*\/temporary-exceptions)/,
  },
  {
    reason: 'the answer of a step is a message, and 0.3.0 reworded one',
    release: /^0\.[12]/,
    line: /^explain /,
    difference: /^no longer prints \.steps\[\]\.answer = "yes"/,
  },
  {
    reason: 'a later preview needs to know which calls and which time the evidence of a policy covers',
    release: /^0\.[123]/,
    line: /promote|protect/,
    difference: /^newly writes .*\/evidence-(calls|since)/,
  },
  {
    reason: 'without this annotation, kubectl apply does not remove the fields that the command added',
    release: /^0\.3/,
    line: /protect .*--(restrict|deny)/,
    difference: /^newly writes .*kubectl\.kubernetes\.io\/last-applied-configuration/,
  },
  {
    reason: 'a lasting exception stays in the spec, where 0.3.0 reads it; doctor --rollback-to names it',
    release: /^0\.2/,
    line: /policy allow cluster-policy .*--workload|protect cluster .*--ready-after/,
    difference: /^its CRD widens an exception of ClusterWorkloadPolicy\/only-images: it drops workload$/,
  },
  {
    reason:
      'a new policy is meant to allow what the author of a pod brought, and denied what init containers left',
    release: /^0\.[2-5]/,
    line: /^(tenant: )?protect (cluster|namespace) [^&]*$/,
    difference:
      /^newly writes \S*Policy\/only-images \+\.spec\.(defaultRules\.)?executables\.initFiles = "Allow"$/,
  },
];

export function isIntended(release: string, line: string, difference: string): boolean {
  return INTENDED_DIFFERENCES.some(
    (each) => each.release.test(release) && each.line.test(line) && each.difference.test(difference),
  );
}
