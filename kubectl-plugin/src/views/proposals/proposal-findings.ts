// Describes what `proposal review`, `promote` and `doctor` find in a proposal. Unprintable characters in paths and
// commands are escaped.
import type { Call } from '@runtime-enforcer/api/learning/call-graph';
import { dangerOf } from '@runtime-enforcer/api/policy/dangerous-executables';
import { withDraftedCalls } from '@runtime-enforcer/api/learning/drafted-calls';
import { learningCoverage, type ContainerCoverage } from '@runtime-enforcer/api/learning/learning-coverage';
import { type ReviewedPattern, reviewPatterns } from '../../review/pattern-review.ts';
import { describeGaps } from '../../review/proposal-messages.ts';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { formatAge } from '../../base/duration.ts';
import { groupsOf } from '../../base/groups.ts';
import type { CommandOptions } from '../../cluster/command-context.ts';
import { proposalOf } from '../../cluster/objects.ts';
import { counted } from '../../output/named.ts';
import { editProposal, type RuleChange } from '../../rules/rule-edits.ts';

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

/** The changes that `--add-draft`, `--hook-commands` and `--patterns` make to a proposal. */
export interface Amendments {
  /** Describes each thing that is added, such as "/usr/bin/sleep to container web". */
  readonly added: readonly string[];
  /**
   * Returns the proposal with these amendments applied. After a write conflict, it can be called again with the newer
   * version of the proposal.
   */
  readonly apply: (object: KubeObject) => KubeObject;
}

/**
 * What the analysis of a container's image adds to a proposal. `paths` has the programs that the proposal lacks, and
 * `calls` says which program starts which.
 */
export interface DraftAddition {
  readonly container: string;
  readonly paths: readonly ExecutablePath[];
  readonly calls: readonly Call[];
}

export function planAmendments(
  current: KubeObject,
  podSpec: unknown,
  options: CommandOptions,
  drafted: readonly DraftAddition[],
): Amendments {
  const edits: RuleChange[] = [];
  const added = new Set<string>();
  const apply = (object: KubeObject): KubeObject =>
    edits.length === 0 ? object : withDraftedCalls(editProposal(object, edits).object, drafted);
  for (const { container, paths } of drafted) {
    if (paths.length === 0) continue;
    edits.push({ container, verb: 'allow', settings: { allowed: paths }, addsContainer: true });
    added.add(`${counted(paths.length, 'path')} of the draft to container ${container}`);
  }
  if (options.flag('hook-commands')) {
    for (const { containerName: container, missingCommands } of learningCoverage(
      proposalOf(current),
      podSpec,
    )) {
      for (const path of missingCommands.flatMap(({ executablePath }) => executablePath ?? [])) {
        edits.push({ container, verb: 'allow', settings: { allowed: [path] }, addsContainer: true });
        added.add(`${path} to container ${container}`);
      }
    }
  }
  if (options.flag('patterns')) {
    for (const { containerName: container, pattern, replaces } of reviewPatterns(
      proposalOf(apply(current)).spec.rulesByContainer,
    )) {
      if (replaces === undefined) continue;
      edits.push(
        { container, verb: 'allow', settings: { allowedPatterns: [pattern] } },
        { container, verb: 'deny', settings: { allowed: replaces } },
      );
      added.add(
        `the pattern ${pattern} to container ${container}, in place of ${counted(replaces.length, 'path')}`,
      );
    }
  }
  return { added: [...added].map(escapeUnprintable), apply };
}
