// Waits until a changed policy or cluster policy is in force on the nodes. An up-to-date status does not prove that,
// because a GitOps tool may have undone the change. So a wait that is given the `change` also checks that the change is
// still there.
import { isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { NamespaceIssue } from '@runtime-enforcer/api/resources/cluster-policy-status';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import { MORE_NODES } from '@runtime-enforcer/api/status/nodes/node-status';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { listLateNodes } from '@runtime-enforcer/api/status/nodes/excluded-nodes';
import { kubectl, plugin } from '../base/command.ts';
import { type Prose, prose } from '../base/prose.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { Warning } from '../base/terminal.ts';
import type { Connection } from '../cluster/connection.ts';
import {
  type Change,
  clusterPolicyOrOutlineOf,
  hasSameSpec,
  type ObjectHandle,
  policyOrOutlineOf,
  storedManagerOf,
  withReadStatus,
} from '../cluster/objects.ts';
import { listCopies } from '../cluster/policy-lookup.ts';
import { fetchPodCounts } from '../model/namespace-reader.ts';
import { counted, shortList } from '../output/named.ts';
import { areCopiesInForce, type Coverage, isInForce } from './late-nodes.ts';
import { findCurrentCopies } from './policy-copies.ts';
import type { Wait } from './plan.ts';

/** Returns the error for a wait that timed out on the controller. It advises the user to run `doctor`. */
export function createControllerTimeout(message: Prose): PluginError {
  return new PluginError(
    message,
    prose`this step needs the controller of Runtime Enforcer. To check the controller: ${plugin`doctor`}`,
  );
}

/** The advice to print if another program has undone a change while the plugin was waiting. */
export const UNDONE_REMEDY =
  "an operator or a GitOps tool may have restored the object. If so, make the change in the operator's resource or in git";
/**
 * How long to wait for a cluster policy to become Ready, before checking whether the unconfirmed nodes run any of its
 * pods at all. That check lists all copies of the policy, which is expensive, and the policy is usually Ready sooner.
 */
const LATE_NODES_AFTER_MS = 5_000;

function lacks(object: KubeObject, change: Change | undefined): boolean {
  const changed = change?.(object);
  return changed !== undefined && !hasSameSpec(changed, object);
}

export interface AwaitedChange extends Coverage {
  readonly change?: Change;
  /** Omits the message of success. Nodes that have not confirmed the change are still reported. */
  readonly isQuiet?: boolean;
}

/**
 * Returns a step that waits until the policy contains the change, and the nodes of the affected pods have loaded it.
 */
export function awaitPolicy(
  { client, namespace, name, title, get }: ObjectHandle,
  { change, isQuiet = false, ...coverage }: AwaitedChange = {},
): Wait {
  const remedy = prose`to see which nodes have not loaded the policy, and why: ${plugin`policy show ${name} -n ${namespace}`}`;
  const timeout = new PluginError(
    `${title} was changed, but the change is not in force on all nodes yet`,
    remedy,
  );
  return {
    async check({ isLast }) {
      const object = await get();
      if (lacks(object, change)) {
        if (storedManagerOf(object) === undefined)
          throw new PluginError(`the change of ${title} was undone`, UNDONE_REMEDY);
        const pending = `the controller has not copied the exception to ${title} yet`;
        return { pending, timeout: createControllerTimeout(pending) };
      }
      const policy = withReadStatus(policyOrOutlineOf(object));
      const { status } = policy;
      if (status === undefined || status.observedGeneration !== object.metadata.generation)
        return { pending: 'no node has reported the change yet', timeout };
      const total = counted(status.totalNodes, 'node');
      if (!(await isInForce(client, policy, status, coverage))) {
        // A node has the code `Missing` for a short time while its agent starts. That is no reason to give up. So fail
        // before the timeout only if a node has the code `Failed`.
        const hasFailure = status.nodesWithIssues.values().some(({ code }) => code === 'Failed');
        if (status.phase === 'Failed' && (hasFailure || isLast)) {
          const nodes = `${counted(status.failedNodes, 'node')} (${[...status.nodesWithIssues.keys()].map(quote).join(', ')})`;
          throw new PluginError(`${title} is not in force on ${nodes}`, remedy);
        }
        return { pending: `the policy is updated on ${status.successfulNodes} of ${total}`, timeout };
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
        done: [
          ...done,
          `The policy is not enforced for its pods on ${excluded}, because no agent runs there. To find out why, run "doctor".`,
        ],
      };
    },
  };
}

/**
 * Returns a step that waits until a changed cluster policy is in force for the pods in its namespaces. Overridden
 * namespaces and nodes that are excluded from the agent's DaemonSet are reported, but not waited for.
 */
export function awaitClusterPolicy({ client, name, title, get }: ObjectHandle, change?: Change): Wait {
  const message = `${title} was written, but is not in force in all namespaces yet`;
  return {
    async check({ isLast, waitedMs }) {
      const object = await get();
      if (lacks(object, change)) throw new PluginError(`the change of ${title} was undone`, UNDONE_REMEDY);
      const policy = withReadStatus(clusterPolicyOrOutlineOf(object));
      const { metadata, status } = policy;
      if (status === undefined || status.observedGeneration !== metadata.generation) {
        const timeout = createControllerTimeout(message);
        return { pending: 'the controller has not reported the change yet', timeout };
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
      // Keep waiting even if the status lists a namespace as failed. That also happens for a short time while an agent
      // restarts.
      return {
        notes: namespacesWithIssues.map(warnOfIssue),
        pending: `the policy is ready in ${readyNamespaces} of ${counted(total, 'namespace')}`,
        timeout: new PluginError(
          message,
          prose`to see which namespaces are not ready, and why: ${kubectl`describe clusterworkloadpolicy ${name}`}`,
        ),
      };
    },
  };
}

function warnOfIssue({ namespace, message }: NamespaceIssue): Warning {
  return { warning: `namespace ${namespace}: ${message}` };
}

/**
 * Returns whether a cluster policy counts as in force although its status is not Ready. That is so if the nodes that
 * have not confirmed the policy run no pod of its namespaces.
 */
async function lacksOnlyUnusedNodes(
  client: Connection['client'],
  policy: ClusterWorkloadPolicy,
  namespaceCount: number,
): Promise<boolean> {
  const copies = await findCurrentCopies(client, policy, namespaceCount);
  // If every copy is Ready, the nodes cannot be the reason why the cluster policy is not Ready. Its status is then out
  // of date or shows another problem, so return false.
  if (copies === undefined || copies.every(({ status }) => status?.phase === 'Ready')) return false;
  return await areCopiesInForce(client, copies);
}

/** Warns of the nodes that have not confirmed the change, and that the command did not wait for. */
function warnOfLateNodes(statuses: Iterable<WorkloadPolicyStatus>): readonly Warning[] {
  const causes = new Map<string, string>();
  for (const { nodeName, code, message } of [...statuses].flatMap(listLateNodes))
    causes.set(nodeName, nodeName === MORE_NODES ? 'and more' : `${quote(nodeName)} (${message ?? code})`);
  if (causes.size === 0) return [];
  return [{ warning: `the change is not confirmed on these nodes: ${[...causes.values()].join(', ')}` }];
}

/**
 * Returns the status of a cluster policy's copy in each namespace. The copies for a trial are skipped, because their
 * statuses would name the same nodes again.
 */
async function listManagedStatuses(client: Connection['client'], name: string) {
  const statuses = new Map<string, WorkloadPolicyStatus>();
  for (const policy of (await listCopies(client, name)) ?? [])
    if (policy.status !== undefined && !isTrial(policy))
      statuses.set(policy.metadata.namespace, policy.status);
  return statuses;
}

/**
 * Returns a line that names the namespaces with pods on nodes where no agent can run, so the policy is not enforced.
 */
function describeExcludedPods(statuses: ReadonlyMap<string, WorkloadPolicyStatus>): readonly Prose[] {
  const namespaces = [...statuses.keys()].filter((each) => statuses.get(each)?.excludedNodes !== undefined);
  if (namespaces.length === 0) return [];
  return [
    prose`The policy is not enforced for some pods in ${shortList(namespaces, plugin`workloads -A`)}, because no agent runs on their nodes.`,
  ];
}
