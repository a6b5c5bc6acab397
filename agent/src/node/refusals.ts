// Explains why a container is refused, and remembers refusals so that the kubelet's retries are reported once.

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
   * The kind of cause. The agent compares this field to recognize a repeated refusal. It cannot compare `reason`, which
   * can name other processes or files each time.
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
 * Returns the reason to refuse a pod's containers if the policy that its label names is missing, invalid or not known
 * yet.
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

/** Remembers refused containers, so that a refusal is reported only once while the kubelet retries the container. */
export interface RefusalMemory {
  /** Records a refusal. Returns false if the previous refusal of this container of the pod was of the same kind. */
  isNew(pod: NriPodSandbox, container: NriContainer, refusal: Refusal): boolean;
  /** Forgets the refusal of a container that now starts. Returns whether the container had been refused. */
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
