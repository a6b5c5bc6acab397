import { readController } from '@runtime-enforcer/api/resources/pod-workload';
import type { MemoryPod } from '../../harness/memory-cluster/memory-workload.ts';
import { isDeleting } from '../../harness/memory-cluster/workload-objects.ts';
import { APPLICATIONS, SITE_NAMESPACE } from './applications.ts';
import type { World } from './world.ts';

const NAMESPACES = [...new Set(APPLICATIONS.map(({ namespace }) => namespace)), SITE_NAMESPACE];

export interface RunningPod {
  readonly pod: MemoryPod;
  readonly namespace: string;
  /** The name of the pod's workload. */
  readonly workload: string;
  readonly kind: 'Deployment' | 'CronJob' | 'Job';
  /** The names of the pod's containers, without debug containers. */
  readonly containers: readonly string[];
}

/** Lists the running pods of the applications, their neighbour, and the workloads in the site's namespace. */
export function listRunningPods({ cluster }: World, namespaces = NAMESPACES): RunningPod[] {
  return namespaces.flatMap((namespace) =>
    cluster
      .pods(namespace)
      .filter(({ isRunning, object }) => isRunning && !isDeleting(object))
      .map((pod) => {
        const { metadata, spec } = pod.object;
        const containers = spec.containers.map(({ name }) => name);
        const workload = metadata.labels?.['app'] ?? '';
        return { pod, namespace, workload, kind: kindOf(pod, workload), containers };
      }),
  );
}

function kindOf({ object }: MemoryPod, workload: string): RunningPod['kind'] {
  const owner = readController(object.metadata);
  if (owner?.kind !== 'Job') return 'Deployment';
  return owner.name === workload ? 'Job' : 'CronJob';
}
