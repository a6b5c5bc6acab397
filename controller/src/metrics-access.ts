// Decides who may read the metrics, by asking the API server about the client's token.

import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject } from '@runtime-enforcer/kube/kube-object';
import type { Access } from '@runtime-enforcer/telemetry/http-endpoint';
import { isAllowed } from './admission/access-review.ts';
import { userOf } from './admission/admission-review.ts';

const REVIEWS = '/apis/authentication.k8s.io/v1/tokenreviews';
/** The time for which an accepted token is remembered, so that not every scrape causes requests to the API server. */
const CACHE_MS = 60_000;
const MAX_CACHED = 64;
const MAX_TOKEN_CHARACTERS = 16_384;
const REVIEW_TIMEOUT_MS = 5_000;

/**
 * Creates the access check for the metrics. A client needs a token that the cluster accepts, and the permission to
 * `get` the path `/metrics`.
 * @returns a function that checks an `Authorization` header, and rejects if the API server does not answer
 */
export function createMetricsAccess(
  client: ApiClient,
  monotonicMs: () => number = () => performance.now(),
): (authorization: string | undefined) => Promise<Access> {
  const granted = new Map<string, number>();

  async function review(token: string): Promise<Access> {
    const signal = AbortSignal.timeout(REVIEW_TIMEOUT_MS);
    const answer = await client.request({
      method: 'POST',
      path: REVIEWS,
      body: { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenReview', spec: { token } },
      signal,
    });
    const status = isJsonObject(answer) && isJsonObject(answer['status']) ? answer['status'] : {};
    if (status['authenticated'] !== true) return 'unknown';
    const nonResourceAttributes = { verb: 'get', path: '/metrics' };
    const user = userOf(status['user']);
    return (await isAllowed(client, user, { nonResourceAttributes }, signal)) ? 'granted' : 'forbidden';
  }

  return async (authorization) => {
    const token = /^Bearer ([\w.~+/=-]+)$/i.exec(authorization ?? '')?.[1];
    if (token === undefined || token.length > MAX_TOKEN_CHARACTERS) return 'unknown';
    if ((granted.get(token) ?? Number.NEGATIVE_INFINITY) > monotonicMs()) return 'granted';
    granted.delete(token);
    const access = await review(token);
    if (access !== 'granted') return access;
    const [oldest] = granted.keys();
    if (granted.size >= MAX_CACHED && oldest !== undefined) granted.delete(oldest);
    granted.set(token, monotonicMs() + CACHE_MS);
    return access;
  };
}
