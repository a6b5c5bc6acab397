import { formatFieldError, type Parsed, quote } from '@runtime-enforcer/api/schema/field-error';
import { POLICY_LABEL, WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import { isDnsLabel } from '@runtime-enforcer/api/schema/kubernetes-name';
import { formatDocumentError, resourceDocuments } from '@runtime-enforcer/api/resources/policy-document';
import { decodeText } from '@runtime-enforcer/api/schema/text-file';
import { SHORT_KINDS } from '@runtime-enforcer/api/resources/workload';
import { readYaml, type YamlDocument } from '@runtime-enforcer/api/schema/yaml-document';
import { parseDocument } from 'yaml';
import { readInput } from '../base/input-file.ts';
import { fieldOf, listAt, textAt, textsAt } from '../base/json-field.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import type { ContainerSource } from './exec-analysis/container-view.ts';

const DOCUMENT_START = /^(?=---(?:\s|$))/m;
const OWN_KIND = new RegExp(`^kind: *["']?${WORKLOAD_POLICY_KIND}`, 'm');
/** Where workloads, CronJobs and ControllerRevisions keep their pod template. */
const TEMPLATE_PATHS = [
  ['spec', 'template'],
  ['spec', 'jobTemplate', 'spec', 'template'],
  ['data', 'spec', 'template'],
];

/** An object of a manifest file. */
export interface Manifest extends YamlDocument {
  readonly file: string;
  readonly kind: string;
  readonly name: string;
  /** Empty if the object has none. */
  readonly namespace: string;
}

export interface WorkloadContainer extends ContainerSource {
  readonly name: string;
  readonly image: string;
  readonly isInit: boolean;
}

/** A pod, or an object of any kind with a pod template. */
export interface ManifestWorkload extends Manifest {
  /** Of the pods. */
  readonly labels: ReadonlyMap<string, string>;
  readonly containers: readonly WorkloadContainer[];
}

/**
 * Reads YAML or JSON files with objects of any kinds.
 *
 * @param files `-` is standard input
 * @throws PluginError with the place of a syntax error
 */
export async function readManifests(files: readonly string[]): Promise<readonly Manifest[]> {
  if (files.filter((file) => file === '-').length > 1)
    throw new UsageError('standard input can be read only once');
  const manifests: Manifest[] = [];
  for (const path of new Set(files)) {
    const file = path === '-' ? 'standard input' : path;
    const { text, error } = decodeText(await readInput(path));
    if (error) throw new PluginError(`${file}:${error.line}:${error.column}: ${error.message}`);
    let linesBefore = 0;
    for (const part of text.split(DOCUMENT_START)) {
      for (const { data, locate } of resourceDocuments(parsePart(part, file, linesBefore))) {
        const [name, namespace] = [textAt(data, 'metadata', 'name'), textAt(data, 'metadata', 'namespace')];
        const generated = textAt(data, 'metadata', 'generateName').replace(/-$/, '');
        manifests.push({
          file,
          data,
          locate,
          kind: textAt(data, 'kind'),
          name: name || generated,
          namespace,
        });
      }
      linesBefore += part.split('\n').length - 1;
    }
  }
  return manifests;
}

/** Policies are read strictly. Other objects may have what kubectl accepts: repeated keys, tags and deep nesting. */
function parsePart(text: string, file: string, linesBefore: number): readonly YamlDocument[] {
  const shift = <Place extends { readonly line: number }>(place: Place) => ({
    ...place,
    line: place.line + linesBefore,
  });
  if (/^%YAML [\d.]+\s*$/.test(text)) return [];
  const strict = readYaml(Buffer.from(text));
  if (strict.ok)
    return strict.documents.map(({ data, locate }) => ({
      data,
      locate: (segments) => shift(locate(segments)),
    }));
  const lenient = parseDocument(text, {
    uniqueKeys: false,
    merge: true,
    logLevel: 'silent',
    stringKeys: true,
  });
  if (lenient.errors.length === 0 && !OWN_KIND.test(text))
    return [{ data: lenient.toJS(), locate: () => shift({ line: 1, column: 1 }) }];
  throw new PluginError(
    strict.errors.map((error) => formatDocumentError({ ...shift(error), file, field: '' })).join('\n'),
    text.includes('{{') ? 'render templates first, for example with helm template' : undefined,
  );
}

/** @throws PluginError with the place of each invalid field */
export function parseManifest<T>({ data, file, locate }: Manifest, parse: (input: unknown) => Parsed<T>): T {
  const parsed = parse(data);
  if (parsed.ok) return parsed.value;
  const lines = parsed.errors.map((error) => {
    const { line, column } = locate(error.segments);
    return `${file}:${line}:${column}: ${formatFieldError(error)}`;
  });
  throw new PluginError(lines.join('\n'));
}

/** @throws PluginError for a workload without containers, or a container without a valid name or an image */
export function findWorkloads(manifests: readonly Manifest[]): readonly ManifestWorkload[] {
  return manifests.flatMap((manifest) => {
    const template = manifest.kind === 'Pod' ? manifest.data : templateOf(manifest.data);
    const isBuiltIn =
      Object.hasOwn(SHORT_KINDS, manifest.kind) &&
      /^(?:apps\/|batch\/)?v1$/.test(textAt(manifest.data, 'apiVersion'));
    if (template === undefined && !isBuiltIn) return [];
    const configMaps = manifests
      .filter(
        ({ kind, namespace }) => kind === 'ConfigMap' && mayShareNamespace(namespace, manifest.namespace),
      )
      .map(({ name, data }) => [name, data] as const);
    const containers = containersOf(template, new Map(configMaps));
    const invalid = (problem: string) =>
      new PluginError(`${manifest.file}:${manifest.locate([]).line}: ${titleOf(manifest)}: ${problem}`);
    if (containers.length === 0) throw invalid('it has no containers');
    for (const { name, image } of containers) {
      if (!isDnsLabel(name)) throw invalid(`the container name ${quote(name)} is not a DNS label`);
      if (image === '') throw invalid(`container ${name} has no image`);
    }
    return [{ ...manifest, labels: textsAt(template, 'metadata', 'labels'), containers }];
  });
}

export function templateOf(object: unknown): unknown {
  return TEMPLATE_PATHS.map((path) => fieldOf(object, ...path)).find(
    (template) => listAt(template, 'spec', 'containers').length > 0,
  );
}

export function containersOf(
  podOrTemplate: unknown,
  configMaps: ContainerSource['configMaps'] = new Map(),
): readonly WorkloadContainer[] {
  const podSpec = fieldOf(podOrTemplate, 'spec');
  return ['initContainers', 'containers', 'ephemeralContainers'].flatMap((list) =>
    listAt(podSpec, list).map((container) => ({
      name: textAt(container, 'name'),
      image: textAt(container, 'image'),
      isInit: list === 'initContainers',
      container,
      podSpec,
      configMaps,
    })),
  );
}

/** An object without a namespace can be applied to any. */
export function mayShareNamespace(one: string, other: string): boolean {
  return one === other || one === '' || other === '';
}

export function titleOf({ kind, name, namespace }: Manifest): string {
  return `${kind} ${namespace === '' ? name : `${namespace}/${name}`}`;
}

/** Empty if the pods name no policy. */
export function labelOf({ labels }: ManifestWorkload): string {
  return labels.get(POLICY_LABEL) ?? '';
}

/** The name that learning gives to the workload's proposal. */
export function defaultPolicyName({ kind, name }: Pick<Manifest, 'kind' | 'name'>): string {
  return `${textAt(SHORT_KINDS, kind) || kind.toLowerCase()}-${name}`;
}
