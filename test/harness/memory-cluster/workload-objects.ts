// The pods and workloads of a cluster in memory, as far as its kubelets and its controllers read them.

import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, objectPath, PODS, type Resource } from '@runtime-enforcer/kube/resource-path';
import type { MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';

export const DEPLOYMENTS: Resource = { group: 'apps', version: 'v1', plural: 'deployments' };
export const REPLICA_SETS: Resource = { group: 'apps', version: 'v1', plural: 'replicasets' };
export const CLAIMS: Resource = { group: '', version: 'v1', plural: 'persistentvolumeclaims' };
export const WORKLOAD_RESOURCES = {
  Deployment: DEPLOYMENTS,
  StatefulSet: { group: 'apps', version: 'v1', plural: 'statefulsets' },
  DaemonSet: { group: 'apps', version: 'v1', plural: 'daemonsets' },
  CronJob: { group: 'batch', version: 'v1', plural: 'cronjobs' },
  Job: { group: 'batch', version: 'v1', plural: 'jobs' },
  Pod: PODS,
} as const satisfies Record<string, Resource>;

export type WorkloadKind = keyof typeof WORKLOAD_RESOURCES;

/** The first program of a container whose spec has no command. */
export const SERVER = '/app/server';

/** With the value `true` in a pod template, each pod gets {@link MESH_SIDECAR}, which the template lacks. */
export const MESH_LABEL = 'sidecar.istio.io/inject';
export const MESH_SIDECAR: ContainerSpec = { name: 'istio-proxy', image: 'istio/proxyv2:1' };

export interface ContainerSpec {
  readonly name: string;
  readonly image: string;
  readonly command?: readonly string[];
  /** The runtime passes them to the agent. */
  readonly env?: readonly { readonly name: string; readonly value?: string }[];
  readonly [field: string]: unknown;
}

export interface PodSpec {
  readonly nodeName?: string;
  readonly nodeSelector?: Readonly<Record<string, string>>;
  /** Nothing sets their conditions, so a pod with one runs and never becomes ready. */
  readonly readinessGates?: readonly object[];
  readonly volumes?: readonly object[];
  readonly containers: readonly ContainerSpec[];
  readonly ephemeralContainers?: readonly ContainerSpec[];
}

export interface PodObject extends KubeObject {
  readonly spec: PodSpec;
  readonly status?: {
    readonly phase?: string;
    readonly conditions?: readonly { readonly type: string; readonly status: string }[];
    readonly containerStatuses?: readonly unknown[];
    readonly ephemeralContainerStatuses?: readonly unknown[];
  };
}

export interface DeploymentObject extends KubeObject {
  readonly spec: {
    readonly replicas: number;
    readonly template: { readonly metadata: Pick<KubeObject['metadata'], 'labels'>; readonly spec: PodSpec };
  };
}

export function listPods(api: MemoryApi, namespace?: string): readonly PodObject[] {
  return api.list(collectionPath(PODS, namespace)) as readonly PodObject[];
}

export function pathOf(resource: Resource, { metadata: { namespace, name } }: KubeObject): string {
  return objectPath({ resource, namespace, name });
}

export function isReady(object: KubeObject | undefined): boolean {
  const { conditions = [] } = (object as PodObject | undefined)?.status ?? {};
  return conditions.some(({ type, status }) => type === 'Ready' && status === 'True');
}

export function isDeleting({ metadata }: KubeObject): boolean {
  return metadata['deletionTimestamp'] !== undefined;
}

export function hasFinished({ status }: PodObject): boolean {
  return status?.phase === 'Succeeded' || status?.phase === 'Failed';
}

export function ownerUidOf({ metadata }: KubeObject): string | undefined {
  const references = (metadata['ownerReferences'] ?? []) as readonly { readonly uid: string }[];
  return references[0]?.uid;
}

export function toOwnerReference({ apiVersion, kind, metadata: { name, uid } }: KubeObject) {
  return { apiVersion, kind, name, uid, controller: true, blockOwnerDeletion: true };
}
