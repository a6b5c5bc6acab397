// Builds the general notes in the preview of `protect`, about the pods that a policy for all pods reaches.
import { managerOf, selectAmong } from '@runtime-enforcer/api/policy/applied-policies';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { PodWorkload } from '@runtime-enforcer/api/resources/workload';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import { AFTER_ALL_ENDS, resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { labelsOf, type Pod } from '../../base/kube-types.ts';
import { type VolumeMount, volumeMounts } from '../../model/pod-volumes.ts';
import type { Note } from '../../base/terminal.ts';
import { isChrootIntoHost } from '../../model/spec-starts.ts';
import type { Namespace } from '../../model/namespace.ts';

/** A policy as it will be after a change, with the workloads of its namespace. */
export interface PreviewTarget {
  /** The namespace before the change. */
  readonly namespace: Namespace;
  /** The policy after the change. If it has a status, that status is from before the change. */
  readonly policy: WorkloadPolicy;
}

/** Returns the policies of a namespace as they will be after the change. */
function listPoliciesAfter({ namespace, policy }: PreviewTarget): WorkloadPolicy[] {
  return [...namespace.policies.filter(({ metadata }) => metadata.name !== policy.metadata.name), policy];
}

/**
 * Yields the general notes about applying a policy to the pods of these namespaces: about kube-system, Runtime
 * Enforcer's own pods, pods that chroot into the node, and read-only volumes that another container can write.
 */
export function* previewReach(targets: readonly PreviewTarget[]): Generator<Note> {
  const shared = new Set<string>();
  const inHost = new Set<string>();
  for (const target of targets) {
    const { name: namespace, agents, activeWorkloads } = target.namespace;
    if (namespace === 'kube-system') {
      yield {
        warning:
          'kube-system runs the network and storage of the cluster, and many of its pods run files of the host, which protect mode denies. Keep this namespace in monitor mode until every node has restarted once.',
      };
    }
    if (agents.productNamespaces?.has(namespace) === true && managerOf(target.policy) === undefined)
      yield `Runtime Enforcer's own pods in ${namespace} are exempt: the policy applies only to the other pods.`;
    const policies = listPoliciesAfter(target);
    for (const { title, specs } of activeWorkloads.filter(({ isExempt }) => !isExempt)) {
      for (const pod of specs) {
        if (isChrootIntoHost(pod.spec)) inHost.add(title);
        for (const volume of findSharedVolumes(pod, target.namespace.refOfPod(pod), target.policy, policies))
          shared.add(`${title} (volume ${volume})`);
      }
    }
  }
  if (inHost.size > 0)
    yield {
      warning:
        'some workloads mount the root directory or the /proc of the node and run chroot, as node upgraders do. Protect mode denies the programs of the node, because they are ' +
        `not from an image. Leave the namespaces of these workloads out, or keep the workloads in monitor mode with "policy monitor": ${[...inHost].join(', ')}`,
    };
  if (shared.size > 0)
    yield {
      warning: `the policy allows the files on read-only volumes, but another container of the same pod can write to such a volume. Whatever that container writes there can be run in: ${[...shared].join(', ')}`,
    };
}

/**
 * Returns the pod's volumes from which `policy` lets one container run programs, while another container can write
 * them.
 */
function findSharedVolumes(
  pod: Pod,
  workload: PodWorkload,
  policy: WorkloadPolicy,
  policies: readonly WorkloadPolicy[],
): string[] {
  const labels = labelsOf(pod);
  const images = new Map(imagesOf(pod));
  const isTrusted = ({ container }: VolumeMount): boolean => {
    const subject = { container, workload, image: images.get(container) };
    return (
      resolveRules(policy.spec, subject, AFTER_ALL_ENDS).executables?.readOnlyVolumes === 'Allow' &&
      selectAmong({ container, labels }, policies).applied.some((each) => each.policy === policy)
    );
  };
  return volumeMounts(pod.spec)
    .filter((mount) => mount.isReadOnly && mount.hasOtherWriter && isTrusted(mount))
    .map(({ volume }) => volume);
}
