// A rate limiter with two priorities. It limits the requests that the agent sends to the API server for learning.

import { createTokenBucket } from '@runtime-enforcer/api/base/token-bucket';

export type Priority = 'urgent' | 'normal';

export interface RateLimiter {
  /**
   * Waits until the caller may send a request. Callers of one priority are served in order. Rejects if `signal` aborts.
   */
  wait(signal?: AbortSignal, priority?: Priority): Promise<void>;
}

/** After this many urgent callers in a row, a waiting caller of normal priority is served, so that it cannot starve. */
const MAX_URGENT_IN_A_ROW = 3;

export function createRateLimiter({ perSecond, burst }: { perSecond: number; burst: number }): RateLimiter {
  const bucket = createTokenBucket({ burst, refillMs: 1_000 / perSecond });
  const pending = { urgent: new Set<() => void>(), normal: new Set<() => void>() };
  let urgentInARow = 0;
  let timer: NodeJS.Timeout | undefined;

  const takeNext = (): (() => void) | undefined => {
    const isOthersTurn = urgentInARow >= MAX_URGENT_IN_A_ROW && pending.normal.size > 0;
    const priority = isOthersTurn || pending.urgent.size === 0 ? 'normal' : 'urgent';
    urgentInARow = priority === 'urgent' ? urgentInARow + 1 : 0;
    const [first] = pending[priority];
    if (first !== undefined) pending[priority].delete(first);
    return first;
  };
  const dispatch = (): void => {
    if (timer !== undefined) return;
    while (pending.urgent.size + pending.normal.size > 0) {
      const nowMs = performance.now();
      if (!bucket.take(nowMs)) {
        timer = setTimeout(() => {
          timer = undefined;
          dispatch();
        }, bucket.waitMs(nowMs));
        return;
      }
      takeNext()?.();
    }
  };

  return {
    async wait(signal, priority = 'normal') {
      signal?.throwIfAborted();
      const { promise, resolve, reject } = Promise.withResolvers<undefined>();
      const start = (): void => resolve(undefined);
      const onAbort = (): void => {
        pending[priority].delete(start);
        if (pending.urgent.size + pending.normal.size === 0) {
          clearTimeout(timer);
          timer = undefined;
        }
        reject(signal?.reason as Error);
      };
      pending[priority].add(start);
      signal?.addEventListener('abort', onAbort, { once: true });
      dispatch();
      try {
        await promise;
      } finally {
        signal?.removeEventListener('abort', onAbort);
      }
    },
  };
}
