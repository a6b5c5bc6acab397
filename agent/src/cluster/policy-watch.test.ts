import { POLICY_LABEL, PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { startFakeApiServer, type FakeApiServer } from '@runtime-enforcer/kube/testing/fake-api-server';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { BoundContainer } from '../base/bound-container.ts';
import { createFakeKernel, fakeReporting, type FakeKernel } from '../testing/fake-kernel.ts';
import type { NriContainer } from '../nri/messages.ts';
import { createPolicyApplier } from '../node/policy-applier.ts';
import type { PolicyState } from '../policies/policy-state.ts';
import { createFakePolicyApi, policySpec, type FakePolicyApi } from '../testing/fake-policy-api.ts';
import { createPolicyWatch, type PolicyWatch } from './policy-watch.ts';

const BACK_OFF = { baseMs: 10, maxMs: 50, jitter: 0 };

let api: FakePolicyApi;
let server: FakeApiServer;
let kernel: FakeKernel;
let reporting: ReturnType<typeof fakeReporting>;
let boundLate: BoundContainer[];
let failures: string[];
let watch: PolicyWatch;
beforeEach(async () => {
  api = createFakePolicyApi();
  server = await startFakeApiServer((request) => void api.answer(request));
  kernel = createFakeKernel();
  reporting = fakeReporting();
  boundLate = [];
  failures = [];
  watch = createWatch();
});
afterEach(async () => {
  await watch.stop();
  await server.stop();
});

function createWatch(): PolicyWatch {
  const { table, binder } = kernel;
  return createPolicyWatch({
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
  await expect.poll(() => watch.counters().lists).toBe(2);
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
  const upToDate = watch.awaitPolicy('shop/slow');
  stuck.resolve(undefined);
  await upToDate;
  expect(stateOf('slow')?.state).toBe('ready');
  await watch.loaded;
});

it('starts without an API server and keeps trying', async () => {
  api.broken = 503;
  await kernel.table.reject('shop/inherited', 'loaded by the previous agent');
  watch.start();
  await watch.failed;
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
  expect(watch.isPromoted('shop', 'deploy-web')).toBe(true);
  expect(watch.isPromoted('shop', 'renamed')).toBe(true);
  expect(watch.isPromoted('shop', 'deploy-db')).toBe(false);
  expect(watch.isPromoted('other', 'deploy-web')).toBe(false);
});
