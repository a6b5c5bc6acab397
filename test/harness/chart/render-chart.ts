import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { parseAllDocuments } from 'yaml';
import { NEWEST_KUBERNETES } from '../control-plane/kubernetes-binary.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { CHART } from '../../../tools/host/repository.ts';
import { helmBinary } from '../../../tools/host/helm-binary.ts';

const RELEASE = 'runtime-enforcer';
const MANIFEST_SEPARATOR = /^---\n# Source: runtime-enforcer\/(\S+)\n/m;

/** Most templates give the same output for most values, and parsing it takes a third of a rendering. */
const parsedOutputs = new Map<string, readonly KubeObject[]>();

export interface RenderOptions {
  /** Overrides of the chart's defaults. */
  readonly values?: object;
  /** The directory of another chart than this checkout's. */
  readonly chart?: string;
  readonly release?: string;
  readonly namespace?: string;
  /** The Kubernetes version. Defaults to the newest. */
  readonly kubeVersion?: string;
  /** Such as `admissionregistration.k8s.io/v1beta1/MutatingAdmissionPolicy`. */
  readonly apiVersions?: readonly string[];
}

/** An object of the chart, and the template that it came from, such as `templates/agent/daemonset.yaml`. */
export interface RenderedObject {
  readonly template: string;
  readonly object: KubeObject;
}

/**
 * Renders the chart with `helm template`.
 *
 * @throws HostCommandError if helm rejects the values; Error if the output is not valid YAML
 */
export async function renderChart(options: RenderOptions = {}): Promise<RenderedObject[]> {
  return renderedObjects(await renderManifest(options));
}

/** Returns the output of `helm template` as text. */
export async function renderManifest(options: RenderOptions = {}): Promise<string> {
  const { values = {}, release = RELEASE, namespace = RELEASE, kubeVersion = NEWEST_KUBERNETES } = options;
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-chart-'));
  try {
    const file = join(directory, 'values.json');
    await writeFile(file, JSON.stringify(values));
    const helm = await helmBinary();
    return await runHostCommand([
      ...([helm, 'template', release, options.chart ?? CHART] as const),
      '--namespace',
      namespace,
      '--kube-version',
      kubeVersion,
      '--values',
      file,
      ...(options.apiVersions ?? []).flatMap((version) => ['--api-versions', version]),
    ]);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

function renderedObjects(text: string): RenderedObject[] {
  // After the empty first element, template names alternate with their output.
  const [, ...parts] = `\n${text}`.split(MANIFEST_SEPARATOR);
  const objects: RenderedObject[] = [];
  for (let index = 0; index + 1 < parts.length; index += 2) {
    const template = parts[index] ?? '';
    const output = parts[index + 1] ?? '';
    const parsed = parsedOutputs.get(output) ?? parseOutput(template, output);
    parsedOutputs.set(output, parsed);
    for (const object of structuredClone(parsed)) objects.push({ template, object });
  }
  return objects;
}

function parseOutput(template: string, output: string): KubeObject[] {
  const objects: KubeObject[] = [];
  for (const document of parseAllDocuments(output, { uniqueKeys: true })) {
    const [error] = 'errors' in document ? document.errors : [];
    if (error !== undefined) throw new Error(`${template}: ${error.message}`, { cause: error });
    const object = document.toJS() as KubeObject | null;
    if (object === null) continue;
    objects.push(...(object.kind === 'List' ? (object['items'] as KubeObject[]) : [object]));
  }
  return objects;
}
