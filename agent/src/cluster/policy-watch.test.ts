import {
  CLUSTER_POLICY_LABEL,
  MANAGED_POLICY_ANNOTATION,
  POLICY_LABEL,
  PROMOTED_FROM_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import { startFakeApiServer, type FakeApiServer } from '@runtime-enforcer/kube/testing/fake-api-server';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { BoundContainer } from '../base/bound-container.ts';
import { createFakeKernel, fakeReporting, type FakeKernel } from '../testing/fake-kernel.ts';
import type { NriContainer } from '../nri/messages.ts';
import { createPolicyApplier } from '../node/policy-applier.ts';
import type { PolicyState } from '../policies/policy-state.ts';
import { createFakePolicyApi, policySpec, type FakePolicyApi } from '../testing/fake-policy-api.ts';
import type { PolicyUser } from '../node/policy-source.ts';
import { PolicyWatch } from './policy-watch.ts';

const BACK_OFF = { baseMs: 10, maxMs: 50, jitter: 0 };

let api: FakePolicyApi;
let server: FakeApiServer;
let kernel: FakeKernel;
let reporting: ReturnType<typeof fakeReporting>;
let boundLate: BoundContainer[];
let failures: string[];
let users: PolicyUser[];
let unloaded: Map<string, PolicyState | undefined>;
let nowMs: number;
let watch: PolicyWatch;
beforeEach(async () => {
  api = createFakePolicyApi();
  server = await startFakeApiServer((request) => void api.answer(request));
  kernel = createFakeKernel();
  reporting = fakeReporting();
  boundLate = [];
  failures = [];
  users = [];
  unloaded = new Map();
  nowMs = 0;
  watch = createWatch();
});
afterEach(async () => {
  await watch.stop();
  await server.stop();
});

function createWatch(): PolicyWatch {
  const { table, binder } = kernel;
  return new PolicyWatch({
    client: server.client,
    table,
    log: reporting.log,
    applier: createPolicyApplier({
      table,
      binder,
      log: reporting.log,
      counters: reporting.counters,
      onBoundLate: (container) => boundLate.push(container),
    }),
    users: () => users,
    onUnloaded: (key, state) => unloaded.set(key, state),
    now: () => nowMs,
    failures: (place) => failures.push(place),
    timings: { backOff: BACK_OFF },
  });
}
const appliedNames = (): string[] => kernel.applied.map(({ metadata }) => metadata.name);
const stateOf = (name: string) => kernel.table.state(`shop/${name}`);

it('loads existing, new and changed policies, and removes deleted ones', async () => {
  api.put('web', policySpec('/bin/a'));
  api.put('db', policySpec('/bin/b'));
  expect(watch.waitingFor()).toContain('not synced');
  watch.start();
  await watch.loaded;
  expect(appliedNames()).toEqual(['web', 'db']);
  expect(kernel.completed).toBe(true);
  expect(watch.waitingFor()).toBeUndefined();
  expect(watch.policy('shop/web')?.spec.mode).toBe('protect');
  expect(watch.policy('shop/web')?.metadata.generation).toBe(1);
  api.put('late', policySpec('/bin/c'));
  api.put('web', policySpec('/bin/a', '/bin/d'));
  await expect.poll(appliedNames).toEqual(['web', 'db', 'late', 'web']);
  api.remove('db');
  await expect.poll(() => stateOf('db')).toBeUndefined();
  expect(watch.policy('shop/db')).toBeUndefined();
});

it('looks up policies in the cache, and reports them as not known before it is synced', async () => {
  api.put('web', policySpec('/bin/a'));
  await kernel.table.reject('shop/inherited', 'loaded by the previous agent');
  const existence = () => ['web', 'inherited', 'other'].map((name) => watch.existence(`shop/${name}`));
  expect(existence()).toEqual(['not known', 'exists', 'not known']);
  watch.start();
  await watch.loaded;
  expect(existence()).toEqual(['exists', 'missing', 'missing']);
  api.put('web', { mode: 'blok', rulesByContainer: {} });
  api.put('wrong', { mode: 'blok', rulesByContainer: {} });
  await expect.poll(() => JSON.stringify(watch.existence('shop/wrong'))).toContain('problem');
  expect(watch.existence('shop/web')).toBe('exists');
  const applying = Promise.withResolvers<PolicyState>();
  kernel.table.apply = () => applying.promise;
  api.put('other', policySpec('/bin/b'));
  await expect.poll(existence).toEqual(['exists', 'missing', 'exists']);
  expect(stateOf('other')).toBeUndefined();
  applying.resolve({ state: 'ready', mode: 'protect', paths: 1, digest: 'd' });
});

it('ignores status updates, label changes and unchanged relists', async () => {
  api.put('web', policySpec('/bin/a'));
  watch.start();
  await watch.loaded;
  api.touch('web');
  api.touch('web');
  api.broken = 410;
  server.cut();
  // The first failure is the closed watch, the second the expired resource version.
  await expect.poll(() => failures.length).toBeGreaterThan(1);
  api.broken = undefined;
  await expect.poll(() => watch.catalog.reflector.counters().lists).toBe(2);
  api.put('end', policySpec('/bin/b'));
  await expect.poll(appliedNames).toEqual(['web', 'end']);
});

it('names the invalid field, keeps the previous version, and loads the next valid one', async () => {
  api.put('web', policySpec('/bin/a'));
  watch.start();
  await watch.loaded;
  api.put('web', { mode: 'blok', rulesByContainer: {} });
  await expect.poll(() => stateOf('web')?.state).toBe('failed');
  expect(stateOf('web')?.message).toContain(
    'spec.mode: "blok" is not known; expected one of monitor, protect',
  );
  expect(watch.policy('shop/web')?.metadata.generation).toBe(1);
  api.put('new', null);
  await expect.poll(() => stateOf('new')?.message).toContain('spec');
  expect(watch.waitingFor()).toBeUndefined();
  api.put('web', policySpec('/bin/b'));
  await expect.poll(() => stateOf('web')?.state).toBe('ready');
});

it('applies changes made while the API server was unavailable', async () => {
  api.put('stays', policySpec('/bin/a'));
  api.put('goes', policySpec('/bin/a'));
  watch.start();
  await watch.loaded;
  api.broken = 410;
  server.cut();
  await expect.poll(() => failures.length).toBeGreaterThan(0);
  api.remove('goes');
  api.put('comes', policySpec('/bin/a'));
  api.broken = undefined;
  await expect.poll(() => [...kernel.table.states().keys()]).toEqual(['shop/stays', 'shop/comes']);
});

it('binds waiting containers when their policy appears', async () => {
  const pod = {
    id: 'p1',
    name: 'web-1',
    uid: 'u1',
    namespace: 'shop',
    annotations: new Map(),
    cgroupParent: '',
    labels: new Map([[POLICY_LABEL, 'web']]),
    runtimeHandler: '',
    pid: 1,
  };
  const container: NriContainer = {
    id: 'c1',
    podSandboxId: 'p1',
    name: 'main',
    labels: new Map(),
    annotations: new Map(),
    state: 'running',
    args: [],
    cgroupsPath: '/c1',
    pid: 2,
    image: '',
  };
  const { waiting } = await kernel.binder.reconcile([pod], [container]);
  expect(waiting).toHaveLength(1);
  watch.start();
  await watch.loaded;
  api.put('web', policySpec('/bin/a'));
  await expect.poll(() => boundLate.map(({ containerId }) => containerId)).toEqual(['c1']);
});

it('reports a slow policy as overdue without delaying the others', async () => {
  const stuck = Promise.withResolvers<undefined>();
  const { apply } = kernel.table;
  Object.assign(kernel.table, {
    apply: async (policy: Parameters<typeof apply>[0]) => {
      if (policy.metadata.name === 'slow') await stuck.promise;
      return await apply(policy);
    },
  });
  for (const name of ['slow', 'one', 'two']) api.put(name, policySpec('/bin/a'));
  watch.start();
  await expect.poll(appliedNames).toEqual(['one', 'two']);
  api.put('one', policySpec('/bin/b'));
  await expect.poll(appliedNames).toEqual(['one', 'two', 'one']);
  await expect.poll(() => watch.waitingFor(), { timeout: 60_000 }).toBe('1 policies are not loaded yet');
  const upToDate = watch.prepare({ namespace: 'shop', labels: new Map([[POLICY_LABEL, 'slow']]) });
  stuck.resolve(undefined);
  await upToDate;
  expect(stateOf('slow')?.state).toBe('ready');
  await watch.loaded;
});

it('starts without an API server and keeps trying', async () => {
  api.broken = 503;
  await kernel.table.reject('shop/inherited', 'loaded by the previous agent');
  watch.start();
  await watch.catalog.failed;
  expect(kernel.completed).toBe(false);
  expect(watch.compare()).toBe(0);
  expect(kernel.removed).toEqual([]);
  api.put('web', policySpec('/bin/a'));
  api.broken = undefined;
  await watch.loaded;
  expect(appliedNames()).toEqual(['web']);
  expect(kernel.removed).toEqual(['shop/inherited']);
  const reported = reporting.lines.filter(({ level }) => level === 'warn');
  expect(reported).toHaveLength(1);
  expect(reported[0]?.message).toContain('stay in force');
});

it('repairs differences between the cache and the table', async () => {
  api.put('web', policySpec('/bin/a'));
  watch.start();
  await watch.loaded;
  expect(watch.compare()).toBe(0);
  await kernel.table.remove('shop/web');
  await kernel.table.reject('shop/stray', 'not in the API server');
  expect(watch.compare()).toBe(2);
  await expect.poll(() => stateOf('web')?.state).toBe('ready');
  await expect.poll(() => stateOf('stray')).toBeUndefined();
});

it('knows which proposals have become policies', async () => {
  api.put('renamed', policySpec('/bin/a'), { labels: { [PROMOTED_FROM_LABEL]: 'deploy-web', other: 'x' } });
  watch.start();
  await watch.loaded;
  expect(watch.catalog.isPromoted('shop', 'deploy-web')).toBe(true);
  expect(watch.catalog.isPromoted('shop', 'renamed')).toBe(true);
  expect(watch.catalog.isPromoted('shop', 'deploy-db')).toBe(false);
  expect(watch.catalog.isPromoted('other', 'deploy-web')).toBe(false);
});

describe('with the printer columns', () => {
  const POLL = { timeout: 60_000 };
  const FOR_ALL = { ...policySpec('/bin/a'), binding: { allPods: true } };
  const podOf = (policy?: string, namespace = 'shop'): PolicyUser => ({
    namespace,
    labels: new Map(policy === undefined ? [] : [[POLICY_LABEL, policy]]),
  });
  const countGets = (): number =>
    server.requests.filter((each) => each.includes('/workloadpolicies/')).length;
  const start = async (...pods: PolicyUser[]): Promise<void> => {
    api.hasColumns = true;
    watch.start();
    await watch.loaded;
    await watch.prepareRunning(pods);
    watch.onPodsKnown();
  };

  it('gets only what its pods need, once for each version, and reports the revision of the others', async () => {
    for (const name of ['web', 'db']) api.put(name, policySpec('/bin/a'));
    api.put('all', FOR_ALL);
    await start(podOf('web', 'other'));
    await watch.complete;
    expect(countGets()).toBe(0);
    await watch.prepareRunning([podOf('web')]);
    await expect.poll(() => appliedNames().toSorted(), POLL).toEqual(['all', 'web']);
    api.touch('web');
    api.put('db', { ...policySpec('/bin/b'), mode: 'monitor' });
    api.put('web', policySpec('/bin/b'));
    await expect.poll(() => watch.policy('shop/web')?.metadata.generation, POLL).toBe(2);
    expect(countGets()).toBe(3);
    expect(unloaded.get('shop/web')).toBeUndefined();
    expect(unloaded.get('shop/db')).toMatchObject({ state: 'ready', mode: 'monitor', revision: 'uid-2/2' });
  });

  it('does not confirm an edit that makes a policy apply to its pods before it is loaded', async () => {
    api.put('all', policySpec('/bin/a'));
    await start(podOf());
    api.gets = 'ignored';
    api.put('all', FOR_ALL);
    await expect.poll(countGets, POLL).toBe(1);
    expect(unloaded.get('shop/all')?.revision).toBe('uid-1/1');
  });

  it.each(['refused', 'ignored'] as const)(
    'reports a policy as failed if its request is %s',
    async (gets) => {
      api.put('web', policySpec('/bin/a'));
      api.put('all', FOR_ALL);
      api.gets = gets;
      await start(podOf('web'));
      await expect.poll(() => unloaded.get('shop/web')?.state, POLL).toBe('failed');
      expect(watch.existence('shop/web')).toEqual({ problem: 'the API server has not returned it' });
      expect(watch.unreadIn('shop')).toEqual([{ name: 'all', protects: true }]);
      expect(watch.waitingFor()).toBe('2 policies are not loaded yet');
      // The previous agent's allow-lists stay usable.
      await kernel.table.reject('shop/web', 'loaded by the previous agent');
      expect([kernel.completed, watch.existence('shop/web')]).toEqual([false, 'exists']);
      api.gets = 'answered';
      server.cut();
      await watch.complete;
      expect([stateOf('web')?.state, watch.unreadIn('shop'), unloaded.get('shop/web')]).toEqual([
        'ready',
        [],
        undefined,
      ]);
    },
  );

  it('keeps the previous version, and lets its containers start, while the next one cannot be read', async () => {
    api.put('web', policySpec('/bin/a'));
    await start(podOf('web'));
    await watch.complete;
    api.gets = 'ignored';
    api.put('web', policySpec('/bin/b'));
    await expect.poll(countGets, POLL).toBe(2);
    await watch.prepare(podOf('web'));
    expect([watch.existence('shop/web'), stateOf('web')?.state]).toEqual(['exists', 'ready']);
  });

  it('unloads a policy a quarter of an hour after its last container, but not during an outage', async () => {
    for (const name of ['web', 'job']) api.put(name, policySpec('/bin/a'));
    users = [podOf('web')];
    await start(podOf('web'), podOf('job'));
    await watch.complete;
    nowMs = 1_000_000;
    api.broken = 503;
    server.cut();
    await watch.catalog.failed;
    watch.compare();
    expect(unloaded.get('shop/job')).toBeUndefined();
    api.broken = undefined;
    api.put('end', policySpec());
    await expect.poll(() => unloaded.has('shop/end'), POLL).toBe(true);
    nowMs = 2_000_000;
    expect(watch.compare()).toBe(0);
    await expect.poll(() => kernel.removed, POLL).toEqual(['shop/job']);
    expect(unloaded.get('shop/job')?.revision).toBe('uid-2/1');
    await watch.prepareRunning([podOf('job')]);
    await expect.poll(() => stateOf('job')?.state, POLL).toBe('ready');
  });

  it('does not get a stored policy that is current, and unloads it if no pod needs it', async () => {
    api.put('all', FOR_ALL);
    await start(podOf());
    await watch.complete;
    await watch.stop();
    watch = createWatch();
    await watch.restore([...kernel.applied]);
    api.put('other', policySpec());
    await start();
    await watch.complete;
    expect([countGets(), kernel.removed]).toEqual([1, ['shop/all']]);
  });

  describe('of the policies that apply without being named', () => {
    const MANAGED = { labels: { [CLUSTER_POLICY_LABEL]: 'only-images' } };
    const forAllPods = () => kernel.binder.implicit.of('shop').namespaceWide?.metadata.name;

    it('gets the oldest in each role', async () => {
      for (let index = 400; index > 0; index--) api.put(`all-${index}`, FOR_ALL);
      for (const name of ['default-b', 'default-a'])
        api.put(name, { ...FOR_ALL, binding: { namespaceDefault: true } });
      api.put('trial', { ...FOR_ALL, binding: { allPods: true, trial: true } }, MANAGED);
      api.put('cluster', FOR_ALL, MANAGED);
      await start(podOf());
      await watch.complete;
      expect(appliedNames().toSorted()).toEqual(['all-400', 'cluster', 'default-b', 'trial']);
      expect([countGets(), watch.unreadIn('shop')]).toEqual([4, []]);
      expect(unloaded.get('shop/all-399')?.revision).toBe('uid-2/1');
    });

    it('gets the next oldest if the oldest is invalid', async () => {
      api.put('invalid', { ...FOR_ALL, rulesByContainer: 'none' });
      for (const name of ['valid', 'youngest']) api.put(name, FOR_ALL);
      await start(podOf());
      await watch.complete;
      expect([forAllPods(), countGets()]).toEqual(['valid', 2]);
    });

    it.each([
      ['is deleted', () => api.remove('old')],
      ['no longer applies to all pods', () => api.put('old', policySpec('/bin/a'))],
    ])('keeps one that %s until its successor is loaded', async (_, change) => {
      for (const name of ['old', 'young']) api.put(name, FOR_ALL);
      await start(podOf());
      await watch.complete;
      api.hanging = new Set(['young']);
      change();
      await expect.poll(() => unloaded.get('shop/young')?.revision, POLL).toBe('uid-2/0');
      api.put('later', policySpec());
      await watch.prepareRunning([podOf('later')]);
      await expect.poll(() => stateOf('later')?.state, POLL).toBe('ready');
      expect([forAllPods(), watch.compare()]).toEqual(['old', 0]);
      api.hanging = new Set();
      server.cut();
      await expect.poll(forAllPods, POLL).toBe('young');
    });

    it('gets the copy of a cluster policy that a pod announces, and reports it while that fails', async () => {
      const pod = { ...podOf(), annotations: new Map([[MANAGED_POLICY_ANNOTATION, 'cluster']]) };
      api.put('cluster', FOR_ALL, MANAGED);
      api.gets = 'refused';
      await watch.prepare(pod);
      expect(watch.unreadIn('shop')).toEqual([{ name: 'cluster', protects: false }]);
      api.gets = 'answered';
      await watch.prepare(pod);
      await expect
        .poll(() => [stateOf('cluster')?.state, watch.unreadIn('shop')], POLL)
        .toEqual(['ready', []]);
    });
  });

  it('gets the policy of a starting container while all other requests hang', async () => {
    const others = Array.from({ length: 40 }, (_, index) => `other-${index}`);
    for (const name of [...others, 'web']) api.put(name, policySpec('/bin/a'));
    api.hanging = new Set(others);
    await start(...others.map((name) => podOf(name)), podOf('web'));
    await watch.prepare(podOf('web'));
    await expect.poll(() => stateOf('web')?.state, POLL).toBe('ready');
    expect(countGets()).toBeLessThan(others.length);
  });

  describe('a policy that was made for a workload of the node', () => {
    const container = { ...podOf(), workload: { name: 'web' } };

    it.each([
      ['deploy-web', {}],
      ['renamed', { workload: { kind: 'Deployment', name: 'web' } }],
    ])('is confirmed only once it is loaded: %s', async (name, binding) => {
      await start(podOf());
      watch.anticipate([container]);
      api.hanging = new Set([name]);
      api.put(name, { ...policySpec('/bin/a'), binding });
      api.put('deploy-db', policySpec('/bin/a'));
      await expect
        .poll(() => [unloaded.get('shop/deploy-db')?.state, countGets()], POLL)
        .toEqual(['ready', 1]);
      expect(unloaded.get(`shop/${name}`)).toBeUndefined();
      api.hanging = new Set();
      server.cut();
      await expect.poll(() => stateOf(name)?.state, POLL).toBe('ready');
    });

    it('fails before a pod names it, also if it is older than the pod', async () => {
      api.put('deploy-web', { mode: 'protect', rulesByContainer: 'none' });
      await start(podOf());
      watch.anticipate([container]);
      await expect.poll(() => stateOf('deploy-web')?.state, POLL).toBe('failed');
    });
  });

  describe('after a restore of etcd', () => {
    const allowed = (name: string) =>
      watch.policy(`shop/${name}`)?.spec.rulesByContainer.get('main')?.executables.allowed;

    it('loads the lower generation, each later edit, and a generation that now names another spec', async () => {
      for (const name of ['web', 'db']) api.put(name, policySpec('/bin/restored'));
      const restore = api.snapshot();
      for (const name of ['web', 'web', 'web', 'db']) api.put(name, policySpec('/bin/lost'));
      await start(podOf('web'), podOf('db'));
      await watch.complete;
      restore();
      api.put('db', policySpec('/bin/edited'));
      server.cut();
      await expect.poll(() => ['web', 'db'].map(allowed), POLL).toEqual([['/bin/restored'], ['/bin/edited']]);
      api.put('web', policySpec('/bin/next'));
      await expect.poll(() => allowed('web'), POLL).toEqual(['/bin/next']);
    });

    it('replaces a stored policy of a higher generation', async () => {
      api.put('all', { ...FOR_ALL, mode: 'monitor' });
      const restore = api.snapshot();
      api.put('all', FOR_ALL);
      await start(podOf());
      await watch.complete;
      await watch.stop();
      restore();
      watch = createWatch();
      await watch.restore([...kernel.applied]);
      await start(podOf());
      await expect.poll(() => stateOf('all')?.mode, POLL).toBe('monitor');
    });
  });
});
