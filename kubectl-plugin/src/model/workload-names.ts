// Resolves a `TYPE/NAME` from the command line to a workload. It accepts built-in kinds, pods and custom resources.
import { readController } from '@runtime-enforcer/api/resources/pod-workload';
import {
  isSameWorkload,
  type PodWorkload,
  type WorkloadReference,
} from '@runtime-enforcer/api/resources/workload';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { plugin } from '../base/command.ts';
import { prose } from '../base/prose.ts';
import { createdMsOf, isFinished, type Pod } from '../base/kube-types.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import type { CommandContext, CommandOptions } from '../cluster/command-context.ts';
import type { ClusterReader } from '../cluster/cluster-reader.ts';
import { nodeOf } from '../cluster/components.ts';
import type { Connection } from '../cluster/connection.ts';
import { findCustomWorkload } from '../cluster/custom-workloads.ts';
import { findObject, notFound } from '../cluster/objects.ts';
import {
  findBuiltInWorkload,
  isPodType,
  splitTypeAndName,
  WORKLOADS,
  type WorkloadResource,
} from '../cluster/workloads.ts';
import { toWorkloadObject } from './workload-object.ts';
import { PODS_AND_OBJECTS, readNamespace, readNamespaces } from './namespace-reader.ts';
import type { Namespace } from './namespace.ts';
import { narrowToWorkloads } from './workload-reader.ts';

/** A pod or a pod template, with its workload. */
export interface WorkloadPod {
  readonly pod: Pod;
  readonly podWorkload: PodWorkload;
}

/** The cluster and namespace in which the type of a custom resource is looked up. */
interface WorkloadPlace {
  readonly reader: ClusterReader;
  /** The namespace to look in, or undefined for all namespaces. */
  readonly namespace: string | undefined;
}

/**
 * Parses `TYPE/NAME`, such as `deploy/web`, `pod/debug` or `rollout/checkout`. The workload need not exist.
 * @param connect connects to the cluster. It is not called for a pod, or for a kind in {@link WORKLOADS}.
 * @throws UsageError if no pod has an owner of that type, and the API server does not serve it
 */
export async function resolveWorkload(
  operand: string,
  connect: () => Promise<WorkloadPlace>,
): Promise<WorkloadReference> {
  const { type, name } = splitTypeAndName(operand);
  if (isPodType(type)) return { kind: 'Pod', name };
  const builtIn = findBuiltInWorkload(type);
  if (builtIn !== undefined) return { kind: builtIn.kind, name };

  const place = await connect();
  const listed = await listKinds(place);
  const kind = listed.find((each) => isTypeOf(type, each));
  if (kind !== undefined) return { kind, name };
  const served = await findCustomWorkload(place.reader, type);
  if (served !== undefined) return { kind: withoutGroup(served.kind), name };

  const known = new Set([...WORKLOADS.map((each) => each.kind), 'Pod', ...listed]);
  const types = Array.from(known, (each) => each.toLowerCase());
  throw new UsageError(`unknown workload type ${quote(type)}; expected one of ${types.join(', ')}`);
}

/** Calls {@link resolveWorkload} for the command's namespace, or for all namespaces with `--all-namespaces`. */
export async function resolveWorkloadOption(
  { connect }: Pick<CommandContext, 'connect'>,
  options: CommandOptions,
  operand: string,
): Promise<WorkloadReference> {
  return await resolveWorkload(operand, async () => {
    const { reader, namespace } = await connect();
    return { reader, namespace: options.flag('all-namespaces') ? undefined : namespace };
  });
}

/** Returns the unfinished pods that belong to `named`, which can be a workload, a ReplicaSet, a Job or a single pod. */
export function findNamedPods(namespace: Namespace, named: WorkloadReference): readonly WorkloadPod[] {
  const found: WorkloadPod[] = [];
  for (const pod of namespace.pods ?? []) {
    if (isFinished(pod)) continue;
    const podWorkload = namespace.refOfPod(pod);
    const others = [readController(pod.metadata), { kind: 'Pod', name: pod.metadata.name }];
    const isNamed = others.some((each) => each?.kind === named.kind && each.name === named.name);
    if (isNamed || isSameWorkload(named, podWorkload)) found.push({ pod, podWorkload });
  }
  return found;
}

/**
 * Returns the newest scheduled pod of the workload `TYPE/NAME`. Without one, it returns the pod template or an
 * unscheduled pod. Throws a PluginError if the workload is not found.
 */
export async function findWorkloadPod(connection: Connection, operand: string): Promise<WorkloadPod> {
  const named = await resolveWorkload(operand, () => Promise.resolve(connection));
  const { reader, namespace } = await narrowToWorkloads(connection, [named]);
  const pods = findNamedPods(await readNamespace(reader, namespace, PODS_AND_OBJECTS), named);

  const newestFirst = pods.toSorted((one, other) => createdMsOf(other.pod) - createdMsOf(one.pod));
  const scheduled = newestFirst.find(({ pod }) => nodeOf(pod) !== '');
  if (scheduled !== undefined) return scheduled;

  const { type } = splitTypeAndName(operand);
  const builtIn = findBuiltInWorkload(type);
  const [unscheduled] = newestFirst;
  if (builtIn === undefined && unscheduled !== undefined) return unscheduled;
  const resource = builtIn ?? (await findCustomWorkload(reader, type));
  const found = (resource && (await findTemplate(connection, resource, named))) ?? unscheduled;
  if (found === undefined) throw workloadNotFound(named, namespace);
  return found;
}

export function workloadNotFound({ kind, name }: WorkloadReference, namespace: string): PluginError {
  const builtIn = WORKLOADS.find((each) => each.kind === kind);
  if (builtIn !== undefined) return notFound(builtIn, { namespace, name });
  return new PluginError(
    `${kind.toLowerCase()} ${quote(name)} not found in namespace ${quote(namespace)}`,
    prose`list the workloads with: ${plugin`workloads -n ${namespace}`}`,
  );
}

async function findTemplate(
  { reader, namespace }: Connection,
  resource: WorkloadResource,
  named: WorkloadReference,
): Promise<WorkloadPod | undefined> {
  const object = await findObject(reader, resource, { namespace, name: named.name });
  if (object === undefined) return undefined;
  const isIntermediate = resource.kind === 'Job' || resource.kind === 'ReplicaSet';
  const { kind, name } = (isIntermediate ? readController(object.metadata) : undefined) ?? named;
  return { pod: toWorkloadObject(object, resource).template, podWorkload: { kind, name } };
}

/**
 * Lists the kinds of the existing workloads. This includes kinds whose objects the user may not read, because the pods
 * name their owners.
 */
async function listKinds({ reader, namespace }: WorkloadPlace): Promise<readonly string[]> {
  const { all } = await readNamespaces(reader, namespace, PODS_AND_OBJECTS);
  return [...new Set(all.flatMap(({ activeWorkloads }) => activeWorkloads).map(({ ref }) => ref.kind))];
}

/**
 * Returns whether the resource type that a user typed, such as `rollouts.argoproj.io`, means `kind`, such as `Rollout`.
 * It accepts the singular and the plural, and ignores letter case and the API group.
 */
function isTypeOf(type: string, kind: string): boolean {
  const singular = kind.toLowerCase();
  const names = [singular, `${singular}s`, `${singular}es`, singular.replace(/y$/, 'ies')];
  return names.includes(withoutGroup(type).toLowerCase());
}

function withoutGroup(type: string): string {
  return type.replace(/\..*/s, '');
}
