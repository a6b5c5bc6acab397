// Gets the policies that this node needs from the API server, one request for each, and retries until it has them.

import { describeError } from '@runtime-enforcer/api/base/errors';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { parsePolicyKey, type PolicyIdentity } from '@runtime-enforcer/api/resources/policy-key';
import type { ApiClient, ApiRequest } from '@runtime-enforcer/kube/api-client';
import { readObject } from '@runtime-enforcer/kube/read-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { runInSlices } from '@runtime-enforcer/kube/slices';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { BackOffSettings } from '@runtime-enforcer/kube/back-off';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { PathSharing } from '../policies/path-interner.ts';
import { isSameVersion, type ListedPolicy, toListedPolicy } from './listed-policy.ts';
import { RequestTurns, type Urgency } from './request-turns.ts';

const BACK_OFF: BackOffSettings = { baseMs: 200, maxMs: 30_000, jitter: 1 };
/** A request that hangs is sent again after this long. */
const TIMEOUT_MS = 10_000;

/** The version of a policy that is to be fetched. */
export interface PolicyRequest {
  readonly row: ListedPolicy;
  /** False if the watch cache could return an older version than the node has. */
  readonly mayUseCache: boolean;
}

interface PolicyFetcherParts {
  readonly client: ApiClient;
  readonly share: PathSharing;
  /** Undefined unless the node needs the policy and lacks the version of its row. */
  readonly requestFor: (key: string) => PolicyRequest | undefined;
  /** `policy` is the version that `row` describes, or a later one. */
  readonly onFetched: (key: string, policy: ListedPolicy, row: ListedPolicy) => void;
  readonly onFailure: (key: string, problem: string) => void;
  readonly log: Logger;
  readonly backOff?: BackOffSettings | undefined;
}

export class PolicyFetcher {
  readonly #parts: PolicyFetcherParts;
  readonly #turns = new RequestTurns();
  /** Merges duplicates, and retries failures. `RequestTurns` limits the concurrent requests. */
  readonly #queue: WorkQueue;
  /** Resolved at the end of the next attempt. */
  readonly #attempts = new Map<string, PromiseWithResolvers<undefined>>();
  /** The policies for whose next attempt a container waits. */
  readonly #urgent = new Set<string>();
  #lastProblem = '';

  constructor(parts: PolicyFetcherParts) {
    this.#parts = parts;
    this.#queue = createWorkQueue({
      concurrency: Infinity,
      backOff: parts.backOff ?? BACK_OFF,
      maxFailures: Infinity,
      process: (key, signal) => this.#attempt(key, signal),
      onFailure: (key, error, waitMs) => this.#reportFailure(key, error, waitMs),
    });
    this.#queue.start();
  }

  /** Tries until the policy is fetched or no longer needed. Resolves when the next attempt has ended. Never rejects. */
  fetch(key: string, urgency: Urgency): Promise<void> {
    const attempt = this.#attempts.get(key) ?? Promise.withResolvers<undefined>();
    this.#attempts.set(key, attempt);
    if (urgency === 'urgent') {
      this.#urgent.add(key);
      this.#turns.hurry(parsePolicyKey(key).namespace, key);
    }
    this.#queue.add(key);
    return attempt.promise;
  }

  /** One request. Undefined if the policy does not exist. Rejects as {@link ApiClient.request} does. */
  async get(
    { namespace, name }: PolicyIdentity,
    request: Omit<ApiRequest, 'path'>,
  ): Promise<ListedPolicy | undefined> {
    const path = objectPath({ resource: WORKLOAD_POLICIES, namespace, name });
    const object = await readObject(this.#parts.client, { path, timeoutMs: TIMEOUT_MS, ...request });
    return object && (await runInSlices(toListedPolicy(object, undefined, this.#parts.share)));
  }

  stop(): Promise<void> {
    return this.#queue.stop();
  }

  async #attempt(key: string, signal: AbortSignal): Promise<undefined> {
    const isDue = this.#parts.requestFor(key) !== undefined;
    const urgency = this.#urgent.has(key) ? 'urgent' : 'background';
    const endTurn = isDue ? await this.#turns.take(parsePolicyKey(key).namespace, key, urgency) : undefined;
    const attempt = this.#attempts.get(key);
    this.#attempts.delete(key);
    this.#urgent.delete(key);
    try {
      // The row can change while the request waits for its turn.
      const request = this.#parts.requestFor(key);
      if (request === undefined) return;
      this.#parts.onFetched(key, await this.#read(request, signal), request.row);
      this.#lastProblem = '';
    } finally {
      endTurn?.();
      attempt?.resolve(undefined);
    }
  }

  async #read({ row, mayUseCache }: PolicyRequest, signal: AbortSignal): Promise<ListedPolicy> {
    if (mayUseCache) {
      // The watch cache answers without etcd. The cache of another API server than the watch's can be behind.
      const cached = await this.get(row, { query: { resourceVersion: 0 }, signal });
      if (cached !== undefined && isSameVersion(cached, row)) return cached;
    }
    const policy = await this.get(row, { signal });
    if (policy === undefined) throw new Error('the policy does not exist any more');
    return policy;
  }

  #reportFailure(key: string, err: unknown, waitMs: number | undefined): void {
    if (this.#parts.requestFor(key) === undefined) return;
    const problem = describeError(err);
    this.#parts.onFailure(key, problem);
    const level = problem === this.#lastProblem ? 'debug' : 'warn';
    this.#parts.log[level]({ err, policy: key, waitMs }, 'failed to get the policy; will retry');
    this.#lastProblem = problem;
  }
}
