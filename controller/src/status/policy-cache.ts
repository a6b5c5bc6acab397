// The controller's cache of policies. For each namespace it also keeps the selection: the policies that apply there without
// being named, as the agents select them.

import {
  isImplicit,
  isTrial,
  managerOf,
  type NamespacePolicies,
  selectPolicies,
  summarizePolicies,
} from '@runtime-enforcer/api/policy/applied-policies';
import { type ImplicitRole, rolesOf, selectedKeys } from '@runtime-enforcer/api/policy/policy-digest';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { mayHaveApplied } from '@runtime-enforcer/api/status/nodes/confirmation';
import type { StatusInput } from '@runtime-enforcer/api/status/merge-status';
import { isFull } from '@runtime-enforcer/api/status/violations/violation-status';
import type { ViolatedPolicy } from '@runtime-enforcer/api/status/workloads/workload-reports';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore, type ObjectStore } from '@runtime-enforcer/kube/object-store';
import { asksToBeImplicit, type KnownPolicy, statusOf, storedPods, toKnownPolicy } from './known-policy.ts';
import type { IndexedPod, PodIndex } from './pods/pod-index.ts';

type PolicyIndex = 'implicit' | 'namespace';

export class PolicyCache {
  readonly store: ObjectStore<KnownPolicy, PolicyIndex> = createObjectStore<KnownPolicy, PolicyIndex>({
    transform: (object) => toKnownPolicy(object, this.store.get(objectKey(object))),
    indexes: {
      namespace: ({ object }) => [object.metadata.namespace ?? ''],
      implicit: ({ object }) => (asksToBeImplicit(object) ? [object.metadata.namespace ?? ''] : []),
    },
  });

  /** By namespace. */
  readonly #selections = new Map<string, NamespacePolicies>();

  /** Call after each change of a policy of the namespace. Returns the keys of the selected policies before and after. */
  select(namespace: string): { readonly previous: readonly string[]; readonly next: readonly string[] } {
    const selection = summarizePolicies(this.#candidatesIn(namespace));
    const previous = selectedKeys(this.#selections.get(namespace) ?? {});
    const next = selectedKeys(selection);
    if (next.length === 0) this.#selections.delete(namespace);
    else this.#selections.set(namespace, selection);
    return { previous, next };
  }

  /** The valid policies of a namespace. */
  policiesIn(namespace: string): WorkloadPolicy[] {
    return this.store.byIndex('namespace', namespace).flatMap(({ policy }) => policy ?? []);
  }

  /** The policies that {@link mayHaveApplied}. Of their status it reads only the pods, so the caller asks the nodes. */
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

  /** The policies of a namespace that ask to apply without being named, whether they are selected or not. */
  implicitKeys(namespace: string): string[] {
    return this.store.byIndex('implicit', namespace).map(({ object }) => objectKey(object));
  }

  rolesOf({ policy }: KnownPolicy): readonly ImplicitRole[] {
    if (policy === undefined || !isImplicit(policy)) return [];
    return rolesOf(policy.metadata.name, this.#selectionWith(policy));
  }

  /** The older policies that apply in the place of this one. */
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

  /** The pods that name the policy, and those with a container to which it applies. */
  podsUsing(pods: PodIndex, key: string, { policy }: KnownPolicy): readonly IndexedPod[] {
    if (policy === undefined || !isImplicit(policy)) return pods.podsOf(key);
    const { namespace, name } = policy.metadata;
    const implicit = this.#selectionWith(policy);
    // Replicas share their traits, so the policies are selected once for all of them.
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

  /** The selection in the namespace of a policy, which can be newer than the cache. */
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
