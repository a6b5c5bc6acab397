// The two webhooks that keep a protected pod off a new node until the node's agent is ready. The first refuses the
// pod's binding, which the scheduler then retries. The second keeps autoscalers informed that the pod needs a node.

import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import {
  type AdmissionRequest,
  type AdmissionVerdict,
  type Admit,
  ALLOWED,
  refused,
} from './admission-review.ts';
import type { KnownPolicies } from './known-policies.ts';
import type { NewNodes } from './new-nodes.ts';
import { selectForContainers } from './template-policies.ts';
import type { UnscheduledPod, UnscheduledPods } from './unscheduled-pods.ts';

/** The part of the refusal by which the second webhook, and its match condition in the chart, recognize it. */
const REFUSAL_PHRASE = 'waits for the agent of Runtime Enforcer';
const KUBE_SCHEDULER_USER = 'system:kube-scheduler';

/** The caches that the controller keeps only if pods are meant to wait for the agent. */
export interface SchedulingCaches {
  readonly newNodes: Pick<NewNodes, 'awaitsAgent'>;
  readonly pods: UnscheduledPods;
}

/** Creates the webhook for `pods/binding`. Without `caches`, it allows every binding. */
export function createBindingAdmission(policies: KnownPolicies, caches: SchedulingCaches | undefined): Admit {
  return async ({ namespace, name, user, object }, signal) => {
    const nodeName = isJsonObject(object?.['target']) ? object['target']['name'] : undefined;
    if (caches === undefined || typeof nodeName !== 'string' || !isDnsSubdomain(nodeName)) return ALLOWED;
    if (!(await caches.newNodes.awaitsAgent(nodeName, signal))) return ALLOWED;
    const pod = await caches.pods.find({ namespace, name, uid: object?.metadata.uid }, signal);
    // Only kube-scheduler is known to try again. YuniKorn before 1.10, for example, gives a pod up after one refusal.
    // The pod's `schedulerName` is not enough to recognize kube-scheduler, whose profiles can have any name.
    const isRetried = user.username === KUBE_SCHEDULER_USER || pod?.hasDefaultScheduler === true;
    if (pod === undefined || !isRetried || !(await mustWait(policies, pod, signal))) return ALLOWED;
    return refused(
      403,
      `this pod ${REFUSAL_PHRASE}, which must enforce the pod's policy and is not ready yet on the new node ${quote(nodeName)}. ` +
        'The scheduler tries again by itself. The wait ends at the latest three minutes after the node became ready',
    );
  };
}

async function mustWait(policies: KnownPolicies, pod: UnscheduledPod, signal: AbortSignal): Promise<boolean> {
  // The scheduler forgets a pod's reservation after a refused binding. Other pods could then fill the node, and the pod
  // of a DaemonSet cannot run anywhere else.
  if (pod.isExempt || pod.workload.kind === 'DaemonSet') return false;
  // The copy of a cluster policy was created together with the namespace's first pod, and is not in the cache yet. Its
  // mode will be known at the scheduler's next attempt.
  if (pod.isUnderClusterPolicy && policies.managedPolicyOf(pod.namespace) === undefined) return true;
  const selections = await selectForContainers({ ...policies, read: policies.readCached }, pod, signal);
  // A pod that names a missing policy waits too, because an agent would refuse its containers.
  return selections.some(
    ({ unresolved, applied }) => unresolved !== undefined || applied.some(({ mode }) => mode === 'protect'),
  );
}

/**
 * The webhook for `pods/status`. After a refused binding, the scheduler gives the pod's condition `PodScheduled` the
 * reason `SchedulerError`, and this webhook replaces that reason with `Unschedulable` if the pod had that reason before.
 *
 * Karpenter and the cluster autoscaler see only pods with that reason. They find that such a pod fits on the new node,
 * so they keep the node and add no other. Without the pod, the node looks empty, and Karpenter can remove it within a
 * minute. A pod that was never unschedulable keeps the reason `SchedulerError`, or Karpenter could add a node for it.
 */
export function markUnschedulable({ object, oldObject }: AdmissionRequest): AdmissionVerdict {
  const index = conditionsOf(object).findIndex(
    ({ type, reason, message }) =>
      type === 'PodScheduled' && reason === 'SchedulerError' && String(message).includes(REFUSAL_PHRASE),
  );
  const before = conditionsOf(oldObject).find(({ type }) => type === 'PodScheduled');
  if (index < 0 || before?.['reason'] !== 'Unschedulable') return ALLOWED;
  return {
    allowed: true,
    patch: [{ op: 'replace', path: `/status/conditions/${index}/reason`, value: 'Unschedulable' }],
  };
}

function conditionsOf(pod: KubeObject | undefined): Record<string, unknown>[] {
  const conditions: unknown = isJsonObject(pod?.['status']) ? pod['status']['conditions'] : undefined;
  return Array.isArray(conditions) ? conditions.map((each) => (isJsonObject(each) ? each : {})) : [];
}
