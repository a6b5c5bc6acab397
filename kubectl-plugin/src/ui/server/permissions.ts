import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { type Access, hasAccess } from '../../cluster/access-reviews.ts';
import { CLUSTER_POLICIES, POLICIES, PROPOSALS } from '../../cluster/objects.ts';
import { parseWorkload, WORKLOADS } from '../../cluster/workloads.ts';
import type { Action, Permission } from './actions.ts';

/** Asks the API server whether the user has the permissions for a change that the page offers, such as a promotion. */
export async function reviewPermission(client: ApiClient, action: Action): Promise<Permission> {
  const isPause = action.kind === 'closeOpening' || action.kind === 'pause';
  if (
    isPause &&
    (await hasAccess(client, { verb: 'pause', resource: POLICIES, namespace: action.namespace }))
  )
    return {};
  for (const { verb, resource, name, ...write } of writesOf(action)) {
    const namespace =
      resource === CLUSTER_POLICIES || !('namespace' in action) ? write.namespace : action.namespace;
    if (!(await hasAccess(client, { verb, resource, namespace, name })))
      return {
        denial: `You may not ${verb} ${resource.plural}${namespace ? ` in namespace ${namespace}` : ''}.`,
      };
  }
  return {};
}

/** Returns the writes of an action. A write needs a `namespace` only if the action has no such field of its own. */
function writesOf(action: Action): readonly Access[] {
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
      const writes: Access[] = resource ? [{ verb: 'patch', resource, ...first }] : [];
      if (action.deniesShells)
        writes.push({ verb: 'create', resource: POLICIES, namespace: first.namespace });
      return writes;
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
    case 'pause':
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
