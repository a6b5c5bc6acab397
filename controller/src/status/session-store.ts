import { isDeepStrictEqual } from 'node:util';
import { parseWith } from '@runtime-enforcer/api/schema/validators';
import { addSessions, type ExecSession, execSessions } from '@runtime-enforcer/api/status/exec-sessions';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore } from '@runtime-enforcer/kube/object-store';
import { optimisticUpdate } from '@runtime-enforcer/kube/optimistic-update';
import { createReflector } from '@runtime-enforcer/kube/reflector';
import type { Resource } from '@runtime-enforcer/kube/resource-path';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';

const CONFIG_MAPS: Resource = { group: '', version: 'v1', plural: 'configmaps' };
const KEY = 'sessions.json';

/**
 * The recent sessions of `kubectl exec` and `kubectl debug`. Any replica receives them and the leader reads them, so they
 * are kept in a ConfigMap. Tenants and agents cannot write it, as they could an Event.
 */
export interface SessionStore {
  start(): void;
  stop(): Promise<void>;
  /** Resolves after an attempt to store them, with whether it succeeded. Failed writes are retried. */
  readonly record: (sessions: readonly ExecSession[]) => Promise<boolean>;
  /** @param pod `namespace/name` */
  readonly sessionsOf: (pod: string) => readonly ExecSession[];
}

export function createSessionStore(options: {
  readonly client: ApiClient;
  readonly namespace: string;
  readonly name: string;
  readonly log: Logger;
}): SessionStore {
  const { client, namespace, name, log } = options;
  const store = createObjectStore({
    transform: (object) => Map.groupBy(sessionsIn(object), (each) => `${each.namespace}/${each.pod}`),
  });
  const watch = createReflector({
    client,
    resource: CONFIG_MAPS,
    namespace,
    fieldSelector: `metadata.name=${name}`,
    store,
    onChange: () => undefined,
    onError: (err, waitMs) => log.warn({ err, waitMs }, 'watching sessions failed; will retry'),
  });
  let pending: readonly ExecSession[] = [];
  let hasFailed = false;

  const queue = createWorkQueue({
    maxFailures: Infinity,
    async process(_, signal) {
      const batch = pending;
      await optimisticUpdate({
        client,
        reference: { resource: CONFIG_MAPS, namespace, name },
        signal,
        change(current) {
          const stored = sessionsIn(current);
          const sessions = addSessions(stored, batch, Date.now());
          if (isDeepStrictEqual(sessions, stored)) return undefined;
          return { ...current, data: { [KEY]: JSON.stringify(sessions) } };
        },
      });
      const written = new Set(batch);
      pending = pending.filter((session) => !written.has(session));
      hasFailed = false;
      return undefined;
    },
    onFailure(_, err, retryMs) {
      log[hasFailed ? 'debug' : 'warn'](
        { err, retryMs, configMap: name },
        'storing sessions failed; will retry',
      );
      hasFailed = true;
    },
  });

  return {
    start() {
      watch.start();
      queue.start();
    },
    async stop() {
      await Promise.all([watch.stop(), queue.stop()]);
    },
    async record(sessions) {
      pending = addSessions(pending, sessions, Date.now());
      queue.add(KEY);
      await queue.flush(KEY);
      return !hasFailed;
    },
    sessionsOf: (pod) => store.get(`${namespace}/${name}`)?.get(pod) ?? [],
  };
}

/** Damaged data counts as empty, and the next write replaces it. */
function sessionsIn({ data }: KubeObject): readonly ExecSession[] {
  const text = isJsonObject(data) ? data[KEY] : undefined;
  try {
    const parsed = parseWith(execSessions, JSON.parse(String(text)));
    return parsed.ok ? parsed.value : [];
  } catch {
    return [];
  }
}
