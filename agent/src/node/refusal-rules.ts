// Decides whether the agent may stop a container from starting when it cannot enforce the container's policy. That
// depends on the policy, and on the variables `NRI_FAILOPEN` and `POLICY_FAILOPEN`. A new agent also uses this code
// while it takes the node over from an old one.

import {
  isStaticPod,
  type PolicySelection,
  type Selectable,
} from '@runtime-enforcer/api/policy/applied-policies';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import type { PolicySource, UnreadPolicy } from './policy-source.ts';
import { type Applied, policyRefusal, type Refusal } from './refusals.ts';

/**
 * Describes `NRI_FAILOPEN` or `POLICY_FAILOPEN`, which let containers start although their policy cannot be enforced.
 * `isOpen` is the value, `variable` is the name of the environment variable, and `chartValue` is its name in the Helm
 * chart.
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
   * Returns the environment variable that decides whether a pod's containers may start without their policy. That is
   * normally `NRI_FAILOPEN`. If the pod's label is invalid or names a policy that does not exist, `POLICY_FAILOPEN`
   * decides instead, provided that it is set.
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
   * Returns a policy in protect mode that applies to the pod's namespace, but that the agent has not fetched yet. Such
   * a policy keeps the pod's containers from starting, unless `NRI_FAILOPEN` is true or the pod is one of Runtime
   * Enforcer's own. Static pods and pods on the host network always get undefined, because a node may need those pods
   * in order to become ready.
   */
  unreadProtection(pod: NriPodSandbox, container: NriContainer): UnreadPolicy | undefined {
    if (isStaticPod(pod.annotations) || pod.hostNetwork === true || container.hostNetwork === true)
      return undefined;
    return this.#parts.policies.unreadIn(pod.namespace).find(({ protects }) => protects);
  }

  /**
   * Returns the variable, `NRI_FAILOPEN` or `POLICY_FAILOPEN`, that decides whether a container may start although the
   * agent had no time to bind it. Returns undefined if the container starts in any case, because none of its policies
   * may keep it from starting.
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
