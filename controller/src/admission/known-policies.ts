import { summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { isAutoBound } from '@runtime-enforcer/api/policy/binding';
import { CLUSTER_WORKLOAD_POLICIES, WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject, type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore, type ObjectStore } from '@runtime-enforcer/kube/object-store';
import { readObject } from '@runtime-enforcer/kube/read-object';
import { createReflector, type ReflectorTimings } from '@runtime-enforcer/kube/reflector';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import {
  type KnownClusterPolicy,
  readClusterAhead,
  toKnownClusterPolicy,
  validPolicies,
} from '../cluster-policies/known-cluster-policies.ts';
import { asksToBeImplicit, readAhead, readPolicy, toPolicy } from '../status/known-policy.ts';

/** A cache of the names of all policies, and of the policies that apply without being named. */
export interface KnownPolicies {
  start(): void;
  stop(): Promise<void>;
  /** Does not wait for cluster policies: their CustomResourceDefinition may not be installed. */
  readonly synced: Promise<void>;
  /** The valid policies of a namespace with `namespaceDefault` or `allPods`. */
  readonly implicitIn: (namespace: string) => readonly WorkloadPolicy[];
  /** The name of the policy that binds a workload automatically. */
  readonly autoBinderOf: (
    namespace: string,
    workload: Parameters<typeof isAutoBound>[1],
  ) => string | undefined;
  readonly managedPolicyOf: (namespace: string) => string | undefined;
  readonly clusterPolicies: () => readonly ClusterWorkloadPolicy[];
  /**
   * Queries the API server on a cache miss: the policy may be newer than the cache.
   * @throws ApiError, ConnectionError
   */
  readonly exists: (namespace: string, name: string, signal: AbortSignal) => Promise<boolean>;
  /**
   * Queries the API server. Undefined if the policy is missing or invalid.
   * @throws ApiError, ConnectionError
   */
  readonly read: (
    namespace: string,
    name: string,
    signal: AbortSignal,
  ) => Promise<WorkloadPolicy | undefined>;
}

interface CachedPolicy {
  readonly implicit: WorkloadPolicy | undefined;
  readonly autoBinder: WorkloadPolicy | undefined;
}

/** A policy with `autoBind`, without its rules. */
function toAutoBinder(object: KubeObject): WorkloadPolicy | undefined {
  const { mode, binding } = isJsonObject(object['spec']) ? object['spec'] : {};
  const asks = isJsonObject(binding) && binding['autoBind'] === true;
  return asks ? toPolicy({ ...object, spec: { mode, binding } }) : undefined;
}

export function createKnownPolicies(options: {
  readonly client: ApiClient;
  readonly onError: (error: unknown, waitMs: number) => void;
  readonly timings?: Partial<ReflectorTimings>;
}): KnownPolicies {
  const { client, onError, timings = {} } = options;
  const store = createObjectStore<CachedPolicy, 'implicit' | 'autoBinder'>({
    transform: (object) => ({
      implicit: asksToBeImplicit(object) ? toPolicy(object) : undefined,
      autoBinder: toAutoBinder(object),
    }),
    indexes: {
      implicit: ({ implicit }) => (implicit ? [implicit.metadata.namespace] : []),
      autoBinder: ({ autoBinder }) => (autoBinder ? [autoBinder.metadata.namespace] : []),
    },
  });
  const clusterStore: ObjectStore<KnownClusterPolicy> = createObjectStore({
    transform: (object) => toKnownClusterPolicy(object, clusterStore.get(objectKey(object))),
  });
  const common = { client, timings, onChange: () => undefined, onError };
  const watch = createReflector({
    ...common,
    resource: WORKLOAD_POLICIES,
    store,
    async beforeStore(object) {
      if (asksToBeImplicit(object)) await readAhead(object);
    },
  });
  const watches = [
    watch,
    createReflector({
      ...common,
      resource: CLUSTER_WORKLOAD_POLICIES,
      store: clusterStore,
      beforeStore: (object) => readClusterAhead(object, clusterStore.get(objectKey(object))),
    }),
  ];
  const implicitIn = (namespace: string) =>
    store.byIndex('implicit', namespace).flatMap(({ implicit }) => implicit ?? []);

  async function get(namespace: string, name: string, signal: AbortSignal): Promise<KubeObject | undefined> {
    return await readObject(client, {
      path: objectPath({ resource: WORKLOAD_POLICIES, namespace, name }),
      signal,
    });
  }

  return {
    start() {
      for (const each of watches) each.start();
    },
    async stop() {
      await Promise.all(watches.map((each) => each.stop()));
    },
    synced: watch.synced,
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
    async read(namespace, name, signal) {
      const object = await get(namespace, name, signal);
      return object && (await readPolicy(object));
    },
  };
}
