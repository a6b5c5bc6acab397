import type { V1SelfSubjectAccessReview } from '@kubernetes/client-node';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { Resource } from '@runtime-enforcer/kube/resource-path';
import { CLUSTER_POLICIES, POLICIES, PROPOSALS } from '../../cluster/objects.ts';
import { parseWorkload, WORKLOADS } from '../../cluster/workloads.ts';
import { unchecked } from '../../base/kube-types.ts';
import type { Action, Permission } from './actions.ts';

interface Write {
  readonly verb: 'create' | 'update' | 'patch' | 'delete';
  readonly resource: Resource;
  readonly name?: string;
  /**
   * The namespace of the object that is written. It is needed only if the requested change (the `Action`) has no field
   * `namespace` of its own.
   */
  readonly namespace?: string;
}

/** Asks the API server whether the user has the permissions for a change that the page offers, such as a promotion. */
export async function reviewPermission(client: ApiClient, action: Action): Promise<Permission> {
  for (const { verb, resource, name, ...write } of writesOf(action)) {
    const namespace =
      resource === CLUSTER_POLICIES || !('namespace' in action) ? write.namespace : action.namespace;
    const resourceAttributes = { verb, group: resource.group, resource: resource.plural, namespace, name };
    const review = await client.request({
      method: 'POST',
      path: '/apis/authorization.k8s.io/v1/selfsubjectaccessreviews',
      body: { spec: { resourceAttributes } },
    });
    if (unchecked<V1SelfSubjectAccessReview>(review).status?.allowed !== true)
      return {
        denial: `You may not ${verb} ${resource.plural}${namespace ? ` in namespace ${namespace}` : ''}.`,
      };
  }
  return {};
}

function writesOf(action: Action): readonly Write[] {
  switch (action.kind) {
    case 'editProposal':
      return [{ verb: 'update', resource: PROPOSALS, name: action.name }];
    case 'promote':
      // The controller creates the policy, but admission accepts the promote label on a proposal only from users who
      // may create policies.
      return [
        { verb: 'update', resource: PROPOSALS, name: action.name },
        { verb: 'create', resource: POLICIES },
      ];
    case 'allow':
      return action.policies.map(({ name, isManaged }) =>
        isManaged
          ? { verb: 'update', resource: CLUSTER_POLICIES }
          : { verb: 'update', resource: POLICIES, name },
      );
    case 'acknowledge':
      return action.policies.map((place) => ({ verb: 'update', resource: POLICIES, ...place }));
    case 'protectWorkloads': {
      // The user may have selected many workloads, so check the permission only for the first workload. A missing
      // permission for another workload shows only when the change is previewed or applied.
      const [first] = action.workloads;
      if (first === undefined) return [];
      if (action.mode === 'protect')
        return [{ verb: 'update', resource: POLICIES, namespace: first.namespace }];
      const resource = WORKLOADS.find(({ kind }) => kind === first.kind);
      return resource ? [{ verb: 'patch', resource, ...first }] : [];
    }
    case 'removeEntry':
    case 'setMode':
      return [{ verb: 'update', resource: POLICIES, name: action.name }];
    case 'withdrawException':
      return [
        {
          verb: 'update',
          resource: action.namespace === undefined ? CLUSTER_POLICIES : POLICIES,
          name: action.name,
        },
      ];
    case 'closeOpening':
      return [{ verb: 'update', resource: action.isManaged ? CLUSTER_POLICIES : POLICIES }];
    case 'bind':
      return [{ verb: 'patch', ...parseWorkload(action.workload) }];
    case 'protectNamespace':
      return [{ verb: 'create', resource: POLICIES }];
    case 'protectCluster':
      return [{ verb: action.name === undefined ? 'create' : 'update', resource: CLUSTER_POLICIES }];
    case 'adoptTrial':
    case 'endClusterPause':
      return [{ verb: 'update', resource: CLUSTER_POLICIES }];
    case 'unprotectNamespace':
      return [
        { verb: 'update', resource: POLICIES },
        { verb: 'delete', resource: POLICIES },
      ];
  }
}
