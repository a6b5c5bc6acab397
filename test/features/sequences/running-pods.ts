import type { MemoryPod } from '../../harness/memory-cluster/memory-workload.ts';
import { isDeleting } from '../../harness/memory-cluster/workload-objects.ts';
import { APPLICATIONS, SITE_NAMESPACE } from './applications.ts';
import type { World } from './world.ts';

const NAMESPACES = [...new Set(APPLICATIONS.map(({ namespace }) => namespace)), SITE_NAMESPACE];

export interface RunningPod {
  readonly pod: MemoryPod;
  readonly namespace: string;
  /** The name of the pod's Deployment. */
  readonly workload: string;
  /** The names of the pod's containers, without debug containers. */
  readonly containers: readonly string[];
}

/** Lists the running pods of the applications, their neighbour and the site. */
export function listRunningPods({ cluster }: World, namespaces = NAMESPACES): RunningPod[] {
  return namespaces.flatMap((namespace) =>
    cluster
      .pods(namespace)
      .filter(({ isRunning, object }) => isRunning && !isDeleting(object))
      .map((pod) => {
        const { metadata, spec } = pod.object;
        const containers = spec.containers.map(({ name }) => name);
        return { pod, namespace, workload: metadata.labels?.['app'] ?? '', containers };
      }),
  );
}
