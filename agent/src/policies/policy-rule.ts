// Defines a "rule": what the kernel enforces on some containers of a policy. A rule consists of an allow-list, a mode,
// and flags such as `drift: Deny`. Containers refer to their rule by a number, the policy ID, which is the key of the
// `policies` map.
//
// Containers share a rule only if they have the same name, workload and image repository, because no edit of the policy
// can treat such containers differently. After an edit, the agent therefore usually only overwrites the rule's entry in
// the `policies` map, and does not have to move a container to another rule. Containers that an older agent bound can
// share a rule more widely; see the kind `shared` of `RuleScope`.
import type { ExceptionSubject } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { DEFAULT_RULES, UNLISTED } from '@runtime-enforcer/api/policy/policy-digest';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import type { AllowList } from './allow-list.ts';
import { isSamePolicyValue, type KernelSettings, type PolicyValue } from './policy-values.ts';

/**
 * Identifies a section of a policy: one entry of `rulesByContainer`, or what applies to all other containers.
 * Containers are not bound to such a section directly, because exceptions can differ between them. Instead, the agent
 * makes a copy of the section for each workload and image, and adds the exceptions to that copy.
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
   * A group of containers to which an older agent gave the same policy ID, although they may belong to different
   * workloads. As long as they all need the same allow-list and mode, they normally keep that ID, and the agent updates
   * its entry in the `policies` map. A container that needs something else gets another ID. `followed` holds the rule
   * that each of these containers would have without the shared ID.
   */
  | { readonly kind: 'shared'; readonly policyId: number; readonly followed: PolicyRule[] };

/**
 * What the kernel enforces, or should enforce, on a group of containers: an allow-list, a mode, and flags such as
 * `drift: Deny`.
 *
 * Equal allow-lists are stored once, and are removed from the kernel when their reference count reaches zero. A
 * `PolicyRule` holds one reference for `wanted.list` and one for `current.list`, even if both fields hold the same
 * version.
 */
export interface RuleVersion {
  readonly list: AllowList;
  /**
   * The `spec.mode` of the policy, or the mode that the kernel had if the version was inherited. The container's own
   * `mode` or an exception can set another mode. That mode is in `settings.ownMode`, and takes precedence.
   */
  readonly mode: PolicyMode;
  readonly settings: KernelSettings;
  /**
   * The policy spec whose exceptions are included in this version, and the time at which the next of them ends. It is
   * absent if no exception applies, or if the version was inherited from the previous agent.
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
   * The policy IDs under which this rule is stored in the `policies` map. The list is normally empty while no container
   * uses the rule. It can hold several IDs, because running containers keep the IDs that the previous agent gave them.
   */
  readonly ids: number[];
  /** The number of references that containers hold to this rule. */
  users: number;
  /**
   * Whether the latest version of the policy still has this rule. If an edit has removed the rule, the kernel keeps
   * enforcing it until its containers are bound again.
   */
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
   * Returns the section of the latest policy that applies to containers with this name, before any exceptions are
   * applied. Returns undefined if the policy does not restrict such containers.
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
 * Returns the section of a policy that `name` stands for in the policy's digest, which is the hash of its rules. `name`
 * is either a container name, or a reserved name for `defaultRules` or for `unlistedContainers: deny`.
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
 * Returns the name that stands for a section of a policy in the policy's digest, which is the hash of its rules.
 * Returns undefined for the copies that the agent makes for individual workloads, because the digest leaves those out.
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

/**
 * Returns the mode of `version` at the time `nowMs`, which depends on whether temporary monitor mode has ended by then.
 * It ignores the label with which a single pod can ask for monitor mode.
 */
export function modeAt(version: RuleVersion, nowMs: number): PolicyMode {
  return nowMs < monitorsUntil(version) ? 'monitor' : 'protect';
}

/**
 * Returns a copy of `version` that stays in monitor mode for at least as long as `other`. If `version` already stays in
 * monitor mode that long, it is returned unchanged. Only the mode is taken from `other`. The allow-list remains that of
 * `version`, so the result needs no additional room in the kernel.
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

/**
 * If the kernel enforces the same allow-list, mode and flags for all of these rules, returns that common version.
 * Otherwise returns undefined.
 */
export function findAgreedVersion(rules: readonly PolicyRule[]): RuleVersion | undefined {
  const first = rules[0]?.current;
  if (first === undefined) return undefined;
  const word = toPolicyValue(first);
  const isAgreed = rules.every(
    ({ current }) => current !== undefined && isSamePolicyValue(toPolicyValue(current), word),
  );
  return isAgreed ? first : undefined;
}

/**
 * Converts a value that the previous agent left in the `policies` map, and its allow-list, into a {@link RuleVersion}.
 */
export function toInheritedVersion(word: PolicyValue, list: AllowList): RuleVersion {
  const { list: _listId, hasPatterns: _hasPatterns, mode, ...settings } = word;
  return { list, mode, settings };
}
