import type { NarrowScope } from '../evidence/narrow-scope.ts';
import { describeRisks } from './entry-risks.ts';
import { lookedUpInVolume } from '@runtime-enforcer/api/paths/dated-directory';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { PATTERN_LIMITS, findPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { isRestrictedPath } from '@runtime-enforcer/api/policy/matcher';
import { pathWarnings } from '@runtime-enforcer/api/policy/changes/path-warnings';
import {
  type ChangedRules,
  type RulesRefusal,
  writtenRules,
  OTHER_CONTAINERS,
  allowEntries,
  denyEntries,
  setExtendsDefault,
} from '@runtime-enforcer/api/policy/changes/rule-changes';
import {
  type RulesByContainer,
  containerRules,
  withExecutables,
} from '@runtime-enforcer/api/resources/container-rules';
import {
  MAX_COMMANDS_PER_CONTAINER,
  MAX_CONTAINERS,
  MAX_PATHS_PER_CONTAINER,
} from '@runtime-enforcer/api/resources/limits';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { parseWith } from '@runtime-enforcer/api/schema/validators';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { recordOf, uncheckedPolicy } from '../base/kube-types.ts';
import type { Warning } from '../base/terminal.ts';
import { PluginError } from '../base/plugin-error.ts';
import { policyOf, proposalOf, withSpec } from '../cluster/objects.ts';

/**
 * One change of a container's rules. The verb `allow` adds the settings, and `deny` removes them. `extend` turns
 * `extendsDefault` on, and `detach` turns it off.
 */
export interface RuleChange {
  readonly verb: 'allow' | 'deny' | 'extend' | 'detach';
  readonly container: string;
  readonly settings: Settings;
  /**
   * Lets `allow` add a container that the policy does not list yet. Without this field, that fails unless the policy
   * has default rules.
   */
  readonly addsContainer?: boolean;
  /** Limits the change to a workload or an image. Such a change is written as an exception. */
  readonly scope?: NarrowScope | undefined;
}

export function toRemoval(container: string, path: ExecutablePath): RuleChange {
  return { verb: 'deny', container, settings: { allowed: [path] } };
}

export interface EditedObject {
  readonly object: KubeObject;
  readonly rules: RulesByContainer;
  /** For each container whose rules changed, the paths and settings that were added or removed. */
  readonly changed: ReadonlyMap<string, readonly string[]>;
}

/**
 * Returns a copy of a policy with `changes` applied to its rules, and writes nothing to the cluster.
 * @throws PluginError if a change names an unknown container that it may not add, or if the result exceeds a size limit
 */
export function editPolicy(object: KubeObject, changes: readonly RuleChange[]): EditedObject {
  return editRules(object, policyOf(object).spec.rulesByContainer, changes);
}

/** Applies changes to the rules of a proposal, as {@link editPolicy} does for a policy. */
export function editProposal(object: KubeObject, changes: readonly RuleChange[]): EditedObject {
  return editRules(object, proposalOf(object).spec.rulesByContainer, changes);
}

function editRules(
  object: KubeObject,
  before: RulesByContainer,
  changes: readonly RuleChange[],
): EditedObject {
  const { spec } = uncheckedPolicy(object);
  const defaults = parseWith(containerRules, spec?.defaultRules);
  let rules = defaults.ok ? writtenRules({ rulesByContainer: before, defaultRules: defaults.value }) : before;
  const changed = new Map<string, string[]>();
  const stored = { ...recordOf(spec?.rulesByContainer) };
  for (const change of changes) {
    const { container } = change;
    const result = applyChange(rules, change);
    if (!result.ok) throw refusalError(result.refusal, object.metadata.name, container);
    if (result.changed.length === 0) continue;
    ({ rules } = result);
    changed.getOrInsert(container, []).push(...result.changed);
    stored[container] = rules.get(container);
  }
  const { [OTHER_CONTAINERS]: defaultRules, ...rulesByContainer } = stored;
  const edited = defaultRules === undefined ? { rulesByContainer } : { rulesByContainer, defaultRules };
  return { object: withSpec(object, edited), rules, changed };
}

function applyChange(rules: RulesByContainer, change: RuleChange): ChangedRules {
  const { verb, container, settings, addsContainer = false } = change;
  if (verb === 'allow') return allowEntries(rules, container, { settings }, addsContainer ? 'add' : 'refuse');
  if (verb === 'deny') return denyEntries(rules, container, { settings });
  return setExtendsDefault(rules, container, verb);
}

export function refusalError(refusal: RulesRefusal, policy: string, container: string): PluginError {
  const exceeds = `container ${quote(container)} would exceed the limit of`;
  const texts: Record<RulesRefusal, readonly [message: string, remedy?: string]> = {
    noRules: [
      `policy ${quote(policy)} has no rules for containers`,
      'to add the container, run "policy allow" with --add-container',
    ],
    unknownContainer: [
      `container ${quote(container)} not found in policy`,
      'check the name of the container. To add a new container, run "policy allow" with --add-container',
    ],
    tooManyContainers: [
      `policy ${quote(policy)} has reached the limit of ${MAX_CONTAINERS} containers`,
      "change its default rules instead, with the container name '*'",
    ],
    tooManyCommands: [`${exceeds} ${MAX_COMMANDS_PER_CONTAINER} commands`],
    tooManyShellCommands: [
      `${exceeds} allowedShellCommands`,
      `a container has at most ${MAX_COMMANDS_PER_CONTAINER} entries, and fewer if they are long or overlap`,
    ],
    tooManyPaths: [`${exceeds} ${MAX_PATHS_PER_CONTAINER} paths`],
    tooManyPatterns: [
      `${exceeds} ${MAX_PATHS_PER_CONTAINER} patterns, or ${PATTERN_LIMITS.shapesPerDirectory} different positions of wildcards below one directory`,
    ],
  };
  return new PluginError(...texts[refusal]);
}

/**
 * Yields the warnings for one change of a container's rules. For `allow`, it warns of additions that allow too much.
 * For `deny`, it warns of each removed path that something else in `rules` still allows, such as a pattern.
 */
export function* changeWarnings(
  { verb, container, settings }: RuleChange,
  rules: RulesByContainer,
): Generator<string | Warning> {
  if (verb === 'allow') {
    const { allowed = [], allowedPatterns = [] } = settings;
    yield* pathWarnings({
      rulesByContainer: new Map([[container, withExecutables(undefined, { allowed, allowedPatterns })]]),
    });
    yield* describeRisks(settings);
    return;
  }
  const current = (rules.get(container) ?? rules.get(OTHER_CONTAINERS))?.executables;
  const { allowedPatterns, imageFiles } = current ?? {};
  for (const path of settings.allowed ?? []) {
    if (isRestrictedPath(current, path))
      yield `scripts may still start ${path}, because allowedInScripts allows it. To remove that entry, run: policy set POLICY CONTAINER allowedInScripts-=ENTRY`;
    if (imageFiles === 'All') yield `imageFiles: All still allows ${path} if it is a file of the image`;
    const pattern = findPattern(allowedPatterns, lookedUpInVolume(path).path);
    if (pattern === undefined) continue;
    const problem = `the pattern ${pattern} still allows ${path}`;
    yield {
      warning: `${problem}. To remove the pattern, run this command with the pattern and --pattern`,
      onPage: `${problem}. To stop that, remove the pattern too`,
    };
  }
}
