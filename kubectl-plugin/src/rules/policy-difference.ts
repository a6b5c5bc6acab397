import { isDeepStrictEqual } from 'node:util';
import type { ContainerRules, RulesByContainer } from '@runtime-enforcer/api/resources/container-rules';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import {
  findChangedExceptions,
  listPeriods,
  listScopes,
  type PodScope,
} from '@runtime-enforcer/api/policy/changes/compared-scopes';
import {
  AFTER_ALL_ENDS,
  resolveRules,
  type WrittenRules,
} from '@runtime-enforcer/api/policy/effective-rules';
import {
  compareRules,
  OTHER_CONTAINERS,
  type RulesDifference,
} from '@runtime-enforcer/api/policy/changes/rule-changes';

/**
 * One difference between two policies. If exceptions cause it, it can be limited to a workload or an image, and to the
 * time between `from` and `until`.
 */
export interface PolicyDifference extends RulesDifference, PodScope {
  readonly from?: string | undefined;
  readonly until?: string | undefined;
}

/**
 * Returns how the rules of two policies differ from now on. The differences for all pods come first, then those for
 * single workloads and images. The policies' own `mode` and `binding` are not compared.
 */
export function comparePolicies(from: WrittenRules, to: WrittenRules, nowMs: number): PolicyDifference[] {
  const [before, after] = [from.exceptions ?? [], to.exceptions ?? []];
  const changed = findChangedExceptions(before, after);
  const containers = changed.flatMap(({ container }) => container ?? []);
  const compareAt = (scope: PodScope, atMs: number) =>
    compareRules(resolveAll(from, containers, scope, atMs), resolveAll(to, containers, scope, atMs));

  const differences: PolicyDifference[] = [];
  const all = [...before, ...after];
  const everyPod: PodScope = {};
  for (const scope of [everyPod, ...listScopes(changed, all)]) {
    const applying = [from, to].flatMap((spec) => exceptionsInScope(spec, containers, scope, nowMs));
    const found: PolicyDifference[] = [];
    for (const period of listPeriods(applying, nowMs)) {
      const general = scope === everyPod ? [] : compareAt(everyPod, period.atMs);
      for (const difference of compareAt(scope, period.atMs)) {
        if (general.some((each) => isSameChange(each, difference))) continue;
        const ongoing = found.findIndex(
          (each) => each.until === period.from && isSameChange(each, difference),
        );
        const previous = found[ongoing];
        if (previous === undefined)
          found.push({ ...difference, ...scope, from: period.from, until: period.until });
        else found[ongoing] = { ...previous, until: period.until };
      }
    }
    differences.push(...found);
  }
  return differences.map(withoutUndefined);
}

/** Returns how a proposal differs from the permanent rules that a policy has for the proposal's workload. */
export function compareWithProposal(
  spec: WrittenRules,
  proposed: RulesByContainer,
  workload: PodScope['workload'],
): readonly RulesDifference[] {
  return compareRules(resolveAll(spec, [], { workload }, AFTER_ALL_ENDS), proposed);
}

/**
 * Computes the rules of each container that is named in `spec.rulesByContainer` or in `more`. The rules for all
 * remaining containers are under the key {@link OTHER_CONTAINERS}.
 */
function resolveAll(
  spec: WrittenRules,
  more: readonly string[],
  scope: PodScope,
  nowMs: number,
): RulesByContainer {
  const resolved = new Map<string, ContainerRules>();
  for (const container of listContainers(spec, more)) {
    const { executables, ownMode } = resolveRules(spec, { ...scope, container }, nowMs);
    if (executables === undefined) continue;
    resolved.set(container, ownMode === undefined ? { executables } : { executables, mode: ownMode });
  }
  return resolved;
}

function exceptionsInScope(
  spec: WrittenRules,
  more: readonly string[],
  scope: PodScope,
  nowMs: number,
): PolicyException[] {
  return [...listContainers(spec, more)].flatMap(
    (container) => resolveRules(spec, { ...scope, container }, nowMs).exceptions,
  );
}

function listContainers(spec: WrittenRules, more: readonly string[]): ReadonlySet<string> {
  return new Set([...spec.rulesByContainer.keys(), ...more, OTHER_CONTAINERS]);
}

/**
 * Whether two differences between policies describe the same change of rules. Their workloads, images and times are
 * ignored, and so is `common`, the number of unchanged paths.
 */
function isSameChange(one: PolicyDifference, other: PolicyDifference): boolean {
  const ignored = { common: 0, workload: undefined, image: undefined, from: undefined, until: undefined };
  return isDeepStrictEqual({ ...one, ...ignored }, { ...other, ...ignored });
}

function withoutUndefined(difference: PolicyDifference): PolicyDifference {
  const fields = Object.entries(difference).filter(([, value]) => value !== undefined);
  return Object.fromEntries(fields) as unknown as PolicyDifference;
}
