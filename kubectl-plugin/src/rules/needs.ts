// Decides where in a policy to add the rules that would allow some violations: to a container, or to `defaultRules`.
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { NarrowScope } from '../evidence/narrow-scope.ts';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { type Settings, SWITCH_NAMES } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { RuleChange } from './rule-edits.ts';
import { toRuleContainer } from './shell-policy.ts';

/**
 * If at least this many containers that use `defaultRules` need the same path or pattern, it is added to `defaultRules`
 * instead of to each container.
 */
const SHARED_BY = 3;

/**
 * The fields under `executables` that {@link findSharedNeeds} does not move to `defaultRules`, even if many containers
 * need the same value. In `defaultRules`, these fields would also change what the other containers may do with their
 * own programs.
 */
const UNSHARED = [
  ...SWITCH_NAMES,
  'allowedInScripts',
  'allowedCommands',
  'allowedShellCommands',
  'allowedDrift',
  'shellCallers',
];

/**
 * What must be added to a policy to allow one violation. `settings` holds the fields to add under `executables` for
 * `container`. If `scope` is set, they go into an exception for that workload or image.
 */
export interface Need {
  readonly container: string;
  readonly settings: Settings;
  readonly scope: NarrowScope | undefined;
}

/**
 * Turns the rules that would allow some violations (`needs`) into edits of a policy.
 * @param target the container whose rules are edited, or {@link OTHER_CONTAINERS} for `defaultRules`. If it is
 *   undefined, each rule goes to the container that needs it. A rule that many containers need goes to `defaultRules`.
 *   In a policy that `--deny-shells` has written, every rule goes to `defaultRules`.
 */
export function toChanges(
  policy: WorkloadPolicy,
  needs: readonly Need[],
  target: string | undefined,
): RuleChange[] {
  const kept = withoutConflictingRestrictions(needs);
  const shared = findSharedNeeds(policy, kept);
  return kept.map((need) => ({
    verb: 'allow',
    container: toRuleContainer(policy, target ?? (shared.has(need) ? OTHER_CONTAINERS : need.container)),
    settings: need.settings,
    scope: target === OTHER_CONTAINERS ? undefined : need.scope,
  }));
}

/**
 * Removes each item of `needs` that would let only scripts start a program (`allowedInScripts`), if another item allows
 * that program to the whole container. The other item shows that the application itself starts the program too.
 */
function withoutConflictingRestrictions(needs: readonly Need[]): readonly Need[] {
  const listed = new Set<string>();
  for (const { container, settings } of needs) {
    const { allowed = [], allowedPatterns = [] } = settings;
    for (const entry of [...allowed, ...allowedPatterns]) listed.add(`${container} ${entry}`);
  }
  return needs.filter(({ container, settings: { allowedInScripts = [] } }) =>
    allowedInScripts.every((entry) => !listed.has(`${container} ${entry}`)),
  );
}

/**
 * Returns the items of `needs` to add to `defaultRules` instead of to a single container. Those are the paths and
 * patterns that at least {@link SHARED_BY} containers need.
 */
function findSharedNeeds(policy: WorkloadPolicy, needs: readonly Need[]): ReadonlySet<Need> {
  const shareable = needs.filter(
    ({ container, settings, scope }) =>
      scope === undefined &&
      followsDefault(policy, container) &&
      UNSHARED.every((name) => !(name in settings)),
  );
  const groups = [...Map.groupBy(shareable, ({ settings }) => JSON.stringify(settings)).values()];
  return new Set(
    groups.filter((group) => new Set(group.map(({ container }) => container)).size >= SHARED_BY).flat(),
  );
}

/**
 * Returns whether something that the user allows for the container name `*` is also allowed in `container`. That is so
 * if the container uses `defaultRules`. It is also so in the copy of a cluster policy, where `*` creates an exception
 * for all containers of the namespace.
 */
export function followsDefault(policy: WorkloadPolicy, container: string): boolean {
  const { rulesByContainer, defaultRules } = policy.spec;
  const entry = rulesByContainer.get(container);
  return (
    defaultRules !== undefined &&
    (entry === undefined || entry.extendsDefault === true || managerOf(policy) !== undefined)
  );
}
