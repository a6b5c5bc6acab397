import type { V1ConfigMap, V1PodTemplateSpec } from '@kubernetes/client-node';
import { memoize } from '../base/memoize.ts';
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import { proposalNameOf } from '@runtime-enforcer/api/policy/binding';
import {
  CLUSTER_WORKLOAD_POLICY_KIND,
  POLICY_LABEL,
  WORKLOAD_POLICY_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import { specWithHooks } from '@runtime-enforcer/api/resources/handler-commands';
import { SHORT_KINDS } from '@runtime-enforcer/api/resources/workload';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isDnsLabel } from '@runtime-enforcer/api/schema/kubernetes-name';
import { labelsOf, listOf, type PodTemplate, textOf, unchecked } from '../base/kube-types.ts';
import type { Manifest } from '../base/manifest-files.ts';
import { toImageReference } from '../image/reference.ts';
import type { ContainerSource } from './exec-analysis/volumes.ts';

const CONTAINER_LISTS = ['initContainers', 'containers', 'ephemeralContainers'] as const;

export interface WorkloadContainer extends ContainerSource {
  readonly name: string;
  readonly image: string;
  readonly isInit: boolean;
}

/** A pod, or one pod template of an object of any kind. */
export interface ManifestWorkload extends Manifest {
  /**
   * The name of the workload in messages. If the object has several pod templates, it includes the template's field.
   */
  readonly title: string;
  /** The labels of the workload's pods. */
  readonly labels: ReadonlyMap<string, string>;
  readonly containers: readonly WorkloadContainer[];
}

export interface FoundTemplate {
  /** The path of the pod template within its object, such as `spec.jobTargetRef.template`. */
  readonly field: string;
  readonly template: PodTemplate;
}

/**
 * Returns one workload for each pod and each pod template in the manifests. A built-in workload, such as a Deployment,
 * is returned even if it has no containers, so that the mistake can be reported.
 */
export function findWorkloads(manifests: readonly Manifest[]): readonly ManifestWorkload[] {
  const allConfigMaps = manifests.filter(({ kind }) => kind === 'ConfigMap');
  const configMapsOf = memoize((wanted: string) => {
    const near = allConfigMaps.filter(({ namespace }) => mayShareNamespace(namespace, wanted));
    return new Map(near.map(({ name, data }) => [name, unchecked<V1ConfigMap>(data)]));
  });
  return manifests.flatMap((manifest) =>
    templatesOf(manifest).map(({ field, template }, _, all) => ({
      ...manifest,
      title: all.length === 1 ? titleOf(manifest) : `${titleOf(manifest)} ${field}`,
      labels: labelsOf(template),
      containers: containersOf(template, configMapsOf(manifest.namespace)),
    })),
  );
}

/**
 * Returns the objects that have no pod template but might still start pods, such as an operator's custom resources.
 * Kubernetes' own kinds and our policies are left out.
 */
export function findPassedOver(manifests: readonly Manifest[]): readonly Manifest[] {
  const isKnown = ({ group, kind }: Manifest) =>
    (kind !== '' && (!group.includes('.') || group.endsWith('.k8s.io'))) ||
    kind === WORKLOAD_POLICY_KIND ||
    kind === CLUSTER_WORKLOAD_POLICY_KIND;
  return manifests.filter((manifest) => !isKnown(manifest) && templatesOf(manifest).length === 0);
}

function templatesOf({ kind, group, data }: Manifest): readonly FoundTemplate[] {
  if (kind === 'Pod' && group === '') return [{ field: '', template: unchecked<V1PodTemplateSpec>(data) }];
  const templates = findTemplates(data);
  const isBuiltIn = Object.hasOwn(SHORT_KINDS, kind) && (group === 'apps' || group === 'batch');
  return templates.length === 0 && isBuiltIn ? [{ field: '', template: {} }] : templates;
}

/** Finds the pod templates at any depth of an object, except in its `status` and `metadata`. */
export function findTemplates(object: unknown, field = ''): readonly FoundTemplate[] {
  if (typeof object !== 'object' || object === null) return [];
  return Object.entries(object).flatMap(([key, value]: [string, unknown]) => {
    if (field === '' && (key === 'status' || key === 'metadata')) return [];
    const inner = Array.isArray(object) ? `${field}[${key}]` : [field, key].filter(Boolean).join('.');
    const template = unchecked<V1PodTemplateSpec>(value);
    return isTemplate(key, template) ? [{ field: inner, template }] : findTemplates(value, inner);
  });
}

/**
 * Returns whether a value with a list of containers is really a pod template. The rules of admission tools such as
 * Kyverno look similar, but have wildcards in place of images. So the value counts only if its key ends in `template`
 * or `templateSpec`, or if one of its containers has a valid image reference.
 */
function isTemplate(key: string, { spec }: PodTemplate): boolean {
  return listOf(spec?.containers).some(
    ({ image }) => /template(?:spec)?$/i.test(key) || toImageReference(textOf(image)) !== undefined,
  );
}

export function containersOf(
  podOrTemplate: PodTemplate,
  configMaps: ContainerSource['configMaps'] = new Map(),
): readonly WorkloadContainer[] {
  const podSpec = specWithHooks(podOrTemplate) ?? {};
  return CONTAINER_LISTS.flatMap((list) =>
    listOf(podSpec[list]).map((container) => ({
      name: textOf(container.name),
      image: textOf(container.image),
      isInit: list === 'initContainers',
      container,
      podSpec,
      configMaps,
    })),
  );
}

/** Returns a message if a policy cannot have rules for a container of this name, and undefined if the name is valid. */
export function describeInvalidName(name: string): string | undefined {
  if (name === '')
    return 'a container has no name, so the plugin cannot determine which name it will get at admission. Give the container a name in the manifest';
  return isDnsLabel(name) ? undefined : `the container name ${quote(name)} is not a DNS label`;
}

/**
 * Returns whether two objects may end up in the same namespace. An object without a namespace can be applied to any.
 */
export function mayShareNamespace(one: string, other: string): boolean {
  return one === other || one === '' || other === '';
}

export function titleOf({ kind, name, namespace }: Manifest): string {
  return `${kind || 'Document'} ${namespace === '' ? name : `${namespace}/${name}`}`.trimEnd();
}

/** Returns the policy that a workload's pods name in their label, or an empty string if they name none. */
export function labelOf({ labels }: ManifestWorkload): string {
  return labels.get(POLICY_LABEL) ?? '';
}

/** Returns the name that a workload's policy gets when its proposal is promoted, such as `deploy-web`. */
export function defaultPolicyName(workload: Pick<Manifest, 'kind' | 'name'>): string {
  return shortName(proposalNameOf(workload));
}
