import type { ExecSession } from '../merging/exec-sessions.ts';
import { createMemoryApi, type MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { beforeEach, expect, it, onTestFinished } from 'vitest';
import type { AdmissionRequest } from '../../admission/admission-review.ts';
import { createSessionAdmission } from '../../admission/exec-sessions.ts';
import { eventually } from '../../testing/eventually.ts';
import { SILENT_LOG } from '../../testing/silent.ts';
import { createSessionStore, type SessionStore } from './session-store.ts';
import { Watches } from '../../watches.ts';

const PATH = '/api/v1/namespaces/enforcer/configmaps/sessions';
const NOW = Date.now();
const EXEC: AdmissionRequest = {
  uid: '1',
  operation: 'CONNECT',
  kind: 'PodExecOptions',
  namespace: 'shop',
  name: '',
  user: { username: 'ann', uid: '', groups: [], extra: {} },
  object: undefined,
  oldObject: undefined,
};

let api: MemoryApi;
let losses: [string, number][];
beforeEach(() => {
  api = createMemoryApi();
  api.put(PATH, {});
  losses = [];
});

function startReplica(): SessionStore {
  const watches = new Watches({ client: api.client, log: SILENT_LOG });
  const store = createSessionStore({
    watches,
    client: api.client,
    namespace: 'enforcer',
    name: 'sessions',
    log: SILENT_LOG,
    onLost: (reason, count) => void losses.push([reason, count]),
  });
  watches.start();
  onTestFinished(() => watches.stop());
  return store;
}

const session = (user: string, pod = 'web'): ExecSession => ({
  namespace: 'shop',
  pod,
  container: 'app',
  user,
  kind: 'command',
  firstStart: NOW,
  lastStart: NOW,
});
const data = (): unknown => api.get(PATH)?.['data'];

it('keeps the sessions of two replicas that write at the same time', async () => {
  const replicas = [startReplica(), startReplica()];
  const users = replicas.map((_, replica) =>
    Array.from({ length: 20 }, (_each, index) => `${replica}-${index}`),
  );
  await Promise.all(
    replicas.map(async (store, replica) => {
      for (const user of users[replica] ?? []) await store.record([session(user)]);
    }),
  );
  await eventually('both have all', () =>
    replicas.every((store) => store.sessionsOf('shop/web').length === 40),
  );
  expect(
    replicas[0]
      ?.sessionsOf('shop/web')
      .map(({ user }) => user)
      .sort(),
  ).toEqual(users.flat().sort());
  // Some writes met a conflict.
  expect(api.requests.filter((request) => request.startsWith('PUT')).length).toBeGreaterThan(40);
  expect(losses).toEqual([]);
});

it('finds a session that was joined with others, and counts those without room', async () => {
  const store = startReplica();
  await store.record([session('mallory', 'db')]);
  await store.record(Array.from({ length: 100 }, (_, index) => session('mallory', `web-${index}`)));
  await eventually('it is joined', () => store.sessionsOf('shop/db')[0]?.pod === '');
  expect([store.sessionsOf('bank/db'), losses]).toEqual([[], []]);
  await store.record(Array.from({ length: 100 }, (_, index) => session(`account-${index}`)));
  expect(losses).toEqual([['limit', 1]]);
});

it('continues content without a version as a bare list', async () => {
  api.put(PATH, { data: { 'sessions.json': JSON.stringify([session('ann')]) } });
  await startReplica().record([session('bob')]);
  expect(data()).toEqual({ version: '1', 'sessions.json': JSON.stringify([session('ann'), session('bob')]) });
});

it('leaves content of another version, replaces damaged content, and counts both', async () => {
  const store = startReplica();
  const newer = { version: '2', 'sessions.json': '{}' };
  api.put(PATH, { data: newer });
  await store.record([session('ann')]);
  expect(data()).toEqual(newer);
  api.put(PATH, { data: { 'sessions.json': '[{' } });
  await store.record([session('bob')]);
  expect(data()).toMatchObject({ 'sessions.json': JSON.stringify([session('bob')]) });
  expect(losses).toEqual([
    ['version', 1],
    ['damaged', 1],
  ]);
});

it('records no exec in a missing pod or container, unless the pod cannot be read', async () => {
  api.put('/api/v1/namespaces/shop/pods/web', {
    spec: {
      containers: [{ name: 'app' }],
      initContainers: [{ name: 'init' }],
      ephemeralContainers: [{ name: 'debugger' }],
    },
  });
  const recorded: string[] = [];
  const admit = createSessionAdmission(api.client, {
    record(sessions) {
      recorded.push(...sessions.map(({ pod, container }) => `${pod}/${container}`));
      return Promise.resolve(true);
    },
  });
  const exec = async (target: string) => {
    const [name = '', container] = target.split('/');
    const request = { ...EXEC, name, connectOptions: { container } };
    expect(await admit(request, new AbortController().signal)).toMatchObject({ allowed: true });
  };
  for (const target of ['web/app', 'web/', 'web/init', 'web/debugger', 'web/other', 'absent/app'])
    await exec(target);
  api.intercept = () => Promise.reject(new Error('unavailable'));
  await exec('unknown/app');
  expect(recorded).toEqual(['web/app', 'web/', 'web/init', 'web/debugger', 'unknown/app']);
});
