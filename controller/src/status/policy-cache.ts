// The cache of WorkloadPolicies from which the leader computes statuses. Some policies apply to pods whose label does
// not name them, through `binding.namespaceDefault` or `binding.allPods`. The cache remembers which of those are in
// effect in each namespace, and calls that the "selection". For example, if several policies set `namespaceDefault`,
// only the oldest is in effect. The agents select in the same way.

import {
  isImplicit,
  isTrial,
  managerOf,
  type NamespacePolicies,
  selectPolicies,
  summarizePolicies,
} from '@runtime-enforcer/api/policy/applied-policies';
import { type ImplicitRole, rolesOf, selectedKeys } from '@runtime-enforcer/api/policy/policy-digest';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { mayHaveApplied } from '@runtime-enforcer/api/status/nodes/confirmation';
import type { StatusInput } from './merging/merge-status.ts';
import { isFull } from '@runtime-enforcer/api/status/violations/violation-status';
import type { ViolatedPolicy } from './pods/workload-reports.ts';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import {
  asksToBeImplicit,
  type KnownPolicy,
  readAhead,
  statusOf,
  storedPods,
  toKnownPolicy,
} from './known-policy.ts';
import type { IndexedPod, PodIndex } from './pods/pod-index.ts';
import type { View, Watches } from '../watches.ts';

type PolicyIndex = 'implicit' | 'namespace';

export class PolicyCache {
  readonly store: View<KnownPolicy, PolicyIndex>;
  /** For each namespace, the policies that are in effect through `binding.namespaceDefault` or `binding.allPods`. */
  readonly #selections = new Map<string, NamespacePolicies>();

  constructor(watches: Watches) {
    this.store = watches.view<KnownPolicy, PolicyIndex>({
      resource: WORKLOAD_POLICIES,
      transform: toKnownPolicy,
      beforeStore: readAhead,
      indexes: {
        namespace: ({ object }) => [object.metadata.namespace ?? ''],
        implicit: ({ object }) => (asksToBeImplicit(object) ? [object.metadata.namespace ?? ''] : []),
      },
    });
  }

  /**
   * Works out again which policies of a namespace apply to pods that do not name them. Call it after each change of a
   * policy in the namespace. Returns the `namespace/name` of those policies before and after the change.
   */
  select(namespace: string): { readonly previous: readonly string[]; readonly next: readonly string[] } {
    const selection = summarizePolicies(this.#candidatesIn(namespace));
    const previous = selectedKeys(this.#selections.get(namespace) ?? {});
    const next = selectedKeys(selection);
    if (next.length === 0) this.#selections.delete(namespace);
    else this.#selections.set(namespace, selection);
    return { previous, next };
  }

  /** Returns the policies of a namespace whose spec is valid. */
  policiesIn(namespace: string): WorkloadPolicy[] {
    return this.store.byIndex('namespace', namespace).flatMap(({ policy }) => policy ?? []);
  }

  /**
   * Returns the policies of a namespace from which an edit may have removed `binding.allPods`. A node that has not
   * loaded the edit still applies such a policy to all pods. The caller must check whether that is the case on a given
   * node.
   */
  formerIn(namespace: string): WorkloadPolicy[] {
    return this.store.byIndex('namespace', namespace).flatMap(({ policy, object }) => {
      const status = statusOf({ ...object, status: { pods: storedPods(object) } });
      return policy !== undefined && mayHaveApplied({ ...policy, status }) ? [policy] : [];
    });
  }

  violatedIn(namespace: string): ViolatedPolicy[] {
    return this.store.byIndex('namespace', namespace).map(({ object }) => {
      const { name, uid = '' } = object.metadata;
      const status = statusOf(object);
      return { name, uid, violations: status.violations, isFull: isFull(status) };
    });
  }

  /**
   * Returns the `namespace/name` of each policy of the namespace that has `binding.namespaceDefault` or
   * `binding.allPods`, even if an older policy applies in its place.
   */
  implicitKeys(namespace: string): string[] {
    return this.store.byIndex('implicit', namespace).map(({ object }) => objectKey(object));
  }

  rolesOf({ policy }: KnownPolicy): readonly ImplicitRole[] {
    if (policy === undefined || !isImplicit(policy)) return [];
    return rolesOf(policy.metadata.name, this.#selectionWith(policy));
  }

  /**
   * If several policies of a namespace set `binding.namespaceDefault` or `binding.allPods`, only the oldest takes
   * effect. For `allPods`, the cluster policy's copy, its trial and the namespace's own policies are three separate
   * groups, and the oldest of each takes effect. For each of the two fields, this returns the name of the policy that
   * takes effect instead of the given one, if any.
   */
  supersedersOf({ policy }: KnownPolicy): Pick<StatusInput, 'supersededBy' | 'allPodsSupersededBy'> {
    if (policy === undefined || !isImplicit(policy)) return {};
    const { namespaceDefault, namespaceWide, clusterWide, clusterTrial } = this.#selectionWith(policy);
    const managed = isTrial(policy) ? clusterTrial : clusterWide;
    const nameOfOther = (other: WorkloadPolicy | undefined): string | undefined =>
      other?.metadata.name === policy.metadata.name ? undefined : other?.metadata.name;
    return {
      supersededBy: nameOfOther(namespaceDefault),
      allPodsSupersededBy: nameOfOther(managerOf(policy) === undefined ? namespaceWide : managed),
    };
  }

  /** Returns the unfinished pods that name the policy in their label, or that have a container to which it applies. */
  podsUsing(pods: PodIndex, key: string, { policy }: KnownPolicy): readonly IndexedPod[] {
    if (policy === undefined || !isImplicit(policy)) return pods.podsOf(key);
    const { namespace, name } = policy.metadata;
    const implicit = this.#selectionWith(policy);
    // The replicas of a workload normally share one `traits` object, so the policies need to be selected only once for
    // them.
    const groups = Map.groupBy(pods.podsIn(namespace), ({ traits }) => traits);
    return Array.from(groups).flatMap(([{ labels, isProductPod, containers }, replicas]) => {
      const namedKey = replicas[0]?.policy ?? '';
      const named = this.store.get(namedKey)?.policy;
      const appliesTo = (container: string): boolean => {
        const { applied } = selectPolicies({ container, labels, isProductPod }, named, implicit);
        return applied.some((each) => each.policy.metadata.name === name);
      };
      return namedKey === key || containers.active.some(appliesTo) ? replicas : [];
    });
  }

  /**
   * Returns the policies that are in effect in the namespace of `policy` through `binding.namespaceDefault` or
   * `binding.allPods`. The given `policy` is used instead of its cached version, because it can be newer if it was read
   * again after a write conflict.
   */
  #selectionWith(policy: WorkloadPolicy): NamespacePolicies {
    const { namespace, name } = policy.metadata;
    const isCached = this.store.get(toPolicyKey(policy.metadata))?.policy === policy;
    if (isCached) return this.#selections.get(namespace) ?? {};
    const others = this.#candidatesIn(namespace).filter(({ metadata }) => metadata.name !== name);
    return summarizePolicies([...others, policy]);
  }

  #candidatesIn(namespace: string): WorkloadPolicy[] {
    return this.store.byIndex('implicit', namespace).flatMap(({ policy }) => policy ?? []);
  }
}
