import { describeError } from '@runtime-enforcer/api/base/errors';
import { toPolicyKey, type PolicyIdentity } from '@runtime-enforcer/api/resources/policy-key';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import { isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import {
  API_VERSION,
  CLUSTER_POLICY_LABEL,
  PROMOTED_FROM_LABEL,
  WORKLOAD_POLICY_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { type WorkloadPolicy, parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isNotFound } from '@runtime-enforcer/kube/api-error';
import { isKubeObject, objectKey, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { createObjectStore, type ObjectStore } from '@runtime-enforcer/kube/object-store';
import { createReflector, type ReflectorTimings } from '@runtime-enforcer/kube/reflector';
import type { ReflectorCounters } from '@runtime-enforcer/kube/reflector-counters';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createPeriodicTask, type PeriodicTask } from '../base/periodic-task.ts';
import type { PolicyApplier } from '../node/policy-applier.ts';
import type { PolicyExistence } from '../node/refusals.ts';
import { createPacer } from '../base/pacer.ts';
import { createPathSharing, type PathSharing } from '../policies/path-interner.ts';
import type { LoadedPolicies } from '../policies/policy-table.ts';

const RESYNC_MS = 3_600_000;
const COMPARE_MS = 300_000;
/** The agent is not ready while a policy has been pending for longer. */
const OVERDUE_MS = 5_000;
const MAX_REPORTED_ERRORS = 3;
/** A policy takes about 10 KiB while it is loading. */
const CONCURRENCY = 64;
/** A policy that takes longer to load does not delay others. */
const SLOW_MS = 250;
/** Leaves time to bind the container before the runtime's default deadline. */
const GET_TIMEOUT_MS = 700;

/** Omits the status, which changes often. */
interface CachedPolicy {
  readonly namespace: string;
  readonly uid: string | undefined;
  readonly generation: number | undefined;
  readonly promotedFrom: string | undefined;
  readonly manager: string | undefined;
  /** A stored policy can be invalid if an older CRD admitted it. */
  readonly reading: { ok: true; policy: WorkloadPolicy } | { ok: false; problem: string };
}

/** Reconciles the policies in the kernel with the API server. */
export interface PolicyWatch {
  /** Loads stored policies, which apply until the cache is synced. Call before `start`. */
  restore(policies: readonly WorkloadPolicy[]): Promise<void>;
  start(): void;
  /** Loaded policies stay in the kernel. */
  stop(): Promise<void>;
  /** Resolves when the cache is synced and every policy has been loaded or has failed. */
  readonly loaded: Promise<void>;
  /** Resolves at the first failure to list or watch. */
  readonly failed: Promise<void>;
  /** The reason why the agent is not ready, if any. */
  waitingFor(): string | undefined;
  /** Loads a pending policy ahead of the others. Resolves when its cached version is applied. */
  awaitPolicy(key: string): Promise<void>;
  /**
   * Loads the copy of a cluster policy, also if the watch has not delivered it yet. Never rejects: if the API server does
   * not answer, the container starts and is bound later.
   */
  awaitManaged(policy: PolicyIdentity): Promise<void>;
  existence(key: string): PolicyExistence;
  /** The latest valid version of a policy. */
  policy(key: string): WorkloadPolicy | undefined;
  /** Whether the proposal `namespace/name` has become a policy. */
  isPromoted(namespace: string, proposal: string): boolean;
  /** Queues the policies that are only in the cache or only in the table, and returns their number. */
  compare(): number;
  counters(): Readonly<ReflectorCounters>;
}

export function createPolicyWatch(parts: {
  client: ApiClient;
  table: LoadedPolicies;
  applier: PolicyApplier;
  log: Logger;
  failures: (place: string) => void;
  timings?: Partial<ReflectorTimings>;
}): PolicyWatch {
  const { client, table, applier, log, failures } = parts;
  const share = createPathSharing();
  const accepted = new Map<string, WorkloadPolicy>();
  const loaded = Promise.withResolvers<undefined>();
  const failed = Promise.withResolvers<undefined>();
  let isSynced = false;
  let lastProblem = '';

  const store: ObjectStore<CachedPolicy, 'promotedFrom'> = createObjectStore<CachedPolicy, 'promotedFrom'>({
    transform: (object) => toCachedPolicy(object, store.get(objectKey(object)), share),
    indexes: {
      promotedFrom: ({ namespace, promotedFrom }) =>
        promotedFrom === undefined ? [] : [`${namespace}/${promotedFrom}`],
    },
  });

  const reconcile = async (key: string): Promise<undefined> => {
    const object = store.get(key);
    if (object === undefined) {
      accepted.delete(key);
      await applier.remove(key);
      return;
    }
    const { generation, reading } = object;
    if (!reading.ok) {
      await applier.reject(key, reading.problem, { generation });
      return;
    }
    accepted.set(key, reading.policy);
    await applier.apply(reading.policy, { generation });
  };

  const queue = createWorkQueue({
    concurrency: CONCURRENCY,
    slowMs: SLOW_MS,
    beforeProcess: createPacer(),
    process: reconcile,
    onIdle() {
      if (isSynced) loaded.resolve(undefined);
    },
    onFailure: (policy, err) => log.error({ err, policy }, 'failed to reconcile the policy'),
  });
  queue.start();

  const watch = createReflector({
    client,
    resource: WORKLOAD_POLICIES,
    store,
    timings: { resyncMs: RESYNC_MS, ...parts.timings },
    onChange(change) {
      if (change.type === 'updated' && change.value === change.previous) return;
      queue.add(change.key);
    },
    onError(error, waitMs) {
      failed.resolve(undefined);
      failures('policy_watch');
      const message = describeError(error);
      log[message === lastProblem ? 'debug' : 'warn'](
        { err: error, waitMs },
        'failed to watch WorkloadPolicies; loaded policies stay in force',
      );
      lastProblem = message;
    },
  });

  const getPolicy = async (identity: PolicyIdentity): Promise<WorkloadPolicy | undefined> => {
    try {
      const path = objectPath({ resource: WORKLOAD_POLICIES, ...identity });
      const object = await client.request({ path, timeoutMs: GET_TIMEOUT_MS });
      const reading = isKubeObject(object) ? toCachedPolicy(object, undefined, share).reading : undefined;
      return reading?.ok === true ? reading.policy : undefined;
    } catch (err) {
      if (isNotFound(err)) return undefined;
      failures('policy_watch');
      log.warn({ err, policy: toPolicyKey(identity) }, 'failed to get the policy of a starting container');
      return undefined;
    }
  };

  const compare = (): number => {
    const states = table.states();
    const differing: string[] = [];
    for (const [key] of store.entries()) if (!states.has(key) && !queue.has(key)) differing.push(key);
    for (const [key, { state }] of states) {
      if (state !== 'retained' && store.get(key) === undefined && !queue.has(key)) differing.push(key);
    }
    for (const key of differing) queue.add(key);
    return differing.length;
  };

  void watch.synced.then(() => {
    isSynced = true;
    table.complete();
    // Removes inherited policies that were deleted in the meantime.
    for (const key of table.states().keys()) if (store.get(key) === undefined) queue.add(key);
    log.info({ policies: store.size }, 'WorkloadPolicy cache synced');
    if (queue.isIdle()) loaded.resolve(undefined);
  });

  return {
    async restore(policies) {
      for (const policy of policies) accepted.set(toPolicyKey(policy.metadata), policy);
      await Promise.all(policies.map((policy) => applier.apply(policy, { stored: true })));
    },
    start: () => watch.start(),
    async stop() {
      await Promise.all([queue.stop(), watch.stop()]);
    },
    loaded: loaded.promise,
    failed: failed.promise,
    waitingFor() {
      if (!isSynced) return 'the policy cache is not synced';
      const overdue = queue.countOlderThan(OVERDUE_MS);
      return overdue === 0 ? undefined : `${overdue} policies are not loaded yet`;
    },
    awaitPolicy: (key) => queue.flush(key),
    async awaitManaged(identity) {
      const key = toPolicyKey(identity);
      const isKnown = (): boolean => store.get(key) !== undefined || accepted.has(key);
      const fetched = isKnown() || !isDnsSubdomain(identity.name) ? undefined : await getPolicy(identity);
      if (fetched === undefined || isKnown()) {
        await queue.flush(key);
        return;
      }
      accepted.set(key, fetched);
      await applier.apply(fetched, { generation: fetched.metadata.generation });
    },
    existence(key) {
      const reading = store.get(key)?.reading;
      // The previous valid version stays in force.
      if (reading !== undefined) return reading.ok || accepted.has(key) ? 'exists' : reading;
      if (isSynced) return 'missing';
      // Inherited policies apply until the cache is synced.
      return table.state(key) === undefined ? 'not known' : 'exists';
    },
    policy: (key) => accepted.get(key),
    isPromoted: (namespace, proposal) =>
      store.get(`${namespace}/${proposal}`) !== undefined ||
      store.byIndex('promotedFrom', `${namespace}/${shortName(proposal)}`).length > 0,
    compare: () => (isSynced ? compare() : 0),
    counters: () => watch.counters(),
  };
}

/** Parses on receipt, because raw objects take several times the memory. Returns `cached` if nothing relevant changed. */
function toCachedPolicy(
  object: KubeObject,
  cached: CachedPolicy | undefined,
  share: PathSharing,
): CachedPolicy {
  const { name, namespace = '', uid, generation: rawGeneration, creationTimestamp } = object.metadata;
  const generation = typeof rawGeneration === 'number' ? rawGeneration : undefined;
  const promotedFrom = object.metadata.labels?.[PROMOTED_FROM_LABEL];
  const manager = object.metadata.labels?.[CLUSTER_POLICY_LABEL];
  const isSameSpec = generation !== undefined && cached?.generation === generation && cached.uid === uid;
  if (isSameSpec && cached.promotedFrom === promotedFrom && cached.manager === manager) return cached;
  const labels = {
    ...(promotedFrom !== undefined && { [PROMOTED_FROM_LABEL]: promotedFrom }),
    ...(manager !== undefined && { [CLUSTER_POLICY_LABEL]: manager }),
  };
  const parsed = parseWorkloadPolicy({
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    metadata: {
      name,
      namespace,
      uid,
      generation,
      creationTimestamp,
      ...(Object.keys(labels).length > 0 && { labels }),
    },
    spec: object['spec'],
  });
  const identity = { namespace, uid, generation, promotedFrom, manager };
  if (parsed.ok) return { ...identity, reading: { ok: true, policy: share(parsed.value) } };
  const errors = parsed.errors.slice(0, MAX_REPORTED_ERRORS).map(formatFieldError);
  if (parsed.errors.length > errors.length) errors.push(`and ${parsed.errors.length - errors.length} more`);
  return { ...identity, reading: { ok: false, problem: errors.join('; ') } };
}

/** Periodically repairs differences between the cache and the policy table. Sends no requests. */
export function createPolicyComparison(parts: {
  watch: Pick<PolicyWatch, 'compare'>;
  log: Logger;
  failures: (place: string) => void;
  everyMs?: number;
}): PeriodicTask {
  const { watch, log, failures, everyMs = COMPARE_MS } = parts;
  return createPeriodicTask({
    intervalMs: everyMs,
    run() {
      const policies = watch.compare();
      for (let i = 0; i < policies; i++) failures('policy_difference');
      if (policies > 0) log.error({ policies }, 'loaded policies differ from the API server; reloading them');
    },
    onFailure(err) {
      failures('policy_comparison');
      log.warn({ err }, 'failed to compare policies; will retry');
    },
  });
}
