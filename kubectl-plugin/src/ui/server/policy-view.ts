import { pathWarnings } from '@runtime-enforcer/api/policy/path-warnings';
import { managerOf, type PolicyRole } from '@runtime-enforcer/api/policy/applied-policies';
import { OTHER_CONTAINERS, writtenRules } from '@runtime-enforcer/api/policy/rule-changes';
import { lastChangeOf } from '@runtime-enforcer/api/resources/authors';
import type { ContainerRules, PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { entriesOf, LIST_NAMES, SWITCH_NAMES } from '@runtime-enforcer/api/resources/rule-settings';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { deniedExecs } from '@runtime-enforcer/api/status/denied-execs';
import { isReported, rolloutOf } from '@runtime-enforcer/api/status/confirmation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { statusErrorOf } from '../../cluster/objects.ts';
import { counted } from '../../output/named.ts';
import { type NamespaceModel, reportedProblems, toNodeRow } from './namespace-model.ts';
import { toPaged } from './paging.ts';
import type { Place } from './action-protocol.ts';

const NOT_REPORTED =
  'No node has reported this policy yet. If that lasts, run kubectl runtime-enforcer doctor.';

/** A cluster policy has no namespace, and the sums of its managed policies. */
export interface PolicyRow extends Place {
  readonly mode: PolicyMode;
  readonly role: PolicyRole;
  readonly rollout: ReturnType<typeof rolloutOf>;
  /** Such as `on 2 of 3 nodes`. */
  readonly reach: string;
  /** The pods that use it; undefined if the user may not see pods. */
  readonly pods: number | undefined;
  /** The name of its ClusterWorkloadPolicy. */
  readonly managedBy: string | undefined;
  /** Null if its status cannot be read. */
  readonly violations: number | null;
}

export function toPolicyView(policy: WorkloadPolicy, model: NamespaceModel, page: number) {
  const { rows } = model;
  const { metadata, spec, status } = policy;
  const notReady = (status?.conditions ?? []).filter(
    (each) => each.type === 'Ready' && each.status === 'False',
  );
  return {
    kind: 'policy' as const,
    policy: toPolicyRow(policy, model),
    warnings: [...(status ? notReady.map(({ message }) => message) : [NOT_REPORTED]), ...pathWarnings(spec)],
    nodes: [
      ...reportedProblems(policy),
      ...(status?.nodesTransitioning ?? []).map((each) => toNodeRow(each.nodeName, each)),
    ],
    lastChange: lastChangeOf(metadata),
    containers: Array.from(writtenRules(spec), ([container, rules]) => toRulesView(container, rules)),
    workloads: toPaged(
      rows.filter(({ policies }) => policies.some(({ name }) => name === metadata.name)),
      page,
    ),
    unbound: rows.filter(({ unboundPolicy }) => unboundPolicy === metadata.name),
    denied: deniedExecs({ ...policy, spec: { ...spec, mode: 'protect' } }),
    acknowledged: status?.acknowledgedViolations ?? [],
  };
}

/** The rules of a container as they are written. */
export type ContainerRulesView = ReturnType<typeof toRulesView>;

/** @param container `*` for the default rules */
export function toRulesView(container: string, { executables, ...own }: ContainerRules) {
  const settings = [
    ...Object.entries(own),
    ...SWITCH_NAMES.map((name) => [name, executables[name]] as const),
  ];
  return {
    container,
    title: container === OTHER_CONTAINERS ? 'Default rules' : `Rules of container ${container}`,
    /** Such as `drift: Deny`. */
    settings: settings.flatMap(([name, value]) =>
      // The parser fills in this default.
      value === undefined || (name === 'otherMountNamespaces' && value === 'deny') ? [] : `${name}: ${value}`,
    ),
    lists: LIST_NAMES.map((list) => ({ list, entries: entriesOf(executables, list).toSorted() })).filter(
      ({ entries }) => entries.length > 0,
    ),
    commands: executables.allowedCommands ?? [],
  };
}

export function toPolicyRow(policy: WorkloadPolicy, { podCounts, outage }: NamespaceModel): PolicyRow {
  const { metadata, spec, status } = policy;
  const { successfulNodes = 0, totalNodes = 0 } = status ?? {};
  const managedBy = managerOf(policy);
  const wideRole = managedBy === undefined ? 'namespace' : 'cluster';
  return {
    namespace: metadata.namespace,
    name: metadata.name,
    mode: spec.mode,
    role:
      spec.binding.allPods === true ? wideRole : spec.binding.namespaceDefault === true ? 'default' : 'named',
    rollout: outage === undefined ? rolloutOf(policy) : 'notConfirmed',
    reach:
      totalNodes === 0 || outage !== undefined
        ? ''
        : `on ${isReported(policy) ? successfulNodes : 0} of ${counted(totalNodes, 'node')}`,
    pods: podCounts === undefined ? undefined : (podCounts.get(toPolicyKey(metadata)) ?? 0),
    managedBy,
    violations: statusErrorOf(policy) === undefined ? (status?.violations.length ?? 0) : null,
  };
}
