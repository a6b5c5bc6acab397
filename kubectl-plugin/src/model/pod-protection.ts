// Works out the state of each pod, such as protected or monitored, from its policies, its node's agent and its Events.
// This file collects the facts, and `stateOfPod` in lib/api makes the decision.
import {
  type ExclusionReason,
  findPlatformExclusion,
} from '@runtime-enforcer/api/status/nodes/agent-placement';
import { isProductPod, summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { readPolicyBinding } from '@runtime-enforcer/api/policy/binding';
import {
  containerFieldPath,
  describeUncheckedStart,
  parseUncheckedStart,
} from '@runtime-enforcer/api/resources/container-event';
import { toPolicyKey, type PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import {
  type ContainerEvent,
  eventsOfPod,
  findGateRefusals,
  findPodProblem,
  imagesOf,
  isUnchecked,
  toPodContainers,
} from '@runtime-enforcer/api/status/workloads/pod-containers';
import { mayHaveApplied } from '@runtime-enforcer/api/status/nodes/confirmation';
import { stateOfPod, type StateOfPod } from '@runtime-enforcer/api/status/workloads/workload-state';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { findMonitorEnd } from '@runtime-enforcer/api/policy/exceptions/temporary-monitor';
import { countEach } from '@runtime-enforcer/api/base/counts';
import { statusErrorOf } from '../cluster/objects.ts';
import { isFinished, labelsOf, type Pod, textsOf } from '../base/kube-types.ts';
import { findWorkloadOf, type PodOwners } from '../cluster/pod-owners.ts';
import { containerNames } from '../cluster/workloads.ts';
import type { WorkloadNote } from './workload-notes.ts';
import { clusterNowMs } from '../base/cluster-clock.ts';
import type { AgentFacts } from '../cluster/agent-standings.ts';

/** A pod and its enforcement state. */
export interface PodAndState extends StateOfPod {
  readonly namespace: string;
  readonly podName: string;
  readonly nodeName: string;
  readonly workloadKind: string;
  readonly workloadName: string;
  /** The policy in the pod's label, or else the first policy that applies to the pod. */
  readonly policyName: string;
  readonly policy: WorkloadPolicy | undefined;
  readonly enforcement: Enforcement;
  /**
   * Whether the pod names a policy in its label, or a policy applies to the pod without that. It is also true if the
   * pod's node may still enforce a policy that no longer applies, and false for an exempt pod.
   */
  readonly isBound: boolean;
  /** The time at which the pod's temporary monitor mode ends, if it has one (RFC 3339). */
  readonly openUntil?: string | undefined;
}

/**
 * Says whether a pod's node enforces its policies.
 * - `enforced`: the pod is scheduled, and no problem is known. A pod without a policy gets this value too.
 * - `notEnforced`: a known cause prevents it, or the node has not confirmed the policy.
 * - `finished`: the pod has terminated.
 * - `pending`: the pod is not scheduled yet.
 */
export type Enforcement =
  | { readonly state: 'enforced' | 'finished' | 'pending' }
  | { readonly state: 'notEnforced'; readonly why: string };

/** What the states of the pods of one namespace follow from. */
interface ProtectionFacts extends AgentFacts {
  readonly owners: PodOwners;
  readonly policies: readonly WorkloadPolicy[];
  /**
   * The latest Event that an agent wrote for each container, and the earlier Events about containers that started
   * unchecked. It is undefined if Events could not be listed.
   */
  readonly containerEvents?: readonly ContainerEvent[] | undefined;
}

/** Returns the state of each pod, including those without a policy, in the same order. */
export function assessPods(pods: readonly Pod[], facts: ProtectionFacts): readonly PodAndState[] {
  const { policies, agentNodes, productNamespaces, containerEvents, outage } = facts;
  const byName = new Map(policies.map((each) => [each.metadata.name, each]));
  const implicit = summarizePolicies(policies);
  const former = policies.filter(mayHaveApplied);
  const nowMs = clusterNowMs();
  return pods.map((pod): PodAndState => {
    const labels = labelsOf(pod);
    const binding = readPolicyBinding(labels);
    const { name: podName, namespace = '' } = pod.metadata;
    const nodeName = pod.spec?.nodeName ?? '';
    const labelled = binding.kind === 'policy' ? binding.policyName : undefined;
    const named = labelled === undefined ? undefined : byName.get(labelled);
    const containers = toPodContainers(pod);
    const events = containerEvents && eventsOfPod(pod.metadata, nodeName, containerEvents);
    const [gateRefusal] = isFinished(pod) ? [] : findGateRefusals(containers, events).values();
    const hasReadyAgent = agentNodes?.has(nodeName);
    const isAgentDown = hasReadyAgent === false && facts.installedNodes?.has(nodeName);
    const workload = findWorkloadOf(pod, facts.owners);
    const judged = stateOfPod(
      {
        labels,
        workload,
        images: imagesOf(pod),
        containers: containers.active,
        isProductPod: isProductPod({ namespace, labels }, productNamespaces),
        node: nodeName === '' ? undefined : { name: nodeName, hasReadyAgent, isAgentDown },
        selectedExclusion: findSelectedExclusion(pod),
        former,
        problem: findPodProblem(containers, events),
        areEventsHidden: containerEvents === undefined,
        gateRefusal,
        outage,
        nowMs,
      },
      named,
      implicit,
    );
    const isUnreadable =
      judged.state === 'unknown' && judged.policies.some((each) => statusErrorOf(each.policy));
    const verdict = isUnreadable ? { ...judged, note: 'the status of its policy cannot be read' } : judged;
    const policy = labelled === undefined ? verdict.policies[0]?.policy : named;
    const images = new Map(imagesOf(pod));
    const subjects = containers.active.map((container) => ({
      container,
      workload,
      image: images.get(container),
    }));
    const applied = verdict.policies.map((use) => use.policy);
    return {
      namespace,
      podName,
      nodeName,
      workloadKind: workload.kind,
      workloadName: workload.name,
      policyName: labelled ?? policy?.metadata.name ?? '',
      policy,
      ...verdict,
      mode: verdict.mode ?? named?.spec.mode,
      isBound: verdict.state !== 'exempt' && (verdict.state !== 'withoutPolicy' || policy !== undefined),
      enforcement: enforcementOf(pod, verdict),
      openUntil: findMonitorEnd(applied, subjects, nowMs),
    };
  });
}

/**
 * Returns the platform that a pod spec asks for, if no agent can run on that platform, such as Windows. The pod's
 * author controls the spec. So callers use the result only for an unscheduled pod, and never to report a pod as better
 * protected.
 */
export function findSelectedExclusion({ spec }: Pod): ExclusionReason | undefined {
  return spec?.os?.name === 'windows' ? 'Windows' : findPlatformExclusion(textsOf(spec?.nodeSelector));
}

/**
 * Returns the names of the policies that apply to a pod, including the one in its label even if that does not exist.
 */
export function policyNamesOf({ policyName, policies }: PodAndState): readonly string[] {
  return [...new Set([policyName, ...policies.map(({ policy }) => policy.metadata.name)])].filter(Boolean);
}

/** Counts, for each policy, the unfinished pods that use it. */
export function countPodsByPolicy(pods: readonly PodAndState[]): ReadonlyMap<PolicyKey, number> {
  const unfinished = pods.filter(({ enforcement }) => enforcement.state !== 'finished');
  const keys = unfinished.flatMap((pod) =>
    policyNamesOf(pod).map((name) => toPolicyKey({ namespace: pod.namespace, name })),
  );
  return countEach(keys);
}

/**
 * Returns the message of the agent's Event which says that a policy of this container is not enforced, if any.
 */
export function uncheckedReason(pod: Pod, container: string, events: readonly ContainerEvent[] = []) {
  return eventsOfPod(pod.metadata, pod.spec?.nodeName, events).find(
    (event) => event.fieldPath === containerFieldPath(container) && isUnchecked(event),
  )?.message;
}

/** Describes each container of these pods that ran unchecked at its start, although its policy already existed. */
export function describeUncheckedStarts(
  pods: readonly Pod[],
  events: readonly ContainerEvent[] = [],
  container?: string,
): WorkloadNote[] {
  const notes: WorkloadNote[] = [];
  for (const pod of pods) {
    for (const event of eventsOfPod(pod.metadata, pod.spec?.nodeName, events)) {
      const start = parseUncheckedStart(event);
      if (start === undefined) continue;
      const name = containerNames(pod).find((each) => containerFieldPath(each) === event.fieldPath);
      if (name === undefined || name !== (container ?? name)) continue;
      const subject = `container ${name} of pod ${pod.metadata.name}`;
      const text = `${subject} ${describeUncheckedStart(start)}`;
      notes.push({ kind: 'uncheckedStart', text, shortText: `${subject} ran unchecked at first` });
    }
  }
  return notes;
}

function enforcementOf(pod: Pod, { state, note }: StateOfPod): Enforcement {
  if (isFinished(pod)) return { state: 'finished' };
  if (state === 'notEnforceable' || state === 'unknown') return { state: 'notEnforced', why: note };
  return { state: pod.spec?.nodeName ? 'enforced' : 'pending' };
}
