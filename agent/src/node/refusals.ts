// Writes the messages that explain why the agent does not let a container start. It also remembers such containers, so
// that they are not reported at every retry of the kubelet.

import type { AppliedPolicy, PolicyRole, Selectable } from '@runtime-enforcer/api/policy/applied-policies';
import { readPolicyBinding } from '@runtime-enforcer/api/policy/binding';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { REFUSAL_PHRASE } from '@runtime-enforcer/api/resources/container-event';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { shownName } from '../base/shown-name.ts';
import type { PolicyExistence } from './policy-source.ts';

const REFUSALS_MAX = 4_096;

/** Why a container may not be created or started. */
export interface Refusal {
  /**
   * The category of the problem that keeps the container from starting. If the kubelet retries and the category is the
   * same, the agent does not report the problem again. Comparing `reason` would not work, because that text can name
   * other processes or files each time.
   */
  readonly kind: 'unknown' | 'invalid' | 'failed' | 'not known' | 'not enforceable' | 'late' | 'unbindable';
  /** The cause in words. It becomes part of a longer sentence, so it has no final period. */
  readonly reason: string;
}

/** A policy that applies to a container. */
export type Applied = AppliedPolicy<Pick<Selectable, 'metadata'>>;

const ROLE_WORDS = {
  named: 'policy',
  default: 'default policy',
  namespace: 'namespace-wide policy',
  cluster: 'cluster-wide policy',
  trial: 'policy on trial',
} as const satisfies Record<PolicyRole, string>;

/** Returns the error message for a refused container, which the runtime passes on to the kubelet. */
export function describeRefusal(pod: NriPodSandbox, container: NriContainer, reason: string): string {
  return `container ${shownName(pod.name)}/${shownName(container.name)} ${REFUSAL_PHRASE}: ${reason}`;
}

/**
 * Checks the policy that a pod names in its label. If that policy is missing, invalid or not fetched yet, returns the
 * reason why the pod's containers may not start. Otherwise returns undefined.
 */
export function policyRefusal(
  pod: NriPodSandbox,
  existence: (namespacedName: string) => PolicyExistence,
): Refusal | undefined {
  const binding = readPolicyBinding(pod.labels);
  if (binding.kind === 'invalid') return { kind: 'invalid', reason: policyReason(pod, 'invalid') };
  if (binding.kind !== 'policy') return undefined;
  const found = existence(`${pod.namespace}/${binding.policyName}`);
  if (typeof found === 'object') {
    return { kind: 'failed', reason: policyReason(pod, 'failed', found.problem) };
  }
  if (found === 'exists') return undefined;
  const kind = found === 'missing' ? 'unknown' : found;
  return { kind, reason: policyReason(pod, kind) };
}

/**
 * Describes why a pod's policy keeps its container from starting.
 * @param message why the policy could not be loaded or enforced, for the problems `failed` and `not enforceable`
 */
export function policyReason(
  { name, namespace, labels }: NriPodSandbox,
  problem: 'unknown' | 'invalid' | 'failed' | 'not known' | 'not enforceable',
  message = '',
  applied?: Applied,
): string {
  const policy = shownName(applied?.policy.metadata.name ?? labels.get(POLICY_LABEL) ?? '');
  const kind = ROLE_WORDS[applied?.role ?? 'named'];
  const bound = `pod ${shownName(namespace)}/${shownName(name)} has ${kind} ${policy} associated`;
  switch (problem) {
    case 'unknown':
      return `${bound}, but the policy does not exist`;
    case 'invalid':
      return `${bound}, but no policy can have that name`;
    case 'failed':
      return `${bound}, but the policy could not be loaded: ${message}`;
    case 'not enforceable':
      return `${bound} in mode protect, but ${message}`;
    case 'not known':
      return `${bound}, but the agent has not received the policies from the API server yet`;
  }
}

/**
 * Remembers the containers that the agent did not let start. The kubelet retries such a container again and again, and
 * the agent does not repeat its report while the kind of problem stays the same.
 */
export interface RefusalMemory {
  /**
   * Records that the agent did not let a container start. Returns false if that also happened at the container's
   * previous attempt, with the same `refusal.kind`.
   */
  isNew(pod: NriPodSandbox, container: NriContainer, refusal: Refusal): boolean;
  /**
   * Forgets that the agent kept a container from starting, because the container starts now. Returns whether there was
   * anything to forget.
   */
  forget(pod: NriPodSandbox, container: NriContainer): boolean;
}

export function createRefusalMemory(): RefusalMemory {
  const kinds = new Map<string, Refusal['kind']>();
  const keyOf = (pod: NriPodSandbox, { name }: NriContainer): string =>
    JSON.stringify([pod.uid, pod.namespace, pod.name, name]);
  return {
    isNew(pod, container, { kind }) {
      const key = keyOf(pod, container);
      if (kinds.get(key) === kind) return false;
      setNewest(kinds, key, kind, REFUSALS_MAX);
      return true;
    },
    forget: (pod, container) => kinds.delete(keyOf(pod, container)),
  };
}
