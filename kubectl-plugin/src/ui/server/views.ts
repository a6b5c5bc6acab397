// Computes the data that each view of the browser page displays.
import { countKeys } from '@runtime-enforcer/api/base/counts';
import { compareText } from '@runtime-enforcer/api/base/text-order';
import { PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { plugin } from '../../base/command.ts';
import { prose, type Prose } from '../../base/prose.ts';
import { counted, named } from '../../output/named.ts';
import { READINESS_VALUES } from '../../forecast/readiness-report.ts';
import { ALLOW_LIST_STAGES, ROLLOUT_NAMES, SCOPE_NAMES } from '../../views/words.ts';
import type { RunningAction } from './actions.ts';
import type { ClusterSnapshot } from './cluster-cache.ts';
import {
  foldCopies,
  listClusterExceptions,
  type PolicyRow,
  toClusterPolicyView,
  toPolicyRow,
  toPolicyView,
} from './policy-view.ts';
import { countStates, distinctNodes, type NamespaceModel, type ShownWorkload } from './namespace-model.ts';
import { matching, toPaged } from './paging.ts';
import { findNextProposal, toProposalsView, toProposalView } from './proposal-view.ts';
import type { Route } from './route.ts';
import { selectWorst } from './violation-groups.ts';
import { countViolations, reportingOf, toViolationPage, toViolationsView } from './violation-view.ts';
import { isParsed, type ObjectRef } from '../../cluster/objects.ts';
import { formatCsv } from '../../output/csv.ts';
import { CSV_COLUMNS } from '../../forecast/listed-workload.ts';
import { STATES } from '../../model/workload-row.ts';
import { describeRecentlyDisplaced } from '../../views/violations/displaced-violations.ts';

/** The number of violations that the overview shows. */
const SUMMARY_ROWS = 8;
const SHOWN_NODES = 50;
const SHOWN_ERRORS = 3;

/** The response to `GET /api/view`. To wait for the next change, pass its `revision` as the query parameter `after`. */
export type Frame = ReturnType<typeof toFrame>;
export type View = ReturnType<typeof toView>;
export type ViewOf<Kind extends View['kind']> = Extract<View, { kind: Kind }>;

interface Session {
  readonly context: string;
  /** The namespace to which the page is limited, or an empty string if the page shows all namespaces. */
  readonly scope: string;
  readonly running?: readonly RunningAction[];
}

/**
 * Returns everything that the page shows for a URL (`route`). Most lists are paged, to keep the response small in large
 * clusters.
 */
export function toFrame(snapshot: ClusterSnapshot, route: Route, session: Session) {
  const { revision, failure, namespaces = [], printer } = snapshot;
  return {
    ...session,
    /** The beginning of the commands that the page suggests by itself, with options such as `--context`. */
    pluginPrefix: printer.format(plugin``),
    revision,
    failure,
    /** Messages that say why the view may be incomplete, for example because the user may not read a resource. */
    notices: [...noticesOf(snapshot), ...noticesOfDisplaced(selectNamespaces(snapshot, route))].map((each) =>
      printer.format(each),
    ),
    /** The number of active violations, counted as the command `violations` lists them. */
    violations: namespaces.reduce((sum, { violations }) => sum + countViolations(violations), 0),
    proposals: namespaces.reduce((sum, { proposals }) => sum + proposals.length, 0),
    view: toView(snapshot, route, session.scope),
  };
}

/** Returns the cached data of the namespace named in the page's URL, or of all namespaces if the URL names none. */
function selectNamespaces({ namespaces = [] }: ClusterSnapshot, route: Route): readonly NamespaceModel[] {
  return namespaces.filter(({ name }) => route.namespace === '' || name === route.namespace);
}

function* noticesOf({ namespaces, clusterPolicies, forbidden, outage }: ClusterSnapshot): Generator<Prose> {
  if (namespaces === undefined) return;
  if (outage !== undefined)
    yield prose`The states on this page are not confirmed: ${outage}. To find the cause, run ${plugin`doctor`}.`;
  if (forbidden.length > 0) yield `You may not watch ${forbidden.join(', ')}, so this page is incomplete.`;
  const unreadable = [
    ...clusterPolicies.filter((each) => each instanceof Error),
    ...namespaces.flatMap((each) => each.unreadable),
  ];
  for (const { message } of unreadable.slice(0, SHOWN_ERRORS)) yield message;
  if (unreadable.length > SHOWN_ERRORS)
    yield prose`${counted(unreadable.length - SHOWN_ERRORS, 'more object')} cannot be read. To list them, run ${plugin`workloads -A`}.`;
}

function noticesOfDisplaced(models: readonly NamespaceModel[]): Prose[] {
  const gaps = describeRecentlyDisplaced(models.flatMap(({ policies }) => policies));
  const notices: Prose[] = gaps.slice(0, SHOWN_ERRORS).map((gap) => `Incomplete: ${gap}`);
  if (gaps.length > SHOWN_ERRORS)
    notices.push(
      prose`This page leaves out ${counted(gaps.length - SHOWN_ERRORS, 'more notice')} about lost violations. To see them all, run ${plugin`workloads -A`}.`,
    );
  return notices;
}

function missing(message: string, promotedTo?: ObjectRef) {
  return { kind: 'missing' as const, message, promotedTo };
}

function toView(snapshot: ClusterSnapshot, route: Route, scope: string) {
  const { namespaces } = snapshot;
  if (scope !== '' && route.namespace !== '' && route.namespace !== scope)
    return missing(`This page shows only namespace ${scope}.`);
  if (namespaces === undefined) return { kind: 'loading' as const };
  const models = selectNamespaces(snapshot, route);
  const model = models.find(({ name }) => name === route.namespace);
  const clusterPolicies = snapshot.clusterPolicies.filter(isParsed);
  switch (route.view) {
    case 'overview':
    case 'namespace':
      if (route.namespace !== '' && !models.some(hasContents))
        return missing(`No workload or policy was found in namespace ${route.namespace}.`);
      return { ...toOverview(models, route), ...toCommonPolicies(model, models, clusterPolicies) };
    case 'violations':
      return toViolationsView(models, route);
    case 'workload':
      return (model && toWorkloadView(model, route)) ?? notFound(named('Workload', route));
    case 'proposals':
      return toProposalsView(models, route);
    case 'policies':
      return toPolicyList(models, clusterPolicies, route, scope);
    case 'cluster': {
      const folded = foldCopies(clusterPolicies, policyRows(models)).find(
        ({ row }) => row.name === route.name,
      );
      if (folded === undefined) return notFound(`Cluster policy ${route.name}`);
      return {
        ...toClusterPolicyView(folded, models, scope, route),
        isForbidden: snapshot.areClusterPoliciesHidden,
      };
    }
    case 'policy':
      return findPolicyView(model, namespaces, route);
    case 'proposal':
      return findProposalView(model, namespaces, route);
  }
}

function notFound(subject: string) {
  return missing(`${subject} was not found.`);
}

/**
 * Returns the policies that apply to the pods of a namespace even without a policy label, such as the cluster policy.
 * Also returns the cluster policy's exceptions for that namespace. Both lists are empty if `model` is undefined.
 */
function toCommonPolicies(
  model: NamespaceModel | undefined,
  models: readonly NamespaceModel[],
  clusterPolicies: readonly ClusterWorkloadPolicy[],
) {
  const common = model?.implicit.map((policy) => toPolicyRow(policy, model)) ?? [];
  const exceptions = foldCopies(clusterPolicies, common)
    .filter(({ managed }) => managed.length > 0)
    .flatMap((each) => listClusterExceptions(each, models, model?.name ?? ''));
  return { common, exceptions };
}

/**
 * Returns the data for the list of policies. A cluster policy is listed once, instead of its copy in each namespace.
 */
function toPolicyList(
  models: readonly NamespaceModel[],
  clusterPolicies: readonly ClusterWorkloadPolicy[],
  route: Route,
  scope: string,
) {
  const stored = policyRows(models);
  const all = [
    ...foldCopies(clusterPolicies, stored).map(({ row }) => row),
    ...stored.filter(({ managedBy }) => managedBy === undefined),
  ];
  const rows = matching(all, route.search, (row) => [
    `${row.namespace}/${row.name}`,
    ...listModeWords(row),
    SCOPE_NAMES[row.role],
    ROLLOUT_NAMES[row.rollout],
  ]);
  const offersCluster = scope === '' && all.every(({ role }) => role !== 'cluster');
  return { kind: 'policies' as const, offersCluster, policies: toPaged(rows, route.page) };
}

/** Returns the words under which a search finds a policy by the modes that are in force now. */
function listModeWords({ mode, pausedUntil, pausedWorkloads }: PolicyRow): string[] {
  if (mode === 'protect' && pausedUntil !== undefined) return ['monitor', 'paused'];
  return pausedWorkloads > 0 ? [mode, 'monitor', 'paused'] : [mode];
}

function findPolicyView(
  model: NamespaceModel | undefined,
  namespaces: readonly NamespaceModel[],
  route: Route,
) {
  const policy = model?.policies.find(({ metadata }) => metadata.name === route.name);
  if (model === undefined || policy === undefined) return notFound(named('WorkloadPolicy', route));
  if (policy.unreadable !== undefined) return missing(`${policy.unreadable.cause}.`);
  const view = toPolicyView(policy, model, route.page);
  // After a promotion, the page shows the new policy, which is not bound yet. Link to the next proposal there, so that
  // the user can continue the review.
  return { ...view, next: view.unbound.length > 0 ? findNextProposal(namespaces, route) : undefined };
}

/**
 * Returns the view of the proposal named in the page's URL. If the proposal was promoted, the result points to its
 * policy.
 */
function findProposalView(
  model: NamespaceModel | undefined,
  namespaces: readonly NamespaceModel[],
  route: Route,
) {
  const subject = named('WorkloadPolicyProposal', route);
  if (model === undefined) return notFound(subject);
  const proposal = model.proposals.find(({ metadata }) => metadata.name === route.name);
  if (proposal !== undefined)
    return { ...toProposalView(proposal, model), next: findNextProposal(namespaces, route) };
  const source = shortName(route.name);
  const policy = model.policies.find(({ metadata }) => metadata.labels.get(PROMOTED_FROM_LABEL) === source);
  if (policy === undefined) return notFound(subject);
  return missing(`${subject} was promoted.`, { namespace: route.namespace, name: policy.metadata.name });
}

function policyRows(models: readonly NamespaceModel[]): readonly PolicyRow[] {
  return models.flatMap((model) => model.policies.map((policy) => toPolicyRow(policy, model)).sort(byName));
}

function hasContents({ rows, policies }: NamespaceModel): boolean {
  return rows.length + policies.length > 0;
}

function toOverview(models: readonly NamespaceModel[], route: Route) {
  const rows = models.flatMap((model) => model.rows);
  const eligible = rows.filter(({ state }) => state !== 'exempt');
  const judged = rows.flatMap(({ readiness }) => readiness ?? []);
  const unprotected = ({ rows, counts }: NamespaceModel) => rows.length - counts.protected - counts.exempt;
  const namespaces = models
    .filter(hasContents)
    .sort((one, other) => unprotected(other) - unprotected(one))
    .map(({ name, counts }) => ({ name, counts }));
  return {
    kind: 'overview' as const,
    counts: countStates(rows),
    /**
     * The number of workloads at each stage of getting their own allow-list, such as `learning`. It is undefined if no
     * shown namespace has a default policy, a policy for all pods, or a copy of a cluster policy.
     */
    allowLists: models.some(({ implicit }) => implicit.length > 0)
      ? countKeys(
          eligible.map(({ allowList }) => allowList),
          ALLOW_LIST_STAGES,
        )
      : undefined,
    /**
     * Three counts of workloads: those that are ready for protect mode, those that are not ready, and those that cannot
     * be checked. It is undefined if readiness applies to none of the workloads.
     */
    verdicts:
      judged.length === 0
        ? undefined
        : countKeys(
            judged.map(({ verdict }) => verdict),
            READINESS_VALUES,
          ),
    /**
     * The number of workloads that stay in monitor mode until they are ready. A workload that another policy protects
     * in the meantime is left out, because the headline counts that workload as protected.
     */
    waiting: rows.filter(({ readiness, state }) => readiness?.isWaiting === true && state !== 'protected')
      .length,
    absentWaiting: toPaged(
      models.flatMap((model) => model.absentWaiting),
      0,
    ),
    workloads: toPaged(findWorkloads(models, route), route.page),
    namespaces: toPaged(namespaces, 0),
    nodes: toPaged(distinctNodes(models.flatMap((model) => model.nodeProblems)).sort(byName), 0, SHOWN_NODES),
    worst: selectWorst(
      models.flatMap((model) => model.violations),
      SUMMARY_ROWS,
    ),
    reporting: reportingOf(models),
  };
}

function byName(one: { readonly name: string }, other: { readonly name: string }): number {
  return compareText(one.name, other.name);
}

/**
 * Returns the workloads that match the filters in the page's URL (`route`), the least protected first. Among workloads
 * in the same state, those with a suspected attack come first.
 */
function findWorkloads(
  models: readonly NamespaceModel[],
  { search, state, only }: Route,
): readonly ShownWorkload[] {
  const found = matching(
    models.flatMap(({ rows }) => rows),
    search,
    ({ namespace, kind, name, policies, managedBy = '' }) => [
      `${namespace}/${name}`,
      `${kind}/${name}`,
      managedBy,
      ...policies.map((each) => each.name),
    ],
  ).filter(
    (row) =>
      only === '' || row.readiness?.verdict === only || (row.state !== 'exempt' && row.allowList === only),
  );
  const isSuspect = ({ readiness }: ShownWorkload): boolean => readiness?.cause === 'intrusion';
  found.sort((one, other) => Number(isSuspect(other)) - Number(isSuspect(one)));
  return (state === '' ? STATES : [state]).flatMap((each) => found.filter((row) => row.state === each));
}

/** The response to `GET /api/workloads`, which has all matching workloads without paging. */
export type WorkloadList = ReturnType<typeof toWorkloadList>;

export function toWorkloadList(snapshot: ClusterSnapshot, route: Route) {
  const rows = findWorkloads(selectNamespaces(snapshot, route), route);
  return {
    workloads: rows.map(({ namespace, kind, name }) => ({ namespace, kind, name })),
    /** The same workloads as lines of CSV, as `workloads -o csv` prints them. */
    csv: formatCsv(rows, CSV_COLUMNS, { headers: true }).split('\n'),
  };
}

/**
 * Returns the data for the view of the workload named in the page's URL, or undefined if the namespace has no such
 * workload.
 */
function toWorkloadView(model: NamespaceModel, route: Route) {
  const workload = model.rows.find(({ kind, name }) => `${kind}/${name}` === route.name);
  if (workload === undefined) return undefined;
  const pods = model.namespace
    .statesOf(model.namespace.workload(workload).pods)
    .map(({ podName, nodeName, state, note }) => ({ name: podName, node: nodeName, state, note }))
    .sort((one, other) => STATES.indexOf(one.state) - STATES.indexOf(other.state));
  const violations = model.violations.filter((group) => group.workload === route.name);
  // During a temporary monitor mode, `allowList` is `monitor` although the workload's own policy is in protect mode.
  const own = workload.policies.find(({ role }) => role === 'named');
  const isEnforced = model.policies.some(
    ({ metadata, spec }) => metadata.name === own?.name && spec.mode === 'protect',
  );
  return {
    kind: 'workload' as const,
    workload,
    /** Whether the workload has a proposal or a policy of its own that is not in protect mode yet. */
    hasAllowListStep: !isEnforced && !['none', 'protect'].includes(workload.allowList),
    violations: toViolationPage(violations, route),
    pods: toPaged(pods, 0),
  };
}
