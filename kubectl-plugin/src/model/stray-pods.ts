// Finds stray pods, which count as part of a workload although its selector misses them. A controller releases a pod
// whose labels stop matching, so only two kinds of stray pods last:
// - An application has created the pod, and has made the workload its controller. Flink does that with its task
//   managers, and a Spark driver with its executors.
// - A Deployment was deleted with `--cascade=orphan`, and created again with another selector. The pods of its old
//   ReplicaSets still count as pods of the Deployment.
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { readController, TEMPLATE_HASH_LABEL } from '@runtime-enforcer/api/resources/pod-workload';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { recordOf } from '../base/kube-types.ts';
import { toWorkloadKey } from './workload.ts';

/** Leaves out the pods that Kubernetes has created for a Deployment, an Argo Rollout, a StatefulSet, a DaemonSet or a Job. */
const NOT_FROM_TEMPLATE = [
  `!${TEMPLATE_HASH_LABEL}`,
  '!rollouts-pod-template-hash',
  '!controller-revision-hash',
  '!job-name',
];
/** Kubernetes shortens the prefix of a generated name to this length, and then adds five random characters. */
const MAX_PREFIX_CHARACTERS = 58;

interface Search {
  readonly client: ApiClient;
  readonly path: string;
  readonly workloads: readonly WorkloadReference[];
  /** The requirements that a pod's labels must meet if the pod is to have a policy that other pods lack. */
  readonly required: readonly string[];
}

/**
 * Returns the names of the stray pods that may have other policies than the rest of their workload, and possibly of
 * some further pods. It reads no whole pod. Returns undefined if the server cannot list only the names of pods.
 * @param policies all policies of the namespace
 */
export async function findStrayPodNames(
  client: ApiClient,
  namespace: string,
  workloads: readonly WorkloadReference[],
  policies: readonly WorkloadPolicy[],
): Promise<string[] | undefined> {
  const selective = policies.filter(({ spec }) => !(spec.binding.allPods === true && spec.defaultRules));
  if (selective.length === 0) return [];
  const required = selective.some(isImplicit) ? [] : [POLICY_LABEL];
  const search = { client, path: collectionPath(PODS, namespace), workloads, required };
  const [controlled, ofDeployments] = await Promise.all([findControlled(search), findOfDeployments(search)]);
  return ofDeployments && [...controlled, ...ofDeployments];
}

async function findControlled({ client, path, workloads, required }: Search): Promise<string[]> {
  const keys = new Set(workloads.map(toWorkloadKey));
  const { objects } = await listAllPages(client, {
    path,
    query: { labelSelector: [...NOT_FROM_TEMPLATE, ...required].join(',') },
    as: 'PartialObjectMetadataList',
    skipsManagedFields: true,
  });
  return objects.flatMap(({ metadata }) => {
    const controller = readController(metadata);
    return controller && keys.has(toWorkloadKey(controller)) ? metadata.name : [];
  });
}

/** Finds the pods that are named `DEPLOYMENT-HASH-SUFFIX`. A table has about 150 bytes for a pod, and its metadata 5 KB. */
async function findOfDeployments({
  client,
  path,
  workloads,
  required,
}: Search): Promise<string[] | undefined> {
  const prefixes = workloads
    .filter(({ kind }) => kind === 'Deployment')
    .map(({ name }) => `${name}-`.slice(0, MAX_PREFIX_CHARACTERS));
  if (prefixes.length === 0) return [];
  const query = { labelSelector: [TEMPLATE_HASH_LABEL, ...required].join(','), includeObject: 'None' };
  const { kind, rows } = recordOf(await client.request({ path, query, as: 'Table' }));
  if (kind !== 'Table') return undefined;
  const names = ((rows ?? []) as readonly { readonly cells: readonly unknown[] }[]).map(({ cells }) =>
    String(cells[0]),
  );
  return names.filter((name) =>
    prefixes.some((prefix) => name.startsWith(prefix) && name.slice(prefix.length).split('-').length <= 2),
  );
}
