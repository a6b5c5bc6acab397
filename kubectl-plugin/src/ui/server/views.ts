import { compareText } from '@runtime-enforcer/api/base/text-order';
import { PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import { counted, named } from '../../output/named.ts';
import type { ClusterSnapshot } from './cluster-cache.ts';
import { countStates, distinctNodes, type NamespaceModel } from './namespace-model.ts';
import { matching, toPaged } from './paging.ts';
import { deniedInProtectMode, toPolicyRow, toPolicyView } from './policy-view.ts';
import { findNextProposal, toProposalsView } from './proposal-list.ts';
import { toProposalView } from './proposal-view.ts';
import type { Frame, NamespaceRow, OverviewView, View } from './protocol.ts';
import type { Route } from './route.ts';
import { compareGroups } from './violation-groups.ts';
import { countViolations, reportingOf, toViolationsView } from './violation-view.ts';
import { findWorkloads, toWorkloadView } from './workload-view.ts';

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
    violations: (namespaces ?? []).reduce((sum, { violations }) => sum + countViolations(violations), 0),
    proposals: (namespaces ?? []).reduce((sum, { proposals }) => sum + proposals.length, 0),
    view: isOutside
      ? { kind: 'missing', message: `This page shows only namespace ${session.scope}.` }
      : toView(snapshot, route, session.scope),
  };
}

/** The namespace that a route names, or else all. */
export function selectNamespaces(
  { namespaces = [] }: ClusterSnapshot,
  route: Route,
): readonly NamespaceModel[] {
  return namespaces.filter(({ name }) => route.namespace === '' || name === route.namespace);
}

function* noticesOf({ namespaces, forbidden }: ClusterSnapshot): Generator<string> {
  if (namespaces === undefined) return;
  if (forbidden.length > 0) yield `You may not watch ${forbidden.join(', ')}, so this page is incomplete.`;
  const unreadable = namespaces.flatMap((each) => each.unreadable);
  for (const { message } of unreadable.slice(0, SHOWN_ERRORS)) yield message;
  if (unreadable.length > SHOWN_ERRORS)
    yield `${counted(unreadable.length - SHOWN_ERRORS, 'more object')} cannot be read.`;
}

function toView(snapshot: ClusterSnapshot, route: Route, scope: string): View {
  const { namespaces, agentNodes } = snapshot;
  if (namespaces === undefined) return { kind: 'loading' };
  const models = selectNamespaces(snapshot, route);
  const model = models.find(({ name }) => name === route.namespace);
  switch (route.view) {
    case 'overview':
      return { ...toOverview(models, route), areAgentsVisible: agentNodes !== undefined };
    case 'violations':
      return toViolationsView(models, route);
    case 'workload':
      return (
        (model && toWorkloadView(model, route)) ?? {
          kind: 'missing',
          message: `${named('Workload', route)} was not found.`,
        }
      );
    case 'proposals':
      return toProposalsView(models, route);
    case 'policies': {
      const all = models.flatMap((each) =>
        each.policies.map((policy) => toPolicyRow(policy, each)).sort(byName),
      );
      const rows = matching(all, route.search, (row) => [row.namespace, row.name, row.mode, row.phase]);
      return { kind: 'policies', policies: toPaged(rows, route.page) };
    }
    case 'policy': {
      const policy = model?.policies.find(({ metadata }) => metadata.name === route.name);
      if (!model || !policy)
        return { kind: 'missing', message: `${named('WorkloadPolicy', route)} was not found.` };
      const view = toPolicyView(policy, model, route.page);
      return {
        ...view,
        nextProposal: view.unbound.length > 0 ? findNextProposal(namespaces, route) : undefined,
      };
    }
    case 'proposal': {
      const proposal = model?.proposals.find(({ metadata }) => metadata.name === route.name);
      if (model && proposal)
        return { ...toProposalView(proposal, model), next: findNextProposal(namespaces, route) };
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
        violations: countViolations(model?.violations ?? []),
        workloads: toPaged(findWorkloads(models, route), route.page),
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
    workloads: toPaged(findWorkloads(models, route), route.page),
    namespaces: toPaged(namespaceRows(models), 0, SUMMARY_ROWS),
    nodes: toPaged(distinctNodes(models.flatMap((model) => model.nodeProblems)).sort(byName), 0, SHOWN_NODES),
    worst: toPaged(violations.sort(compareGroups), 0, SUMMARY_ROWS),
    reporting: reportingOf(models),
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

function byName(one: { readonly name: string }, other: { readonly name: string }): number {
  return compareText(one.name, other.name);
}
