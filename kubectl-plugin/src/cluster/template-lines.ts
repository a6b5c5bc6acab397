// Describes an edit of a workload's policy as lines for the template of a Helm chart. The whole policy would be the wrong
// thing to print: it has the rendered name, namespace and mode, and would replace the template's values and hooks.
import { isDeepStrictEqual } from 'node:util';
import { WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import { escapeInQuotes } from '@runtime-enforcer/api/schema/printable-text';
import { isJsonObject } from '@runtime-enforcer/kube/kube-object';
import { recordOf, type Stored, textOf, uncheckedPolicy } from '../base/kube-types.ts';
import { indentLine, type Line, toVerbatimLines } from '../base/line.ts';

/**
 * Whether the object is a workload's own policy that was rendered from a chart. Argo CD renders a chart without Helm's
 * annotations, so the labels that charts set by convention count too.
 */
export function isFromTemplate(object: Stored): boolean {
  if (object.kind !== WORKLOAD_POLICY_KIND) return false;
  const { labels = {}, annotations = {} } = object.metadata;
  const { allPods, namespaceDefault } = uncheckedPolicy(object).spec?.binding ?? {};
  if (allPods === true || namespaceDefault === true) return false;
  return (
    labels['app.kubernetes.io/managed-by'] === 'Helm' ||
    (labels['helm.sh/chart'] ?? annotations['meta.helm.sh/release-name'] ?? annotations['helm.sh/hook']) !==
      undefined
  );
}

/** Returns what to do in the chart so that it renders the spec `after` instead of the spec `before`. */
export async function toTemplateLines(before: unknown, after: unknown): Promise<Line[]> {
  // Many commands load this file and never print YAML, so that module is imported on demand.
  const { yamlText } = await import('@runtime-enforcer/api/schema/yaml-text');
  const { mode: oldMode, allowPodMonitorUntil: oldEnd, ...oldRules } = recordOf(before);
  const { mode, allowPodMonitorUntil: end, ...rules } = recordOf(after);
  const lines: Line[] = [];
  const list = (heading: string, spec: unknown): void => {
    if (spec === undefined) return;
    // Helm would run `{{` in a shell command as a template action, and an attacker may have chosen that command.
    const text = escapeInQuotes(yamlText({ spec })).replaceAll('{{', '{{ "{{" }}');
    lines.push(heading, ...toVerbatimLines(text).map(indentLine));
  };
  list(
    "Add these rules to the policy's template, and keep the entries that its lists already have:",
    subtract(rules, oldRules, 'changed'),
  );
  list("Remove these rules from the policy's template:", subtract(oldRules, rules, 'missing'));
  if (mode !== oldMode) lines.push(`Set the chart's value for spec.mode to ${textOf(mode)}.`);
  if (end !== oldEnd)
    lines.push(
      'Leave spec.allowPodMonitorUntil out of the template, because an upgrade would restore that time.',
    );
  return lines;
}

/**
 * Returns the fields and list items of `value` that `other` lacks, or undefined if there are none.
 * @param scalars whether a field that has another value in `other` is included (`changed`) or not (`missing`)
 */
function subtract(value: unknown, other: unknown, scalars: 'changed' | 'missing'): unknown {
  if (Array.isArray(value)) {
    const known = new Set<unknown>(Array.isArray(other) ? other : []);
    const objects = [...known].filter(isJsonObject);
    const items = value.filter(
      (item) => !known.has(item) && !objects.some((each) => isDeepStrictEqual(each, item)),
    );
    return items.length === 0 ? undefined : items;
  }
  if (isJsonObject(value)) {
    const fields = Object.entries(value)
      .map(([name, field]) => [name, subtract(field, recordOf(other)[name], scalars)] as const)
      .filter(([, field]) => field !== undefined);
    return fields.length === 0 ? undefined : Object.fromEntries(fields);
  }
  return other === undefined || (scalars === 'changed' && value !== other) ? value : undefined;
}
