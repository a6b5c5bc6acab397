// Works out what `promote` and `proposal review` add to a proposal for options such as `--patterns`.
import type { Call } from '@runtime-enforcer/api/learning/call-graph';
import { withDraftedCalls } from '@runtime-enforcer/api/learning/drafted-calls';
import { learningCoverage } from '@runtime-enforcer/api/learning/learning-coverage';
import { reviewPatterns } from '../../review/pattern-review.ts';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { CommandOptions } from '../../cluster/command-context.ts';
import { proposalOf } from '../../cluster/objects.ts';
import { counted } from '../../output/named.ts';
import { editProposal, type RuleChange } from '../../rules/rule-edits.ts';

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
