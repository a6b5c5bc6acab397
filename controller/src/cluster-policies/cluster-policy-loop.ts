// Copies each cluster policy into the namespaces that it selects, as a WorkloadPolicy, and adds a second copy while the
// cluster policy has a trial. It also sums up the statuses of the copies in the status of the cluster policy. Some
// identifiers and log messages call such a copy a managed policy.
// The copies have no owner reference. When their cluster policy is deleted, the garbage collector would otherwise
// delete a copy that another cluster policy is about to take over.

import { isDeepStrictEqual } from 'node:util';
import { describeError } from '@runtime-enforcer/api/base/errors';
import {
  selectClusterPolicies,
  toPolicyCopy,
  toTrialPolicy,
} from '@runtime-enforcer/api/policy/cluster-policy';
import { CLUSTER_WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import {
  type ClusterPolicyStatus,
  clusterPolicyStatus,
  NO_CLUSTER_STATUS,
} from '@runtime-enforcer/api/resources/cluster-policy-status';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { parseWith, preserving } from '@runtime-enforcer/api/schema/validators';
import { type StateInNamespace, summarizeNamespaces } from './namespace-summary.ts';
import {
  temporaryDigestOf,
  withObservedExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError, ignoreNotFound, ignoreOutdated } from '@runtime-enforcer/kube/api-error';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, NAMESPACES, objectPath } from '@runtime-enforcer/kube/resource-path';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import {
  isCopyOf,
  type KnownClusterPolicy,
  type CachedCopy,
  toKnownClusterPolicy,
  validPolicies,
  viewClusterPolicies,
  viewCopies,
} from './known-cluster-policies.ts';
import {
  type Call,
  createPolicyCopy,
  deletePolicyCopy,
  type KnownNamespace,
  readNamespace,
  toKnownNamespace,
  updatePolicyCopy,
} from './policy-copies.ts';
import type { View, Watches } from '../watches.ts';

const CONCURRENCY = 16;
/**
 * Failed writes are retried for ever, because no watch event says when a quota or another webhook stops refusing them.
 */
const RETRIES = { maxFailures: Infinity, backOff: { baseMs: 100, maxMs: 30_000, jitter: 0.5 } };
const STATUS_INTERVAL_MS = 1_000;
const STATUS_DEBOUNCE = { quietMs: 200, maxMs: STATUS_INTERVAL_MS };
/** The delay before a namespace is reconciled again, when the cache has turned out to be behind the API server. */
const STALE_CACHE_MS = 1_000;

export interface ClusterPolicyLoopOptions {
  /** A client that refuses to write once this process is no longer the leader. */
  readonly client: ApiClient;
  readonly watches: Watches;
  readonly log: Logger;
  readonly exemptNamespaces: readonly string[];
}

export class ClusterPolicyLoop {
  readonly #options: ClusterPolicyLoopOptions;
  readonly #policies: View<KnownClusterPolicy>;
  readonly #namespaces: View<KnownNamespace>;
  readonly #copies: View<CachedCopy, 'namespace'>;
  /** The error message for each namespace whose last reconcile failed. The cluster policy's status shows it. */
  readonly #failures = new Map<string, string>();
  readonly #namespaceQueue: WorkQueue;
  readonly #statusQueue: WorkQueue;

  constructor(options: ClusterPolicyLoopOptions) {
    const { client, watches, log } = options;
    this.#options = options;
    this.#policies = viewClusterPolicies(watches);
    this.#namespaces = watches.view({ resource: NAMESPACES, transform: toKnownNamespace });
    this.#copies = viewCopies(watches);
    this.#namespaceQueue = createWorkQueue({
      ...RETRIES,
      concurrency: CONCURRENCY,
      process: async (namespace, signal) => {
        const retryMs = await this.#reconcile(namespace, { client, signal });
        if (this.#failures.delete(namespace)) this.#enqueueStatuses();
        return retryMs;
      },
      onFailure: (namespace, err, retryMs) => this.#onReconcileFailure(namespace, err, retryMs),
    });
    this.#statusQueue = createWorkQueue({
      ...RETRIES,
      minIntervalMs: STATUS_INTERVAL_MS,
      process: (name, signal) => this.#writeStatus(name, signal),
      onFailure: (clusterPolicy, err, retryMs) =>
        log.warn(
          { err, clusterPolicy, retryMs },
          'updating the status of the cluster policy failed; will retry',
        ),
    });
    this.#policies.onChange((change) => {
      if (change.type === 'updated' && change.value.policy === change.previous.policy) return;
      for (const [name] of this.#namespaces.entries()) this.#namespaceQueue.add(name);
    });
    this.#namespaces.onChange(({ key }) => this.#namespaceQueue.add(key));
    this.#copies.onChange(({ value }) => this.#namespaceQueue.add(value.namespace));
    const views = [this.#policies, this.#namespaces, this.#copies];
    for (const view of views) view.onChange(() => this.#enqueueStatuses());
    watches.run(this.#namespaceQueue, ...views);
    watches.run(this.#statusQueue, ...views);
  }

  /** Returns the cluster policies whose spec is valid. */
  policies(): ClusterWorkloadPolicy[] {
    return validPolicies(this.#policies.values());
  }

  /** Returns the stored status of each cluster policy, by the policy's name. */
  statuses(): ReadonlyMap<string, ClusterPolicyStatus> {
    return new Map(
      Array.from(this.#policies.entries(), ([name, { object }]) => [name, storedStatus(object)]),
    );
  }

  #enqueueStatuses(): void {
    for (const [name] of this.#policies.entries()) this.#statusQueue.addDebounced(name, STATUS_DEBOUNCE);
  }

  /**
   * Returns a namespace's copies of cluster policies, oldest first: either the copies with enforced rules, or the
   * copies with the rules of a trial. If there are several, nodes apply the oldest.
   */
  #copiesIn(namespace: string, kind: 'enforced' | 'trial' = 'enforced'): CachedCopy[] {
    return this.#copies
      .byIndex('namespace', namespace)
      .filter(({ isTrial }) => isTrial === (kind === 'trial'))
      .sort((one, other) => one.createdAt - other.createdAt || (one.name < other.name ? -1 : 1));
  }

  /**
   * Returns whether a copy must be left unchanged because its cluster policy has become invalid. The previous rules
   * then stay in force, as they do on the nodes for an invalid WorkloadPolicy.
   */
  #isFrozen(copy: CachedCopy | undefined): boolean {
    return copy !== undefined && this.#policies.get(copy.clusterPolicy)?.problem !== undefined;
  }

  /**
   * Creates, updates or deletes the copies in one namespace. If the cache is behind, returns the delay before a retry.
   */
  async #reconcile(name: string, call: Call): Promise<number | undefined> {
    const namespace = this.#namespaces.get(name);
    const [copy, ...surplus] = this.#copiesIn(name);
    if (namespace === undefined || this.#isFrozen(copy)) return undefined;
    const [winner] = selectClusterPolicies(this.policies(), namespace, this.#options.exemptNamespaces);
    const [trial, ...otherTrials] = this.#copiesIn(name, 'trial');
    if (winner === undefined && copy !== undefined && (await this.#isSelectedNow(name, call)))
      return STALE_CACHE_MS;
    if (winner !== undefined && copy !== undefined && (await this.#isAheadOfCache(copy, winner, call)))
      return STALE_CACHE_MS;

    // A namespace can have two copies of a cluster policy: one with the enforced rules, and one with the rules of a
    // trial. Copies are written before any copy is deleted. So when a user adopts a trial, the trial's copy is deleted
    // only after the enforced copy has received the trial's rules.
    const isCopyWanted =
      winner !== undefined && (await writeCopy(call, namespace, winner, copy, toPolicyCopy));
    const isTrialWanted =
      winner !== undefined && (await writeCopy(call, namespace, winner, trial, toTrialPolicy));
    if (copy !== undefined && !isCopyWanted) surplus.push(copy);
    if (trial !== undefined && !isTrialWanted) surplus.push(trial);
    for (const each of [...surplus, ...otherTrials]) await deletePolicyCopy(call, each);
    return undefined;
  }

  #onReconcileFailure(namespace: string, err: unknown, retryMs: number | undefined): void {
    const { log } = this.#options;
    const message = err instanceof ApiError && err.serverMessage ? err.serverMessage : describeError(err);
    if (this.#failures.has(namespace))
      log.debug({ err, namespace, retryMs }, 'the managed policy is still not written');
    else log.warn({ err, namespace, retryMs }, 'writing the managed policy failed; will retry');
    this.#failures.set(namespace, message);
    this.#enqueueStatuses();
  }

  /**
   * Asks the API server whether any cluster policy selects the namespace. If the cache shows no such policy, this is
   * checked before the namespace's copy is deleted, because the cache can be behind: another replica's webhook may just
   * have created the copy for a cluster policy or a namespace label that this cache has not seen yet.
   */
  async #isSelectedNow(name: string, call: Call): Promise<boolean> {
    const objects = await this.#listNow({}, call);
    const namespace = objects.length === 0 ? undefined : await readNamespace(call, name);
    if (namespace === undefined) return false;
    return (
      selectClusterPolicies(validPolicies(objects), namespace, this.#options.exemptNamespaces).length > 0
    );
  }

  /**
   * Returns whether a copy may have newer temporary exceptions than the cached cluster policy. `unprotect --for` writes
   * the cluster policy and then its copy, and the watch of the copies can be the faster one. Updating the copy from the
   * cache would then bring the denials back, possibly after the command has confirmed their end.
   */
  async #isAheadOfCache(copy: CachedCopy, cached: ClusterWorkloadPolicy, call: Call): Promise<boolean> {
    if (isCopyOf(copy, cached)) return false;
    if (copy.temporaryDigest === temporaryDigestOf(toPolicyCopy(cached, copy.namespace).spec)) return false;
    const [current] = await this.#listNow({ fieldSelector: `metadata.name=${cached.metadata.name}` }, call);
    return (
      current?.policy !== undefined &&
      temporaryDigestOf(current.policy.spec) !== temporaryDigestOf(cached.spec)
    );
  }

  /** Lists cluster policies from the API server instead of the cache. */
  async #listNow(query: Record<string, string>, call: Call): Promise<readonly KnownClusterPolicy[]> {
    const request = { path: collectionPath(CLUSTER_WORKLOAD_POLICIES), query, signal: call.signal };
    // The list is not found if the CustomResourceDefinition of cluster policies has been deleted.
    const list = await listAllPages(call.client, request, (object) =>
      toKnownClusterPolicy(object, this.#policies.get(objectKey(object))),
    ).catch(ignoreNotFound);
    return list?.objects ?? [];
  }

  #verdictOf(
    { object, policy }: KnownClusterPolicy,
    namespace: KnownNamespace,
    valid: readonly ClusterWorkloadPolicy[],
  ): StateInNamespace | undefined {
    const selected = selectClusterPolicies(valid, namespace, this.#options.exemptNamespaces);
    const [copy] = this.#copiesIn(namespace.name);
    const own = copy?.clusterPolicy === object.metadata.name ? copy : undefined;
    const counts = {
      namespace: namespace.name,
      pods: own?.pods ?? 0,
      violationCount: own?.violationCount ?? 0,
      activeViolationCount: own?.activeViolationCount ?? 0,
    };
    if (policy === undefined)
      return (
        own && {
          ...counts,
          code: 'Failed',
          message: 'the cluster policy is invalid, so its last valid rules stay in force in this namespace',
        }
      );
    if (namespace.isTerminating || !selected.includes(policy)) return undefined;
    const applied = this.#isFrozen(copy) ? copy?.clusterPolicy : selected[0]?.metadata.name;
    if (applied !== policy.metadata.name)
      return {
        ...counts,
        code: 'Overridden',
        message: `ClusterWorkloadPolicy ${applied} applies to this namespace instead`,
      };
    const failure = this.#failures.get(namespace.name);
    if (failure !== undefined) return { ...counts, code: 'Failed', message: failure };
    const [trial] = this.#copiesIn(namespace.name, 'trial');
    const hasTrial = policy.spec.trial !== undefined || trial !== undefined;
    return { ...counts, ...judgeCopies(hasTrial ? [own, trial] : [own], policy) };
  }

  async #writeStatus(name: string, signal: AbortSignal): Promise<undefined> {
    const known = this.#policies.get(name);
    if (known === undefined) return;
    const valid = this.policies();
    const verdicts = Array.from(this.#namespaces.values()).flatMap(
      (each) => this.#verdictOf(known, each, valid) ?? [],
    );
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
    // A conflict needs no retry, because the watch then delivers the newer object, which triggers another update.
    await this.#options.client
      .request({
        method: 'PUT',
        path,
        body: { ...object, spec: undefined, status },
        signal,
      })
      .catch(ignoreOutdated);
  }
}

/**
 * Creates or updates a cluster policy's copy in one namespace, and returns whether the namespace needs that copy.
 * @param toWanted builds either the enforced copy or the trial's copy. For the trial's copy it returns undefined if the
 *   cluster policy has no trial, and nothing is written then.
 */
async function writeCopy(
  call: Call,
  namespace: KnownNamespace,
  source: ClusterWorkloadPolicy,
  stored: CachedCopy | undefined,
  toWanted: typeof toTrialPolicy,
): Promise<boolean> {
  const isClean = stored !== undefined && !stored.hasDependencies && stored.isExcludedFromBackups;
  if (isClean && isCopyOf(stored, source)) return true;
  const wanted = toWanted(source, namespace.name);
  if (wanted === undefined) return false;
  if (stored !== undefined) await updatePolicyCopy(call, source, wanted, stored);
  else if (!namespace.isTerminating) await createPolicyCopy(call, wanted);
  return true;
}

/**
 * Returns whether a cluster policy is `Ready`, `Transitioning` or `Failed` in one namespace, judging by its copies in
 * that namespace. An undefined item of `copies` stands for a copy that should exist but is missing.
 */
function judgeCopies(
  copies: readonly (CachedCopy | undefined)[],
  source: ClusterWorkloadPolicy,
): { readonly code: 'Ready' | 'Transitioning' } | { readonly code: 'Failed'; readonly message: string } {
  const current = copies.filter((each) => each !== undefined).filter((each) => isCopyOf(each, source));
  if (current.length < copies.length) return { code: 'Transitioning' };
  const failed = current.find(({ phase }) => phase === 'Failed');
  if (failed !== undefined)
    return { code: 'Failed', message: `WorkloadPolicy ${failed.name}: ${failed.message}` };
  return { code: current.every(({ phase }) => phase === 'Ready') ? 'Ready' : 'Transitioning' };
}

function storedStatus({ status }: KubeObject): ClusterPolicyStatus {
  const parsed = parseWith(preserving(clusterPolicyStatus), status ?? {});
  return parsed.ok ? parsed.value : NO_CLUSTER_STATUS;
}
