// Explains why a pod of Runtime Enforcer does not run, from what the kubelet and the scheduler have written into its status.
import { type Command, kubectl } from '../base/command.ts';
import { isFinished, type Node, type Pod } from '../base/kube-types.ts';
import { nodeOf } from '../cluster/components.ts';
import { type ClusterFacts, findNode, statusesOf, targetOf } from './facts.ts';

/** Returns whether a node's kubelet has stopped reporting, for example because the node is off or cut off. */
export function isUnreachable({ status }: Node): boolean {
  return status?.conditions?.some((each) => each.type === 'Ready' && each.status === 'Unknown') === true;
}

/**
 * Returns the node of a DaemonSet's pod, even if the pod is not scheduled yet. The DaemonSet controller writes that node
 * into the pod's affinity.
 */
export function intendedNodeOf(pod: Pod): string {
  const required = pod.spec?.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution;
  return nodeOf(pod) || (required?.nodeSelectorTerms[0]?.matchFields?.[0]?.values?.[0] ?? '');
}

/**
 * Describes why a pod is not running, as in `Evicted: Pod was rejected: …`. Returns the phase if no reason is known.
 */
export function describePodState(pod: Pod): string {
  const { status } = pod;
  const ofContainers = statusesOf(pod).map(({ state }) => state?.waiting ?? state?.terminated);
  const unscheduled = status?.conditions?.find(
    (each) => each.type === 'PodScheduled' && each.status === 'False',
  );
  const cause = [status, unscheduled, ...ofContainers].find(
    (each) => each?.reason && each.reason !== 'Completed',
  );
  const state =
    cause === undefined
      ? (status?.phase ?? 'unknown')
      : [cause.reason, cause.message?.trim().replace(/\.$/, '')].filter(Boolean).join(': ');
  return lacksSandbox(pod) ? `${state}; the kubelet has not set up the pod's network or volumes` : state;
}

/**
 * Whether the kubelet cannot start the pod's containers yet, because the pod lacks its network or a volume. After a
 * reboot, such a pod still has the phase Running, and only its Events show the cause.
 */
function lacksSandbox(pod: Pod): boolean {
  const condition = pod.status?.conditions?.find(({ type }) => type === 'PodReadyToStartContainers');
  return condition?.status === 'False' && !isFinished(pod);
}

/**
 * Returns the command that shows the log of a pod. If the pod has no log or its node is unreachable, the command shows
 * the pod's status and Events instead.
 */
export function toInspectCommand(pod: Pod, facts: ClusterFacts): Command {
  const node = findNode(nodeOf(pod), facts);
  const isReadable = hasLogs(pod) && (node === undefined || !isUnreachable(node));
  return isReadable ? logsOf(pod) : kubectl`describe pod ${targetOf(pod)}`;
}

/**
 * Returns whether `kubectl logs` can show anything for a pod. A finished pod counts as having no log, because the
 * kubelet removes the containers of an evicted pod, and never creates those of a rejected pod.
 */
function hasLogs(pod: Pod): boolean {
  if (isFinished(pod) || lacksSandbox(pod)) return false;
  if (pod.status?.phase !== 'Pending') return true;
  const { initContainerStatuses = [] } = pod.status;
  return initContainerStatuses.some(
    ({ state, restartCount }) => restartCount > 0 || state?.running !== undefined,
  );
}

/** Returns the `kubectl logs` command for a running pod. For any other pod, use {@link toInspectCommand}. */
export function logsOf({ metadata }: Pod): Command {
  return kubectl`logs -n ${metadata.namespace ?? ''} ${metadata.name} --all-containers --tail=50`;
}
