import { learningCoverage } from '@runtime-enforcer/api/learning/learning-coverage';
import { reviewPatterns } from '@runtime-enforcer/api/learning/pattern-review';
import {
  type Concern,
  type ReviewedPath,
  reviewProposal,
  WARNINGS,
} from '@runtime-enforcer/api/learning/proposal-review';
import {
  CONCERN_TEXTS,
  ruleWarnings,
  suggestionNotes,
  volumeGaps,
} from '@runtime-enforcer/api/learning/proposal-texts';
import { strengthenProposal } from '@runtime-enforcer/api/learning/promotion';
import { proposeConditions } from '@runtime-enforcer/api/learning/proposed-conditions';
import { workloadOfProposal } from '@runtime-enforcer/api/resources/workload';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { formatAge } from '../base/duration.ts';
import { EXIT_FINDING, EXIT_OK } from '../base/exit-code.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import { objectAt, proposalOf, PROPOSALS, withReadStatus } from '../cluster/objects.ts';
import { findPodSpec, findUnused } from '../cluster/proposal-workload.ts';
import { proposalName } from '../cluster/resource-names.ts';
import { findBuiltInWorkload } from '../cluster/workloads.ts';
import { counted } from '../output/named.ts';
import { isDataFormat, parseOutputFormat, printData } from '../output/print.ts';
import { formatTable } from '../output/table.ts';
import { compareWithDraft } from '../plans/proposal-draft.ts';
import { treeNotes, hasTree, restrictionNotes } from '../views/proposal-conditions.ts';
import { coverageNotes, dangerNotes, planAmendments } from '../views/proposal-findings.ts';
import { summarizeProposal } from '../views/proposal-summary.ts';

/** `proposal review`: prints the evidence and concerns for each path, and what learning missed. Exit code 3 on warnings. */
export const review: RunCommand = async ({ terminal, connect, now }, [operand = ''], options) => {
  const format = parseOutputFormat(options.text('output'), ['table', 'wide', 'json', 'yaml', 'jsonpath']);
  const name = proposalName(operand);
  const connection = await connect();
  const { namespace, get, update } = objectAt(connection, PROPOSALS, name);
  const current = await get();
  const podSpec = await findPodSpec(connection, withReadStatus(proposalOf(current)));
  const unusedFor = options.text('unused-for');
  const unused =
    unusedFor === undefined ? [] : await findUnused(connection, proposalOf(current), unusedFor, now());
  const drafted = await compareWithDraft(terminal, proposalOf(current), podSpec, options);
  const { added, apply } = planAmendments(current, podSpec, options, drafted);
  const proposal = proposalOf(added.length === 0 ? current : await update(apply));
  for (const each of added) terminal.note(`Added ${each}.`);
  const { paths, warnings, full } = reviewProposal(proposal, unused);
  const containers = learningCoverage(proposal, podSpec);
  const patterns = reviewPatterns(proposal.spec.rulesByContainer, podSpec);
  const risks = ruleWarnings(proposal, patterns);
  const conditions = proposeConditions(proposal, podSpec);
  const exitCode = warnings + risks.length > 0 ? EXIT_FINDING : EXIT_OK;
  if (isDataFormat(format)) {
    printData(terminal, format, {
      proposal: name,
      full,
      warnings,
      paths,
      containers,
      patterns,
      ruleWarnings: risks,
      conditions,
    });
    return exitCode;
  }
  const { yellow } = terminal.colors;
  const age = (time: string | undefined) =>
    time === undefined ? '' : formatAge(now().getTime() - Date.parse(time));
  const isUnusual = (concern: Concern): boolean =>
    WARNINGS.has(concern) ||
    concern === 'unused' ||
    paths.some(({ concerns }) => !concerns.includes(concern));
  const isWide = format.kind === 'table' && format.wide;
  const table = formatTable<ReviewedPath>(
    paths,
    [
      { title: 'CONTAINER', cell: ({ containerName }) => containerName },
      { title: 'COUNT', cell: ({ observation }) => String(observation?.count ?? '') },
      { title: 'FIRST SEEN', cell: ({ observation }) => age(observation?.firstSeen) },
      { title: 'LAST SEEN', cell: ({ observation }) => age(observation?.lastSeen) },
      { title: 'ORIGIN', cell: ({ observation }) => observation?.origins.join(',') ?? '' },
      { title: 'PODS', cell: ({ observation }) => String(observation?.pods.length ?? 0) },
      { title: 'POD NAMES', wide: true, cell: ({ observation }) => observation?.pods.join(',') ?? '' },
      { title: 'NODES', wide: true, cell: ({ observation }) => observation?.nodes.join(',') ?? '' },
      {
        title: 'LOOK AT',
        cell: ({ concerns }) =>
          concerns
            .filter(isUnusual)
            .map((concern) => CONCERN_TEXTS[concern])
            .join(', ') || '-',
        paint: (text, { concerns }) => (concerns.some((each) => WARNINGS.has(each)) ? yellow(text) : text),
      },
      { title: 'EXECUTABLE', cell: ({ executablePath }) => executablePath },
    ],
    { wide: isWide, headers: !options.flag('no-headers') },
  );
  terminal.write(table);
  for (const container of conditions) {
    const tree = isWide ? treeNotes(container) : [];
    for (const note of [...tree, ...restrictionNotes(container)]) terminal.note(note);
  }
  if (!isWide && conditions.some(hasTree)) terminal.note('To see which program starts which, add -o wide.');
  if (full) terminal.note('The proposal is full: some executables of the workload were not recorded.');
  for (const note of dangerNotes(paths.map(({ executablePath }) => executablePath))) terminal.note(note);
  for (const note of [...coverageNotes(containers), ...suggestionNotes(patterns)]) terminal.note(note);
  for (const risk of [...volumeGaps(options.flag('add-draft') ? [] : containers), ...risks])
    terminal.note(`warning: ${risk}`);
  const strengthened = strengthenProposal(proposal, podSpec, { restricts: false, deniesDrift: true });
  if (strengthened.ok && strengthened.remarks.length > 0) {
    for (const note of strengthened.notes) terminal.note(note);
    for (const warning of strengthened.warnings) terminal.note(`warning: ${warning}`);
  }
  if (unused.length > 0) {
    const command = `proposal prune ${name} -n ${namespace} --unused-for ${unusedFor ?? ''}`;
    terminal.note(`To remove ${counted(unused.length, 'unused path')}: kubectl runtime-enforcer ${command}`);
  }
  if (warnings > 0) terminal.note(`Review ${warnings} of ${counted(paths.length, 'path')} before promoting.`);
  const workload = proposal.metadata.ownerReferences[0] ?? workloadOfProposal(name);
  const type = ['Job', 'ReplicaSet'].includes(workload?.kind ?? '')
    ? undefined
    : findBuiltInWorkload(workload?.kind ?? '');
  const hasGaps = summarizeProposal(proposal, podSpec).gaps.length > 0;
  // `protect` leaves out a workload whose learning has gaps.
  const words =
    type && !hasGaps ? `protect ${type.short}/${workload?.name ?? ''}` : `promote ${name} --deny-drift`;
  const restrict =
    conditions.length > 0 && conditions.every(({ executables }) => executables) ? ' --restrict' : '';
  terminal.note(
    escapeUnprintable(`To make it a policy: kubectl runtime-enforcer ${words}${restrict} -n ${namespace}`),
  );
  return exitCode;
};
