import type { V1APIGroup, V1APIGroupList, V1APIResourceList } from '@kubernetes/client-node';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { listOf, textOf, type Unchecked, unchecked } from '../base/kube-types.ts';
import { UsageError } from '../base/plugin-error.ts';
import { POD_TEMPLATE, type WorkloadResource } from './workloads.ts';

/**
 * Looks up a custom resource type through API discovery. The `kind` of the result includes the API group, as in
 * `Rollout.argoproj.io`. Returns undefined if no namespaced resource has that name.
 * @param type a resource name with or without its API group, such as `rollout`, `ro` or `rollouts.argoproj.io`
 * @throws UsageError if several API groups have a resource of that name
 */
export async function findCustomWorkload(
  client: ApiClient,
  type: string,
): Promise<WorkloadResource | undefined> {
  const [name = '', ...domain] = type.toLowerCase().split('.');
  const discovery = unchecked<V1APIGroupList>(await client.request({ path: '/apis' }));
  const groups = listOf(discovery.groups).filter((each) =>
    domain.length === 0 ? textOf(each.name).includes('.') : each.name === domain.join('.'),
  );
  const results = await Promise.all(groups.map(async (group) => await findInGroup(client, group, name)));
  const found = results.filter((each) => each !== undefined);
  if (found.length > 1) {
    const names = found.map(({ plural, group }) => `${plural}.${group}`);
    throw new UsageError(`workload type ${name} is ambiguous; use one of ${names.join(', ')}`);
  }
  return found[0];
}

/**
 * Finds the namespaced resource called `name` in one API group. The group's versions are tried in their order of
 * preference, because they need not all serve the same resources.
 */
async function findInGroup(
  client: ApiClient,
  apiGroup: Unchecked<V1APIGroup>,
  name: string,
): Promise<WorkloadResource | undefined> {
  const group = textOf(apiGroup.name);
  for (const version of listOf(apiGroup.versions).map((each) => textOf(each.version))) {
    const served = await client.request({ path: `/apis/${group}/${version}` }).catch((error: unknown) => {
      // An aggregated API can be unavailable. Its error is ignored, so that the other groups are still searched.
      if (!(error instanceof ApiError)) throw error;
    });
    for (const resource of listOf(unchecked<V1APIResourceList>(served).resources)) {
      const plural = textOf(resource.name);
      const singular = textOf(resource.kind).toLowerCase();
      if (plural.includes('/') || resource.namespaced !== true) continue;
      if (![plural, singular, ...listOf(resource.shortNames)].includes(name)) continue;
      const kind = `${textOf(resource.kind)}.${group}`;
      return { group, version, plural, singular, short: name, kind, template: POD_TEMPLATE };
    }
  }
  return undefined;
}
