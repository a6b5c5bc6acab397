import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, objectPath } from '@runtime-enforcer/kube/resource-path';
import { watch } from '@runtime-enforcer/kube/watch';

const SILENCE_MS = 120_000;

/**
 * Runs `work`, and returns each version of a WorkloadPolicy that the API server has stored meanwhile, from the one before
 * the work to the one after it. An agent may load any of them, even if the next write follows at once.
 */
export async function watchStoredVersions(
  client: ApiClient,
  { namespace, name }: { readonly namespace: string; readonly name: string },
  work: () => Promise<unknown>,
): Promise<KubeObject[]> {
  const path = objectPath({ resource: WORKLOAD_POLICIES, namespace, name });
  const first = (await client.request({ path })) as KubeObject;
  await work();
  const last = (await client.request({ path })) as KubeObject;
  const versions = [first];
  if (last.metadata.resourceVersion === first.metadata.resourceVersion) return versions;
  // A watch that starts at an earlier resource version replays all changes since then.
  const events = watch(client, {
    path: collectionPath(WORKLOAD_POLICIES, namespace),
    query: { fieldSelector: `metadata.name=${name}`, resourceVersion: first.metadata.resourceVersion },
    signal: new AbortController().signal,
    silenceMs: SILENCE_MS,
  });
  for await (const { object } of events) {
    if (object.metadata.resourceVersion === last.metadata.resourceVersion) return [...versions, last];
    versions.push(object);
  }
  throw new Error(`the watch of the policy ${name} ended before its last version`);
}
