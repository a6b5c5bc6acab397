import { describeRisks } from '../../rules/entry-risks.ts';
import { isCovered } from '@runtime-enforcer/api/policy/matcher';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { PodSpec } from '../../base/kube-types.ts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Terminal } from '../../base/terminal.ts';
import type { CommandOptions } from '../../cluster/command-context.ts';
import type { DraftAddition } from './amendments.ts';

/**
 * Implements `--compare-draft` and `--add-draft`: analyzes the workload's images, and prints the programs that the
 * analysis finds but the proposal lacks. With `--add-draft`, it also returns those programs for adding.
 */
export async function compareWithDraft(
  terminal: Terminal,
  { metadata, spec }: WorkloadPolicyProposal,
  podSpec: PodSpec | undefined,
  options: CommandOptions,
): Promise<readonly DraftAddition[]> {
  const additions: DraftAddition[] = [];
  const isAdding = options.flag('add-draft');
  if (!isAdding && !options.flag('compare-draft')) return additions;
  if (podSpec === undefined)
    throw new PluginError(
      `the workload of proposal ${quote(metadata.name)} is missing, or you may not read it, so its images cannot be compared with the proposal`,
    );
  // Import the code for reading images only now, because most runs of these commands do not need it.
  const [{ draftPod }, { parseImageOptions }, { withImageReader }] = await Promise.all([
    import('../../drafts/drafted-conditions.ts'),
    import('../../image/image-options.ts'),
    import('../../image/image-reader.ts'),
  ]);
  const drafts = await withImageReader(
    parseImageOptions(options, { sources: ['registry'] }),
    terminal,
    async (reader) => await draftPod(podSpec, reader),
  );
  const note = (line: string): void => terminal.note(escapeUnprintable(line));
  for (const { container, paths, warnings, calls } of drafts) {
    const rules = spec.rulesByContainer.get(container)?.executables;
    const missing = [...paths].filter(([path]) => !isCovered(rules, path));
    note(
      `container ${container}: ${missing.length === 0 ? 'the proposal already lists every program that was found by analyzing the image' : 'analyzing the image found these programs, which the proposal does not list:'}`,
    );
    for (const [path, source] of missing) note(`  ${path} (${source})`);
    for (const warning of warnings) note(`  warning: ${warning}`);
    if (!isAdding) continue;
    const allowed = missing.map(([path]) => path);
    additions.push({ container, paths: allowed, calls });
    for (const risk of describeRisks({ allowed })) note(`  warning: ${risk}`);
  }
  return additions;
}
