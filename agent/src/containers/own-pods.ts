import { PRODUCT, PRODUCT_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { BoundContainer } from '../base/bound-container.ts';

/** The agent's own pod; undefined outside Kubernetes. */
export interface AgentPodIdentity {
  readonly podUid: string | undefined;
  /** Namespace of the agent's pod, in which the product's other pods run, too. */
  readonly namespace: string | undefined;
}

export function readAgentPod(environment: NodeJS.ProcessEnv): AgentPodIdentity {
  return {
    podUid: nonEmpty(environment['POD_UID']),
    namespace: nonEmpty(environment['POD_NAMESPACE']),
  };
}

/**
 * Runtime Enforcer's own pods are never bound, because a policy could prevent them from starting. Tenants choose
 * labels, so the label counts only in the agent's namespace, where only administrators create pods.
 */
export function isOwnPod(
  pod: Pick<BoundContainer, 'podUid' | 'namespace' | 'labels'>,
  own: AgentPodIdentity,
): boolean {
  if (own.podUid !== undefined && pod.podUid === own.podUid) return true;
  return (
    own.namespace !== undefined &&
    pod.namespace === own.namespace &&
    pod.labels.get(PRODUCT_LABEL) === PRODUCT
  );
}

/** An empty variable must not match pods without a uid or namespace. */
function nonEmpty(text: string | undefined): string | undefined {
  return text === '' ? undefined : text;
}
