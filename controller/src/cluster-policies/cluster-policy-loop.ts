import { isDeepStrictEqual } from 'node:util';
import { describeError } from '@runtime-enforcer/api/base/errors';
import {
  selectClusterPolicies,
  toManagedPolicy,
  toTrialPolicy,
} from '@runtime-enforcer/api/policy/cluster-policy';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { CLUSTER_WORKLOAD_POLICIES, WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import {
  type ClusterPolicyStatus,
  clusterPolicyStatus,
  NO_CLUSTER_STATUS,
} from '@runtime-enforcer/api/resources/cluster-policy-status';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { parseWith, preserving } from '@runtime-enforcer/api/schema/validators';
import { type NamespaceVerdict, summarizeNamespaces } from '@runtime-enforcer/api/status/namespace-summary';
import {
  temporaryDigestOf,
  withObservedExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError, isConflict, isNotFound } from '@runtime-enforcer/kube/api-error';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore, type ObjectStore } from '@runtime-enforcer/kube/object-store';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { createReflector } from '@runtime-enforcer/kube/reflector';
import { collectionPath, NAMESPACES, objectPath } from '@runtime-enforcer/kube/resource-path';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { LeaderTask } from '../leadership/leadership.ts';
import {
  isCopyOf,
  type KnownClusterPolicy,
  type ManagedCopy,
  toKnownClusterPolicy,
  toManagedCopy,
  validPolicies,
} from './known-cluster-policies.ts';
import {
  type Call,
  createManagedPolicy,
  deleteManagedPolicy,
  type KnownNamespace,
  readNamespace,
  toKnownNamespace,
  updateManagedPolicy,
} from './managed-policies.ts';

const CONCURRENCY = 16;
/** No watch reports when a quota or another webhook stops rejecting a write. */
const RETRIES = { maxFailures: Infinity, backOff: { baseMs: 100, maxMs: 30_000, jitter: 0.5 } };
const STATUS_INTERVAL_MS = 1_000;
const STATUS_DEBOUNCE = { quietMs: 200, maxMs: STATUS_INTERVAL_MS };
/** Wait for a cache that is known to be behind the API server. */
const STALE_CACHE_MS = 1_000;

export interface ClusterPolicyLoopOptions {
  /** Writes only while this process leads. */
  readonly client: ApiClient;
  readonly log: Logger;
  readonly exemptNamespaces: readonly string[];
}

export interface ClusterPolicyLoop extends LeaderTask {
  /** The stored status of each cluster policy, by name. */
  statuses(): ReadonlyMap<string, ClusterPolicyStatus>;
  /** The valid cluster policies. */
  policies(): ClusterWorkloadPolicy[];
}

/**
 * Keeps one managed policy in each namespace that a cluster policy selects, and a second for its trial, and sums up their statuses. Managed policies
 * have no owner reference: the garbage collector would delete one that the next cluster policy is about to take over.
 */
export function createClusterPolicyLoop(options: ClusterPolicyLoopOptions): ClusterPolicyLoop {
  const { client, log, exemptNamespaces } = options;
  const policies: ObjectStore<KnownClusterPolicy> = createObjectStore({
    transform: (object) => toKnownClusterPolicy(object, policies.get(objectKey(object))),
  });
  const namespaces = createObjectStore({ transform: toKnownNamespace });
  const copies: ObjectStore<ManagedCopy, 'namespace'> = createObjectStore<ManagedCopy, 'namespace'>({
    transform: (object) => toManagedCopy(object, copies.get(objectKey(object))),
    indexes: { namespace: ({ namespace }) => [namespace] },
  });
  /** The error of the last reconcile, by namespace. */
  const failures = new Map<string, string>();
  let isStopped = false;

  const namespaceQueue = createWorkQueue({
    ...RETRIES,
    concurrency: CONCURRENCY,
    async process(namespace, signal) {
      const retryMs = await reconcile(namespace, { client, signal });
      if (failures.delete(namespace)) enqueueStatuses();
      return retryMs;
    },
    onFailure(namespace, err, retryMs) {
      const message = err instanceof ApiError && err.serverMessage ? err.serverMessage : describeError(err);
      if (failures.has(namespace))
        log.debug({ err, namespace, retryMs }, 'the managed policy is still not written');
      else log.warn({ err, namespace, retryMs }, 'writing the managed policy failed; will retry');
      failures.set(namespace, message);
      enqueueStatuses();
    },
  });
  const statusQueue = createWorkQueue({
    ...RETRIES,
    minIntervalMs: STATUS_INTERVAL_MS,
    process: writeStatus,
    onFailure: (clusterPolicy, err, retryMs) =>
      log.warn(
        { err, clusterPolicy, retryMs },
        'updating the status of the cluster policy failed; will retry',
      ),
  });

  function enqueueStatuses(): void {
    for (const [name] of policies.entries()) statusQueue.addDebounced(name, STATUS_DEBOUNCE);
  }

  /** Oldest first: that one counts on the nodes. */
  function copiesIn(namespace: string, kind: 'enforced' | 'trial' = 'enforced'): ManagedCopy[] {
    return copies
      .byIndex('namespace', namespace)
      .filter(({ isTrial }) => isTrial === (kind === 'trial'))
      .sort((one, other) => one.createdAt - other.createdAt || (one.name < other.name ? -1 : 1));
  }

  /** A cluster policy that has become invalid keeps its previous rules, as a WorkloadPolicy does on the nodes. */
  function isFrozen(copy: ManagedCopy | undefined): boolean {
    return copy !== undefined && policies.get(copy.clusterPolicy)?.problem !== undefined;
  }

  async function reconcile(name: string, call: Call): Promise<number | undefined> {
    const namespace = namespaces.get(name);
    const [copy, ...surplus] = copiesIn(name);
    if (namespace === undefined || isFrozen(copy)) return undefined;
    const [winner] = selectClusterPolicies(validPolicies(policies.values()), namespace, exemptNamespaces);
    const [trial, ...otherTrials] = copiesIn(name, 'trial');
    if (winner === undefined && copy !== undefined && (await isSelectedNow(name, call)))
      return STALE_CACHE_MS;
    const reconcileCopy = async (stored: ManagedCopy | undefined, toWanted: typeof toTrialPolicy) => {
      const isClean = stored !== undefined && !stored.hasDependencies && stored.isExcludedFromBackups;
      if (winner !== undefined && isClean && isCopyOf(stored, winner)) return;
      const wanted = winner && toWanted(winner, name);
      if (winner === undefined || wanted === undefined) {
        if (stored !== undefined) surplus.push(stored);
      } else if (stored !== undefined) await updateManagedPolicy(call, winner, wanted, stored);
      else if (!namespace.isTerminating) await createManagedPolicy(call, wanted);
    };
    // An adopted trial is deleted after the enforced copy has its rules.
    await reconcileCopy(copy, toManagedPolicy);
    await reconcileCopy(trial, toTrialPolicy);
    for (const each of [...surplus, ...otherTrials]) await deleteManagedPolicy(call, each);
    return undefined;
  }

  /** Asks the API server: the webhook of another replica may have created a copy from newer objects than the cached ones. */
  async function isSelectedNow(name: string, call: Call): Promise<boolean> {
    const request = { path: collectionPath(CLUSTER_WORKLOAD_POLICIES), query: {}, signal: call.signal };
    const { objects } = await listAllPages(client, request, (object) =>
      toKnownClusterPolicy(object, policies.get(objectKey(object))),
    ).catch((error: unknown) => {
      // The CustomResourceDefinition was deleted.
      if (isNotFound(error)) return { objects: [] };
      throw error;
    });
    const namespace = objects.length === 0 ? undefined : await readNamespace(call, name);
    if (namespace === undefined) return false;
    return selectClusterPolicies(validPolicies(objects), namespace, exemptNamespaces).length > 0;
  }

  function verdictOf(
    { object, policy }: KnownClusterPolicy,
    namespace: KnownNamespace,
    valid: readonly ClusterWorkloadPolicy[],
  ): NamespaceVerdict | undefined {
    const selected = selectClusterPolicies(valid, namespace, exemptNamespaces);
    const [copy] = copiesIn(namespace.name);
    const own = copy?.clusterPolicy === object.metadata.name ? copy : undefined;
    const counts = {
      namespace: namespace.name,
      pods: own?.pods ?? 0,
      violationCount: own?.violationCount ?? 0,
      activeViolationCount: own?.activeViolationCount ?? 0,
    };
    if (policy === undefined)
      return own && { ...counts, code: 'Failed', message: 'the last valid rules stay in force' };
    if (namespace.isTerminating || !selected.includes(policy)) return undefined;
    const applied = isFrozen(copy) ? copy?.clusterPolicy : selected[0]?.metadata.name;
    if (applied !== policy.metadata.name)
      return { ...counts, code: 'Overridden', message: `ClusterWorkloadPolicy ${applied} applies` };
    const failure = failures.get(namespace.name);
    if (failure !== undefined) return { ...counts, code: 'Failed', message: failure };
    const [trial] = copiesIn(namespace.name, 'trial');
    const managed = (policy.spec.trial ?? trial) === undefined ? [own] : [own, trial];
    const current = managed.flatMap((each) => (each !== undefined && isCopyOf(each, policy) ? [each] : []));
    if (current.length < managed.length) return { ...counts, code: 'Transitioning' };
    const failed = current.find(({ phase }) => phase === 'Failed');
    if (failed)
      return { ...counts, code: 'Failed', message: `WorkloadPolicy ${failed.name}: ${failed.message}` };
    return { ...counts, code: current.every(({ phase }) => phase === 'Ready') ? 'Ready' : 'Transitioning' };
  }

  async function writeStatus(name: string, signal: AbortSignal): Promise<undefined> {
    const known = policies.get(name);
    if (known === undefined) return;
    const valid = validPolicies(policies.values());
    const verdicts = Array.from(namespaces.values()).flatMap((each) => verdictOf(known, each, valid) ?? []);
    const { object, policy, problem } = known;
    const { generation } = object.metadata;
    const before = storedStatus(object);
    const status = summarizeNamespaces({
      generation: typeof generation === 'number' ? generation : undefined,
      problem,
      verdicts,
      before: withObservedExceptions(before, policy && temporaryDigestOf(policy.spec)),
      now: new Date().toISOString(),
    });
    if (isDeepStrictEqual(status, before)) return;
    const path = objectPath({ resource: CLUSTER_WORKLOAD_POLICIES, name, subresource: 'status' });
    try {
      await client.request({ method: 'PUT', path, body: { ...object, spec: undefined, status }, signal });
    } catch (error) {
      // The watch delivers the newer object, which causes another update.
      if (!isConflict(error) && !isNotFound(error)) throw error;
    }
  }

  const onError = (what: string) => (err: unknown, waitMs: number) =>
    log.warn({ err, waitMs }, `watching ${what} failed; will retry`);
  const watches = [
    createReflector({
      client,
      resource: CLUSTER_WORKLOAD_POLICIES,
      store: policies,
      onChange(change) {
        enqueueStatuses();
        if (change.type === 'updated' && change.value.policy === change.previous.policy) return;
        for (const [name] of namespaces.entries()) namespaceQueue.add(name);
      },
      onError: onError('cluster policies'),
    }),
    createReflector({
      client,
      resource: NAMESPACES,
      store: namespaces,
      onChange({ key }) {
        namespaceQueue.add(key);
        enqueueStatuses();
      },
      onError: onError('namespaces'),
    }),
    createReflector({
      client,
      resource: WORKLOAD_POLICIES,
      labelSelector: CLUSTER_POLICY_LABEL,
      store: copies,
      onChange({ value }) {
        namespaceQueue.add(value.namespace);
        enqueueStatuses();
      },
      onError: onError('managed policies'),
    }),
  ];
  const queues = [namespaceQueue, statusQueue];

  return {
    name: 'cluster policies',
    start() {
      for (const watch of watches) watch.start();
      void Promise.all(watches.map(({ synced }) => synced)).then(() => {
        if (!isStopped) for (const queue of queues) queue.start();
      });
    },
    async stop() {
      isStopped = true;
      await Promise.all([...watches, ...queues].map((each) => each.stop()));
    },
    policies: () => validPolicies(policies.values()),
    statuses: () =>
      new Map(Array.from(policies.entries(), ([name, { object }]) => [name, storedStatus(object)])),
  };
}

function storedStatus({ status }: KubeObject): ClusterPolicyStatus {
  const parsed = parseWith(preserving(clusterPolicyStatus), status ?? {});
  return parsed.ok ? parsed.value : NO_CLUSTER_STATUS;
}
