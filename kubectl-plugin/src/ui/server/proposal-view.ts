import type { Printer } from '../../base/line.ts';
import { plugin } from '../../base/command.ts';
import { oncePerObject } from '../../base/memoize.ts';
import { compareText } from '@runtime-enforcer/api/base/text-order';
import {
  conditionWarnings,
  describeClosed,
  TREE_TITLES,
} from '@runtime-enforcer/api/learning/restriction-messages';
import { proposeConditions } from '@runtime-enforcer/api/learning/proposed-conditions';
import { type ContainerCoverage, learningCoverage } from '@runtime-enforcer/api/learning/learning-coverage';
import { type ReviewedPattern, reviewPatterns } from '../../review/pattern-review.ts';
import { PROMOTION_FAILED_CONDITION } from '@runtime-enforcer/api/learning/promotion';
import { type ReviewedPath, reviewProposal, WARNINGS } from '@runtime-enforcer/api/learning/proposal-review';
import {
  CONCERN_MESSAGES,
  describeGaps,
  risksOf,
  ruleWarnings,
  volumeGaps,
} from '../../review/proposal-messages.ts';
import type {
  Observation,
  WorkloadPolicyProposal,
} from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { describeCoverage } from '../../views/proposals/proposal-findings.ts';
import type { NamespaceModel } from './namespace-model.ts';
import { summarizeProposal } from '../../review/proposal-summary.ts';
import type { LearningFindings } from '../../plans/proposals/promotion.ts';
import type { ObjectRef } from '../../cluster/objects.ts';
import { matching, toPaged } from './paging.ts';
import type { Route } from './route.ts';
import { refOfProposal } from '../../model/namespace.ts';

export interface LearnedEntry {
  readonly executable: string;
  readonly isPattern: boolean;
  readonly warnings: readonly string[];
  readonly remarks: readonly string[];
  readonly evidence?: Observation | undefined;
}

export type LearnedContainer = ReturnType<typeof toProposalView>['containers'][number];

/** Returns the data for the view of a proposal: what `proposal review` reports, grouped by container. */
export function toProposalView(proposal: WorkloadPolicyProposal, model: NamespaceModel) {
  const { metadata, spec } = proposal;
  const podSpec = model.namespace.workload(refOfProposal(proposal)).template?.spec;
  const { paths } = reviewProposal(proposal);
  const patterns = reviewPatterns(spec.rulesByContainer, podSpec);
  const conditions = proposeConditions(proposal, podSpec);
  const failure = proposal.status?.conditions.find(
    (each) => each.type === PROMOTION_FAILED_CONDITION && each.status === 'True',
  );
  const warnings = [...ruleWarnings(proposal, patterns)];
  if (failure !== undefined) warnings.unshift(`promotion failed: ${failure.message}`);
  return {
    kind: 'proposal' as const,
    proposal: { namespace: metadata.namespace, name: metadata.name },
    warnings,
    containers: learningCoverage(proposal, podSpec).map((coverage) => {
      const name = coverage.containerName;
      const isOwn = ({ containerName }: { readonly containerName: string }) => containerName === name;
      const own = conditions.find(isOwn);
      const tree = (['startUp', 'probes', 'application'] as const).map((part) => ({
        title: TREE_TITLES[part],
        programs: own?.tree[part] ?? [],
      }));
      return {
        name,
        isEditable: spec.rulesByContainer.has(name),
        coverage: describeCoverage(coverage),
        gaps: describeLearningGaps(coverage, metadata, model.printer),
        /** The tree that shows which program starts which. It is empty if no callers were learned. */
        tree: tree.some(({ programs }) => programs.length > 0) ? tree : [],
        /**
         * A clause that says what promoting with `--restrict` would deny, or undefined if it would not restrict this
         * container.
         */
        closed: own && describeClosed(own),
        conditionWarnings: own ? conditionWarnings(own) : [],
        ...groupEntries(paths.filter(isOwn), patterns.filter(isOwn)),
      };
    }),
  };
}

/** Turns what the plan of a promotion has found into warnings that name the buttons of the page. */
export function describeFindings(
  { proposal, containers, varied }: LearningFindings,
  printer: Printer,
): string[] {
  const gaps = containers.flatMap((coverage) => describeLearningGaps(coverage, proposal.metadata, printer));
  const varying = varied.map(
    ({ containerName, pattern }) =>
      `container ${containerName} ran several programs that match ${pattern}. To allow the next such program too, first choose "Use pattern"`,
  );
  const risks = reviewProposal(proposal)
    .paths.map(toPathEntry)
    .filter(({ warnings }) => warnings.length > 0)
    .map(({ executable, warnings }) => `${executable}: ${warnings.join('; ')}`);
  return [...gaps, ...varying, ...risks];
}

function describeLearningGaps(
  coverage: ContainerCoverage,
  { namespace, name }: ObjectRef,
  printer: Printer,
): string[] {
  const command = plugin`proposal review ${name} -n ${namespace} --add-draft`;
  return [
    ...describeGaps(coverage, 'choose "Add program"').map(
      (gap) => `container ${coverage.containerName}: ${gap}`,
    ),
    ...volumeGaps(
      [coverage],
      `To add further programs that the image is likely to start, run: ${printer.format(command)}`,
    ),
  ];
}

function groupEntries(paths: readonly ReviewedPath[], patterns: readonly ReviewedPattern[]) {
  const suggestions = new Map(
    patterns.flatMap((each) => (each.replaces ?? []).map((path) => [path as string, each])),
  );
  const entries = [
    ...paths.map(toPathEntry),
    ...patterns.filter(({ replaces }) => replaces === undefined).map(toPatternEntry),
  ];
  entries.sort(
    (one, other) =>
      other.warnings.length - one.warnings.length || compareText(one.executable, other.executable),
  );
  const groups = Map.groupBy(entries, ({ executable }) => suggestions.get(executable));
  return {
    /** The paths and patterns that no suggested pattern would replace. Those with the most warnings come first. */
    entries: groups.get(undefined) ?? [],
    /** The suggested patterns, each with the similar paths that it would replace. */
    groups: [...groups].flatMap(([suggestion, similar]) =>
      suggestion === undefined
        ? []
        : { pattern: suggestion.pattern, risks: risksOf(suggestion), entries: similar },
    ),
  };
}

function toPathEntry({ executablePath, concerns, danger, observation }: ReviewedPath): LearnedEntry {
  return {
    executable: executablePath,
    isPattern: false,
    warnings: concerns
      .filter((each) => WARNINGS.has(each))
      .map((each) => (each === 'dangerous' && danger ? danger.why : CONCERN_MESSAGES[each])),
    remarks: concerns.filter((each) => !WARNINGS.has(each)).map((each) => CONCERN_MESSAGES[each]),
    evidence: observation,
  };
}

function toPatternEntry(reviewed: ReviewedPattern): LearnedEntry {
  return { executable: reviewed.pattern, isPattern: true, warnings: risksOf(reviewed), remarks: ['pattern'] };
}

/**
 * Returns the summaries of a namespace's proposals, and caches them for each NamespaceModel. They are computed here on
 * demand because only the views about proposals need them.
 */
const rowsOf = oncePerObject(listProposals);

export type ProposalRow = ReturnType<typeof listProposals>[number];

/**
 * Returns the data for the list of proposals. The list is sorted by namespace and name, so that editing a proposal does
 * not change which proposal comes next.
 */
export function toProposalsView(models: readonly NamespaceModel[], route: Route) {
  const found = findProposals(models, route.search);
  const toReview = found.filter(needsLook);
  return {
    kind: 'proposals' as const,
    proposals: toPaged(route.only === 'review' ? toReview : found, route.page),
    /** The number of proposals that match the search. `toReview` counts those of them that have concerns. */
    total: found.length,
    toReview: toReview.length,
  };
}

/**
 * Returns the proposal that the link "Next proposal" leads to: the first in the filtered list that sorts after the
 * namespace and name in the page's URL. The URL need not name a listed proposal, so this also works after the current
 * proposal was promoted.
 */
export function findNextProposal(models: readonly NamespaceModel[], route: Route): ObjectRef | undefined {
  const next = findProposals(models, route.search).find(
    (row) => comparePlaces(row, route) > 0 && (route.only !== 'review' || needsLook(row)),
  );
  return next && { namespace: next.namespace, name: next.name };
}

function findProposals(models: readonly NamespaceModel[], search: string): readonly ProposalRow[] {
  return matching(models.flatMap(rowsOf), search, ({ namespace, name, workload, concerns }) => [
    `${namespace}/${name}`,
    `${namespace}/${workload.name}`,
    `${workload.kind}/${workload.name}`,
    ...concerns,
  ]);
}

function listProposals(model: NamespaceModel) {
  const rows = model.proposals.map((proposal) => {
    const { namespace, name } = proposal.metadata;
    const { ref, template } = model.namespace.workload(refOfProposal(proposal));
    const { gaps, concerns } = summarizeProposal(proposal, template?.spec);
    const lists = [...proposal.spec.rulesByContainer.values()].flatMap(({ executables }) => [
      executables.allowed,
      executables.allowedPatterns ?? [],
    ]);
    return {
      namespace,
      name,
      workload: { namespace, kind: ref.kind, name: ref.name },
      programs: lists.flat().length,
      /** The reasons to review this proposal before promoting it, such as incomplete learning. */
      concerns: [...gaps, ...concerns],
      /** The number of programs that the proposal's own view warns of. Unlike `concerns`, it includes usual shells. */
      warnings: reviewProposal(proposal).warnings,
    };
  });
  return rows.sort(comparePlaces);
}

function needsLook({ concerns }: ProposalRow): boolean {
  return concerns.length > 0;
}

function comparePlaces(one: ObjectRef, other: ObjectRef): number {
  return compareText(one.namespace, other.namespace) || compareText(one.name, other.name);
}
