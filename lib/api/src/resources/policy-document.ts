import { formatFieldPath, type FieldError, type Parsed, type PathSegment } from '../schema/field-error.ts';
import { workloadPolicyObject, workloadPolicyProposalObject } from './plain-object.ts';
import { parseWorkloadPolicy, type WorkloadPolicy } from './workload-policy.ts';
import { parseWorkloadPolicyProposal, type WorkloadPolicyProposal } from './workload-policy-proposal.ts';
import { readYaml, type YamlDocument, type YamlError } from '../schema/yaml-document.ts';
import { yamlText } from '../schema/yaml-text.ts';

export interface SourceFile {
  readonly file: string;
  readonly content: Uint8Array;
}

export interface DocumentError extends YamlError {
  readonly file: string;
  /** The path of the field, such as `spec.mode`. It is empty if the error concerns the whole file or document. */
  readonly field: string;
}

export type Documents<T> =
  | { readonly ok: true; readonly values: readonly T[] }
  | { readonly ok: false; readonly errors: readonly DocumentError[] };

/** One Kubernetes resource in a YAML file, which is a whole document or an item of a `List`. */
export interface ResourceDocument extends YamlDocument {
  /** The path to the resource within its YAML document, such as `['items', 0]`. It is empty outside a `List`. */
  readonly at: readonly PathSegment[];
}

/** Returns the resources in YAML documents, in order. A `List` is replaced by its items, as kubectl does. */
export function resourceDocuments(documents: readonly YamlDocument[]): readonly ResourceDocument[] {
  return documents.flatMap((document) => withItems({ ...document, at: [] }));
}

function withItems(document: ResourceDocument): readonly ResourceDocument[] {
  const items = listItems(document.data);
  if (items === undefined) return [document];
  return items.flatMap((data, index) => {
    const place = ['items', index];
    return withItems({
      data,
      locate: (segments) => document.locate([...place, ...segments]),
      at: [...document.at, ...place],
    });
  });
}

function listItems(data: unknown): readonly unknown[] | undefined {
  if (typeof data !== 'object' || data === null || !('kind' in data) || !('items' in data)) return undefined;
  const { kind, items } = data;
  return typeof kind === 'string' && kind.endsWith('List') && Array.isArray(items) ? items : undefined;
}

/**
 * Parses the WorkloadPolicies of a file. The whole file is rejected if it has an invalid policy, two policies with the
 * same namespace and name, or no policy.
 */
export function parsePolicyDocuments(source: SourceFile): Documents<WorkloadPolicy> {
  return parseDocuments(source, parseWorkloadPolicy);
}

/**
 * Parses the proposals of a file. The whole file is rejected if it has an invalid proposal, two proposals with the same
 * namespace and name, or no proposal.
 */
export function parseProposalDocuments(source: SourceFile): Documents<WorkloadPolicyProposal> {
  return parseDocuments(source, parseWorkloadPolicyProposal);
}

/** Formats a policy as YAML, with its containers and their lists sorted. */
export function formatPolicy(policy: WorkloadPolicy): string {
  return yamlText(workloadPolicyObject(policy));
}

export function formatProposal(proposal: WorkloadPolicyProposal): string {
  return yamlText(workloadPolicyProposalObject(proposal));
}

/** Formats an error on one line: `web.yaml:12:7: spec.mode: "blok" is not known; expected one of monitor, protect`. */
export function formatDocumentError(error: DocumentError): string {
  const field = error.field === '' ? '' : ` ${error.field}:`;
  const remedy = error.remedy === undefined ? '' : `; ${error.remedy}`;
  const { file, line, column, message, expected } = error;
  return `${file}:${line}:${column}:${field} ${message}; expected ${expected}${remedy}`;
}

interface Named {
  readonly metadata: { readonly name: string; readonly namespace: string };
}

function parseDocuments<T extends Named>(
  { file, content }: SourceFile,
  parse: (input: unknown) => Parsed<T>,
): Documents<T> {
  const yaml = readYaml(content);
  if (!yaml.ok) return { ok: false, errors: yaml.errors.map((error) => ({ file, field: '', ...error })) };
  const documents = resourceDocuments(yaml.documents).map((document) => ({ ...document, file }));
  return parseResources(documents, parse, file);
}

/**
 * Validates resources of one kind. It fails as a whole if any is invalid, if two have the same namespace and name, or
 * if there is none.
 * @param source the file name to show in the error if there is no resource
 */
export function parseResources<T extends Named>(
  documents: readonly (ResourceDocument & { readonly file: string })[],
  parse: (input: unknown) => Parsed<T>,
  source: string,
): Documents<T> {
  const values: T[] = [];
  const errors: DocumentError[] = [];
  const firstByName = new Map<string, (typeof documents)[number]>();
  for (const document of documents) {
    const { file } = document;
    const parsed = parse(document.data);
    if (!parsed.ok) {
      errors.push(...ofOneKind(parsed.errors).map((error) => located(file, document, error)));
      continue;
    }
    const { name, namespace } = parsed.value.metadata;
    const first = firstByName.get(`${namespace}/${name}`);
    if (first !== undefined) {
      const place = `line ${first.locate(['metadata', 'name']).line}${first.file === file ? '' : ` of ${first.file}`}`;
      errors.push({
        file,
        ...document.locate(['metadata', 'name']),
        field: 'metadata.name',
        message: `${namespace}/${name} is already defined in ${place}`,
        expected: 'every name once',
        remedy: 'remove one of the two documents, or rename it',
      });
    }
    firstByName.set(`${namespace}/${name}`, first ?? document);
    values.push(parsed.value);
  }
  if (errors.length > 0) return { ok: false, errors };
  if (values.length > 0) return { ok: true, values };
  const empty = { message: 'the file holds no document', expected: 'at least one resource' };
  return { ok: false, errors: [{ file: source, line: 1, column: 1, field: '', ...empty }] };
}

/**
 * If `kind` or `apiVersion` is wrong, returns only the errors about those fields. The file then holds another resource,
 * so the remaining errors would be noise.
 */
function ofOneKind(errors: readonly FieldError[]): readonly FieldError[] {
  const kindErrors = errors.filter(({ path }) => path === 'apiVersion' || path === 'kind');
  return kindErrors.length > 0 ? kindErrors : errors;
}

function located(file: string, { locate, at }: ResourceDocument, error: FieldError): DocumentError {
  const { line, column } = locate(error.segments);
  const { message, expected, remedy } = error;
  const field = formatFieldPath([...at, ...error.segments]);
  const result = { file, line, column, field, message, expected };
  return remedy === undefined ? result : { ...result, remedy };
}
