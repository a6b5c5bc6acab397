// Applies `--restrict` to a policy that was promoted without it, by adding rules on callers and arguments.
import { rulesOf } from '@runtime-enforcer/api/policy/binding';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { lacksContainer } from '@runtime-enforcer/api/policy/container-coverage';
import type {
  ContainerRules,
  ExecutableRules,
  RulesByContainer,
} from '@runtime-enforcer/api/resources/container-rules';
import { entriesOf, hasConditions, isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { containersOf } from '@runtime-enforcer/api/learning/hook-command';
import { readLearnedCalls } from '@runtime-enforcer/api/learning/learned-calls';
import { strengthenProposal } from '@runtime-enforcer/api/learning/promotion';

/**
 * The result of applying `--restrict` to a policy: the rules are already `present`, are `impossible` to derive, or were
 * `derived`. `container` is the first container that lacks such rules, or `OTHER_CONTAINERS` if that container uses the
 * policy's `defaultRules`. All messages are escaped for printing.
 */
export type PolicyRestriction =
  | { readonly kind: 'present' }
  | { readonly kind: 'impossible'; readonly container: string; readonly reason: string }
  | {
      readonly kind: 'derived';
      readonly container: string;
      readonly rulesByContainer: RulesByContainer;
      readonly warnings: readonly string[];
    };

/**
 * Derives the rules of `--restrict` from a policy's allow-lists and the observations that it kept from its proposal. A
 * path that was added after the promotion has no known caller, and stays allowed. Containers that are already
 * restricted stay as they are.
 */
export function restrictPolicy(policy: WorkloadPolicy, podSpec: unknown): PolicyRestriction {
  const { metadata, spec } = policy;
  const declared = [...containersOf(podSpec).keys()];
  const open = (declared.length > 0 ? declared : [...spec.rulesByContainer.keys()]).filter(
    (name) => !lacksContainer(policy, name) && !hasConditions(rulesOf(spec, name)?.executables),
  );
  const [first] = open;
  if (first === undefined) return { kind: 'present' };
  const container = spec.rulesByContainer.has(first) ? first : OTHER_CONTAINERS;
  const status = readLearnedCalls(policy);
  if (status === undefined)
    return {
      kind: 'impossible',
      container,
      reason: 'its policy does not record the callers of the learned programs, which --restrict needs',
    };
  const own = new Map(
    [...spec.rulesByContainer].filter(
      ([, rules]) => rules.extendsDefault !== true && !hasConditions(rules.executables),
    ),
  );
  const learned = { metadata, spec: { rulesByContainer: own }, status };
  const result = strengthenProposal(learned, podSpec, { restricts: true, deniesDrift: false });
  if (!result.ok) return { kind: 'impossible', container, reason: result.problems.join('; ') };
  if (result.denials.length > 0 && spec.mode === 'protect')
    return {
      kind: 'impossible',
      container,
      reason: `--restrict would deny something that ran during learning: ${result.denials.join('; ')}`,
    };

  const rulesByContainer = new Map<string, ContainerRules>(spec.rulesByContainer);
  const warnings = [
    ...result.conditionWarnings,
    ...result.denials.map((each) => `protect mode would deny something that ran during learning: ${each}`),
  ];
  if (own.values().some(({ executables }) => !isEnabled(executables, 'drift')))
    warnings.push(
      '--restrict also sets drift: Deny, so running a file that the container has created or changed becomes a violation',
      ...result.driftNotes,
    );
  for (const [name, rules] of own) {
    const derived = result.proposal.spec.rulesByContainer.get(name)?.executables;
    if (derived === undefined || !hasConditions(derived)) continue;
    const executables = withConditionsOf(rules.executables, derived);
    rulesByContainer.set(name, { ...rules, executables });
    warnings.push(...describeNewCallers(name, rules.executables, executables));
  }
  if (!open.some((name) => hasConditions(rulesByContainer.get(name)?.executables)))
    return {
      kind: 'impossible',
      container,
      reason: `learning has not recorded enough about container ${first} to restrict it`,
    };
  return { kind: 'derived', container, rulesByContainer, warnings };
}

/**
 * Returns a warning if `--restrict` allows programs that were not on the allow-list. Those are interpreters which
 * learning saw start listed programs.
 */
function describeNewCallers(
  container: string,
  present: ExecutableRules,
  restricted: ExecutableRules,
): string[] {
  const listed = new Set<string>(present.allowed);
  const added = entriesOf(restricted, 'allowedInScripts').filter((path) => !listed.has(path));
  if (added.length === 0) return [];
  const text = `container ${container}: --restrict adds ${added.join(', ')} to allowedInScripts, because learning saw them start programs of the allow-list`;
  return [escapeUnprintable(text)];
}

/**
 * Merges the rules that `--restrict` derived into a container's present rules. If the container already has
 * `drift: Deny`, lists such as `allowedDrift` and `allowedLibraries` stay as they are. Otherwise, entries that a user
 * has removed from them would come back.
 */
function withConditionsOf(present: ExecutableRules, derived: ExecutableRules): ExecutableRules {
  if (!isEnabled(present, 'drift')) return derived;
  const {
    allowedDrift: _drift,
    allowedLibraries: _libraries,
    allowedPatterns: _patterns,
    memoryFiles: _memory,
    ...conditions
  } = derived;
  return {
    ...present,
    ...conditions,
    allowed: derived.allowed.filter((path) => present.allowed.includes(path)),
  };
}
