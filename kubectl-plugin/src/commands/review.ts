import { learningCoverage, type ContainerCoverage } from '@runtime-enforcer/api/learning/learning-coverage';
import { plugin } from '../base/command.ts';
import { prose } from '../base/prose.ts';
import { reviewPatterns } from '../review/pattern-review.ts';
import {
  type Concern,
  type ReviewedPath,
  findSessionPaths,
  reviewProposal,
  WARNINGS,
  type ProposalReview,
} from '@runtime-enforcer/api/learning/proposal-review';
import { CONCERN_MESSAGES, ruleWarnings, suggestionNotes, volumeGaps } from '../review/proposal-messages.ts';
import { strengthenProposal } from '@runtime-enforcer/api/learning/promotion';
import {
  proposeConditions,
  type ContainerConditions,
} from '@runtime-enforcer/api/learning/proposed-conditions';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { LearnedPath } from '@runtime-enforcer/api/learning/learned-paths';
import { formatAge } from '../base/duration.ts';
import { EXIT_FINDING, EXIT_OK } from '../base/exit-code.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import { objectAt, proposalOf, PROPOSALS, withReadStatus } from '../cluster/objects.ts';
import { findUnused, readProposalWorkload } from '../cluster/proposal-workload.ts';
import { proposalName } from '../cluster/resource-names.ts';
import { counted } from '../output/named.ts';
import { isDataFormat, parseOutputFormat, printData } from '../output/print.ts';
import { formatTable, type Column } from '../output/table.ts';
import { compareWithDraft } from '../plans/proposals/proposal-draft.ts';
import { toExportCommand } from '../plans/steps/binding-step.ts';
import { treeNotes, restrictionNotes } from '../review/proposal-conditions.ts';
import { coverageNotes, dangerNotes, hasVaried } from '../views/proposals/proposal-findings.ts';
import type { PodSpec } from '../base/kube-types.ts';
import type { Terminal } from '../base/terminal.ts';
import { planAmendments } from '../plans/proposals/amendments.ts';

/** A proposal, and everything that its review has found. */
interface Review extends ProposalReview {
  readonly proposal: WorkloadPolicyProposal;
  readonly podSpec: PodSpec | undefined;
  readonly containers: readonly ContainerCoverage[];
  readonly patterns: ReturnType<typeof reviewPatterns>;
  readonly risks: readonly string[];
  readonly conditions: readonly ContainerConditions[];
}

/**
 * Implements `proposal review`, which prints how each learned program was used, what is suspicious about it, and what
 * learning may have missed. The exit code is 3 if a path or a rule of the proposal gets a warning. Other warnings, such
 * as the one about persistent volumes, do not change the exit code.
 */
export const review: RunCommand = async ({ terminal, connect, now }, [operand = ''], options) => {
  const format = parseOutputFormat(options.text('output'), ['table', 'wide', 'json', 'yaml', 'jsonpath']);
  const name = proposalName(operand);
  const connection = await connect();
  const { namespace, get, update } = objectAt(connection, PROPOSALS, name);
  const current = await get();
  const { podSpec, tool } = await readProposalWorkload(connection, withReadStatus(proposalOf(current)));
  const unusedFor = options.text('unused-for');
  const unused =
    unusedFor === undefined ? [] : await findUnused(connection, proposalOf(current), unusedFor, now());
  const drafted = await compareWithDraft(terminal, proposalOf(current), podSpec, options);
  const { added, apply } = planAmendments(current, podSpec, options, drafted);
  const proposal = proposalOf(added.length === 0 ? current : await update(apply));
  for (const each of added) terminal.note(`Added ${each}.`);

  const found = toReview(proposal, podSpec, unused);
  const { paths, warnings, full, containers, patterns, risks, conditions } = found;
  const exitCode = warnings + risks.length > 0 ? EXIT_FINDING : EXIT_OK;
  if (isDataFormat(format)) {
    const data = {
      proposal: name,
      full,
      warnings,
      paths,
      containers,
      patterns,
      ruleWarnings: risks,
      conditions,
    };
    printData(terminal, format, data);
    return exitCode;
  }

  const wide = format.kind === 'table' && format.wide;
  const columns = pathColumns(paths, now(), terminal.colors);
  const width = terminal.screen?.widths.stdout;
  terminal.write(formatTable(paths, columns, { wide, width, headers: !options.flag('no-headers') }));
  const details = describeDetails(found);
  if (wide) for (const note of details) terminal.note(note);
  for (const note of findingNotes(found, { hasDraft: options.flag('add-draft') })) terminal.note(note);
  if (unused.length > 0) {
    const command = plugin`proposal prune ${name} -n ${namespace} --unused-for ${unusedFor ?? ''}`;
    terminal.note(prose`To remove ${counted(unused.length, 'unused path')}: ${command}`);
  }
  if (warnings > 0)
    terminal.note(
      `The review has a warning for ${warnings} of ${counted(paths.length, 'path')}. Before you promote the proposal, check that the workload needs the marked programs.`,
    );
  if (!wide && details.length > 0)
    terminal.note(
      'Add -o wide to see why a path is marked, which program starts which, and what --restrict and --patterns would change.',
    );
  for (const [container, personal] of findSessionPaths(proposal, podSpec)) {
    const command = plugin`proposal deny ${name} ${container} ${personal} -n ${namespace}`;
    terminal.note(
      prose`Some programs were run only through kubectl exec. To remove them before you promote the proposal: ${command}`,
    );
  }
  if (tool === undefined)
    terminal.note(
      prose`To turn the proposal into a policy: ${plugin`promote ${name} --deny-drift -n ${namespace}`}`,
    );
  else
    terminal.note(
      prose`To print the proposal as a policy that you can commit to git: ${toExportCommand(name, namespace)}`,
    );
  return exitCode;
};

function toReview(
  proposal: WorkloadPolicyProposal,
  podSpec: PodSpec | undefined,
  unused: readonly LearnedPath[],
): Review {
  const patterns = reviewPatterns(proposal.spec.rulesByContainer, podSpec);
  return {
    ...reviewProposal(proposal, unused),
    proposal,
    podSpec,
    containers: learningCoverage(proposal, podSpec),
    patterns,
    risks: ruleWarnings(proposal, patterns),
    conditions: proposeConditions(proposal, podSpec),
  };
}

function pathColumns(
  paths: readonly ReviewedPath[],
  now: Date,
  { yellow }: Terminal['colors'],
): Column<ReviewedPath>[] {
  const age = (time: string | undefined) =>
    time === undefined ? '' : formatAge(now.getTime() - Date.parse(time));
  // A concern is a remark that the table prints beside a path, such as `unused`. A remark that applies to every path is
  // hidden, because it would not help to tell the paths apart. Warnings and `unused` are always shown.
  const isWorthShowing = (concern: Concern): boolean =>
    WARNINGS.has(concern) ||
    concern === 'unused' ||
    paths.some(({ concerns }) => !concerns.includes(concern));
  return [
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
      overflow: 'note',
      cell: ({ concerns }) =>
        concerns
          .filter(isWorthShowing)
          .map((concern) => CONCERN_MESSAGES[concern])
          .join(', ') || '-',
      paint: (text, { concerns }) => (concerns.some((each) => WARNINGS.has(each)) ? yellow(text) : text),
    },
    { title: 'EXECUTABLE', overflow: 'verbatim', cell: ({ executablePath }) => executablePath },
  ];
}

/**
 * Returns the notes that `-o wide` adds below the table: which program starts which, why a path is dangerous, and what
 * `--restrict` and `--patterns` would change.
 */
function describeDetails({ paths, patterns, conditions }: Review): readonly string[] {
  return [
    ...conditions.flatMap((container) => [...treeNotes(container), ...restrictionNotes(container)]),
    ...dangerNotes(paths.map(({ executablePath }) => executablePath)),
    ...suggestionNotes(patterns.filter((each) => !hasVaried(each))),
  ];
}

/**
 * Yields the notes and warnings that `proposal review` prints below its table.
 * A container with a persistent volume gets a warning that learning may have missed programs, such as those that run
 * only on an empty volume. `--add-draft` (`hasDraft`) suppresses that warning, because that option adds the programs
 * that the image is likely to start.
 */
function* findingNotes(
  { proposal, podSpec, full, containers, patterns, risks }: Review,
  { hasDraft }: { readonly hasDraft: boolean },
): Generator<string> {
  if (full)
    yield 'The proposal is full: some executables of the workload were not recorded. Protect mode would deny those executables, so run the policy in monitor mode first.';
  yield* coverageNotes(containers);
  yield* suggestionNotes(patterns.filter(hasVaried));
  const gaps = hasDraft ? [] : volumeGaps(containers);
  for (const warning of [...gaps, ...risks]) yield `warning: ${warning}`;

  const strengthened = strengthenProposal(proposal, podSpec, { restricts: false, deniesDrift: true });
  if (!strengthened.ok) return;
  const hasRemarks = strengthened.remarks.length > 0;
  if (hasRemarks) yield* strengthened.notes;
  for (const warning of hasRemarks ? strengthened.warnings : strengthened.driftNotes)
    yield `warning: ${warning}`;
}
