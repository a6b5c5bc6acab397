// Explains why Kubernetes does not replace the pods of a workload after its policy label has changed.
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { type Command, kubectl } from '../base/command.ts';
import { prose, type Prose } from '../base/prose.ts';
import {
  activeCondition,
  type Event,
  findCondition,
  labelsOf,
  type Pod,
  type Workload,
} from '../base/kube-types.ts';
import type { Warning } from '../base/terminal.ts';
import type { WorkloadResource } from '../cluster/workloads.ts';
import { findRolloutBlocker } from '../model/rollout-progress.ts';

export interface StalledRollout {
  readonly resource: WorkloadResource;
  readonly object: Workload;
  /** The policy that the pod template names. */
  readonly policy: string | undefined;
  /** The workload's unfinished pods. Empty if the user may not list pods. */
  readonly pods: readonly Pod[];
  /** The workload's Events with the reason FailedCreate. */
  readonly failedCreations: readonly Event[];
}

export interface Stall {
  readonly cause: string;
  readonly remedy: Prose;
}

/** Returns what holds up the rollout, or undefined if the objects show no cause. */
export function findStall(rollout: StalledRollout): Stall | undefined {
  const { resource, object, policy, pods } = rollout;
  const { name, namespace = '' } = object.metadata;
  const blocker = findRolloutBlocker(object, resource);
  if (blocker !== undefined) {
    const operand = [`${resource.singular}/${name}`, '-n', namespace];
    const remedy =
      object.spec?.paused === true
        ? prose`resume the rollout: ${kubectl`rollout resume ${operand}`}`
        : prose`only new pods get the change, so delete the old pods, or change the update strategy: ${kubectl`edit ${operand}`}`;
    return { cause: blocker, remedy };
  }

  const refusal = findRefusedCreation(rollout);
  if (refusal !== undefined) {
    const remedy = refusal.includes('quota')
      ? prose`make room in the ResourceQuota, and Kubernetes continues the rollout by itself. To see the quota: ${kubectl`describe resourcequota -n ${namespace}`}`
      : 'remove the cause of that refusal, and Kubernetes continues the rollout by itself';
    return { cause: `the API server refuses the new pods: ${refusal}`, remedy };
  }

  const unready = pods.filter(isUnready);
  const old = unready.filter((pod) => labelsOf(pod).get(POLICY_LABEL) !== policy);
  if (resource.kind === 'StatefulSet' && old.length > 0) {
    return {
      cause: `${describeUnready(old)}, and a StatefulSet replaces no pod until all of its pods are ready`,
      remedy: prose`if a pod cannot become ready, delete it, and the StatefulSet creates it again from the new pod template: ${toDeletion(old)}`,
    };
  }
  const pod = unready.find((each) => !old.includes(each)) ?? old[0];
  if (pod === undefined) return undefined;
  return {
    cause: `${describeUnready([pod])}${describeWaiting(pod)}`,
    remedy: prose`the Events of the pod show more: ${kubectl`describe pod ${pod.metadata.name} -n ${namespace}`}`,
  };
}

/**
 * Warns about unready pods that keep a StatefulSet from replacing its pods after the policy label has changed. Call
 * this function only if `waitsForReadyPods` is true for the workload.
 * @param policy the policy that the pod template names after the change
 */
export function warnOfUnreadyPods(
  name: string,
  pods: readonly Pod[],
  policy: string | undefined,
): Warning | undefined {
  const old = pods.filter((pod) => isUnready(pod) && labelsOf(pod).get(POLICY_LABEL) !== policy);
  if (old.length === 0) return undefined;
  return {
    warning: prose`${describeUnready(old)}, and StatefulSet ${quote(name)} replaces no pod until all of its pods are ready. If a pod cannot become ready, for example because its policy is missing, Kubernetes does not replace it. Wait until this command has changed the pod template, and then delete that pod: ${toDeletion(old)}`,
  };
}

/** Returns the API server's reason for refusing a new pod of the workload, such as an exceeded quota. */
function findRefusedCreation({ object, pods, failedCreations }: StalledRollout): string | undefined {
  // If the API server rejects a new pod, a Deployment reports that in its condition ReplicaFailure. StatefulSets and
  // DaemonSets have no such condition, so their Events are read below.
  const condition = activeCondition(object, 'ReplicaFailure');
  if (condition?.reason === 'FailedCreate') return condition.message;

  const timeOf = ({ lastTimestamp = '' }: Event): number => Date.parse(lastTimestamp);
  const [latest] = failedCreations.toSorted((one, other) => timeOf(other) - timeOf(one));
  if (latest === undefined) return undefined;
  // An Event stays for an hour even if a later attempt has succeeded, so ignore it if a pod was created after it.
  const isResolved = pods.some(
    ({ metadata }) => Date.parse(metadata.creationTimestamp ?? '') > timeOf(latest),
  );
  return isResolved ? undefined : latest.message;
}

function isUnready(pod: Pod): boolean {
  return pod.metadata.deletionTimestamp === undefined && activeCondition(pod, 'Ready') === undefined;
}

function namesOf(pods: readonly Pod[]): string[] {
  return pods.map(({ metadata }) => metadata.name);
}

function describeUnready(pods: readonly Pod[]): string {
  const names = namesOf(pods).join(', ');
  return pods.length === 1 ? `the pod ${names} is not ready` : `the pods ${names} are not ready`;
}

function toDeletion(pods: readonly Pod[]): Command {
  return kubectl`delete pod ${namesOf(pods)} -n ${pods[0]?.metadata.namespace ?? ''}`;
}

/**
 * Returns why a pod is unscheduled or its container is waiting, in parentheses. Empty if the pod's status does not say.
 */
function describeWaiting(pod: Pod): string {
  const scheduling = findCondition(pod, 'PodScheduled');
  if (scheduling?.status === 'False') return ` (${scheduling.reason}: ${scheduling.message})`;
  const { initContainerStatuses = [], containerStatuses = [] } = pod.status ?? {};
  for (const { name, state } of [...initContainerStatuses, ...containerStatuses]) {
    const reason = state?.waiting?.reason;
    if (reason !== undefined) return ` (container ${name}: ${reason})`;
  }
  return '';
}
