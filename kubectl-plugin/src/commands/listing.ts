import { PROMOTE_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { toUsage } from '@runtime-enforcer/api/resources/workload-policy-status';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { formatAge } from '../base/duration.ts';
import {
  findCondition,
  labelsOf,
  listOf,
  ownerOf,
  type Stored,
  textOf,
  uncheckedPolicy,
} from '../base/kube-types.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import { findInstallation } from '../cluster/agent-standings.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import {
  getObject,
  listObjects,
  type NamedResource,
  POLICIES,
  proposalOf,
  PROPOSALS,
  storedManagerOf,
  typeName,
} from '../cluster/objects.ts';
import { policyName, proposalName } from '../cluster/resource-names.ts';
import { parseOutputFormat, printObjects, printRows } from '../output/print.ts';
import type { Column } from '../output/table.ts';
import { summarizeProposal } from '../review/proposal-summary.ts';
import { findPolicy } from '../cluster/policy-lookup.ts';
import { fetchPodCounts, fetchScheduledPolicies, listPodSpecs } from '../model/namespace-reader.ts';

interface Listing {
  readonly client: ApiClient;
  /** The namespace that is listed, or undefined for all namespaces. */
  readonly namespace: string | undefined;
  readonly objects: readonly Stored[];
  readonly now: Date;
}

type Columns = (listing: Listing) => Promise<readonly Column<Stored>[]>;

function createListCommand(resource: NamedResource, columns: Columns): RunCommand {
  return async ({ terminal, connect, now }, operands, options) => {
    const format = parseOutputFormat(options.text('output'));
    const names = operands.map(resource === POLICIES ? policyName : proposalName);
    const everywhere = options.flag('all-namespaces');
    if (everywhere && names.length > 0)
      throw new UsageError('names cannot be combined with --all-namespaces');
    const { reader, namespace } = await connect();
    const scope = everywhere ? undefined : namespace;
    const selector = options.text('selector');
    const find = async (operand: string) =>
      resource === POLICIES
        ? await findPolicy({ reader, namespace }, operand)
        : await getObject(reader, resource, { namespace, name: proposalName(operand) });
    const objects =
      names.length > 0
        ? await Promise.all(operands.map(find))
        : await listObjects(reader, resource, scope, selector);
    const place: readonly Column<Stored>[] = everywhere
      ? [{ title: 'NAMESPACE', cell: (object) => object.metadata.namespace ?? '' }]
      : [];
    if (format.kind === 'table') {
      // The statuses outlast an uninstallation, and would still say that the policies are loaded on all nodes.
      const { outage } = resource === POLICIES && objects.length > 0 ? await findInstallation(reader) : {};
      if (outage !== undefined) terminal.note(`warning: ${outage}`);
      printRows(terminal, format, {
        rows: objects,
        columns: [...place, ...(await columns({ client: reader, namespace: scope, objects, now: now() }))],
        headers: !options.flag('no-headers'),
        empty: everywhere ? 'No resources found' : `No resources found in namespace ${quote(namespace)}.`,
      });
    } else printObjects(terminal, format, { objects, single: names.length === 1, type: typeName(resource) });
  };
}

const policyColumns: Columns = async ({ client, namespace, objects, now }) => {
  const counts = objects.length === 0 ? undefined : await fetchPodCounts(client, namespace);
  const podsOf = ({ metadata: { namespace: own = '', name } }: Stored) =>
    counts === undefined ? '<unknown>' : String(counts.get(toPolicyKey({ namespace: own, name })) ?? 0);
  const hasIdle = objects.some((each) => podsOf(each) === '0');
  const scheduled = hasIdle ? await fetchScheduledPolicies(client, namespace, objects) : undefined;
  const stateOf = (policy: Stored): string => {
    const phase = textOf(statusOf(policy).phase);
    const { namespace: own = '', name } = policy.metadata;
    if (scheduled?.has(toPolicyKey({ namespace: own, name })) === true) return phase;
    return phase === 'Ready' ? toUsage(phase, Number(podsOf(policy))).state : phase;
  };
  const managerOf = (policy: Stored) => storedManagerOf(policy) ?? '';
  const hasManaged = objects.some((each) => managerOf(each) !== '');
  const managerColumn: Column<Stored> = { title: 'CLUSTER POLICY', overflow: 'verbatim', cell: managerOf };
  return [
    nameColumn,
    { title: 'MODE', cell: (policy) => textOf(uncheckedPolicy(policy).spec?.mode) },
    { title: 'STATUS', cell: (policy) => textOf(statusOf(policy).phase) },
    {
      title: 'NODES',
      cell: (policy) => {
        const { totalNodes, successfulNodes } = statusOf(policy);
        return totalNodes === undefined ? '' : `${textOf(successfulNodes ?? 0)}/${textOf(totalNodes)}`;
      },
    },
    { title: 'ACTIVE VIOLATIONS', cell: (policy) => textOf(statusOf(policy).activeViolationCount) },
    {
      title: 'TOTAL VIOLATIONS',
      overflow: 'verbatim',
      cell: (policy) => textOf(statusOf(policy).violationCount),
    },
    { title: 'PODS', cell: podsOf },
    ...(hasManaged ? [managerColumn] : []),
    { title: 'CONTAINERS', wide: true, cell: (policy) => containerNames(policy).join(',') },
    { title: 'PATHS', wide: true, cell: (policy) => String(pathCount(policy)) },
    ageColumn(now),
    { title: 'STATE', cell: stateOf },
  ];
};

const proposalColumns: Columns = async ({ client, namespace, objects, now }) => {
  const podSpecOf = objects.length === 0 ? undefined : await listPodSpecs(client, namespace);
  const findingsOf = (object: Stored): string => {
    try {
      const proposal = proposalOf(object);
      const { gaps, concerns } = summarizeProposal(proposal, podSpecOf?.(proposal));
      return [...gaps, ...concerns].join(', ') || '-';
    } catch (error) {
      if (error instanceof PluginError) return 'unreadable';
      throw error;
    }
  };
  return [
    nameColumn,
    { title: 'WORKLOAD', cell: ownerOf },
    { title: 'CONTAINERS', cell: (proposal) => containerNames(proposal).join(',') },
    { title: 'PATHS', cell: (proposal) => String(pathCount(proposal)) },
    { title: 'PROMOTE', cell: (proposal) => labelsOf(proposal).get(PROMOTE_LABEL) ?? '' },
    { title: 'LOOK AT', overflow: 'shorten', cell: findingsOf },
    { title: 'FULL', wide: true, cell: (proposal) => findCondition(proposal, 'Full')?.status ?? '' },
    ageColumn(now),
  ];
};

export const listPolicies = createListCommand(POLICIES, policyColumns);
export const listProposals = createListCommand(PROPOSALS, proposalColumns);

const nameColumn: Column<Stored> = { title: 'NAME', cell: ({ metadata }) => metadata.name };

function ageColumn(now: Date): Column<Stored> {
  return {
    title: 'AGE',
    cell: (object) => {
      const created = Date.parse(object.metadata.creationTimestamp ?? '');
      return Number.isNaN(created) ? '<unknown>' : formatAge(now.getTime() - created);
    },
  };
}

function statusOf(policy: KubeObject) {
  return uncheckedPolicy(policy).status ?? {};
}

function containerNames(object: KubeObject): string[] {
  return Object.keys(uncheckedPolicy(object).spec?.rulesByContainer ?? {}).toSorted();
}

function pathCount(object: KubeObject): number {
  const all = Object.values(uncheckedPolicy(object).spec?.rulesByContainer ?? {});
  const lists = all.flatMap((rules) => [rules?.executables?.allowed, rules?.executables?.allowedPatterns]);
  return lists.flatMap((list) => listOf(list)).length;
}
