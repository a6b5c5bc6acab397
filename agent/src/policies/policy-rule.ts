// Defines a "rule": the allow-list, mode and settings that the kernel enforces on some containers of a policy.
// Containers refer to a rule by a number, the policy ID, which is the key of the `policies` map.
// Containers share a rule only if they have the same name, workload and image repository, so that no version of the
// policy can treat them differently. An edit of the policy therefore never has to bind a container to another rule: one
// write to the `policies` map switches the container from the old version to the new one.
import type { ExceptionSubject } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { DEFAULT_RULES, UNLISTED } from '@runtime-enforcer/api/policy/policy-digest';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import type { AllowList } from './allow-list.ts';
import { isSamePolicyValue, type KernelSettings, type PolicyValue } from './policy-values.ts';

/**
 * Identifies a section of a policy: the rules for one container name, or those for all other containers. No container
 * is bound to such a section directly. The agent copies it into a rule for each workload and image, and adds the
 * exceptions there.
 */
export type CommonScope =
  | { readonly kind: 'container'; readonly name: string }
  /** The containers that the policy does not name. They fall under `defaultRules` or `unlistedContainers: deny`. */
  | { readonly kind: 'default' | 'unlisted' };

/** Says to which containers a {@link PolicyRule} applies. */
export type RuleScope =
  | CommonScope
  /** The containers that have the same name, workload and image repository. */
  | { readonly kind: 'subject'; readonly subject: ExceptionSubject }
  /**
   * The containers to which an older agent gave one common policy ID, although they may belong to different workloads.
   * While they all need the same rules, the agent rewrites the entry of that ID. A container that needs other rules
   * gets another ID. `followed` holds, for each of these containers, the rule that it would have if it did not share
   * the ID.
   */
  | { readonly kind: 'shared'; readonly policyId: number; readonly followed: PolicyRule[] };

/** The allow-list, mode and settings of a rule at one time. A version holds one reference to its allow-list. */
export interface RuleVersion {
  readonly list: AllowList;
  /** The `spec.mode` of the policy. If `settings.ownMode` is set, the kernel applies that mode instead. */
  readonly mode: PolicyMode;
  readonly settings: KernelSettings;
  /**
   * How this version was computed from the policy's exceptions. Absent if no exception applies, and for a version that
   * was inherited from the previous agent.
   */
  readonly resolution?: Resolution;
}

/** The policy spec from which a rule with exceptions was computed, and the period in which the result is valid. */
export interface Resolution {
  readonly spec: WorkloadPolicySpec;
  /** The time at which the rule was computed, in milliseconds since 1970. */
  readonly fromMs: number;
  /** The time at which the next of the rule's exceptions ends, or Infinity if none ends. */
  readonly untilMs: number;
}

export interface PolicyRule {
  readonly scope: RuleScope;
  wanted: RuleVersion;
  /** The version that is in force, or undefined while the rule is not loaded. */
  current: RuleVersion | undefined;
  /**
   * The keys under which the rule is stored in the `policies` map. The list is empty while no container uses the rule.
   * It can have several IDs, because containers keep the ID that the previous agent gave them.
   */
  readonly ids: number[];
  /** The number of references that containers hold to this rule. */
  users: number;
  /** Whether the latest policy still has this rule. A dropped rule stays in force until its containers are rebound. */
  isWanted: boolean;
}

/** The rules of one policy, indexed by the containers to which they apply. */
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

  /**
   * Returns the rule without exceptions that the latest policy has for a container name, or undefined if the policy
   * does not restrict that container.
   */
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

/**
 * Returns a key made of a container's name, workload and image repository. Containers with equal keys always get the
 * same exceptions.
 */
export function subjectKey({ container, workload, image = '' }: ExceptionSubject): string {
  return JSON.stringify([container, workload?.kind, workload?.name, workload?.alias, repositoryOf(image)]);
}

/**
 * Converts the name under which a section appears in a policy's digest into that section. The name is either a
 * container name, or a reserved name for `defaultRules` or `unlistedContainers: deny`.
 */
export function parseDigestName(name: string): CommonScope {
  if (name === DEFAULT_RULES) return { kind: 'default' };
  if (name === UNLISTED) return { kind: 'unlisted' };
  return { kind: 'container', name };
}

/**
 * Returns which section of a policy applies to a container: its entry in `rulesByContainer`, `defaultRules`, or
 * `unlistedContainers: deny`. Returns undefined if the policy does not restrict the container.
 */
export function commonScopeOf(spec: WorkloadPolicySpec, container: string): CommonScope | undefined {
  if (spec.rulesByContainer.has(container)) return { kind: 'container', name: container };
  if (spec.defaultRules !== undefined) return { kind: 'default' };
  return spec.unlistedContainers === 'deny' ? { kind: 'unlisted' } : undefined;
}

/**
 * Returns the name under which a rule enters the digest of its policy. Returns undefined for the rules of individual
 * workloads, which are not part of the digest.
 */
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

/** Returns the mode that a rule has at `nowMs`. A pod's own label for monitor mode is not considered. */
export function modeAt(version: RuleVersion, nowMs: number): PolicyMode {
  return nowMs < monitorsUntil(version) ? 'monitor' : 'protect';
}

/**
 * Returns `version` with the monitor mode of `other`: the result stays in monitor mode for at least as long as `other`
 * does. If `version` already does so, it is returned itself. The result keeps the allow-list of `version`, so it needs
 * no additional room in the kernel. It lets a further program run only while `other` would deny nothing either.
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

export function toPolicyValue({ list, mode, settings }: RuleVersion): PolicyValue {
  return {
    ...settings,
    list: list.id,
    mode: settings.ownMode ?? mode,
    hasPatterns: list.patterns.length > 0,
  };
}

/** Returns the enforced version of these rules if they all decide the same way, and otherwise undefined. */
export function findAgreedVersion(rules: readonly PolicyRule[]): RuleVersion | undefined {
  const first = rules[0]?.current;
  if (first === undefined) return undefined;
  const word = toPolicyValue(first);
  const isAgreed = rules.every(
    ({ current }) => current !== undefined && isSamePolicyValue(toPolicyValue(current), word),
  );
  return isAgreed ? first : undefined;
}

/** Converts an entry that the previous agent left in the `policies` map into a version of a rule. */
export function toInheritedVersion(word: PolicyValue, list: AllowList): RuleVersion {
  const { list: _listId, hasPatterns: _hasPatterns, mode, ...settings } = word;
  return { list, mode, settings };
}
