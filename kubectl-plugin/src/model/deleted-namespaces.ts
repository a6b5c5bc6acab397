// Finds the exceptions that `protect --ready-after` added for a namespace that has since been deleted. The cluster
// policy keeps them, and no later run ends them, because it no longer checks the workloads there.
import { isUntilReady } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { describeWorkload } from '@runtime-enforcer/api/resources/workload';
import { type Command, plugin } from '../base/command.ts';

export interface LeftoverExceptions {
  readonly policy: string;
  /**
   * Describes the problem, without a final full stop. The caller must escape unprintable characters before printing.
   */
  readonly message: string;
  /** The command that removes these exceptions. */
  readonly command: Command;
}

/**
 * Returns an item for each deleted namespace for which the cluster policy still has exceptions from `--ready-after`.
 * @param namespaces the names of all existing namespaces
 */
export function findLeftoverExceptions(
  { metadata, spec }: ClusterWorkloadPolicy,
  namespaces: ReadonlySet<string>,
): LeftoverExceptions[] {
  const leftovers: LeftoverExceptions[] = [];
  for (const [namespace, own] of Map.groupBy(
    spec.exceptions.filter(isUntilReady),
    (each) => each.namespace,
  )) {
    if (namespace === undefined || namespaces.has(namespace)) continue;
    const names = new Set(
      own.map(({ workload, image }) => (workload ? describeWorkload(workload) : `the image ${image}`)),
    );
    leftovers.push({
      policy: metadata.name,
      message: `namespace ${namespace} does not exist, and a new one of that name would leave ${[...names].join(', ')} waiting in monitor mode`,
      command: plugin`policy protect cwp/${metadata.name} -n ${namespace}`,
    });
  }
  return leftovers;
}
