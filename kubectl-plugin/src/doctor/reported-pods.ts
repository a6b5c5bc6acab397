// Any pod can read an agent's metrics, so they identify a pod only by its UID. This file finds the names of those pods,
// with the permissions of the plugin's user.
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { mapInParallel } from '@runtime-enforcer/api/base/parallel';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import type { Pod } from '../base/kube-types.ts';
import { nodeOf } from '../cluster/components.ts';
import { PODS } from '../cluster/objects.ts';
import type { ClusterFacts } from './facts.ts';

const UID_LABEL = 'pod_uid';
/** The annotation in which the mirror pod of a static pod has the UID that the node uses for the pod. */
const STATIC_UID = 'kubernetes.io/config.hash';
const PARALLEL_NODES = 8;

interface PodName {
  readonly namespace: string;
  readonly name: string;
}

/** Returns the names of the pods by UID, for the nodes whose agent has a pod's UID in its metrics. */
export async function listReportedPods(
  client: ApiClient,
  agents: readonly Pod[],
  metrics: ClusterFacts['agentMetrics'],
): Promise<ReadonlyMap<string, PodName>> {
  const reporting = agents.filter((agent) => {
    const text = metrics.get(objectKey(agent));
    return text?.ok === true && text.value.includes(`${UID_LABEL}="`);
  });
  const lists = await mapInParallel([...new Set(reporting.map(nodeOf))], PARALLEL_NODES, (nodeName) =>
    listAllPages(
      client,
      { path: collectionPath(PODS), query: { fieldSelector: `spec.nodeName=${nodeName}` } },
      ({ metadata: { uid = '', namespace = '', name, annotations } }) => ({
        uid,
        staticUid: annotations?.[STATIC_UID],
        pod: { namespace, name },
      }),
    ),
  );
  const listed = lists.flatMap(({ objects }) => objects);
  // A tenant can write the annotation, so it must not replace the name of the pod that really has that UID.
  return new Map([
    ...listed.map(({ uid, staticUid = uid, pod }) => [staticUid, pod] as const),
    ...listed.map(({ uid, pod }) => [uid, pod] as const),
  ]);
}

/**
 * Returns the pod that the labels of a metric identify, and a `title` such as `shop/web-0`. The pod is undefined if it
 * was deleted or could not be read.
 */
export function findReportedPod(
  labels: ReadonlyMap<string, string>,
  { reportedPods }: Pick<ClusterFacts, 'reportedPods'>,
): { readonly pod: PodName | undefined; readonly title: string } {
  const uid = labels.get(UID_LABEL) ?? '';
  const pod = reportedPods?.get(uid);
  return {
    pod,
    title: pod === undefined ? `(pod with the UID ${uid})` : `${pod.namespace}/${pod.name}`,
  };
}
