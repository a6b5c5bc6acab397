import type { V1PodTemplateSpec } from '@kubernetes/client-node';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { objectNameError } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import {
  labelsOf,
  listOf,
  numberOf,
  type PodTemplate,
  recordOf,
  textOf,
  unchecked,
  type Workload,
} from '../base/kube-types.ts';
import { UsageError } from '../base/plugin-error.ts';
import type { KindResource } from './objects.ts';

/** A kind of resource that creates pods from a template, such as Deployment. */
export interface WorkloadResource extends KindResource<Workload> {
  readonly short: string;
  /** The path to the pod template in an object of this kind, such as `['spec', 'template']`. */
  readonly template: readonly string[];
}

export type WorkloadName = Readonly<{ resource: WorkloadResource; name: string }>;

export const POD_TEMPLATE = ['spec', 'template'];

/** The resource in which StatefulSets and DaemonSets keep their earlier pod templates. */
export const CONTROLLER_REVISIONS = {
  kind: 'ControllerRevision',
  group: 'apps',
  version: 'v1',
  plural: 'controllerrevisions',
};

export const CRON_JOBS: WorkloadResource = {
  ...workload('CronJob', 'cj', 'batch'),
  template: ['spec', 'jobTemplate', 'spec', 'template'],
};

export const WORKLOADS: readonly WorkloadResource[] = [
  workload('Deployment', 'deploy', 'apps'),
  workload('StatefulSet', 'sts', 'apps'),
  workload('DaemonSet', 'ds', 'apps'),
  workload('ReplicaSet', 'rs', 'apps'),
  workload('Job', 'job', 'batch'),
  CRON_JOBS,
];

function workload(kind: string, short: string, group: string): WorkloadResource {
  const singular = kind.toLowerCase();
  return { kind, short, group, version: 'v1', singular, plural: `${singular}s`, template: POD_TEMPLATE };
}

/** Splits `TYPE/NAME`, such as `deploy/web` or `pod/debug`. Throws a UsageError. */
export function splitTypeAndName(operand: string): Readonly<{ type: string; name: string }> {
  const [type = '', name = '', ...more] = operand.split('/');
  if (name === '' || more.length > 0) {
    throw new UsageError(`${quote(operand)} is not a workload; expected TYPE/NAME, such as deployment/web`);
  }
  if (objectNameError(name, []) !== undefined) throw new UsageError(`invalid workload name ${quote(name)}`);
  return { type, name };
}

export function isPodType(type: string): boolean {
  return /^(?:po|pods?)(?:\.|$)/i.test(type);
}

/**
 * Splits `TYPE/NAME` like {@link splitTypeAndName}, but throws a UsageError for a pod, whose policy cannot be changed.
 */
export function splitWorkload(operand: string): Readonly<{ type: string; name: string }> {
  const split = splitTypeAndName(operand);
  if (!isPodType(split.type)) return split;
  throw new UsageError(
    'the policy of an existing pod cannot be changed',
    `set the label ${POLICY_LABEL} in the manifest and recreate the pod`,
  );
}

/**
 * Returns the built-in workload resource for a type as kubectl accepts it, such as `deploy` or `deployments.v1.apps`.
 */
export function findBuiltInWorkload(type: string): WorkloadResource | undefined {
  const [name = '', ...group] = type.toLowerCase().split('.');
  // The API groups of built-in workloads, `apps` and `batch`, have no dot. So a type such as `deployments.example.com`
  // is a custom resource.
  if (group.filter((part) => part !== 'v1').length > 1) return undefined;
  return WORKLOADS.find(({ singular, plural, short }) => [singular, plural, short].includes(name));
}

/** Parses `TYPE/NAME` where TYPE is a built-in workload type. Throws a UsageError for any other type. */
export function parseWorkload(operand: string): WorkloadName {
  const { type, name } = splitWorkload(operand);
  const resource = findBuiltInWorkload(type);
  if (resource !== undefined) return { resource, name };
  const known = WORKLOADS.map(({ singular }) => singular).join(', ');
  throw new UsageError(`unknown workload type ${quote(type)}; expected one of ${known}`);
}

/** Returns the pod template of a workload, or an empty object if it has none. */
export function templateOf(
  object: KubeObject,
  { template }: Pick<WorkloadResource, 'template'>,
): PodTemplate {
  const found = template.reduce((value: unknown, name) => recordOf(value)[name], object);
  return unchecked<V1PodTemplateSpec>(found);
}

/** Returns the value of the policy label in a workload's pod template. */
export function templatePolicy(object: KubeObject, resource: WorkloadResource): string | undefined {
  return labelsOf(templateOf(object, resource)).get(POLICY_LABEL);
}

export function containerNames(podOrTemplate: unknown): readonly string[] {
  const { spec } = unchecked<V1PodTemplateSpec>(podOrTemplate);
  return [spec?.initContainers, spec?.containers, spec?.ephemeralContainers].flatMap((list) =>
    listOf(list).map(({ name }) => textOf(name)),
  );
}

/** Returns a merge patch that sets the policy label in a workload's pod template, or removes it if `policy` is null. */
export function templatePatch(
  object: KubeObject,
  { template }: WorkloadResource,
  policy: string | null,
): Readonly<Record<string, unknown>> {
  const label: unknown = { metadata: { labels: { [POLICY_LABEL]: policy } } };
  const patch = template.toReversed().reduce((inner, name) => ({ [name]: inner }), label);
  // With the resource version in the patch, the API server reports a conflict if the workload has changed meanwhile.
  return { metadata: { resourceVersion: object.metadata.resourceVersion }, ...(patch as object) };
}

/** Returns a sentence that explains how a change of the pod template affects the workload's running pods. */
export function describeRollout({ spec, status }: Workload, { kind }: WorkloadResource): string {
  const count =
    kind === 'DaemonSet' ? (numberOf(status?.desiredNumberScheduled) ?? 0) : (numberOf(spec?.replicas) ?? 1);
  if (kind === 'CronJob') return 'Running Jobs are unchanged; the change applies from the next run.';
  if (!WORKLOADS.some((each) => each.kind === kind))
    return 'A Kubernetes operator manages the workload, and decides when the pods are replaced. The change applies only to the new pods.';
  if (spec?.paused === true)
    return 'The rollout is paused, so no pod is replaced until you resume the rollout.';
  if (count === 0) return 'The workload has no pods; the change applies to new pods.';
  const pods = count === 1 ? "The workload's pod is" : `The workload's ${count} pods are`;
  if (kind === 'ReplicaSet') return `${pods} unchanged; the change applies to new pods.`;
  if (spec?.updateStrategy?.type === 'OnDelete')
    return `${pods} unchanged until you delete ${count === 1 ? 'it' : 'them'} (OnDelete).`;
  const pace = kind === 'Deployment' || count === 1 ? '' : ' one after another';
  return `${pods} replaced${pace} (${textOf(spec?.strategy?.type) || 'RollingUpdate'}).`;
}
