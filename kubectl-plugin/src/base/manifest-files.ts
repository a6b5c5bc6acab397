// This file reads the manifests that a user passes with `-f`. The limits on bytes, objects and values apply to all
// files of a command together.
import { GROUP, WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import {
  formatDocumentError,
  type ResourceDocument,
  resourceDocuments,
} from '@runtime-enforcer/api/resources/policy-document';
import { formatFieldError, type Parsed } from '@runtime-enforcer/api/schema/field-error';
import { decodeText, type Position } from '@runtime-enforcer/api/schema/text-file';
import {
  hasTooManyValues,
  TOO_MANY_VALUES,
  MAX_YAML_BYTES,
  readYaml,
  withOctalNumbers,
  type YamlDocument,
  type YamlError,
} from '@runtime-enforcer/api/schema/yaml-document';
import { CORE_SCHEMA, loadAll, mergeTag, type Schema } from 'js-yaml';
import { parseDocument } from 'yaml';
import { listManifestFiles, MAX_INPUT_BYTES, MIB, readInput } from './input-file.ts';
import { textOf, unchecked } from './kube-types.ts';
import { isTruncatedJson, MAX_OBJECTS, type Part, splitDocuments, splitItems } from './manifest-text.ts';
import { PluginError, UsageError } from './plugin-error.ts';

/** The most JSON or YAML values that the files of one call of {@link readManifests} may contain together. */
const MAX_VALUES = 10_000_000;
const MAX_DEPTH = 200;
const START: Position = { line: 1, column: 1 };

/** A Kubernetes object from a manifest file. If it lacks a group, kind, name or namespace, that field is empty. */
export interface Manifest extends ResourceDocument {
  readonly file: string;
  readonly group: string;
  readonly kind: string;
  readonly name: string;
  readonly namespace: string;
}

interface Header {
  apiVersion: string;
  kind: string;
  metadata: { name: string; generateName: string; namespace: string };
}

/** How many more bytes, objects and values the files of this command may contain before they exceed a limit. */
type Allowance = Record<'bytes' | 'objects' | 'values', number>;

/**
 * Reads objects of any kind as `kubectl apply -f` does: YAML documents, consecutive JSON objects, and Lists.
 * @param paths files or directories; `-` is standard input
 * @throws PluginError with the position of a syntax error, or with the limit that the input exceeds
 */
export async function readManifests(paths: readonly string[]): Promise<readonly Manifest[]> {
  if (paths.filter((path) => path === '-').length > 1)
    throw new UsageError('standard input can be read only once');
  const left: Allowance = { bytes: MAX_INPUT_BYTES, objects: MAX_OBJECTS, values: MAX_VALUES };
  const manifests: Manifest[] = [];
  for (const path of new Set((await Promise.all(paths.map(listManifestFiles))).flat())) {
    const file = path === '-' ? 'standard input' : path;
    for (const document of splitDocuments(await readText(path, file, left)))
      for (const part of withinSizeLimit(document, file))
        for (const each of readPart(part, file, left)) manifests.push(each);
  }
  return manifests;
}

/** Validates a manifest with `parse`. Throws a PluginError with the file, line and column of each invalid field. */
export function parseManifest<T>(
  { data, file, locate }: ResourceDocument & Pick<Manifest, 'file'>,
  parse: (input: unknown) => Parsed<T>,
): T {
  const parsed = parse(data);
  if (parsed.ok) return parsed.value;
  const lines = parsed.errors.map((error) => {
    const { line, column } = locate(error.segments);
    return `${file}:${line}:${column}: ${formatFieldError(error)}`;
  });
  throw new PluginError(lines.join('\n'));
}

async function readText(path: string, file: string, left: Allowance): Promise<string> {
  const content = await readInput(path);
  left.bytes -= content.length;
  if (left.bytes < 0) throw beyondLimit(file, `${MAX_INPUT_BYTES / MIB} MiB`);
  const { text, error } = decodeText(content);
  if (error) throw new PluginError(`${file}:${error.line}:${error.column}: ${error.message}`);
  return text;
}

/** Splits a List that is too large to parse at once into its items. Any other document is returned whole. */
function withinSizeLimit(document: Part, file: string): readonly Part[] {
  if (sizeError(document.text) === undefined) return [document];
  const list = splitItems(document);
  if (list === undefined) return [document];
  if (list.items.length > MAX_OBJECTS) throw beyondLimit(file, `${MAX_OBJECTS} objects`);
  const rest = sizeError(list.rest) === undefined ? parseQuickly(list.rest) : undefined;
  return rest !== undefined && flatten(rest).length === 0 ? list.items : [document];
}

function sizeError(text: string): YamlError | undefined {
  if (Buffer.byteLength(text) <= MAX_YAML_BYTES) return hasTooManyValues(text) ? TOO_MANY_VALUES : undefined;
  const remedy = 'split the document; only a List in the form that kubectl prints may be larger';
  return {
    ...START,
    message: 'the document is too large',
    expected: `at most ${MAX_YAML_BYTES / MIB} MiB`,
    remedy,
  };
}

function readPart(part: Part, file: string, left: Allowance): readonly Manifest[] {
  const tooLarge = sizeError(part.text);
  if (tooLarge !== undefined) {
    const truncated = { ...START, message: 'the JSON object is truncated', expected: 'a closing "}"' };
    throw invalid(part, file, [isTruncatedJson(part) ? truncated : tooLarge]);
  }
  const values = parsePart(part, file, (data) => countValues(data, 1, `${file}:${part.line}`, left));
  const resources = resourceDocuments(
    values.map((data, index) => ({ data, locate: (segments) => locateIn(part, index, segments) })),
  );
  left.objects -= Math.max(1, resources.length);
  if (left.objects < 0) throw beyondLimit(file, `${MAX_OBJECTS} objects`);
  return resources.map((resource) => ({ ...resource, file, ...identityOf(resource.data) }));
}

/**
 * Parses one document. Our own kinds are parsed strictly. Objects of other kinds may use whatever kubectl accepts, such
 * as repeated keys, tags and deep nesting.
 * @param admit is called with the parsed data, and throws if the data is too large or too deeply nested
 */
function parsePart(part: Part, file: string, admit: (data: unknown) => void): readonly unknown[] {
  const quick = parseQuickly(part.text);
  if (quick !== undefined) admit(quick);
  if (quick !== undefined && !hasOwnKind(quick)) return quick;
  const strict = readYaml(Buffer.from(part.text));
  if (!strict.ok && strict.errors.includes(TOO_MANY_VALUES)) throw invalid(part, file, strict.errors);
  const values = strict.ok ? strict.documents.map(({ data }) => data) : (quick ?? parseLeniently(part.text));
  if (quick === undefined) admit(values);
  if (values !== undefined && (strict.ok || !hasOwnKind(values))) return values;
  throw invalid(part, file, strict.ok ? [] : strict.errors);
}

/**
 * The YAML schema for `parseQuickly`. It is created on first use, because the bundled plugin loads js-yaml only when it
 * is needed, and JSON input does not need it.
 */
let schema: Schema | undefined;

/**
 * Parses JSON or simple YAML in a fraction of the time and memory of `readYaml`, but without line numbers. Returns
 * undefined if the text is invalid or needs the full parser, for example because it has aliases.
 */
function parseQuickly(text: string): readonly unknown[] | undefined {
  try {
    if (text.startsWith('{')) return [JSON.parse(text) as unknown];
    // Leave text with no-break spaces or octal numbers to `readYaml`, which alone handles those correctly.
    if (/\u00a0|[\s[,]0[0-7]+(?![^\s,\]}])/.test(text)) return undefined;
    schema ??= CORE_SCHEMA.withTags(mergeTag);
    return loadAll(text, { schema, json: true, maxAliases: 0 }).filter((data) => data !== null);
  } catch {
    return undefined;
  }
}

function parseLeniently(text: string): readonly unknown[] | undefined {
  try {
    const document = parseDocument(text, {
      customTags: withOctalNumbers,
      uniqueKeys: false,
      merge: true,
      logLevel: 'silent',
      stringKeys: true,
    });
    return document.errors.length === 0 ? [document.toJS()] : undefined;
  } catch {
    return undefined;
  }
}

function countValues(data: unknown, depth: number, place: string, left: Allowance): void {
  if (--left.values < 0) throw beyondLimit(place, `${MAX_VALUES} values`);
  if (depth > MAX_DEPTH)
    throw new PluginError(`${place}: the nesting is too deep; expected at most ${MAX_DEPTH} levels`);
  if (typeof data === 'object' && data !== null)
    for (const value of Object.values(data)) countValues(value, depth + 1, place, left);
}

function flatten(values: readonly unknown[]): readonly ResourceDocument[] {
  return resourceDocuments(values.map((data) => ({ data, locate: () => START })));
}

function hasOwnKind(values: readonly unknown[]): boolean {
  return flatten(values)
    .map(({ data }) => identityOf(data))
    .some(({ group, kind }) => group === GROUP || kind.startsWith(WORKLOAD_POLICY_KIND));
}

function identityOf(data: unknown): Pick<Manifest, 'group' | 'kind' | 'name' | 'namespace'> {
  const { apiVersion, kind, metadata } = unchecked<Header>(data);
  const [group = '', version] = textOf(apiVersion).split('/');
  return {
    group: version === undefined && group !== GROUP ? '' : group,
    kind: textOf(kind),
    name: textOf(metadata?.name) || textOf(metadata?.generateName).replace(/-$/, ''),
    namespace: textOf(metadata?.namespace),
  };
}

/**
 * The syntax tree of the document in which a position was last looked up. Only one tree is cached, because a tree takes
 * much more memory than its text.
 */
let lastTree: { readonly part: Part; readonly documents: readonly YamlDocument[] } | undefined;

function locateIn(part: Part, index: number, segments: Parameters<YamlDocument['locate']>[0]): Position {
  if (lastTree?.part !== part) {
    const yaml = readYaml(Buffer.from(part.text));
    lastTree = { part, documents: yaml.ok ? yaml.documents : [] };
  }
  return inFile(part, lastTree.documents[index]?.locate(segments) ?? START);
}

function inFile(part: Part, { line, column }: Position): Position {
  return { line: part.line + line - 1, column: line === 1 ? part.column + column - 1 : column };
}

function invalid(part: Part, file: string, errors: readonly YamlError[]): PluginError {
  return new PluginError(
    errors
      .map((error) => formatDocumentError({ ...error, ...inFile(part, error), file, field: '' }))
      .join('\n'),
    part.text.includes('{{') ? 'render templates first, for example with helm template' : undefined,
  );
}

function beyondLimit(place: string, limit: string): PluginError {
  return new PluginError(
    `${place}: the input exceeds the limit of ${limit}`,
    'pass fewer objects, for example one namespace at a time',
  );
}
