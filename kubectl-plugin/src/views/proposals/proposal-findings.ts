// Describes what `proposal review`, `promote` and `doctor` find in a proposal. Unprintable characters in paths and
// commands are escaped.
import { dangerOf } from '@runtime-enforcer/api/policy/dangerous-executables';
import type { ContainerCoverage } from '@runtime-enforcer/api/learning/learning-coverage';
import type { ReviewedPattern } from '../../review/pattern-review.ts';
import { describeGaps } from '../../review/proposal-messages.ts';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { formatAge } from '../../base/duration.ts';
import { groupsOf } from '../../base/groups.ts';
import { counted } from '../../output/named.ts';

/** Explains why some of the paths are dangerous to allow, in one line for each kind of danger, with a source. */
export function dangerNotes(paths: readonly string[]): readonly string[] {
  return groupsOf(new Set(paths), (path) => dangerOf(path)?.class).flatMap(([first, ...others]) => {
    const danger = dangerOf(first);
    const more = others.length === 0 ? '' : `; the same holds for ${others.join(', ')}`;
    return danger === undefined
      ? []
      : [escapeUnprintable(`${first} ${danger.why} (${danger.source})${more}`)];
  });
}

export function describeCoverage({ containerName, observedMs, pods, morePods }: ContainerCoverage): string {
  if (pods === 0) return `container ${containerName} has no observations`;
  return `container ${containerName} was learned from ${morePods ? 'at least ' : ''}${counted(pods, 'pod')} over ${formatAge(observedMs)}`;
}

export function coverageNotes(containers: readonly ContainerCoverage[]): readonly string[] {
  return containers.flatMap((each) => [
    describeCoverage(each),
    ...describeGaps(each).map((gap) => `  warning: ${gap}`),
  ]);
}

/**
 * Returns whether learning has seen several paths that match a suggested pattern. The path then seems to vary, and the
 * next one would be denied without the pattern.
 */
export function hasVaried({ replaces = [] }: ReviewedPattern): boolean {
  return replaces.length > 1;
}
