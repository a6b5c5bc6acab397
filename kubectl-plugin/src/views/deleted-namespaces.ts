// A cluster policy keeps its exceptions when their namespace is deleted. No verdict covers them any more.
import { isWaiting } from '@runtime-enforcer/api/policy/exceptions/waiting';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { describeWorkload } from '@runtime-enforcer/api/resources/workload';
import { pluginPrefix } from '../base/programs.ts';

export interface LeftoverWaiting {
  readonly policy: string;
  /** A clause. Not escaped. */
  readonly message: string;
  /** Removes the waiting. */
  readonly command: string;
}

/** One entry for each missing namespace in which something waits. @param namespaces all that exist */
export function findLeftoverWaiting(
  { metadata, spec }: ClusterWorkloadPolicy,
  namespaces: ReadonlySet<string>,
): LeftoverWaiting[] {
  const leftovers: LeftoverWaiting[] = [];
  for (const [namespace, own] of Map.groupBy(spec.exceptions.filter(isWaiting), (each) => each.namespace)) {
    if (namespace === undefined || namespaces.has(namespace)) continue;
    const names = new Set(
      own.map(({ workload, image }) => (workload ? describeWorkload(workload) : `the image ${image}`)),
    );
    leftovers.push({
      policy: metadata.name,
      message: `namespace ${namespace} does not exist, and a new one of that name would leave ${[...names].join(', ')} waiting in monitor mode`,
      command: `${pluginPrefix()} policy protect cwp/${metadata.name} -n ${namespace}`,
    });
  }
  return leftovers;
}
