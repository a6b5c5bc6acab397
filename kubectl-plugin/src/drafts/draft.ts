import { basename } from 'node:path/posix';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { formatFieldError, quote } from '@runtime-enforcer/api/schema/field-error';
import { API_VERSION, WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import { MAX_PATHS_PER_CONTAINER } from '@runtime-enforcer/api/resources/limits';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import {
  MAX_POLICY_NAME_CHARACTERS,
  parseWorkloadPolicy,
} from '@runtime-enforcer/api/resources/workload-policy';
import { escapeInYamlQuotes, yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { parseDocument, type Scalar, type YAMLMap, type YAMLSeq } from 'yaml';
import type { Image } from '../image/image-reader.ts';
import { toImageReference } from '../image/reference.ts';
import { printData } from '../output/print.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import type { DraftedConditions } from './drafted-conditions.ts';
import { formatGap, type Gap } from './exec-analysis/gap.ts';

/** A policy that the plugin has generated from images, before it is printed as YAML or JSON. */
export interface Draft {
  readonly name: string;
  /** The policy's namespace. If it is empty, the output has no namespace, and `kubectl apply` chooses one. */
  readonly namespace: string;
  readonly mode: PolicyMode;
  readonly imageFiles?: 'All' | undefined;
  readonly containers: ReadonlyMap<string, DraftedRules>;
}

export interface DraftedRules {
  /** The allowed paths, each with the comment to print beside it in YAML. The comment may be empty. */
  readonly paths: ReadonlyMap<string, string>;
  readonly gaps: readonly Gap[];
  readonly conditions?: DraftedConditions | undefined;
}

/**
 * Returns a copy of a generated policy with the allow-list for the container `name` added. If the policy already has a
 * list for that container, the two lists are merged. `conditions`, the limits on callers and arguments, is not merged
 * but replaced. So it must already cover every container that shares this list.
 */
export function addContainer(draft: Draft, name: string, { paths, gaps, conditions }: DraftedRules): Draft {
  const known = draft.containers.get(name);
  const rules = {
    paths: new Map([...paths, ...(known?.paths ?? [])]),
    gaps: [...(known?.gaps ?? []), ...gaps],
    conditions,
  };
  return { ...draft, containers: new Map(draft.containers).set(name, rules) };
}

/** Derives a policy name from the last part of an image's repository, such as `my-app` for `team/my_app:1.0`. */
export function policyNameOf({ reference = '' }: Image): string | undefined {
  const name = basename(toImageReference(reference)?.repository ?? '');
  return (
    name
      .replaceAll(/_+/g, '-')
      .slice(0, MAX_POLICY_NAME_CHARACTERS)
      .replace(/[-.]+$/, '') || undefined
  );
}

/**
 * Prints generated policies as YAML documents or as JSON, where several policies form a `List`. Throws a PluginError,
 * and prints nothing, if one of the policies is invalid.
 */
export function printDrafts(terminal: Terminal, drafts: readonly Draft[], format: 'yaml' | 'json'): void {
  for (const draft of drafts) validateDraft(draft);
  const items = drafts.map(toObject);
  const only = items.length === 1 ? items[0] : undefined;
  if (format === 'yaml') terminal.write(drafts.map(toYaml).join('---\n'));
  else printData(terminal, { kind: 'json' }, only ?? { apiVersion: 'v1', kind: 'List', items });
}

/** Returns a generated policy unchanged if it is valid, and throws a PluginError if a cluster would reject it. */
export function validateDraft(draft: Draft): Draft {
  for (const [container, { paths }] of draft.containers) {
    const { size } = paths;
    if (size <= MAX_PATHS_PER_CONTAINER) continue;
    throw new PluginError(
      `container ${quote(container)} would allow ${size} paths, and a policy holds at most ${MAX_PATHS_PER_CONTAINER}`,
      'to allow every file of the image without listing the paths, pass --image-files to kubectl runtime-enforcer generate',
    );
  }
  const parsed = parseWorkloadPolicy(toObject(draft));
  if (!parsed.ok)
    throw new PluginError(`policy ${quote(draft.name)}: ${parsed.errors.map(formatFieldError).join('\n')}`);
  return draft;
}

function toObject({ name, namespace, mode, imageFiles, containers }: Draft): Record<string, unknown> {
  const rules = Array.from(containers, ([container, { paths, conditions }]) => {
    const allowed = [...paths.keys()].sort();
    if (conditions) return [container, { executables: withConditions(allowed, conditions) }] as const;
    const executables = imageFiles ? { imageFiles, ...(allowed.length > 0 && { allowed }) } : { allowed };
    return [container, { executables }] as const;
  });
  return {
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    metadata: { name, ...(namespace !== '' && { namespace }) },
    spec: { mode, rulesByContainer: Object.fromEntries(rules) },
  };
}

/**
 * Builds the `executables` field of a container for `--restrict`, which also limits callers and arguments. If the
 * result has `drift: Deny`, it also gets `libraries: Allow`. The analysis does not find out which libraries a container
 * loads, so denying changed libraries could break the container.
 */
function withConditions(paths: readonly string[], { restricted, commands, deniesDrift }: DraftedConditions) {
  return {
    allowed: [...new Set(paths).difference(restricted)],
    ...(restricted.size > 0 && { allowedInScripts: [...restricted].sort() }),
    ...(commands.length > 0 && { allowedCommands: commands }),
    unlistedCommands: 'Deny',
    ...(deniesDrift && { drift: 'Deny', libraries: 'Allow' }),
  };
}

function toYaml(draft: Draft): string {
  const document = parseDocument(yamlText(toObject(draft)));
  for (const [container, { paths, gaps }] of draft.containers) {
    const rules = document.getIn(['spec', 'rulesByContainer', container]) as YAMLMap;
    const lines = new Set(gaps.map((gap) => ` May be incomplete: ${escapeUnprintable(formatGap(gap))}`));
    if (lines.size > 0) rules.commentBefore = [...lines].join('\n');
    const itemsOf = <Item>(list: string) =>
      (rules.getIn(['executables', list]) as YAMLSeq<Item> | undefined)?.items ?? [];
    for (const item of ['allowed', 'allowedInScripts'].flatMap(itemsOf<Scalar<string>>)) {
      const comment = paths.get(item.value) ?? 'interpreter';
      if (comment) item.comment = ` ${escapeUnprintable(comment)}`;
    }
    for (const item of itemsOf<YAMLMap>('allowedCommands')) (item.get('command') as YAMLSeq).flow = true;
  }
  return escapeInYamlQuotes(document.toString({ lineWidth: 0, flowCollectionPadding: false }));
}
