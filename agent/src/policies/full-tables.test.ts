import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { KernelMaps } from '../kernel/maps.ts';
import { exampleLog } from '../testing/kernel-maps-example.ts';
import { createMemoryMaps, NO_READERS } from '../testing/memory-maps.ts';
import { entryCount, examplePolicy, isListed, policyValueOf } from '../testing/policy-example.ts';
import { createPolicyTable, type PolicyTable } from './policy-table.ts';
import type { RuleLookup, RuleReference } from './rule-reference.ts';

const CAPACITY = 64;
const many = (prefix: string, count: number) => Array.from({ length: count }, (_, i) => `/${prefix}/${i}`);

let maps: KernelMaps;
let table: PolicyTable;
let failures: string[];
beforeEach(async () => {
  failures = [];
  maps = createMemoryMaps({ capacity: CAPACITY });
  table = await createPolicyTable({
    native: NO_READERS,
    maps,
    log: exampleLog().log,
    countFailure: (place) => failures.push(place),
  });
});
afterEach(async () => {
  await table.settled();
  expect(failures).toEqual([]);
});

function policyOf(namespace: string, name: string, paths: readonly string[], containers = ['app']) {
  const policy = examplePolicy(name, Object.fromEntries(containers.map((container) => [container, paths])));
  return { ...policy, metadata: { ...policy.metadata, namespace } };
}
function clusterPolicyIn(namespace: string, paths: readonly string[]) {
  const policy = policyOf(namespace, 'cluster', paths);
  return { ...policy, metadata: { ...policy.metadata, labels: new Map([[CLUSTER_POLICY_LABEL, 'base']]) } };
}
/** Binds a container to each policy of a {@link flood} that may have one. */
async function useAll(namespace: string): Promise<readonly RuleReference[]> {
  const held: RuleReference[] = [];
  for (let i = 0; i < 20; i++) {
    const answer = await table.acquire(`${namespace}/p${i}`, 'app');
    if (answer.kind === 'enforced') held.push(answer.rule);
    else
      expect(answer).toHaveProperty('message', expect.stringMatching(/its namespace would take.*--capacity/));
  }
  return held;
}
function used(answer: RuleLookup): RuleReference {
  if (answer.kind !== 'enforced') throw new Error(`expected 'enforced', got ${JSON.stringify(answer)}`);
  return answer.rule;
}
function allows({ policyId }: RuleReference, path: string): boolean {
  const word = policyValueOf(maps, policyId);
  return word !== undefined && isListed(maps, word.list, Buffer.from(path));
}
/** Creates more policies in one namespace than the tables hold. */
async function flood(namespace: string): Promise<void> {
  for (let i = 0; i < 20; i++) await table.apply(policyOf(namespace, `p${i}`, many(`${namespace}-${i}`, 10)));
  expect(await entryCount(maps)).toBeGreaterThan(CAPACITY - 15);
  expect(table.state(`${namespace}/p19`)).toMatchObject({ state: 'failed', paths: 0 });
  expect(table.state(`${namespace}/p19`)?.message).toContain('--capacity');
}

describe('a namespace that fills the tables with policies', () => {
  it('does not affect a bound policy of another namespace', async () => {
    await table.apply(policyOf('shop', 'web', many('web', 10)));
    const web = used(await table.acquire('shop/web', 'app'));
    await flood('greedy');
    expect(table.state('shop/web')?.state).toBe('ready');
    expect([allows(web, '/web/9'), allows(web, '/greedy-0/0')]).toEqual([true, false]);
  });

  it('does not prevent bindings in another namespace', async () => {
    await flood('greedy');
    await table.apply(policyOf('shop', 'late', many('late', 10)));
    const late = used(await table.acquire('shop/late', 'app'));
    expect([allows(late, '/late/9'), table.state('shop/late')?.state]).toEqual([true, 'ready']);
  });

  it('does not prevent updates of a bound policy in another namespace', async () => {
    await table.apply(policyOf('shop', 'web', many('web', 10)));
    const web = used(await table.acquire('shop/web', 'app'));
    await flood('greedy');
    const changed = await table.apply(policyOf('shop', 'web', many('tight', 12)));
    expect(changed).toMatchObject({ state: 'ready', paths: 12 });
    expect([allows(web, '/tight/11'), allows(web, '/web/0')]).toEqual([true, false]);
  });

  it('holds capacity only while its containers run', async () => {
    await table.apply(policyOf('shop', 'web', many('web', 10)));
    const web = used(await table.acquire('shop/web', 'app'));
    await flood('greedy');
    const held = await useAll('greedy');
    expect(held).toHaveLength(4);
    expect(allows(web, '/web/9')).toBe(true);
    expect((await table.apply(policyOf('shop', 'web', many('tight', 30)))).state).toBe('failed');
    expect(allows(web, '/web/9')).toBe(true);
    for (const use of held) use.release();
    for (let i = 0; i < 20; i++) await table.remove(`greedy/p${i}`);
    await expect.poll(() => table.state('shop/web')?.state, { timeout: 60_000 }).toBe('ready');
    expect([allows(web, '/tight/29'), allows(web, '/web/9')]).toEqual([true, false]);
  });

  it('fails itself when its containers would take what other namespaces and a cluster policy need', async () => {
    await flood('greedy');
    const held = await useAll('greedy');
    expect(held).toHaveLength(5);
    await table.apply(policyOf('shop', 'web', many('web', 9)));
    expect(allows(used(await table.acquire('shop/web', 'app')), '/web/8')).toBe(true);
    await table.apply(policyOf('late', 'web', many('late', 2)));
    expect((await table.acquire('late/web', 'app')).kind).toBe('unavailable');
    expect((await table.apply(clusterPolicyIn('late', many('base', 5)))).state).toBe('ready');
    expect(allows(used(await table.acquire('late/cluster', 'app')), '/base/4')).toBe(true);
    expect(held.map((use, i) => allows(use, `/greedy-${i}/9`))).not.toContain(false);
    const changed = policyOf('greedy', 'p0', many('greedy-0', 10));
    const monitoring = await table.apply({ ...changed, spec: { ...changed.spec, mode: 'monitor' } });
    expect(monitoring).toMatchObject({ state: 'ready', mode: 'monitor' });
  });

  it('loses its own unused allow-lists first, and never displaces an unused cluster policy', async () => {
    await table.apply(clusterPolicyIn('shop', many('base', 5)));
    await table.apply(policyOf('shop', 'web', many('web', 5)));
    await flood('greedy');
    await table.apply(policyOf('shop', 'late', many('late', 10)));
    await table.apply(clusterPolicyIn('bank', many('exception', 10)));
    const keys = ['shop/cluster', 'shop/web', 'shop/late', 'bank/cluster'];
    expect(keys.map((key) => table.state(key)?.state)).toEqual(keys.map(() => 'ready'));
    used(await table.acquire('greedy/p19', 'app'));
    expect(keys.map((key) => table.state(key)?.state)).toEqual(keys.map(() => 'ready'));
  });

  it('holds no policy ID for a policy that no container uses', async () => {
    const containers = Array.from({ length: 64 }, (_, i) => `c${i}`);
    for (let i = 0; i < maps.policies.maxEntries / 64; i++)
      expect((await table.apply(policyOf('greedy', `p${i}`, ['/a'], containers))).state).toBe('ready');
    await table.apply(clusterPolicyIn('shop', ['/base']));
    const use = used(await table.acquire('shop/cluster', 'app'));
    expect(allows(use, '/base')).toBe(true);
    use.release();
    expect((await maps.policies.entries()).values.every((byte) => byte === 0)).toBe(true);
  });
});

it('reports the monitor mode of a version that does not fit, because the kernel applies it', async () => {
  await table.apply(examplePolicy('web', { app: ['/a'] }));
  const web = used(await table.acquire('shop/web', 'app'));
  const state = await table.apply(examplePolicy('web', { app: many('b', CAPACITY) }, { mode: 'monitor' }));
  expect(state).toMatchObject({ state: 'failed', mode: 'monitor', paths: 1 });
  expect([policyValueOf(maps, web.policyId)?.mode, allows(web, '/a')]).toEqual(['monitor', true]);
});

it('loads a version once the workload has ended whose exception did not fit', async () => {
  const workload = { kind: 'Deployment', name: 'large' };
  await table.apply(examplePolicy('web', { app: ['/a'] }));
  const other = used(await table.acquire('shop/web', 'app'));
  const large = used(await table.acquire('shop/web', 'app', { workload }));
  const exceptions = [{ workload, executables: { allowed: many('c', CAPACITY) } }];
  expect((await table.apply(examplePolicy('web', { app: ['/b'] }, { exceptions }))).state).toBe('failed');
  large.release();
  await expect.poll(() => table.state('shop/web')?.state).toBe('ready');
  expect(allows(other, '/b')).toBe(true);
});

it('evicts no allow-list that a container of the previous agent may be using', async () => {
  const policy = policyOf('shop', 'web', many('web', 40));
  await table.apply(policy);
  const web = used(await table.acquire('shop/web', 'app'));
  const countFailure = (place: string): void => void failures.push(place);
  table = await createPolicyTable({ native: NO_READERS, maps, log: exampleLog().log, countFailure });
  await table.apply(policy);
  expect((await table.apply(clusterPolicyIn('bank', many('base', 40)))).state).toBe('failed');
  expect(allows(web, '/web/0')).toBe(true);
});

it('starts a workload with its exception although that of an inherited workload does not fit', async () => {
  const large = { kind: 'Deployment', name: 'large' };
  const small = { kind: 'Deployment', name: 'small' };
  await table.apply(examplePolicy('web', { app: ['/a'] }));
  const { policyId } = used(await table.acquire('shop/web', 'app', { workload: large }));
  const countFailure = (place: string): void => void failures.push(place);
  table = await createPolicyTable({ native: NO_READERS, maps, log: exampleLog().log, countFailure });
  const exceptions = [
    { workload: large, executables: { allowed: many('c', CAPACITY) } },
    { workload: small, mode: 'monitor' },
  ];
  await table.apply(examplePolicy('web', { app: ['/a'] }, { exceptions }));
  table.inherit('shop/web', 'app', policyId, { workload: large });
  const started = used(await table.acquire('shop/web', 'app', { workload: small }));
  expect([policyValueOf(maps, started.policyId)?.mode, table.state('shop/web')?.state]).toEqual([
    'monitor',
    'failed',
  ]);
});

it('starts any container under the inherited default rules while their next version does not fit', async () => {
  const withDefault = (allowed: readonly string[], byContainer = {}) =>
    examplePolicy('web', byContainer, { defaultRules: { executables: { allowed } } });
  await table.apply(withDefault(['/a'], { side: ['/side'] }));
  const side = used(await table.acquire('shop/web', 'side'));
  const { policyId } = used(await table.acquire('shop/web', 'app'));
  const countFailure = (place: string): void => void failures.push(place);
  table = await createPolicyTable({ native: NO_READERS, maps, log: exampleLog().log, countFailure });
  await table.apply(withDefault(many('b', CAPACITY)));
  table.inherit('shop/web', 'app', policyId);
  expect(allows(used(await table.acquire('shop/web', 'init')), '/a')).toBe(true);
  // Now either allow-list may have been the default one.
  table.inherit('shop/web', 'side', side.policyId);
  expect((await table.acquire('shop/web', 'other')).kind).toBe('failed');
});
