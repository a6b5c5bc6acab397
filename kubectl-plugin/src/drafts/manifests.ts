import { quote } from '@runtime-enforcer/api/schema/field-error';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { isDnsLabel } from '@runtime-enforcer/api/schema/kubernetes-name';
import { SHORT_KINDS } from '@runtime-enforcer/api/resources/workload';
import { fieldOf, listAt, textAt, textsAt } from '../base/json-field.ts';
import type { Manifest } from '../base/manifest-files.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { ContainerSource } from './exec-analysis/container-view.ts';

/** Where workloads, CronJobs and ControllerRevisions keep their pod template. */
const TEMPLATE_PATHS = [
  ['spec', 'template'],
  ['spec', 'jobTemplate', 'spec', 'template'],
  ['data', 'spec', 'template'],
];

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

/** @throws PluginError for a workload without containers, or a container without a valid name or an image */
export function findWorkloads(manifests: readonly Manifest[]): readonly ManifestWorkload[] {
  const allConfigMaps = manifests.filter(({ kind }) => kind === 'ConfigMap');
  const configMapsByNamespace = new Map<string, ContainerSource['configMaps']>();
  return manifests.flatMap((manifest) => {
    const template = manifest.kind === 'Pod' ? manifest.data : templateOf(manifest.data);
    const isBuiltIn =
      Object.hasOwn(SHORT_KINDS, manifest.kind) &&
      /^(?:apps\/|batch\/)?v1$/.test(textAt(manifest.data, 'apiVersion'));
    if (template === undefined && !isBuiltIn) return [];
    const configMaps =
      configMapsByNamespace.get(manifest.namespace) ??
      new Map(
        allConfigMaps
          .filter(({ namespace }) => mayShareNamespace(namespace, manifest.namespace))
          .map(({ name, data }) => [name, data]),
      );
    configMapsByNamespace.set(manifest.namespace, configMaps);
    const containers = containersOf(template, configMaps);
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
