// Selects the denials that keep a workload from being ready for protect mode, and describes them.
import { isDeepStrictEqual } from 'node:util';
import { pathKey } from '@runtime-enforcer/api/learning/learned-paths';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import type { EvidenceGaps } from '../evidence/evidence-gaps.ts';
import { type Denial, isNew, isOwnViolation } from './forecast.ts';

/**
 * The causes for which protect mode would deny an exec, the most serious first. `intrusion` is a suspected attack,
 * `file` is a program that is not allowed, and `shell` is a shell that its caller may not start.
 */
const DENIAL_CAUSES = ['intrusion', 'file', 'shell'] as const;

export interface DenialContext {
  readonly gaps: EvidenceGaps;
  /** Whether an exec looks like an attack. See `isSuspectedAttack` in advice/suspected-attacks.ts. */
  readonly showsIntruder: (denial: Denial) => boolean;
}

/**
 * Returns the denials that keep a workload from being ready, the most serious first. An exec from `kubectl exec` does
 * not, and neither does one that is denied already. An incomplete violation of the policy itself is left to
 * `EvidenceGaps`. Other uncertain denials are ignored, because the policy's own violations will show if they are real.
 */
export function selectObstacles(context: DenialContext, denials: readonly Denial[]): Denial[] {
  const isDecided = (each: Denial): boolean =>
    each.source === 'violation' && isOwnViolation(each, each.policy)
      ? !context.gaps.isGap(each.exec)
      : each.certainty === 'certain';
  const needed = denials.filter((each) => isNew(each) && each.role !== 'session' && isDecided(each));
  // If the pod spec starts a file, the other records of that file need the same change of the policy.
  const declared = new Set(needed.filter(({ source }) => source === 'spec').map(({ exec }) => pathKey(exec)));
  const distinct = needed.filter(({ source, exec }) => source === 'spec' || !declared.has(pathKey(exec)));
  const byCause = Object.groupBy(distinct, (each) => causeOf(context, each));
  return DENIAL_CAUSES.flatMap((cause) => byCause[cause] ?? []);
}

function causeOf({ showsIntruder }: DenialContext, denial: Denial): (typeof DENIAL_CAUSES)[number] {
  if (showsIntruder(denial)) return 'intrusion';
  const isShell = denial.reason === 'Caller' && hasShellName(denial.exec.executablePath, 'restricted');
  return isShell ? 'shell' : 'file';
}

/**
 * Explains why protect mode would break a workload. Returns the cause of the most serious exec in `denied`, and a
 * description such as "container app starts /bin/sh". Returns undefined if `denied` is empty. The description can
 * contain paths that a tenant chose, so escape it before you print it.
 */
export function describeObstacles(
  context: DenialContext,
  denied: readonly Denial[],
): { readonly cause: (typeof DENIAL_CAUSES)[number]; readonly reason: string } | undefined {
  const [first] = denied;
  if (first === undefined) return undefined;
  const cause = causeOf(context, first);
  const { containerName, loadedAs, reason, arguments: given } = first.exec;
  let file = describeFile(first);
  let repeats = denied;
  if (cause === 'intrusion' && reason === 'Caller') {
    file += ' with a shell command that extends another one and may be an attack';
    // The container's other shell commands are not part of the attack, so they are not counted.
    repeats = denied.filter(({ exec }) => isDeepStrictEqual(exec.arguments, given));
  } else if (cause === 'intrusion') file += ', which the container may have written';
  const parts = [
    `container ${containerName} ${loadedAs === 'Library' ? 'loads' : 'starts'} ${file}`,
    describeSource(first, repeats),
  ];
  const further = new Set(denied.map(({ exec }) => pathKey(exec))).size - 1;
  if (further > 0) parts.push(`and ${further} more ${further === 1 ? 'file' : 'files'}`);
  return { cause, reason: parts.join(', ') };
}

/** Returns the path of the denied file, which a tenant chose, or a description if the path is not known. */
export function describeFile({ source, exec }: Denial): string {
  if (source === 'host') return 'files of the host';
  return exec.executablePath || (exec.reason === undefined ? 'further executables' : 'a file without a path');
}

/** Says how the exec `first` is known. For a violation, it counts the violations of the same file in `denied`. */
export function describeSource(first: Denial, denied: readonly Denial[]): string {
  if (first.source === 'learning')
    return first.promotedTo === undefined
      ? 'as learning has seen'
      : `as its policy ${first.promotedTo} shows`;
  if (first.source === 'entrypoint') return 'with which the container starts';
  if (first.source !== 'violation') return 'as its spec shows';
  if (first.exec.origin === 'snapshot') return 'found running';
  const count = denied
    .filter(({ source, exec }) => source === 'violation' && pathKey(exec) === pathKey(first.exec))
    .reduce((sum, { exec }) => sum + (exec.occurrences ?? 1), 0);
  return count === 1 ? 'seen once' : `seen ${count} times`;
}
