// A rule is what the kernel enforces on some containers of a policy: an allow-list, a mode and settings.
//
// Containers share a rule, and its policy ID, only if no version of the policy can distinguish them. So an edit moves no
// container: one write of a word takes it from its previous rule to its next one, whatever the edit changes.
import type { ExceptionSubject } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { DEFAULT_RULES, UNLISTED } from '@runtime-enforcer/api/policy/policy-digest';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import type { AllowList } from './allow-list.ts';
import { isSameWord, type KernelSettings, type PolicyWord } from './policy-words.ts';

/** A common rule is what the policy demands without exceptions. It has no policy ID: the rules of subjects copy it. */
export type CommonScope =
  | { readonly kind: 'container'; readonly name: string }
  /** Those without an entry in the policy: under `defaultRules`, or under `unlistedContainers: deny`. */
  | { readonly kind: 'default' | 'unlisted' };

/** The containers that share a rule. */
export type RuleScope =
  | CommonScope
  /** Those with this name, workload and image. */
  | { readonly kind: 'subject'; readonly subject: ExceptionSubject }
  /**
   * Those to which the previous agent gave this policy ID. They may be different subjects, so the rule changes only if
   * theirs change alike. Otherwise a container leaves it. `followed` has the rule of the subject for each reference.
   */
  | { readonly kind: 'shared'; readonly policyId: number; readonly followed: PolicyRule[] };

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
  readonly #others = new Map<string, PolicyRule>();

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

  /** The common rule of a container in the wanted version. Undefined if that leaves the container free. */
  common(container: string): PolicyRule | undefined {
    const candidates = [
      this.get({ kind: 'container', name: container }),
      this.get({ kind: 'default' }),
      this.get({ kind: 'unlisted' }),
    ];
    return candidates.find((rule) => rule?.isWanted === true);
  }

  of(subject: ExceptionSubject): PolicyRule | undefined {
    return this.#bySubject.get(subjectKey(subject));
  }

  subjects(): ExceptionSubject[] {
    const subjects: ExceptionSubject[] = [];
    for (const { scope } of this.#bySubject.values())
      if (scope.kind === 'subject') subjects.push(scope.subject);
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
    if (scope.kind === 'subject') return [this.#bySubject, subjectKey(scope.subject)];
    return [this.#others, scope.kind === 'shared' ? String(scope.policyId) : scope.kind];
  }
}

/** Equal for containers that no exception can distinguish. */
export function subjectKey({ container, workload, image = '' }: ExceptionSubject): string {
  return JSON.stringify([container, workload?.kind, workload?.name, workload?.alias, repositoryOf(image)]);
}

/** The scope of a rule that has this name in the digest of its policy. */
export function parseDigestName(name: string): CommonScope {
  if (name === DEFAULT_RULES) return { kind: 'default' };
  if (name === UNLISTED) return { kind: 'unlisted' };
  return { kind: 'container', name };
}

/** The scope of a container's common rule in a version of a policy. Undefined if that leaves the container free. */
export function commonScopeOf(spec: WorkloadPolicySpec, container: string): CommonScope | undefined {
  if (spec.rulesByContainer.has(container)) return { kind: 'container', name: container };
  if (spec.defaultRules !== undefined) return { kind: 'default' };
  return spec.unlistedContainers === 'deny' ? { kind: 'unlisted' } : undefined;
}

/** A digest has only the common rules. */
export function toDigestName(scope: RuleScope): string | undefined {
  switch (scope.kind) {
    case 'container':
      return scope.name;
    case 'default':
      return DEFAULT_RULES;
    case 'unlisted':
      return UNLISTED;
    case 'subject':
    case 'shared':
      return undefined;
  }
}

/** The mode of a version at a time, for a pod that is no canary. */
export function modeAt(version: RuleVersion, nowMs: number): PolicyMode {
  return nowMs < monitorsUntil(version) ? 'monitor' : 'protect';
}

/**
 * A version that keeps its allow-list, and monitors for at least as long as `other` does. That needs no room in the
 * kernel, and lets nothing run that `other` denies. Returns `version` itself if it already monitors for so long.
 */
export function withMonitoringOf(version: RuleVersion, other: RuleVersion, nowMs: number): RuleVersion {
  const untilMs = monitorsUntil(other);
  if (untilMs <= Math.max(monitorsUntil(version), nowMs)) return version;
  const { openUntilMs: _previousEnd, ...kept } = version.settings;
  const monitoring = untilMs === Infinity ? { ownMode: 'monitor' as const } : { openUntilMs: untilMs };
  return {
    ...version,
    mode: other.mode === 'monitor' ? 'monitor' : version.mode,
    settings: { ...kept, ownMode: 'protect', ...monitoring, hasExceptions: true },
  };
}

function monitorsUntil({ mode, settings }: RuleVersion): number {
  if ((settings.ownMode ?? mode) === 'monitor') return Infinity;
  return settings.openUntilMs ?? -Infinity;
}

export function toWord({ list, mode, settings }: RuleVersion): PolicyWord {
  return {
    ...settings,
    list: list.id,
    mode: settings.ownMode ?? mode,
    hasPatterns: list.patterns.length > 0,
  };
}

/** The version in force of these rules, if there are any and the kernel decides alike under all of them. */
export function findAgreedVersion(rules: readonly PolicyRule[]): RuleVersion | undefined {
  const first = rules[0]?.current;
  if (first === undefined) return undefined;
  const word = toWord(first);
  const isAgreed = rules.every(({ current }) => current !== undefined && isSameWord(toWord(current), word));
  return isAgreed ? first : undefined;
}

/** The version that a word of the previous agent holds. */
export function toInheritedVersion(word: PolicyWord, list: AllowList): RuleVersion {
  const { list: _listId, hasPatterns: _hasPatterns, mode, ...settings } = word;
  return { list, mode, settings };
}
