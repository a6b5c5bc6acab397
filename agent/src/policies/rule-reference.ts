// A container's reference to its rule in a policy. The policy table counts the references to each rule, and
// keeps the rule in the kernel until the last one is released.

import { exceptionsFor, type ExceptionSubject } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { comparesWithImage, CONDITIONS } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { commonInForce, isRetained, type PolicyEntry } from './policy-entry.ts';
import { subjectKey, toWord, type PolicyRule, type RuleVersion } from './policy-rule.ts';
import { isSameWord } from './policy-words.ts';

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
  /** Identifies the name, workload and image for which the rule was acquired. */
  readonly subjectKey?: string;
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
  /** The rule of the subject. Only `PolicyTable.redirect` changes the two. */
  rule: PolicyRule;
  /** The rule that has the policy ID, if the container still shares that as under the previous agent. */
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
    return !isSameWord(toWord(shared.current), toWord(rule.current));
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

/** Whether exceptions apply and the version has none: it is a previous or inherited one, or the clock was set back. */
export function lacksExceptions(
  entry: PolicyEntry,
  version: RuleVersion,
  subject: ExceptionSubject,
): boolean {
  return version.settings.hasExceptions !== true && hasExceptions(entry.spec, subject);
}
