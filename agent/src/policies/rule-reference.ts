// Finds the rule of a container in a policy, and refers to it. The policy table counts the references to each rule, and
// keeps the rule in the kernel until the last one is released.

import { exceptionsFor, type ExceptionSubject } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { comparesWithImage, CONDITIONS } from '@runtime-enforcer/api/resources/rule-settings';
import { isRetained, type PolicyEntry } from './policy-entry.ts';
import { subjectKey, type PolicyRule } from './policy-rule.ts';

/** A container's reference to a rule. It keeps the policy ID valid in the kernel. */
export interface RuleReference {
  readonly policyId: number;
  /** Whether the policy names the container. */
  readonly listed: boolean;
  /** Whether the rule, as it is now, compares files with the image. */
  readonly checksImage: boolean;
  /** Whether the rule, as it is now, depends on the caller. */
  readonly hasConditions: boolean;
  /** Whether a different rule applies to the container now. */
  readonly stale: boolean;
  /** Identifies the rule if it is one with exceptions. */
  readonly exceptionRule?: string | undefined;
  /** Call when the BPF program can no longer look up the container. */
  release(): void;
}

/** The rule of a policy for one container, or the reason why there is none. */
export type RuleLookup =
  | { readonly kind: 'enforced'; readonly rule: RuleReference; readonly mode: PolicyMode }
  /** The policy does not name the container and allows unlisted containers. */
  | { readonly kind: 'unrestricted' }
  | { readonly kind: 'unknown' }
  | { readonly kind: 'failed'; readonly message: string }
  /** The policy is loaded, but the container cannot use it now. */
  | { readonly kind: 'unavailable'; readonly message: string };

/** What a container's reference points to. */
export interface ReferenceTarget {
  readonly entry: PolicyEntry;
  readonly rule: PolicyRule;
  readonly subject: ExceptionSubject;
  readonly policyId: number;
}

export class CountedReference implements RuleReference {
  readonly policyId: number;
  readonly listed: boolean;
  readonly exceptionRule: string | undefined;
  readonly #target: ReferenceTarget;
  #onRelease: (() => void) | undefined;

  constructor(target: ReferenceTarget, onRelease: () => void) {
    const { entry, rule, subject } = target;
    const isExcepted = rule.scope.kind === 'excepted';
    const common = isExcepted ? entry.rules.common(subject.container) : rule;
    this.policyId = target.policyId;
    this.listed = common?.scope.kind !== 'unlisted';
    this.exceptionRule = isExcepted ? subjectKey(subject) : undefined;
    this.#target = target;
    this.#onRelease = onRelease;
  }

  get checksImage(): boolean {
    return this.#target.rule.current?.settings.enabled.some(comparesWithImage) === true;
  }

  get hasConditions(): boolean {
    return CONDITIONS.some((name) => this.#target.rule.current?.settings.enabled.includes(name) === true);
  }

  get stale(): boolean {
    const { entry, rule, subject } = this.#target;
    return !isRetained(entry) && findRule(entry, subject) !== rule;
  }

  release(): void {
    const onRelease = this.#onRelease;
    this.#onRelease = undefined;
    onRelease?.();
  }
}

export function hasExceptions({ spec }: PolicyEntry, subject: ExceptionSubject): boolean {
  return spec !== undefined && exceptionsFor(spec, { ...subject, nowMs: Date.now() }).length > 0;
}

/** The rule of a container. Undefined also if it needs one with exceptions, and that does not exist yet. */
export function findRule(entry: PolicyEntry, subject: ExceptionSubject): PolicyRule | undefined {
  const own = entry.rules.get({ kind: 'excepted', subject });
  if (own?.isWanted === true) return own;
  return hasExceptions(entry, subject) ? undefined : entry.rules.common(subject.container);
}

/** Whether a container may use the inherited policy ID that another container has claimed for this rule. */
export function maySharePolicyId(entry: PolicyEntry, rule: PolicyRule, subject: ExceptionSubject): boolean {
  if (rule.scope.kind === 'excepted') return entry.rules.get({ kind: 'excepted', subject }) === rule;
  // Containers of different names share the ID of `defaultRules`, which an inherited policy does not show.
  if (entry.phase.kind === 'inherited') return entry.rules.has(rule);
  return entry.rules.common(subject.container) === rule;
}
