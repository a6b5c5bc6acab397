import type { Call } from '@runtime-enforcer/api/learning/call-graph';
import { listSome } from '@runtime-enforcer/api/learning/condition-texts';
import { dangerOf } from '@runtime-enforcer/api/learning/dangerous-executables';
import { withDraftedCalls } from '@runtime-enforcer/api/learning/drafted-calls';
import { learningCoverage, type ContainerCoverage } from '@runtime-enforcer/api/learning/learning-coverage';
import { reviewPatterns, type ReviewedPattern } from '@runtime-enforcer/api/learning/pattern-review';
import type { Concern } from '@runtime-enforcer/api/learning/proposal-review';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { entriesOf, isPattern, SWITCHES } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { formatAge } from '../base/duration.ts';
import { groupsOf } from '../base/groups.ts';
import type { CommandOptions } from '../cluster/command-context.ts';
import { proposalOf } from '../cluster/objects.ts';
import { counted } from '../output/named.ts';
import { editProposal, type RuleChange } from '../rules/rule-edits.ts';

// The findings that `proposal review`, `promote` and `doctor` share. All texts are safe to print.

export const CONCERN_TEXTS = {
  dangerous: 'dangerous',
  interactive: 'only from kubectl exec',
  writable: 'in a world-writable directory',
  once: 'seen once',
  oneNode: 'on one node only',
  noEvidence: 'no evidence',
  unused: 'unused',
} as const satisfies Record<Concern, string>;

/** One line for each reason why some of the paths are dangerous to allow, with a source. */
export function dangerNotes(paths: readonly string[]): readonly string[] {
  return groupsOf(new Set(paths), (path) => dangerOf(path)?.class).flatMap(([first, ...others]) => {
    const danger = dangerOf(first);
    const more = others.length === 0 ? '' : `; the same holds for ${listSome(others)}`;
    return danger === undefined
      ? []
      : [escapeUnprintable(`${first} ${danger.why} (${danger.source})${more}`)];
  });
}

export function describeCoverage({ containerName, observedMs, pods, morePods }: ContainerCoverage): string {
  if (pods === 0) return `container ${containerName} has no observations`;
  return `container ${containerName} was learned from ${morePods ? 'at least ' : ''}${counted(pods, 'pod')} over ${formatAge(observedMs)}`;
}

/** What `protect` mode may deny because learning missed it. */
export function describeGaps({ startSeen, full, missingCommands }: ContainerCoverage): readonly string[] {
  return [
    ...(startSeen ? [] : ['no start was seen; restart the workload before promoting']),
    ...(full ? ['the proposal was full, so executables may be missing'] : []),
    ...missingCommands.map(({ command, executablePath }) =>
      executablePath === undefined
        ? `the probe or hook command "${command}" could not be resolved; check that its file is allowed`
        : `the probe or hook command "${command}" never ran; --hook-commands adds ${executablePath}`,
    ),
  ].map(escapeUnprintable);
}

export function coverageNotes(containers: readonly ContainerCoverage[]): readonly string[] {
  return containers.flatMap((each) => [
    describeCoverage(each),
    ...describeGaps(each).map((gap) => `  warning: ${gap}`),
  ]);
}

export function suggestionNotes(patterns: readonly ReviewedPattern[]): readonly string[] {
  return patterns.flatMap((each) => {
    if (each.replaces === undefined) return [];
    const { containerName, pattern, replaces } = each;
    const line = `container ${containerName}: --patterns would replace ${listSome(replaces)} with ${pattern}`;
    return [line, ...risksOf(each).map((risk) => `  warning: it ${risk}`)].map(escapeUnprintable);
  });
}

/** Warnings about everything in a proposal that allows more than single paths. */
export function ruleWarnings(
  { spec, status }: WorkloadPolicyProposal,
  patterns: readonly ReviewedPattern[],
): readonly string[] {
  return [...spec.rulesByContainer].flatMap(([name, { mode, executables }]) => {
    const hostFiles = (status?.observations ?? [])
      .filter((each) => each.containerName === name && each.foreignRoot === true)
      .map(({ executablePath }) => executablePath);
    const warnings = patterns
      .filter((each) => each.containerName === name && each.replaces === undefined)
      .flatMap((each) => risksOf(each).map((risk) => `the pattern ${each.pattern} ${risk}`));
    if (executables.foreignRoot === 'Allow')
      warnings.push(
        `foreignRoot: Allow is dangerous, because it allows every program of the host; seen: ${listSome(hostFiles) || 'none'}`,
      );
    else if (hostFiles.length > 0)
      warnings.push(`it ran host files (${listSome(hostFiles)}), which need foreignRoot: Allow`);
    if (executables.imageFiles === 'All')
      warnings.push('imageFiles: All allows every program of the image, not only the listed ones');
    if (executables.allowedLibraries !== undefined)
      warnings.push(
        `allowedLibraries lets it load code that is not from the image: ${listSome(executables.allowedLibraries)}`,
      );
    const inScripts = entriesOf(executables, 'allowedInScripts').filter(isPattern);
    if (inScripts.length > 0)
      warnings.push(`allowedInScripts lets scripts run all that matches ${listSome(inScripts)}`);
    if (executables.violationArguments === 'Record')
      warnings.push(`with violationArguments: Record, ${SWITCHES.violationArguments.opens}`);
    if (mode !== undefined) warnings.push(`it stays in ${mode} mode, whatever the mode of the policy`);
    return warnings.map((warning) => escapeUnprintable(`container ${name}: ${warning}`));
  });
}

/** Why a pattern allows more than intended. Each text continues "the pattern". */
export function risksOf({ broad, writable }: ReviewedPattern): string[] {
  if (broad) return ['allows nearly every program'];
  const places = writable.map((directory) => (directory === '/' ? 'the root file system' : directory));
  return places.length === 0 ? [] : [`matches files that the container can create in ${places.join(', ')}`];
}

/** The changes that `--add-draft`, `--hook-commands` and `--patterns` make to a proposal. */
export interface Amendments {
  /** Such as "/usr/bin/sleep to container web". */
  readonly added: readonly string[];
  /** Makes the same changes in any version of the proposal. */
  readonly apply: (object: KubeObject) => KubeObject;
}

/** The paths that only the draft of a container has, and who starts its restricted programs. */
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
