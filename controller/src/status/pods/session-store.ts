// Stores who has recently run `kubectl exec` or `kubectl debug` in which pod, so that a violation can name the user.
// Each such call is named a session here. Any replica's webhook can receive a call, but only the leader writes
// violations, so the replicas share the sessions in a ConfigMap. Events would not do, because tenants and agents can
// forge them.

import { isDeepStrictEqual } from 'node:util';
import { parseWith } from '@runtime-enforcer/api/schema/validators';
import { addSessions, type ExecSession, execSessions } from '../merging/exec-sessions.ts';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { type Decision, updateWithResult } from '@runtime-enforcer/kube/optimistic-update';
import type { Resource } from '@runtime-enforcer/kube/resource-path';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { Watches } from '../../watches.ts';

const CONFIG_MAPS: Resource = { group: '', version: 'v1', plural: 'configmaps' };
const KEY = 'sessions.json';
/**
 * The ConfigMap key that holds the version of the format. The JSON itself is a bare list, with no place for a
 * version. A ConfigMap without this key has version 1.
 */
const VERSION_KEY = 'version';
const VERSION = '1';

/**
 * Why the record of a `kubectl exec` or `kubectl debug` call was lost:
 * - `limit`: there was no room for it.
 * - `version`: a newer controller has written the ConfigMap in a format that this one does not know.
 * - `damaged`: the ConfigMap's content was unreadable, and has been replaced.
 */
export type SessionLoss = 'limit' | 'version' | 'damaged';

type Losses = readonly (readonly [reason: SessionLoss, count: number])[];

const LOSS_MESSAGES: Readonly<Record<SessionLoss, string>> = {
  limit: 'sessions were not recorded, because their namespace has too many',
  version:
    'sessions were not recorded, because the ConfigMap has an unknown version; upgrade the controller, or remove its data',
  damaged: 'the stored sessions were damaged, and have been replaced',
};

export interface SessionStore {
  /**
   * Stores calls of `kubectl exec` or `kubectl debug`, and resolves with whether the first attempt to write them
   * succeeded. A failed write is retried in the background.
   */
  readonly record: (sessions: readonly ExecSession[]) => Promise<boolean>;
  /**
   * Returns the recorded calls of `kubectl exec` and `kubectl debug` that may concern the pod with this
   * `namespace/name`.
   */
  readonly sessionsOf: (pod: string) => readonly ExecSession[];
}

export function createSessionStore(options: {
  readonly client: ApiClient;
  readonly watches: Watches;
  readonly namespace: string;
  readonly name: string;
  readonly log: Logger;
  readonly onLost: (reason: SessionLoss, count: number) => void;
}): SessionStore {
  const { client, watches, namespace, name, log, onLost } = options;
  const store = watches.view({
    resource: CONFIG_MAPS,
    namespace,
    fieldSelector: `metadata.name=${name}`,
    transform: (object) =>
      Map.groupBy(readSessions(object).sessions, (each) => `${each.namespace}/${each.pod}`),
  });
  let pending: readonly ExecSession[] = [];
  let hasFailed = false;
  const warned = new Set<SessionLoss>();

  function countLoss(reason: SessionLoss, count: number): void {
    if (count === 0) return;
    onLost(reason, count);
    log[warned.has(reason) ? 'debug' : 'warn']({ configMap: name, count }, LOSS_MESSAGES[reason]);
    warned.add(reason);
  }

  const queue = createWorkQueue({
    maxFailures: Infinity,
    async process(_, signal) {
      const batch = pending;
      const { result: losses } = await updateWithResult(
        { client, reference: { resource: CONFIG_MAPS, namespace, name }, signal },
        (current) => withSessions(current, batch, Date.now()),
      );
      for (const [reason, count] of losses) countLoss(reason, count);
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
  watches.run(queue);

  return {
    async record(sessions) {
      const added = addSessions(pending, sessions, Date.now());
      pending = added.sessions;
      countLoss('limit', added.lost);
      queue.add(KEY);
      await queue.flush(KEY);
      return !hasFailed;
    },
    sessionsOf(pod) {
      const byPod = store.get(`${namespace}/${name}`);
      return [pod, pod.slice(0, pod.indexOf('/') + 1)].flatMap((key) => byPod?.get(key) ?? []);
    },
  };
}

function withSessions(current: KubeObject, added: readonly ExecSession[], nowMs: number): Decision<Losses> {
  const { sessions: stored, problem } = readSessions(current);
  if (problem === 'version') return { wanted: undefined, result: [['version', added.length]] };
  const { sessions, lost } = addSessions(stored, added, nowMs);
  const result: Losses = [
    ['limit', lost],
    ['damaged', problem === 'damaged' ? 1 : 0],
  ];
  if (isDeepStrictEqual(sessions, stored)) return { wanted: undefined, result };
  const data = { ...dataOf(current), [VERSION_KEY]: VERSION, [KEY]: JSON.stringify(sessions) };
  return { wanted: { ...current, data }, result };
}

function dataOf({ data }: KubeObject): Readonly<Record<string, unknown>> {
  return isJsonObject(data) ? data : {};
}

function readSessions(object: KubeObject): {
  readonly sessions: readonly ExecSession[];
  readonly problem?: Exclude<SessionLoss, 'limit'>;
} {
  const { [KEY]: text = '[]', [VERSION_KEY]: version = VERSION } = dataOf(object);
  if (version !== VERSION) return { sessions: [], problem: 'version' };
  try {
    const parsed = parseWith(execSessions, JSON.parse(String(text)));
    return parsed.ok ? { sessions: parsed.value } : { sessions: [], problem: 'damaged' };
  } catch {
    return { sessions: [], problem: 'damaged' };
  }
}
