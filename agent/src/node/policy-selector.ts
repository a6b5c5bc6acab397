import {
  isStaticPod,
  type NamespacePolicies,
  type PolicySelection,
  type Selectable,
  selectPolicies,
} from '@runtime-enforcer/api/policy/applied-policies';
import { workloadFromPod } from '@runtime-enforcer/api/resources/workload';
import { namedPolicy } from '../base/bound-container.ts';
import { type AgentPodIdentity, isOwnPod } from '../containers/own-pods.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';

/** Returns the policies that apply to a container. It uses only the NRI messages, and sends no request for the pod. */
export type PolicySelector<P> = (pod: NriPodSandbox, container: NriContainer) => PolicySelection<P>;

export function createPolicySelector<P extends Selectable>(sources: {
  /** Returns the policy with the key `namespace/name`. */
  readonly policy: (key: string) => P | undefined;
  readonly implicitIn: (namespace: string) => NamespacePolicies<P>;
  readonly ownPod: AgentPodIdentity;
}): PolicySelector<P> {
  return (pod, container) => {
    const { uid, namespace, labels, annotations } = pod;
    const subject = {
      container: container.name,
      labels,
      image: container.image,
      workload: workloadFromPod(pod.name, labels),
      isProductPod: isOwnPod({ podUid: uid, namespace, labels }, sources.ownPod),
      isStatic: isStaticPod(annotations),
      hostNetwork: pod.hostNetwork === true || container.hostNetwork === true,
    };
    return selectPolicies(subject, sources.policy(namedPolicy(pod) ?? ''), sources.implicitIn(namespace));
  };
}
