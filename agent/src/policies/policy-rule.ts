// A rule is what the kernel enforces on some containers of a policy: an allow-list, a mode and settings.
import type { ExceptionSubject } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { DEFAULT_RULES, UNLISTED } from '@runtime-enforcer/api/policy/policy-digest';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import type { AllowList } from './allow-list.ts';
import type { KernelSettings } from './policy-words.ts';

/** The containers that share a rule. */
export type RuleScope =
  | { readonly kind: 'container'; readonly name: string }
  /** Those without an entry in the policy: under `defaultRules`, or under `unlistedContainers: deny`. */
  | { readonly kind: 'default' | 'unlisted' }
  /** Those with this name, workload and image, to which exceptions apply or applied. */
  | { readonly kind: 'excepted'; readonly subject: ExceptionSubject };

/** One version of a rule. It holds a reference to its allow-list. */
export interface RuleVersion {
  readonly list: AllowList;
  /** The mode of the policy. */
  readonly mode: PolicyMode;
  readonly settings: KernelSettings;
  /** Only for a rule with exceptions, and not if it is inherited: the maps do not hold the policy. */
  readonly resolution?: Resolution;
}

/** From which version of the policy a rule was resolved, and for which times the result holds. */
export interface Resolution {
  readonly spec: WorkloadPolicySpec;
  /** In milliseconds since 1970. */
  readonly fromMs: number;
  /** The next end of one of its exceptions, or infinity. */
  readonly untilMs: number;
}

export interface PolicyRule {
  readonly scope: RuleScope;
  wanted: RuleVersion;
  /** Undefined while the rule is not in the kernel. */
  current: RuleVersion | undefined;
  /** Policy IDs, only while containers use the rule. Inherited containers can use another one than new containers. */
  readonly ids: number[];
  /** The number of bound containers. */
  users: number;
  /** False once the policy no longer has the rule. It stays in force until its containers are bound to another one. */
  isWanted: boolean;
}

/** The rules of one policy. */
export class RuleSet {
  readonly #all = new Set<PolicyRule>();
  readonly #byContainer = new Map<string, PolicyRule>();
  readonly #bySubject = new Map<string, PolicyRule>();
  readonly #fallbacks = new Map<string, PolicyRule>();

  get size(): number {
    return this.#all.size;
  }

  values(): SetIterator<PolicyRule> {
    return this.#all.values();
  }

  has(rule: PolicyRule): boolean {
    return this.#all.has(rule);
  }

  get(scope: RuleScope): PolicyRule | undefined {
    const [index, key] = this.#placeOf(scope);
    return index.get(key);
  }

  /** The rule of a container to which no exception applies. */
  common(container: string): PolicyRule | undefined {
    const candidates = [
      this.get({ kind: 'container', name: container }),
      this.get({ kind: 'default' }),
      this.get({ kind: 'unlisted' }),
    ];
    return candidates.find((rule) => rule?.isWanted === true);
  }

  /** The containers that have a rule with exceptions. */
  subjects(): ExceptionSubject[] {
    const subjects: ExceptionSubject[] = [];
    for (const { scope } of this.#bySubject.values())
      if (scope.kind === 'excepted') subjects.push(scope.subject);
    return subjects;
  }

  add(rule: PolicyRule): void {
    const [index, key] = this.#placeOf(rule.scope);
    index.set(key, rule);
    this.#all.add(rule);
  }

  delete(rule: PolicyRule): void {
    if (!this.#all.delete(rule)) return;
    const [index, key] = this.#placeOf(rule.scope);
    index.delete(key);
  }

  #placeOf(scope: RuleScope): [index: Map<string, PolicyRule>, key: string] {
    if (scope.kind === 'container') return [this.#byContainer, scope.name];
    if (scope.kind === 'excepted') return [this.#bySubject, subjectKey(scope.subject)];
    return [this.#fallbacks, scope.kind];
  }
}

/** Equal for containers that no exception can distinguish. */
export function subjectKey({ container, workload, image = '' }: ExceptionSubject): string {
  return JSON.stringify([container, workload?.kind, workload?.name, workload?.alias, repositoryOf(image)]);
}

/** The scope of a rule that has this name in the digest of its policy. */
export function parseDigestName(name: string): RuleScope {
  if (name === DEFAULT_RULES) return { kind: 'default' };
  if (name === UNLISTED) return { kind: 'unlisted' };
  return { kind: 'container', name };
}

/** Undefined for a rule with exceptions, which no digest has. */
export function toDigestName(scope: RuleScope): string | undefined {
  switch (scope.kind) {
    case 'container':
      return scope.name;
    case 'default':
      return DEFAULT_RULES;
    case 'unlisted':
      return UNLISTED;
    case 'excepted':
      return undefined;
  }
}

/** The mode of a version at a time, for a pod that is no canary. */
export function modeAt({ mode, settings }: RuleVersion, nowMs: number): PolicyMode {
  if (settings.openUntilMs !== undefined && nowMs < settings.openUntilMs) return 'monitor';
  return settings.ownMode ?? mode;
}
