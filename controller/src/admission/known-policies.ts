import { findNamespaceDefault } from '@runtime-enforcer/api/policy/binding';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isNotFound } from '@runtime-enforcer/kube/api-error';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore } from '@runtime-enforcer/kube/object-store';
import { createReflector, type ReflectorTimings } from '@runtime-enforcer/kube/reflector';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';

/** A cache of the names of all policies, and of the namespaces' defaults. */
export interface KnownPolicies {
  start(): void;
  stop(): Promise<void>;
  readonly synced: Promise<void>;
  readonly defaultOf: (namespace: string) => WorkloadPolicy | undefined;
  /**
   * Queries the API server on a cache miss: the policy may be newer than the cache.
   * @throws ApiError, ConnectionError
   */
  exists(namespace: string, name: string, signal: AbortSignal): Promise<boolean>;
}

export function createKnownPolicies(options: {
  readonly client: ApiClient;
  readonly onError: (error: unknown, waitMs: number) => void;
  readonly timings?: Partial<ReflectorTimings>;
}): KnownPolicies {
  const { client, onError, timings = {} } = options;
  const store = createObjectStore<WorkloadPolicy | true, 'defaults'>({
    transform: (object) => parseDefaultCandidate(object) ?? true,
    indexes: { defaults: (policy) => (policy === true ? [] : [policy.metadata.namespace]) },
  });
  const watch = createReflector({
    client,
    resource: WORKLOAD_POLICIES,
    store,
    timings,
    onChange: () => undefined,
    onError,
  });
  return {
    start: () => watch.start(),
    stop: async () => await watch.stop(),
    synced: watch.synced,
    defaultOf: (namespace) =>
      findNamespaceDefault(store.byIndex('defaults', namespace).filter((each) => each !== true)),
    async exists(namespace, name, signal) {
      if (store.get(`${namespace}/${name}`) !== undefined) return true;
      try {
        await client.request({ path: objectPath({ resource: WORKLOAD_POLICIES, namespace, name }), signal });
        return true;
      } catch (error) {
        if (isNotFound(error)) return false;
        throw error;
      }
    },
  };
}

/** Undefined unless the policy is valid and has `namespaceDefault`. */
export function parseDefaultCandidate({
  apiVersion,
  kind,
  metadata,
  spec,
}: KubeObject): WorkloadPolicy | undefined {
  const binding = isJsonObject(spec) ? spec['binding'] : undefined;
  if (!isJsonObject(binding) || binding['namespaceDefault'] !== true) return undefined;
  const { name, namespace, creationTimestamp } = metadata;
  const parsed = parseWorkloadPolicy({
    apiVersion,
    kind,
    metadata: { name, namespace, creationTimestamp },
    spec,
  });
  return parsed.ok ? parsed.value : undefined;
}
