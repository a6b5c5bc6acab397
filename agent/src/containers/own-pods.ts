import { isProductPod } from '@runtime-enforcer/api/policy/applied-policies';
import type { BoundContainer } from '../base/bound-container.ts';

/** Identifies the pod in which the agent runs. Outside Kubernetes, both fields are undefined. */
export interface AgentPodIdentity {
  readonly podUid: string | undefined;
  /** The namespace of the agent's pod. The other pods of Runtime Enforcer run there too. */
  readonly namespace: string | undefined;
}

export function readAgentPod(environment: NodeJS.ProcessEnv): AgentPodIdentity {
  // Treat an empty variable as unset. Otherwise a pod without a UID or a namespace would count as the agent's own.
  const nonEmpty = (text: string | undefined) => (text === '' ? undefined : text);
  return { podUid: nonEmpty(environment['POD_UID']), namespace: nonEmpty(environment['POD_NAMESPACE']) };
}

/**
 * Whether a pod belongs to Runtime Enforcer itself. Such pods are never bound, because a policy could keep them from
 * starting.
 */
export function isOwnPod(
  pod: Pick<BoundContainer, 'podUid' | 'namespace' | 'labels'>,
  own: AgentPodIdentity,
): boolean {
  return (
    pod.podUid === own.podUid || (own.namespace !== undefined && isProductPod(pod, new Set([own.namespace])))
  );
}
