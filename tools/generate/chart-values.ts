import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isMap, isScalar, parseDocument, type YAMLMap } from 'yaml';
import { CHART } from '../host/repository.ts';
import type { SchemaNode } from './resource-definitions.ts';
import { wrapHelpText } from '@runtime-enforcer/kubectl-plugin/cli/help';

const HEADER = `# The default values of the chart. README.md also lists the values that have no default, and explains how the
# values under global, under common and under each component are combined.
# npm run generate writes the comments from values.schema.json.`;
const WIDTH = 110;
const INDENT = 2;

/** Returns `values.yaml` with the same values. The comment above each key is replaced with the schema's description. */
export function describeValues(
  values: string,
  schema = JSON.parse(readFileSync(join(CHART, 'values.schema.json'), 'utf8')) as SchemaNode,
): string {
  const document = parseDocument(values);
  if (!isMap(document.contents)) throw new Error('values.yaml is not a map');
  document.commentBefore = null;
  document.contents.commentBefore = null;
  describeGroup(document.contents, schema, 0);
  return `${HEADER}\n\n${document.toString({ lineWidth: 0 })}`;
}

/** Returns a sentence that lists the allowed values of a property, or an empty string if the property has no `enum`. */
export function describeChoices(property: SchemaNode): string {
  const choices = property.enum?.filter((choice) => choice !== '').map((choice) => `\`${String(choice)}\``);
  return choices === undefined ? '' : ` One of ${choices.join(', ')}.`;
}

function describeGroup(group: YAMLMap, schema: SchemaNode, depth: number): void {
  for (const [index, { key, value }] of group.items.entries()) {
    if (!isScalar(key)) throw new Error('values.yaml has a key that is not a text');
    const name = String(key.value);
    const property = schema.properties?.[name];
    if (property?.description === undefined) throw new Error(`values.schema.json does not describe ${name}`);
    const isEmpty = isMap(value) && value.items.length === 0;
    const keys =
      isEmpty && property.properties ? ` Keys: ${Object.keys(property.properties).join(', ')}.` : '';
    const text = wrapHelpText(
      property.description + describeChoices(property) + keys,
      WIDTH - depth * INDENT - '# '.length,
    );
    key.commentBefore = text.replaceAll(/^/gm, ' ');
    key.spaceBefore = depth === 0 && index > 0;
    if (!isMap(value) || property.properties === undefined) continue;
    // The YAML parser attaches the comment above a map's first key to the map. Clear it, or it would appear twice.
    value.commentBefore = null;
    describeGroup(value, property, depth + 1);
  }
}
