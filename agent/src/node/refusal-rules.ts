// Decides which containers the agent may refuse, from their policies and the fail-open settings. During a handover,
// both the running agent and the new agent use these rules, so that they refuse the same containers.

import {
  isStaticPod,
  type PolicySelection,
  type Selectable,
} from '@runtime-enforcer/api/policy/applied-policies';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import type { PolicySource, UnreadPolicy } from './policy-source.ts';
import { type Applied, policyRefusal, type Refusal } from './refusals.ts';

/**
 * A setting that lets containers start although their policy cannot be enforced, with the names under which users set
 * it.
 */
export interface FailOpenSetting {
  readonly isOpen: boolean;
  readonly variable: string;
  readonly chartValue: string;
}

export interface RefusalRuleParts {
  readonly policies: Pick<PolicySource, 'existence' | 'unreadIn'>;
  readonly select: (pod: NriPodSandbox, container: NriContainer) => PolicySelection<Selectable>;
  readonly failOpen: boolean;
  /** Overrides `failOpen` for a pod whose policy does not exist. */
  readonly policyFailOpen?: boolean | undefined;
}

export class RefusalRules {
  readonly nriSetting: FailOpenSetting;
  readonly #parts: RefusalRuleParts;

  constructor(parts: RefusalRuleParts) {
    this.#parts = parts;
    this.nriSetting = { isOpen: parts.failOpen, variable: 'NRI_FAILOPEN', chartValue: 'nriFailopen' };
  }

  /** Returns what is wrong with the policy that the pod's label names, if anything. */
  namedPolicyRefusal(pod: NriPodSandbox): Refusal | undefined {
    return policyRefusal(pod, (key) => this.#parts.policies.existence(key));
  }

  /**
   * Returns the fail-open setting that applies to a pod. That is POLICY_FAILOPEN if it is set and the pod's label names
   * a policy that does not exist, and NRI_FAILOPEN in all other cases.
   */
  failOpenSetting(pod: NriPodSandbox, applied?: Applied): FailOpenSetting {
    const { policyFailOpen } = this.#parts;
    const isNamedPolicy = applied === undefined || applied.role === 'named';
    if (policyFailOpen === undefined || !isNamedPolicy) return this.nriSetting;
    const kind = this.namedPolicyRefusal(pod)?.kind;
    if (kind !== 'unknown' && kind !== 'invalid') return this.nriSetting;
    return { isOpen: policyFailOpen, variable: 'POLICY_FAILOPEN', chartValue: 'policyFailopen' };
  }

  /**
   * Returns a policy in protect mode that applies to the pod's namespace, and whose rules the agent has not fetched
   * yet. It returns none for static pods and pods on the host network, because a node needs those pods to become ready.
   */
  unreadProtection(pod: NriPodSandbox, container: NriContainer): UnreadPolicy | undefined {
    if (isStaticPod(pod.annotations) || pod.hostNetwork === true || container.hostNetwork === true)
      return undefined;
    return this.#parts.policies.unreadIn(pod.namespace).find(({ protects }) => protects);
  }

  /**
   * Returns the fail-open setting that decides whether a container starts if the agent has no time to bind it. Returns
   * undefined if none of the container's policies may refuse it.
   */
  settingWhenLate(pod: NriPodSandbox, container: NriContainer): FailOpenSetting | undefined {
    const { isExempt, isRefusable, unresolved, applied } = this.#parts.select(pod, container);
    if (isExempt) return undefined;
    const settings: FailOpenSetting[] = [];
    if (isRefusable && (unresolved !== undefined || !applied.some((each) => each.isRefusable)))
      settings.push(this.failOpenSetting(pod));
    for (const each of applied) if (each.isRefusable) settings.push(this.failOpenSetting(pod, each));
    if (this.unreadProtection(pod, container) !== undefined) settings.push(this.nriSetting);
    return settings.find(({ isOpen }) => !isOpen) ?? settings[0];
  }
}
