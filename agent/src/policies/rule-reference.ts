// Defines the reference that a container holds to its rules in one policy. The policy table counts these references,
// and keeps the rules in the kernel until the last reference is released.

import { exceptionsFor, type ExceptionSubject } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { comparesWithImage, CONDITIONS } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { commonInForce, isRetained, type PolicyEntry } from './policy-entry.ts';
import { subjectKey, toPolicyValue, type PolicyRule, type RuleVersion } from './policy-rule.ts';
import { isSamePolicyValue } from './policy-values.ts';

/** A container's reference to its rules in one policy. While it is held, `policyId` stays valid in the kernel. */
export interface RuleReference {
  readonly policyId: number;
  /**
   * False if the policy restricts the container only through `unlistedContainers: deny`. It is always true until this
   * agent has loaded the policy itself.
   */
  readonly listed: boolean;
  /** Whether the container's rules depend on whether a file comes from the image, for example with `drift: Deny`. */
  readonly checksImage: boolean;
  /** Whether the current rules depend on the caller or the arguments of an exec. */
  readonly hasConditions: boolean;
  /**
   * Whether the container must be bound again. An ordinary edit does not require that, because the agent overwrites the
   * rule in place. It is required if the policy no longer has the rule, if the rule lacks the exceptions that now
   * apply, or if the container shares an inherited policy ID whose rules no longer suit the container.
   */
  readonly stale: boolean;
  /** Identifies the container name, workload and image for which this reference was acquired. */
  readonly subjectKey?: string;
  /**
   * Gives the reference back, so that the agent may remove the rules from the kernel. Call this only after the
   * container has been removed from the BPF maps, when the BPF program can no longer use `policyId` for it.
   */
  release(): void;
}

/**
 * The result of looking up what a policy enforces on one container: a reference to its rules, or why there are none.
 */
export type RuleLookup =
  | { readonly kind: 'enforced'; readonly rule: RuleReference; readonly mode: PolicyMode }
  /** The policy has no rules for the container, and allows unlisted containers. */
  | { readonly kind: 'unrestricted' }
  | { readonly kind: 'unknown' }
  | { readonly kind: 'failed'; readonly message: string }
  /** The policy is loaded, but the container cannot use it now, for example because no policy ID is free. */
  | { readonly kind: 'unavailable'; readonly message: string };

/** The policy and the rule to which a container's {@link RuleReference} points. */
export interface ReferenceTarget {
  readonly entry: PolicyEntry;
  /**
   * The allow-list and mode that are meant for this container. Only `PolicyTable.redirect` may reassign this field or
   * `subject`.
   */
  rule: PolicyRule;
  /**
   * Set if the container still uses a policy ID that the previous agent gave to several containers. The kernel then
   * enforces this rule, which those containers share, instead of `rule`.
   */
  readonly shared?: PolicyRule;
  subject: ExceptionSubject;
  readonly policyId: number;
}

export class CountedReference implements RuleReference {
  readonly policyId: number;
  readonly #target: ReferenceTarget;
  #onRelease: (() => void) | undefined;

  constructor(target: ReferenceTarget, onRelease: () => void) {
    this.policyId = target.policyId;
    this.#target = target;
    this.#onRelease = onRelease;
  }

  get subjectKey(): string {
    return subjectKey(this.#target.subject);
  }

  get listed(): boolean {
    const { entry, subject } = this.#target;
    return commonInForce(entry, subject.container)?.scope.kind !== 'unlisted';
  }

  get checksImage(): boolean {
    return this.#target.rule.current?.settings.enabled.some(comparesWithImage) === true;
  }

  get hasConditions(): boolean {
    return CONDITIONS.some((name) => this.#target.rule.current?.settings.enabled.includes(name) === true);
  }

  get stale(): boolean {
    const { entry, rule, shared, subject } = this.#target;
    if (isRetained(entry)) return false;
    if (!rule.isWanted || lacksExceptions(entry, rule.wanted, subject)) return true;
    if (shared?.current === undefined || rule.current === undefined) return false;
    return !isSamePolicyValue(toPolicyValue(shared.current), toPolicyValue(rule.current));
  }

  release(): void {
    const onRelease = this.#onRelease;
    this.#onRelease = undefined;
    onRelease?.();
  }
}

export function hasExceptions(spec: WorkloadPolicySpec | undefined, subject: ExceptionSubject): boolean {
  return spec !== undefined && exceptionsFor(spec, { ...subject, nowMs: Date.now() }).length > 0;
}

/**
 * Returns whether `version` was computed without exceptions, although the policy now has exceptions for this container.
 * That happens if `version` comes from before an edit of the policy, or from the previous agent. It also happens if the
 * clock was set back, so that an ended exception applies again.
 */
export function lacksExceptions(
  entry: PolicyEntry,
  version: RuleVersion,
  subject: ExceptionSubject,
): boolean {
  return version.settings.hasExceptions !== true && hasExceptions(entry.spec, subject);
}
