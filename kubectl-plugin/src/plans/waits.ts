// The waits that follow a write: for the nodes, the namespaces of a cluster policy, or the pods of a workload. A
// current status is not enough, because a tool may have undone the change. So each wait also checks the change itself.
import { isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { NamespaceIssue } from '@runtime-enforcer/api/resources/cluster-policy-status';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import { MORE_NODES } from '@runtime-enforcer/api/status/nodes/node-status';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { labelsOf, textsOf, type Workload } from '../base/kube-types.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { Warning } from '../base/terminal.ts';
import type { Connection } from '../cluster/connection.ts';
import {
  type Change,
  clusterPolicyOrOutlineOf,
  hasSameSpec,
  ignoreForbidden,
  listObjects,
  objectAt,
  type ObjectHandle,
  PODS,
  policyOrOutlineOf,
  storedManagerOf,
  withReadStatus,
} from '../cluster/objects.ts';
import { templatePolicy, type WorkloadName, type WorkloadResource } from '../cluster/workloads.ts';
import { counted, shortList } from '../output/named.ts';
import { fetchPodCounts, listCopies } from '../views/protection-facts.ts';
import { hasRollouts, progressOf } from '../views/rollout-progress.ts';
import { groupByWorkload } from '../views/workload-pods.ts';
import { areCopiesInForce, type Coverage, isInForce, listLateNodes } from './late-nodes.ts';
import { findCurrentCopies } from './managed-copies.ts';
import type { Wait, Progress } from './plan.ts';
import { kubectlPrefix, pluginPrefix } from '../base/programs.ts';

/** The error for a wait that only the controller can end. */
export function createControllerTimeout(message: string): PluginError {
  return new PluginError(message, `check the controller: ${pluginPrefix()} doctor`);
}
const CHANGE_SOURCE =
  'an operator or a tool that applies it from git may have done that; make the change there';
/** A rollout can end sooner than the owner of a workload restores its template. */
const MIN_LABEL_AGE_MS = 1_400;
/** A cluster policy is usually ready by then, and listing its managed policies is expensive. */
const LATE_NODES_AFTER_MS = 5_000;

function lacks(object: KubeObject, change: Change | undefined): boolean {
  const changed = change?.(object);
  return changed !== undefined && !hasSameSpec(changed, object);
}

export interface AwaitedChange extends Coverage {
  readonly change?: Change;
  /** Reports only the nodes that have not confirmed the change. */
  readonly isQuiet?: boolean;
}

/** Until the policy has the change, and the nodes of the pods that the change covers have loaded it. */
export function awaitPolicy(
  { client, namespace, name, title, get }: ObjectHandle,
  { change, isQuiet = false, ...coverage }: AwaitedChange = {},
): Wait {
  const remedy = `see the nodes: ${pluginPrefix()} policy show ${name} -n ${namespace}`;
  const timeout = new PluginError(`${title} was changed, and is not in force on all nodes yet`, remedy);
  return {
    async check({ isLast }) {
      const object = await get();
      if (lacks(object, change)) {
        if (storedManagerOf(object) === undefined)
          throw new PluginError(`the change of ${title} was undone`, CHANGE_SOURCE);
        const pending = `the controller has not copied the exception to ${title} yet`;
        return { pending, timeout: createControllerTimeout(pending) };
      }
      const policy = withReadStatus(policyOrOutlineOf(object));
      const { status } = policy;
      if (status === undefined || status.observedGeneration !== object.metadata.generation)
        return { pending: 'no node has reported the change', timeout };
      const total = counted(status.totalNodes, 'node');
      if (!(await isInForce(client, policy, status, coverage))) {
        // A node is Missing while its agent starts, so only other issues end the wait early.
        const hasFailure = status.nodesWithIssues.values().some(({ code }) => code === 'Failed');
        if (status.phase === 'Failed' && (hasFailure || isLast)) {
          const nodes = `${counted(status.failedNodes, 'node')} (${shortList([...status.nodesWithIssues.keys()].map(quote))})`;
          throw new PluginError(`${title} is not in force on ${nodes}`, remedy);
        }
        return { pending: `${status.successfulNodes} of ${total} updated`, timeout };
      }
      const notes = warnOfLateNodes([status]);
      if (isQuiet) return { notes, done: [] };
      let nodes = status.totalNodes === 1 ? 'on the only node' : `on all ${total}`;
      if (notes.length > 0) nodes = `on ${status.successfulNodes} of ${total}`;
      const isUnused =
        (await fetchPodCounts(client, namespace))?.has(toPolicyKey({ namespace, name })) === false;
      const done = [`${title} is ${isUnused ? `known ${nodes}. No pod uses it` : `in force ${nodes}`}.`];
      if (status.excludedNodes === undefined) return { notes, done };
      const excluded = counted(status.excludedNodes, 'other node');
      return {
        notes,
        done: [...done, `Its pods on ${excluded} are not enforceable, because no agent runs there.`],
      };
    },
  };
}

/** Until the cluster policy has the change, and the nodes of the pods in its namespaces have loaded it. */
export function awaitClusterPolicy({ client, name, title, get }: ObjectHandle, change?: Change): Wait {
  const message = `${title} was written, and is not in force in all namespaces yet`;
  return {
    async check({ isLast, waitedMs }) {
      const object = await get();
      if (lacks(object, change)) throw new PluginError(`the change of ${title} was undone`, CHANGE_SOURCE);
      const policy = withReadStatus(clusterPolicyOrOutlineOf(object));
      const { metadata, status } = policy;
      if (status === undefined || status.observedGeneration !== metadata.generation) {
        const timeout = createControllerTimeout(message);
        return { pending: 'the controller has not reported the change', timeout };
      }
      const { readyNamespaces, selectedNamespaces, overriddenNamespaces, namespacesWithIssues } = status;
      const total = selectedNamespaces - overriddenNamespaces;
      const isOverdue = isLast || waitedMs >= LATE_NODES_AFTER_MS;
      if (status.phase === 'Ready' || (isOverdue && (await lacksOnlyUnusedNodes(client, policy, total)))) {
        const inForce = `${title} is in force in ${counted(total, 'namespace')}.`;
        const statuses = await listManagedStatuses(client, name);
        const notes = namespacesWithIssues.filter(({ code }) => code === 'Overridden').map(warnOfIssue);
        return {
          notes: [...notes, ...warnOfLateNodes(statuses.values())],
          done: [inForce, ...describeExcludedPods(statuses)],
        };
      }
      // A namespace also counts as failed while an agent restarts, so only the timeout ends the wait.
      return {
        notes: namespacesWithIssues.map(warnOfIssue),
        pending: `${readyNamespaces} of ${counted(total, 'namespace')} ready`,
        timeout: new PluginError(
          message,
          `see its status: ${kubectlPrefix()} describe clusterworkloadpolicy ${name}`,
        ),
      };
    },
  };
}

function warnOfIssue({ namespace, message }: NamespaceIssue): Warning {
  return { warning: `namespace ${namespace}: ${message}` };
}

/** Whether only nodes that run none of its pods keep a cluster policy from being ready. */
async function lacksOnlyUnusedNodes(
  client: Connection['client'],
  policy: ClusterWorkloadPolicy,
  namespaceCount: number,
): Promise<boolean> {
  const copies = await findCurrentCopies(client, policy, namespaceCount);
  // If all copies are ready, the status of the cluster policy follows, or has another cause.
  if (copies === undefined || copies.every(({ status }) => status?.phase === 'Ready')) return false;
  return await areCopiesInForce(client, copies);
}

/** Names the nodes that a wait has left out. */
function warnOfLateNodes(statuses: Iterable<WorkloadPolicyStatus>): readonly Warning[] {
  const causes = new Map<string, string>();
  for (const { nodeName, code, message } of [...statuses].flatMap(listLateNodes))
    causes.set(nodeName, nodeName === MORE_NODES ? 'and more' : `${quote(nodeName)} (${message ?? code})`);
  if (causes.size === 0) return [];
  return [{ warning: `the change is not confirmed on these nodes: ${shortList([...causes.values()])}` }];
}

/** The statuses of the policies that a cluster policy manages, by namespace. A trial has the same nodes. */
async function listManagedStatuses(client: Connection['client'], name: string) {
  const statuses = new Map<string, WorkloadPolicyStatus>();
  for (const policy of (await listCopies(client, name)) ?? [])
    if (policy.status !== undefined && !isTrial(policy))
      statuses.set(policy.metadata.namespace, policy.status);
  return statuses;
}

/** Names the namespaces in which a cluster policy has pods on nodes that cannot have an agent. */
function describeExcludedPods(statuses: ReadonlyMap<string, WorkloadPolicyStatus>): readonly string[] {
  const namespaces = [...statuses.keys()].filter((each) => statuses.get(each)?.excludedNodes !== undefined);
  if (namespaces.length === 0) return [];
  return [
    `Some pods in ${shortList(namespaces, 'workloads -A')} are not enforceable, because no agent runs on their nodes.`,
  ];
}

/** Until the pod template and all pods name the policy, and the new pods are available. Undefined: name none. */
export function awaitPods(
  connection: Connection,
  { resource, name }: WorkloadName,
  policy: string | undefined,
): Wait {
  const { namespace, title, get } = objectAt(connection, resource, name);
  const remedy = `the pod template is changed; see: ${kubectlPrefix()} rollout status ${resource.singular}/${name} -n ${namespace}`;
  const timeout = new PluginError(`${title}: timed out waiting for the rollout`, remedy);
  let hadFailed = false;
  let isRecent = false;
  return {
    async check({ isLast, waitedMs }) {
      const object = await get();
      const label = templatePolicy(object, resource);
      if (label !== policy) {
        const what = label === undefined ? 'removed again' : `set to ${quote(label)} again`;
        throw new PluginError(`${title}: the policy label of its pod template was ${what}`, CHANGE_SOURCE);
      }
      const { total, updated, available, isDone, hasFailed } = progressOf(object, resource);
      // A rollout that is complete at the first look was not started by this change.
      isRecent ||= !isDone || total === 0 || !hasRollouts(resource);
      if (isRecent && waitedMs < MIN_LABEL_AGE_MS && !isLast)
        return { pending: 'checking that the label stays', timeout };
      if (!hasRollouts(resource)) return { done: [] };
      // The failure of the previous rollout stays in the status until this one makes progress.
      if (hasFailed && hadFailed && !isDone)
        throw new PluginError(`${title}: the rollout exceeded its progress deadline`, remedy);
      hadFailed = hasFailed;
      if (updated < total) return { pending: `${updated} of ${total} pods are new`, timeout };
      if (!isDone) return { pending: `${available} of ${total} new pods are available`, timeout };

      const others = await listPodsWithOtherLabel(connection, resource, object, policy);
      return describeFinishedRollout({ title, total, policy }, others);
    },
  };
}

/** The names of the workload's pods whose policy label is not `policy`. */
async function listPodsWithOtherLabel(
  { client, namespace }: Connection,
  { kind }: WorkloadResource,
  workload: Workload,
  policy: string | undefined,
): Promise<readonly string[]> {
  const selector = Array.from(textsOf(workload.spec?.selector?.matchLabels), (pair) => pair.join('=')).join();
  const pods = await listObjects(client, PODS, namespace, selector).catch(ignoreForbidden);
  const own = groupByWorkload({ pods, workloads: [] }).get(`${kind}/${workload.metadata.name}`)?.pods ?? [];
  return own
    .filter((pod) => !pod.metadata.deletionTimestamp && labelsOf(pod).get(POLICY_LABEL) !== policy)
    .map(({ metadata }) => metadata.name);
}

/** @param others the pods that do not have the wanted label */
function describeFinishedRollout(
  {
    title,
    total,
    policy,
  }: { readonly title: string; readonly total: number; readonly policy: string | undefined },
  others: readonly string[],
): Progress {
  if (others.length > 0 && policy !== undefined) {
    const pending = `these pods do not name policy ${quote(policy)}: ${shortList(others, 'status --pods')}`;
    const advice = 'delete them; if their successors lack the label too, an admission webhook changes it';
    return { pending, timeout: new PluginError(`${title}: ${pending}`, advice) };
  }
  let result = `all ${total} pods are new`;
  if (total === 0) result = 'it has no pods';
  if (total === 1) result = 'its pod is new';
  // With `autoBind`, admission labels new pods.
  const notes =
    others.length > 0
      ? [{ warning: `these pods still name a policy: ${shortList(others, 'status --pods')}` }]
      : [];
  return { notes, done: [`${title}: ${result}.`] };
}
