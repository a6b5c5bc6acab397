// Gets the policies that this node needs from the API server, one request for each, and retries until it has them.

import { describeError } from '@runtime-enforcer/api/base/errors';
import { hasProtectMode } from '@runtime-enforcer/api/policy/binding';
import { MANAGED_POLICY_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { parsePolicyKey, type PolicyIdentity, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { ApiRequest } from '@runtime-enforcer/kube/api-client';
import { readObject } from '@runtime-enforcer/kube/read-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { runInSlices } from '@runtime-enforcer/kube/slices';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { BackOffSettings } from '@runtime-enforcer/api/base/back-off';
import type { PolicyUser } from '../node/policy-source.ts';
import type { ClusterAccess } from './expected-copies.ts';
import { isSameVersion, type ListedPolicy, toListedPolicy } from './listed-policy.ts';
import type { PolicyCatalog } from './policy-catalog.ts';
import type { PolicyNeeds } from './policy-needs.ts';
import { ANY_STAGE, type PolicyStage, type PolicyStages, WITHOUT_POLICY } from './policy-stages.ts';
import { RequestScheduler, type Urgency } from './request-scheduler.ts';

const BACK_OFF: BackOffSettings = { baseMs: 200, maxMs: 30_000, jitter: 1 };
/** A request that hangs is sent again after this long. */
const TIMEOUT_MS = 10_000;
/**
 * How long a starting container waits for its policies to be fetched from the API server. The limit leaves enough time
 * to bind the container within the runtime's default timeout of 2 s.
 */
export const GET_TIMEOUT_MS = 700;

/** Describes a policy that must be fetched. `row` is the version that the watch of all policies has shown. */
interface PolicyRequest {
  readonly row: ListedPolicy;
  /**
   * Whether the API server may answer from its watch cache. It is false if that cache could return an older version of
   * the policy than the agent already has.
   */
  readonly mayUseCache: boolean;
}

interface PolicyFetcherParts extends ClusterAccess {
  readonly catalog: PolicyCatalog;
  readonly needs: PolicyNeeds;
  readonly stages: PolicyStages;
}

export class PolicyFetcher {
  readonly #parts: PolicyFetcherParts;
  readonly #turns = new RequestScheduler();
  /**
   * The queue of policy keys, which merges duplicates and retries failures. `#turns` limits the concurrent requests.
   */
  readonly #queue: WorkQueue;
  /** For each policy that a caller waits for, a promise that resolves when the next attempt to fetch it has ended. */
  readonly #attempts = new Map<string, PromiseWithResolvers<undefined>>();
  /** The keys of the policies that a starting container is waiting for. */
  readonly #urgent = new Set<string>();
  /**
   * For each namespace, the name of a cluster policy's copy that the agent knows of but could not get. The admission
   * webhook has named the copy in a pod's annotation, so it should exist. But the watch has not delivered it, and
   * fetching it has failed.
   */
  readonly #announced = new Map<string, string>();
  readonly #stopped = new AbortController();
  #lastProblem = '';

  constructor(parts: PolicyFetcherParts) {
    this.#parts = parts;
    this.#queue = createWorkQueue({
      concurrency: Infinity,
      backOff: parts.timings?.backOff ?? BACK_OFF,
      maxFailures: Infinity,
      process: (key, signal) => this.#attempt(key, signal),
      onFailure: (key, error, waitMs) => this.#reportFailure(key, error, waitMs),
    });
    this.#queue.start();
  }

  /**
   * Fetches a policy, and retries in the background until that succeeds or the policy is no longer needed. The returned
   * promise does not wait for the retries: it resolves after the next attempt, even a failed one. Never rejects.
   */
  fetch(key: string, urgency: Urgency): Promise<void> {
    const attempt = this.#attempts.getOrInsertComputed(key, () => Promise.withResolvers<undefined>());
    if (urgency === 'urgent') {
      this.#urgent.add(key);
      this.#turns.hurry(parsePolicyKey(key).namespace, key);
    }
    this.#queue.add(key);
    return attempt.promise;
  }

  isDue(key: string): boolean {
    return this.#requestFor(key) !== undefined;
  }

  /**
   * Fetches the copy of a cluster policy that a pod's annotation names, if the watch has not delivered that policy yet.
   */
  async fetchAnnounced(identity: PolicyIdentity): Promise<void> {
    const { namespace, name } = identity;
    const key = toPolicyKey(identity);
    try {
      const policy = this.#isKnown(key)
        ? undefined
        : await this.#get(identity, { timeoutMs: GET_TIMEOUT_MS });
      if (this.#announced.get(namespace) === name) this.#announced.delete(namespace);
      if (policy?.reading?.ok === true)
        this.#parts.stages.transition(key, WITHOUT_POLICY, { name: 'ahead', policy, row: undefined });
    } catch (err) {
      this.#announced.set(namespace, name);
      this.#parts.failures('policy_watch');
      this.#parts.log.warn({ err, policy: key }, 'failed to get the policy of a starting container');
    }
  }

  retryAnnounced(): void {
    for (const [namespace, name] of this.#announced) void this.fetchAnnounced({ namespace, name });
  }

  forgetAnnounced(): void {
    this.#announced.clear();
  }

  /** Returns the name of the copy that a pod of the namespace has named, if the agent could not get that copy. */
  missingCopyIn(namespace: string): string | undefined {
    const name = this.#announced.get(namespace);
    return name === undefined || this.#isKnown(toPolicyKey({ namespace, name })) ? undefined : name;
  }

  /**
   * Marks a policy as `failed` because it could not be fetched from the API server. If the agent has fetched an earlier
   * version, nothing changes, and that version stays in force.
   */
  markFailed(key: string, problem: string): void {
    const mode = this.#requestFor(key)?.row.mode;
    if (mode !== undefined)
      this.#parts.stages.transition(key, WITHOUT_POLICY, { name: 'failed', mode, problem });
  }

  /**
   * Returns false if the pods of a namespace that have this policy label have policies, and none of them sets protect
   * mode anywhere. It reads policies that the node does not need, but does not load them.
   */
  async mayProtect(namespace: string, label: string): Promise<boolean> {
    const names = this.#parts.catalog.select(namespace).map(({ name }) => name);
    if (label !== '') names.push(label);
    for (const name of names) {
      const key = toPolicyKey({ namespace, name });
      if (this.#parts.catalog.get(key) === undefined) return true;
      const { signal } = this.#stopped;
      const { reading } =
        this.#parts.stages.policy(key) ??
        (await this.#get({ namespace, name }, { signal }).catch(() => undefined)) ??
        {};
      if (reading?.ok !== true || hasProtectMode(reading.policy.spec)) return true;
    }
    return names.length === 0;
  }

  stop(): Promise<void> {
    this.#stopped.abort();
    return this.#queue.stop();
  }

  /**
   * Returns what to request from the API server for a policy, or undefined if no request is needed. A request is needed
   * if the agent lacks the policy's current version, and either the node needs the policy or the agent has an older
   * copy.
   */
  #requestFor(key: string): PolicyRequest | undefined {
    const { catalog, needs, stages } = this.#parts;
    const row = catalog.get(key);
    if (row === undefined || row.reading !== undefined || stages.isCurrent(key, row)) return undefined;
    if (!stages.hasPolicy(key) && !needs.has(key, row)) return undefined;
    const { name } = stages.of(key);
    return { row, mayUseCache: name !== 'ahead' && name !== 'stale' };
  }

  #isKnown(key: string): boolean {
    return this.#parts.catalog.get(key) !== undefined || this.#parts.stages.hasPolicy(key);
  }

  async #attempt(key: string, signal: AbortSignal): Promise<undefined> {
    const urgency = this.#urgent.has(key) ? 'urgent' : 'background';
    const endTurn = this.isDue(key)
      ? await this.#turns.take(parsePolicyKey(key).namespace, key, urgency)
      : undefined;
    const attempt = this.#attempts.get(key);
    this.#attempts.delete(key);
    this.#urgent.delete(key);
    try {
      // Ask again, because the policy may have changed or been deleted while this request was waiting to be sent.
      const request = this.#requestFor(key);
      if (request === undefined) return;
      this.#record(key, await this.#read(request, signal), request.row);
      this.#lastProblem = '';
    } finally {
      endTurn?.();
      attempt?.resolve(undefined);
    }
  }

  /** @param row what the watch showed of the policy when the request was sent */
  #record(key: string, policy: ListedPolicy, row: ListedPolicy): void {
    const request = this.#requestFor(key);
    if (request === undefined) return;
    const isAhead = !isSameVersion(policy, row) && !isSameVersion(policy, request.row);
    const stage: PolicyStage = isAhead ? { name: 'ahead', policy, row } : { name: 'fetched', policy };
    this.#parts.stages.transition(key, ANY_STAGE, stage);
  }

  async #read({ row, mayUseCache }: PolicyRequest, signal: AbortSignal): Promise<ListedPolicy> {
    if (mayUseCache) {
      // Try the API server's watch cache first, which answers without etcd. Check the version, because the request can
      // reach another API server than the watch did, and that server's cache can be behind.
      const cached = await this.#get(row, { query: { resourceVersion: 0 }, signal });
      if (cached !== undefined && isSameVersion(cached, row)) return cached;
    }
    const policy = await this.#get(row, { signal });
    if (policy === undefined) throw new Error('the policy does not exist any more');
    return policy;
  }

  /**
   * Requests a policy at once, without the queue and its retries. Returns undefined if the policy does not exist, and
   * rejects if the request fails.
   */
  async #get(
    { namespace, name }: PolicyIdentity,
    request: Omit<ApiRequest, 'path'>,
  ): Promise<ListedPolicy | undefined> {
    const path = objectPath({ resource: WORKLOAD_POLICIES, namespace, name });
    const object = await readObject(this.#parts.client, { path, timeoutMs: TIMEOUT_MS, ...request });
    return object && (await runInSlices(toListedPolicy(object, undefined, this.#parts.catalog.share)));
  }

  #reportFailure(key: string, err: unknown, waitMs: number | undefined): void {
    if (!this.isDue(key)) return;
    const problem = describeError(err);
    this.#parts.failures('policy_watch');
    this.markFailed(key, problem);
    const level = problem === this.#lastProblem ? 'debug' : 'warn';
    this.#parts.log[level]({ err, policy: key, waitMs }, 'failed to get the policy; will retry');
    this.#lastProblem = problem;
  }
}

/**
 * Returns the copy of a cluster policy that existed when the pod was admitted. The webhook names it in an annotation.
 */
export function announcedPolicy({ namespace, annotations }: PolicyUser): PolicyIdentity | undefined {
  const name = annotations?.get(MANAGED_POLICY_ANNOTATION);
  return name !== undefined && isDnsSubdomain(name) ? { namespace, name } : undefined;
}
