import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { isAutoBound } from '@runtime-enforcer/api/policy/binding';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject, type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { readObject } from '@runtime-enforcer/kube/read-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { validPolicies, viewClusterPolicies } from '../cluster-policies/known-cluster-policies.ts';
import { asksToBeImplicit, parseAhead, readPolicy, specOf, toPolicy } from '../status/known-policy.ts';
import type { Watches } from '../watches.ts';

/** The number of specs that are cached as text. It is limited because tenants choose how many policies exist. */
const MAX_CACHED_SPECS = 2_000;
/** The size up to which a spec is cached as text. A learned policy with 100 programs is smaller. */
const MAX_CACHED_CHARACTERS = 4_096;

/**
 * The cache of policies that the webhooks use on every replica of the controller. It knows the names of all policies.
 * It keeps the parsed rules only of cluster policies, and of policies that have `binding.namespaceDefault` or
 * `binding.allPods`. It also keeps the small specs of the most recently changed policies, as text.
 */
export interface KnownPolicies {
  /** Resolves when the WorkloadPolicies are cached. It does not wait for cluster policies, whose CRD may be missing. */
  readonly synced: Promise<void>;
  /** Returns the valid policies of a namespace that have `binding.namespaceDefault` or `binding.allPods`. */
  readonly implicitIn: (namespace: string) => readonly WorkloadPolicy[];
  /**
   * Returns the name of the policy that binds this workload automatically through `binding.autoBind`, if there is one.
   */
  readonly autoBinderOf: (
    namespace: string,
    workload: Parameters<typeof isAutoBound>[1],
  ) => string | undefined;
  readonly managedPolicyOf: (namespace: string) => string | undefined;
  readonly clusterPolicies: () => readonly ClusterWorkloadPolicy[];
  /**
   * Returns whether a policy exists. If the cache lacks it, the API server is asked, because the policy may be new.
   * @throws ApiError or ConnectionError
   */
  readonly exists: (namespace: string, name: string, signal: AbortSignal) => Promise<boolean>;
  /**
   * Reads a policy from the API server. Returns undefined if the policy is missing or invalid.
   * @throws ApiError or ConnectionError
   */
  readonly read: (
    namespace: string,
    name: string,
    signal: AbortSignal,
  ) => Promise<WorkloadPolicy | undefined>;
  /** Like {@link read}, but answers from the cache if it can, and so can miss an edit of a moment ago. */
  readonly readCached: KnownPolicies['read'];
}

interface CachedPolicy {
  readonly implicit: WorkloadPolicy | undefined;
  readonly autoBinder: WorkloadPolicy | undefined;
}

/**
 * Returns the mode and the binding of a policy that has `binding.autoBind`. Returns undefined for any other policy, and
 * if these two fields are invalid.
 */
function toAutoBinder(object: KubeObject): WorkloadPolicy | undefined {
  const { mode, binding } = isJsonObject(object['spec']) ? object['spec'] : {};
  const asks = isJsonObject(binding) && binding['autoBind'] === true;
  return asks ? toPolicy({ ...object, spec: { mode, binding } }) : undefined;
}

export function createKnownPolicies(client: ApiClient, watches: Watches): KnownPolicies {
  /** The results of `specOf` as JSON, by the policy's key. An entry can outlive its policy. */
  const specs = new Map<string, string>();
  const store = watches.view<CachedPolicy, 'implicit' | 'autoBinder'>({
    resource: WORKLOAD_POLICIES,
    transform(object) {
      const json = JSON.stringify(specOf(object));
      if (json.length > MAX_CACHED_CHARACTERS) specs.delete(objectKey(object));
      else setNewest(specs, objectKey(object), json, MAX_CACHED_SPECS);
      return {
        implicit: asksToBeImplicit(object) ? toPolicy(object) : undefined,
        autoBinder: toAutoBinder(object),
      };
    },
    indexes: {
      implicit: ({ implicit }) => (implicit ? [implicit.metadata.namespace] : []),
      autoBinder: ({ autoBinder }) => (autoBinder ? [autoBinder.metadata.namespace] : []),
    },
    async beforeStore(object) {
      if (asksToBeImplicit(object)) await parseAhead(object);
    },
  });
  // Until the watch is back, a policy could be switched to protect mode unnoticed.
  store.onError(() => specs.clear());
  const clusterStore = viewClusterPolicies(watches);
  const implicitIn = (namespace: string) =>
    store.byIndex('implicit', namespace).flatMap(({ implicit }) => implicit ?? []);

  async function get(namespace: string, name: string, signal: AbortSignal): Promise<KubeObject | undefined> {
    return await readObject(client, {
      path: objectPath({ resource: WORKLOAD_POLICIES, namespace, name }),
      signal,
    });
  }

  async function read(
    namespace: string,
    name: string,
    signal: AbortSignal,
  ): Promise<WorkloadPolicy | undefined> {
    const object = await get(namespace, name, signal);
    return object && (await readPolicy(object));
  }

  return {
    synced: store.synced,
    implicitIn,
    autoBinderOf: (namespace, workload) =>
      store
        .byIndex('autoBinder', namespace)
        .flatMap(({ autoBinder }) => autoBinder ?? [])
        .find((each) => isAutoBound(each, workload))?.metadata.name,
    managedPolicyOf: (namespace) => summarizePolicies(implicitIn(namespace)).clusterWide?.metadata.name,
    clusterPolicies: () => validPolicies(clusterStore.values()),
    exists: async (namespace, name, signal) =>
      store.get(toPolicyKey({ namespace, name })) !== undefined ||
      (await get(namespace, name, signal)) !== undefined,
    read,
    async readCached(namespace, name, signal) {
      const key = toPolicyKey({ namespace, name });
      const json = store.get(key) && specs.get(key);
      return json === undefined
        ? await read(namespace, name, signal)
        : toPolicy(JSON.parse(json) as KubeObject);
    },
  };
}
