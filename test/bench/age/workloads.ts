// The Kubernetes objects of the cluster that ages, as the controllers of Kubernetes would create them.
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath, PODS, type Resource } from '@runtime-enforcer/kube/resource-path';
import type { MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { builtInType } from '@runtime-enforcer/api/resources/workload-type';
import { WORKLOAD_CONTAINER } from '../../harness/host-agent/workload.ts';

type OwnerKind = 'Deployment' | 'ReplicaSet' | 'DaemonSet' | 'CronJob' | 'Job';

export interface RunningPod {
  readonly object: KubeObject;
  readonly nodeName: string;
  readonly image: string;
  /** The object that its proposal is for. */
  readonly workload: KubeObject;
}

export function putOwner(
  api: MemoryApi,
  { kind, namespace, name, owner }: { kind: OwnerKind; namespace: string; name: string; owner?: KubeObject },
): KubeObject {
  const matchLabels = { app: (owner?.metadata ?? { name }).name };
  const template = { metadata: { labels: matchLabels } };
  return api.put(objectPath({ resource: builtInType(kind), namespace, name }), {
    metadata: { ownerReferences: owner && [toOwnerReference(owner)] },
    spec:
      kind === 'CronJob' ? { jobTemplate: { spec: { template } } } : { selector: { matchLabels }, template },
  });
}

/** @param pod.owner its controller, which is the workload or belongs to it */
export function putPod(
  api: MemoryApi,
  pod: Omit<RunningPod, 'object'> & { readonly owner: KubeObject; readonly suffix: string },
): RunningPod {
  const { nodeName, image, workload, owner, suffix } = pod;
  const { namespace, name, uid = '' } = owner.metadata;
  const labels: Record<string, string> = { app: workload.metadata.name };
  if (owner.kind === 'ReplicaSet') labels['pod-template-hash'] = name.slice(name.lastIndexOf('-') + 1);
  if (owner.kind === 'DaemonSet') labels['controller-revision-hash'] = '5d59d67564';
  if (owner.kind === 'Job') {
    labels['batch.kubernetes.io/job-name'] = name;
    labels['batch.kubernetes.io/controller-uid'] = uid;
  }
  const object = api.put(objectPath({ resource: PODS, namespace, name: `${name}-${suffix}` }), {
    metadata: { labels, ownerReferences: [toOwnerReference(owner)] },
    spec: { nodeName, containers: [{ name: WORKLOAD_CONTAINER, image }] },
    status: { phase: 'Running' },
  });
  return { object, nodeName, image, workload };
}

export function remove(
  api: MemoryApi,
  resource: Resource,
  { metadata: { namespace, name } }: KubeObject,
): void {
  api.remove(objectPath({ resource, namespace, name }));
}

export function toOwnerReference({ apiVersion, kind, metadata: { name, uid } }: KubeObject): object {
  return { apiVersion, kind, name, uid, controller: true };
}

export function proposalNameOf({ kind, metadata }: KubeObject): string {
  return `${builtInType(kind as OwnerKind).prefix}-${metadata.name}`;
}
