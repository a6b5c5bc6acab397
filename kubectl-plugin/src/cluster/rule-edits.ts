import {
  type RulesByContainer,
  containerRules,
  withExecutables,
} from '@runtime-enforcer/api/resources/container-rules';
import { lookedUpInVolume } from '@runtime-enforcer/api/paths/dated-directory';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { MAX_CONTAINERS, MAX_PATHS_PER_CONTAINER } from '@runtime-enforcer/api/resources/limits';
import { PATTERN_LIMITS, findPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { pathWarnings } from '@runtime-enforcer/api/policy/path-warnings';
import { isBroad } from '@runtime-enforcer/api/paths/pattern-suggestion';
import {
  type ChangedRules,
  type RulesRefusal,
  writtenRules,
  OTHER_CONTAINERS,
  type RuleEntries,
} from '@runtime-enforcer/api/policy/rule-changes';
import { parseWith } from '@runtime-enforcer/api/schema/validators';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { recordAt, fieldOf } from '../base/json-field.ts';
import { PluginError } from '../base/plugin-error.ts';

/** A change of one container's rules. */
export interface RuleEdit {
  readonly container: string;
  readonly apply: (rules: RulesByContainer) => ChangedRules;
}

export interface EditedObject {
  readonly object: KubeObject;
  readonly rules: RulesByContainer;
  /** The added or removed entries of each container that changed. */
  readonly changed: ReadonlyMap<string, readonly string[]>;
}

/** Applies edits to a policy or proposal whose parsed rules are `before`. Throws a PluginError if one is refused. */
export function editRules(
  object: KubeObject,
  before: RulesByContainer,
  edits: readonly RuleEdit[],
): EditedObject {
  const defaults = parseWith(containerRules, fieldOf(object, 'spec', 'defaultRules'));
  let rules = writtenRules({
    rulesByContainer: before,
    ...(defaults.ok && { defaultRules: defaults.value }),
  });
  const changed = new Map<string, readonly string[]>();
  const stored = { ...recordAt(object, 'spec', 'rulesByContainer') };
  for (const { container, apply } of edits) {
    const result = apply(rules);
    if (!result.ok) throw refusalError(result.refusal, object.metadata.name, container);
    if (result.changed.length === 0) continue;
    ({ rules } = result);
    changed.set(container, [...(changed.get(container) ?? []), ...result.changed]);
    stored[container] = rules.get(container);
  }
  const { [OTHER_CONTAINERS]: defaultRules, ...rulesByContainer } = stored;
  const edited = { rulesByContainer, ...(defaultRules !== undefined && { defaultRules }) };
  return {
    object: { ...object, spec: { ...recordAt(object, 'spec'), ...edited } },
    rules,
    changed,
  };
}

function refusalError(refusal: RulesRefusal, policy: string, container: string): PluginError {
  switch (refusal) {
    case 'noRules':
      return new PluginError(
        `policy ${quote(policy)} has no rules for containers`,
        'add the container with: policy allow --add-container',
      );
    case 'unknownContainer':
      return new PluginError(
        `container ${quote(container)} not found in policy`,
        'check its name, or add it with: policy allow --add-container',
      );
    case 'tooManyContainers':
      return new PluginError(`policy ${quote(policy)} has reached the limit of ${MAX_CONTAINERS} containers`);
    case 'tooManyPaths':
      return new PluginError(`container ${quote(container)} would exceed ${MAX_PATHS_PER_CONTAINER} paths`);
    case 'tooManyPatterns':
      return new PluginError(
        `container ${quote(container)} would exceed ${MAX_PATHS_PER_CONTAINER} patterns, or ` +
          `${PATTERN_LIMITS.shapesPerDirectory} different positions of wildcards below one directory`,
      );
  }
}

export type Verb = 'allow' | 'deny';

export interface ContainerEntries extends RuleEntries {
  readonly container: string;
}

/** Warns of entries that allow too much, and of removed paths that the edited `rules` still allow. */
export function* entryWarnings(
  verb: Verb,
  entries: readonly ContainerEntries[],
  rules: RulesByContainer,
): Generator<string> {
  for (const { container, paths = [], patterns = [] } of entries) {
    if (verb === 'allow') {
      const added = withExecutables(undefined, { allowed: paths, allowedPatterns: patterns });
      yield* pathWarnings({ rulesByContainer: new Map([[container, added]]) });
      for (const pattern of patterns.filter(isBroad)) yield `${pattern} allows nearly every program`;
      continue;
    }
    const { allowedPatterns, imageFiles } =
      (rules.get(container) ?? rules.get(OTHER_CONTAINERS))?.executables ?? {};
    for (const path of paths) {
      if (imageFiles === 'All') yield `imageFiles: All still allows ${path} if it is a file of the image`;
      const pattern = findPattern(allowedPatterns, lookedUpInVolume(path).path);
      if (pattern !== undefined)
        yield `the pattern ${pattern} still allows ${path}; remove it with --pattern`;
    }
  }
}
