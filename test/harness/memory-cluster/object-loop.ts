import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore } from '@runtime-enforcer/kube/object-store';
import { createReflector } from '@runtime-enforcer/kube/reflector';
import type { Resource } from '@runtime-enforcer/kube/resource-path';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';

/** A control loop of Kubernetes itself. */
export interface ObjectLoop {
  /** Reconciles again. */
  wake(): void;
  stop(): Promise<void>;
}

/** Calls `reconcile` after each change of the watched objects, and again after the milliseconds that it returns. */
export function startObjectLoop(parts: {
  readonly client: ApiClient;
  readonly resources: readonly Resource[];
  readonly reconcile: () => Promise<number | undefined>;
  readonly log: Logger;
  /** Time passes only when all programs are idle, so after any delay one reconcile covers hundreds of changes. */
  readonly delayMs?: number;
}): ObjectLoop {
  const { client, resources, reconcile, log, delayMs } = parts;
  const queue = createWorkQueue({
    process: reconcile,
    backOff: { baseMs: 1_000, maxMs: 5_000, jitter: 0 },
    maxFailures: Infinity,
    onFailure: (_key, err) => log.warn({ err }, 'reconciling failed; will retry'),
  });
  const wake = (): void =>
    delayMs === undefined ? queue.add('') : queue.addDebounced('', { quietMs: delayMs, maxMs: delayMs });
  const watches = resources.map((resource) => {
    const store = createObjectStore<KubeObject>({ transform: (object) => object });
    return createReflector({ client, resource, store, view: 'metadata', onChange: wake });
  });
  for (const part of [queue, ...watches]) part.start();
  return {
    wake,
    async stop() {
      await Promise.all([queue, ...watches].map((part) => part.stop()));
    },
  };
}
