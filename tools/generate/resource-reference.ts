import { escapeMarkdown, SharedDescriptions, toCodeList, toPage } from './markdown.ts';
import { elementOf, type ResourceDefinition, type SchemaNode } from './resource-definitions.ts';

const INTRODUCTION = `This page describes every field of the three resources. \`kubectl explain\` shows the same descriptions. For an
example, see [a complete policy](exec-decision.md#a-complete-policy).

[Concepts](../start/concepts.md) explains the terms, and the page on [status](status.md) explains what the controller
writes. The page on [upgrades](../operate/upgrade.md#new-fields) lists the fields that the previous release lacks.

In a heading, \`*\` stands for any key of a map, and \`[]\` stands for any item of a list.`;

const STANDARD_FIELDS = new Set(['apiVersion', 'kind', 'metadata']);

/** Renders the reference of all resources' fields. An object or a field that occurs in several places is described once. */
export function resourceReference(definitions: readonly ResourceDefinition[]): string {
  /** The link to the section of each object that is already described, keyed by the JSON of the object's properties. */
  const described = new Map<string, string>();
  const shared = new SharedDescriptions();

  function describeObject(kind: string, object: SchemaNode, path: string): string[] {
    const sections: string[] = [];
    const items = Object.entries(object.properties ?? {})
      .filter(([name]) => path !== '' || !STANDARD_FIELDS.has(name))
      .map(([name, field]) => {
        const { step, element } = elementOf(field);
        const own = describeField(field);
        const place = `[\`${path}${name}\`](#${toAnchor(kind, path)}) of ${kind}`;
        const type = `${typeOf(field)}${object.required?.includes(name) === true ? ', required' : ''}`;
        const facts = `(${type}). ${shared.describe(`${name} ${own}`, own, place)}`;
        if (element.properties === undefined) return `- \`${name}\` ${facts}`;
        const key = JSON.stringify(element.properties);
        if (!described.has(key)) {
          const inner = `${path}${name}${step}`;
          described.set(key, `See [its fields](#${toAnchor(kind, inner)}).`);
          sections.push(`### ${kind} \`${inner}\``, ...describeObject(kind, element, `${inner}.`));
        }
        return `- \`${name}\` ${facts} ${described.get(key) ?? ''}`;
      });
    return [items.join('\n'), ...sections];
  }

  const kinds = definitions.flatMap(({ kind, apiVersion, isNamespaced, plural, shortNames, schema }) => [
    `## ${kind}`,
    escapeMarkdown(schema.description ?? ''),
    `\`${apiVersion}\`, ${isNamespaced ? 'namespaced' : 'cluster-scoped'}. Names for kubectl: ${toCodeList([plural, ...shortNames])}.`,
    ...describeObject(kind, schema, ''),
  ]);
  return toPage('Resources', "the chart's CRDs", [INTRODUCTION, ...kinds]);
}

/** Returns the anchor of the section for the object at `path`, which is empty for the resource itself. */
function toAnchor(kind: string, path: string): string {
  const heading = path === '' ? kind : `${kind}-${path}`;
  return heading.toLowerCase().replaceAll(/[^a-z\d-]/g, '');
}

function describeField(field: SchemaNode): string {
  const { element } = elementOf(field);
  const choices = element.enum?.filter((choice) => choice !== '');
  const limit = field.maxItems ?? field.maxProperties;
  const sentences = [
    escapeMarkdown(field.description ?? ''),
    element === field ? '' : escapeMarkdown(element.description ?? ''),
    choices === undefined ? '' : `One of ${toCodeList(choices)}.`,
    limit === undefined ? '' : `At most ${limit.toLocaleString('en')} entries.`,
    field.default === undefined ? '' : `Default: \`${JSON.stringify(field.default).replaceAll('"', '')}\`.`,
  ].filter((sentence) => sentence !== '');
  return sentences.join(' ');
}

function typeOf(field: SchemaNode, ending: '' | 's' = ''): string {
  const { step, element } = elementOf(field);
  if (step !== '') return `${step === '[]' ? 'list' : 'map'}${ending} of ${typeOf(element, 's')}`;
  return `${field.format === 'date-time' ? 'timestamp' : (field.type ?? 'value')}${ending}`;
}
