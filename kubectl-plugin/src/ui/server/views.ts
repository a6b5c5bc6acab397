import { PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import { compareText, counted, named } from '../../output/named.ts';
import { STATES, type WorkloadRow } from '../../output/workload-row.ts';
import type { ClusterSnapshot } from './cluster-cache.ts';
import { countStates, distinctNodes, type NamespaceModel } from './namespace-model.ts';
import { matching, toPaged } from './paging.ts';
import { deniedInProtectMode, toPolicyRow, toPolicyView } from './policy-view.ts';
import { toProposalView } from './proposal-view.ts';
import {
  type Frame,
  type OverviewView,
  type Paged,
  type Route,
  type View,
  type ViolationGroup,
  type NamespaceRow,
} from './protocol.ts';

/** Rows of each short list on the overview. */
const SUMMARY_ROWS = 8;
const SHOWN_NODES = 50;
const SHOWN_ERRORS = 3;

/** Everything that the page shows for a route. Lists are paged, so the size does not grow with the cluster. */
export function toFrame(
  snapshot: ClusterSnapshot,
  route: Route,
  session: Pick<Frame, 'context' | 'scope'>,
): Frame {
  const { revision, failure, namespaces } = snapshot;
  const isOutside = session.scope !== '' && route.namespace !== '' && route.namespace !== session.scope;

  return {
    ...session,
    revision,
    failure,
    notices: [...noticesOf(snapshot)],
    violations: (namespaces ?? []).reduce((sum, { violations }) => sum + violations.length, 0),
    view: isOutside
      ? { kind: 'missing', message: `This page shows only namespace ${session.scope}.` }
      : toView(snapshot, route, session.scope),
  };
}

function* noticesOf({ namespaces, forbidden }: ClusterSnapshot): Generator<string> {
  if (namespaces === undefined) return;
  if (forbidden.length > 0) yield `You may not watch ${forbidden.join(', ')}, so this page is incomplete.`;
  const unreadable = namespaces.flatMap((each) => each.unreadable);
  for (const { message } of unreadable.slice(0, SHOWN_ERRORS)) yield message;
  if (unreadable.length > SHOWN_ERRORS)
    yield `${counted(unreadable.length - SHOWN_ERRORS, 'more object')} cannot be read.`;
}

function toView({ namespaces, agentNodes }: ClusterSnapshot, route: Route, scope: string): View {
  if (namespaces === undefined) return { kind: 'loading' };
  const models = namespaces.filter(({ name }) => route.namespace === '' || name === route.namespace);
  const model = models.find(({ name }) => name === route.namespace);
  switch (route.view) {
    case 'overview':
      return { ...toOverview(models, route), areAgentsVisible: agentNodes !== undefined };
    case 'violations':
      return { kind: 'violations', groups: violationPage(models, route) };
    case 'policies': {
      const all = models.flatMap((each) =>
        each.policies.map((policy) => toPolicyRow(policy, each)).sort(byName),
      );
      const rows = matching(all, route.search, (row) => [row.namespace, row.name, row.mode, row.phase]);
      return { kind: 'policies', policies: toPaged(rows, route.page) };
    }
    case 'policy': {
      const policy = model?.policies.find(({ metadata }) => metadata.name === route.name);
      if (model && policy) return toPolicyView(policy, model, route.page);
      return { kind: 'missing', message: `${named('WorkloadPolicy', route)} was not found.` };
    }
    case 'proposal': {
      const proposal = model?.proposals.find(({ metadata }) => metadata.name === route.name);
      if (model && proposal) return toProposalView(proposal, model);
      const source = shortName(route.name);
      const policy = model?.policies.find(
        ({ metadata }) => metadata.labels.get(PROMOTED_FROM_LABEL) === source,
      );
      return {
        kind: 'missing',
        message: `${named('WorkloadPolicyProposal', route)} was ${policy ? 'promoted' : 'not found'}.`,
        promotedTo: policy && { namespace: route.namespace, name: policy.metadata.name },
      };
    }
    case 'namespaces': {
      const rows = matching(namespaceRows(models), route.search, ({ name }) => [name]);
      const hasCluster = namespaces.some(({ implicit }) => implicit.some(({ role }) => role === 'cluster'));
      return {
        kind: 'namespaces',
        offersCluster: scope === '' && !hasCluster,
        namespaces: toPaged(rows, route.page),
      };
    }
    case 'namespace': {
      const rows = model?.rows ?? [];
      return {
        kind: 'namespace',
        name: route.namespace,
        counts: countStates(rows),
        workloads: workloadPage(rows, route),
        policies:
          model?.implicit.map(({ role, policy }) => ({
            ...toPolicyRow(policy, model),
            role,
            denied: deniedInProtectMode(policy),
          })) ?? [],
      };
    }
  }
}

function toOverview(models: readonly NamespaceModel[], route: Route): Omit<OverviewView, 'areAgentsVisible'> {
  const rows = models.flatMap((model) => model.rows);
  const violations = models.flatMap((model) => model.violations);
  return {
    kind: 'overview',
    counts: countStates(rows),
    workloads: workloadPage(rows, route),
    namespaces: toPaged(namespaceRows(models), 0, SUMMARY_ROWS),
    nodes: toPaged(distinctNodes(models.flatMap((model) => model.nodeProblems)).sort(byName), 0, SHOWN_NODES),
    recent: toPaged(newestFirst(violations, 'lastSeen'), 0, SUMMARY_ROWS),
  };
}

/** The namespaces with the most unprotected workloads come first. */
function namespaceRows(models: readonly NamespaceModel[]): readonly NamespaceRow[] {
  const unprotected = ({ rows, counts }: NamespaceModel) => rows.length - counts.protected - counts.exempt;
  return models
    .filter(({ rows, policies }) => rows.length + policies.length > 0)
    .sort((one, other) => unprotected(other) - unprotected(one))
    .map((model) => ({
      name: model.name,
      counts: model.counts,
      policies: model.implicit.map(({ role, policy }) => ({ ...toPolicyRow(policy, model), role })),
    }));
}

/** The least protected workloads come first. */
function workloadPage(rows: readonly WorkloadRow[], { search, state, page }: Route): Paged<WorkloadRow> {
  const found = matching(rows, search, (row) => [
    row.namespace,
    row.kind,
    row.name,
    ...row.policies.map(({ name }) => name),
  ]);
  const states = state === '' ? STATES : [state];
  return toPaged(
    states.flatMap((each) => found.filter((row) => row.state === each)),
    page,
  );
}

/** Ordered by first occurrence, so that a repeat does not move a row under the user's pointer. */
function violationPage(
  models: readonly NamespaceModel[],
  { name, search, page }: Route,
): Paged<ViolationGroup> {
  const all = models
    .flatMap(({ violations }) => violations)
    .filter(({ policies }) => name === '' || policies.some((policy) => policy.name === name));
  const found = matching(all, search, (group) => [
    group.namespace,
    group.workload,
    group.executable,
    ...group.pods,
    ...group.images,
  ]);
  const byWorkload = Map.groupBy(
    newestFirst(found, 'firstSeen'),
    ({ namespace, workload }) => `${namespace}/${workload}`,
  );
  return toPaged([...byWorkload.values()].flat(), page);
}

function newestFirst(
  groups: readonly ViolationGroup[],
  field: 'firstSeen' | 'lastSeen',
): readonly ViolationGroup[] {
  return groups
    .map((group) => ({ group, timeMs: Date.parse(group[field]) }))
    .sort((one, other) => other.timeMs - one.timeMs || compareText(one.group.key, other.group.key))
    .map(({ group }) => group);
}

function byName(one: { readonly name: string }, other: { readonly name: string }): number {
  return compareText(one.name, other.name);
}
