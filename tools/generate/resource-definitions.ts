import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { renderCrd } from '@runtime-enforcer/api/testing/crd-template';
import { parse } from 'yaml';

/** A node of a JSON schema, with only the keywords that the generated reference pages use. */
export interface SchemaNode {
  readonly type?: string;
  readonly format?: string;
  readonly description?: string;
  readonly default?: unknown;
  readonly enum?: readonly unknown[];
  readonly required?: readonly string[];
  readonly maxItems?: number;
  readonly maxProperties?: number;
  readonly properties?: Readonly<Record<string, SchemaNode>>;
  readonly additionalProperties?: SchemaNode | boolean;
  readonly items?: SchemaNode;
}

export interface ResourceDefinition {
  readonly kind: string;
  readonly plural: string;
  readonly shortNames: readonly string[];
  readonly apiVersion: string;
  readonly isNamespaced: boolean;
  readonly schema: SchemaNode;
}

interface CustomResourceDefinition {
  readonly spec: {
    readonly group: string;
    readonly scope: string;
    readonly names: { readonly kind: string; readonly plural: string; readonly shortNames?: string[] };
    readonly versions: readonly [{ name: string; schema: { openAPIV3Schema: SchemaNode } }];
  };
}

/** Reads every CRD of a chart. The namespaced resources come first in the result. */
export function readResourceDefinitions(chart: string): ResourceDefinition[] {
  const directory = join(chart, 'templates/crd');
  const files = readdirSync(directory).filter((file) => file.endsWith('.yaml'));
  const definitions = files.map((file): ResourceDefinition => {
    const text = renderCrd(directory, file);
    const { spec } = parse(text, { merge: true }) as CustomResourceDefinition;
    const [version] = spec.versions;
    return {
      shortNames: [],
      ...spec.names,
      apiVersion: `${spec.group}/${version.name}`,
      isNamespaced: spec.scope === 'Namespaced',
      schema: version.schema.openAPIV3Schema,
    };
  });
  return definitions.toSorted((one, other) => Number(other.isNamespaced) - Number(one.isNamespaced));
}

/**
 * Returns the schema of a list's items or of a map's values. `step` is what a field's path gains on the way there: `[]`
 * for a list, and `.*` for a map. For any other node, it returns the node itself.
 */
export function elementOf(node: SchemaNode): {
  readonly step: '' | '[]' | '.*';
  readonly element: SchemaNode;
} {
  if (node.items !== undefined) return { step: '[]', element: node.items };
  if (typeof node.additionalProperties === 'object')
    return { step: '.*', element: node.additionalProperties };
  return { step: '', element: node };
}

/**
 * Yields every field below a node, with its path, such as `spec.rulesByContainer.*.mode` or `status.violations[].id`.
 * It does not descend into directly nested collections, such as a map of lists.
 */
export function* fieldsOf(
  node: SchemaNode,
  prefix = '',
): Generator<readonly [path: string, field: SchemaNode]> {
  for (const [name, field] of Object.entries(node.properties ?? {})) {
    const { step, element } = elementOf(field);
    yield [prefix + name, field];
    yield* fieldsOf(element, `${prefix}${name}${step}.`);
  }
}
