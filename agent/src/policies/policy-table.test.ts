import { policyDigest } from '@runtime-enforcer/api/policy/policy-digest';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { KernelMaps } from '../kernel/maps.ts';
import { exampleLog } from '../testing/kernel-maps-example.ts';
import { createMemoryMaps, NO_READERS } from '../testing/memory-maps.ts';
import { entryCount, examplePolicy, isListed, policyValueOf } from '../testing/policy-example.ts';
import { createPolicyTable, type PolicyTable } from './policy-table.ts';
import type { RuleLookup } from './rule-reference.ts';
import { decodePolicyValue, type PolicyValue } from './policy-values.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text);

function used(answer: RuleLookup) {
  if (answer.kind !== 'enforced') throw new Error(`expected 'enforced', got ${JSON.stringify(answer)}`);
  return answer.rule;
}

describe('policy table', () => {
  let maps: KernelMaps;
  let table: PolicyTable;
  let failures: string[];

  const makeTable = () =>
    createPolicyTable({
      native: NO_READERS,
      maps,
      log: exampleLog().log,
      countFailure: (place) => failures.push(place),
    });
  const allows = (policyId: number, path: string): boolean => {
    const word = policyValueOf(maps, policyId);
    return word !== undefined && isListed(maps, word.list, bytes(path));
  };

  beforeEach(async () => {
    failures = [];
    maps = createMemoryMaps();
    table = await makeTable();
  });
  afterEach(async () => {
    await table.settled();
    expect(failures).toEqual([]);
  });

  it('loads every container of a policy and reads it back', async () => {
    const state = await table.apply(examplePolicy('web', { app: ['/bin/a', '/bin/b'], side: ['/bin/c'] }));
    expect(state).toMatchObject({ state: 'ready', mode: 'protect', paths: 3 });
    expect(table.state('shop/web')).toEqual(state);
    const app = used(await table.acquire('shop/web', 'app'));
    const side = used(await table.acquire('shop/web', 'side'));
    expect(policyValueOf(maps, app.policyId)).toMatchObject({
      mode: 'protect',
      enabled: [],
    });
    expect(allows(app.policyId, '/bin/a')).toBe(true);
    expect(allows(app.policyId, '/bin/c')).toBe(false);
    expect(allows(side.policyId, '/bin/c')).toBe(true);
    expect(allows(side.policyId, '/bin/a')).toBe(false);
  });

  it('resolves containers that the policy does not name', async () => {
    await table.apply(examplePolicy('open', { app: ['/bin/a'] }));
    await table.apply(examplePolicy('closed', { app: ['/bin/a'] }, { unlistedContainers: 'deny' }));
    expect(await table.acquire('shop/open', 'debugger')).toEqual({ kind: 'unrestricted' });
    const use = used(await table.acquire('shop/closed', 'debugger'));
    expect(use.listed).toBe(false);
    expect(policyValueOf(maps, use.policyId)?.mode).toBe('protect');
    expect(allows(use.policyId, '/bin/a')).toBe(false);
    expect(await table.acquire('shop/none', 'app')).toEqual({ kind: 'unknown' });
  });

  describe('with exceptions', () => {
    const of = (name: string) => ({ workload: { kind: 'Deployment', name }, image: 'shop/app:1' });
    const policyWith = (...exceptions: object[]) => examplePolicy('web', { app: ['/bin/a'] }, { exceptions });
    const extra = { workload: of('web').workload, executables: { allowed: ['/bin/b'] } };
    const idOf = async (name: string, from = table) =>
      used(await from.acquire('shop/web', 'app', of(name))).policyId;
    afterEach(() => table.stop());

    it('gives the rules of an exception to the replicas of its workload alone, until the last ends', async () => {
      const policy = policyWith(extra);
      await table.apply(policy);
      const other = await idOf('api');
      const uses = [
        used(await table.acquire('shop/web', 'app', of('web'))),
        used(await table.acquire('shop/web', 'app', of('web'))),
      ];
      expect([other, ...uses.map(({ policyId }) => policyId)].map((id) => allows(id, '/bin/b'))).toEqual([
        false,
        true,
        true,
      ]);
      expect(uses[0]?.policyId).toBe(uses[1]?.policyId);
      expect(table.state('shop/web')).toMatchObject({ state: 'ready', digest: policyDigest(policy.spec) });
      for (const use of uses) use.release();
      await expect.poll(() => entryCount(maps)).toBe(1);
    });

    it('gives an exception to the covered container alone and takes it away, both in place', async () => {
      await table.apply(policyWith());
      const [web, api] = [
        used(await table.acquire('shop/web', 'app', of('web'))),
        used(await table.acquire('shop/web', 'app', of('api'))),
      ];
      await table.apply(policyWith(extra));
      expect([web.stale, api.stale]).toEqual([false, false]);
      const id = web.policyId;
      expect([allows(id, '/bin/b'), allows(api.policyId, '/bin/b')]).toEqual([true, false]);
      const { digest } = await table.apply(policyWith());
      expect([allows(id, '/bin/a'), allows(id, '/bin/b'), digest]).toEqual([
        true,
        false,
        policyDigest(policyWith().spec),
      ]);
    });

    it('does not hand an inherited exception to another workload, and ends it once the policy is known', async () => {
      await table.apply(policyWith(extra));
      const id = await idOf('web');
      const next = await makeTable();
      expect(next.inherit('shop/web', 'app', id, of('web'))?.policyId).toBe(id);
      expect(await next.acquire('shop/web', 'app', of('api'))).toEqual({ kind: 'unknown' });
      expect(await idOf('web', next)).toBe(id);
      await next.apply(policyWith({ ...extra, until: '2020-01-01T00:00:00Z' }));
      expect([allows(id, '/bin/a'), allows(id, '/bin/b')]).toEqual([true, false]);
      await next.settled();
    });
  });

  it('switches allow-list and mode atomically and unloads the previous allow-list', async () => {
    await table.apply(examplePolicy('web', { app: ['/bin/a', '/bin/b'] }));
    const { policyId } = used(await table.acquire('shop/web', 'app'));
    const before = policyValueOf(maps, policyId);
    await table.apply(examplePolicy('web', { app: ['/bin/b', '/bin/c'] }, { mode: 'monitor' }));
    const after = policyValueOf(maps, policyId);
    expect(after?.mode).toBe('monitor');
    expect(after?.list).not.toBe(before?.list);
    expect([allows(policyId, '/bin/a'), allows(policyId, '/bin/c')]).toEqual([false, true]);
    await table.settled();
    expect(isListed(maps, before?.list ?? 0, bytes('/bin/a'))).toBe(false);
    expect(await entryCount(maps)).toBe(2);
  });

  it('writes no intermediate policy word during a change', async () => {
    const { policies } = maps;
    const stored: PolicyValue[] = [];
    const watched = await createPolicyTable({
      native: NO_READERS,
      maps: {
        ...maps,
        policies: {
          ...policies,
          maxEntries: policies.maxEntries,
          update(key, value, flags) {
            stored.push(decodePolicyValue(Buffer.from(value).readBigUInt64LE()));
            policies.update(key, value, flags);
          },
        },
      },
      log: exampleLog().log,
      countFailure: (place) => failures.push(place),
    });
    const versions = [
      examplePolicy('web', { app: ['/bin/a'] }),
      examplePolicy('web', { app: ['/bin/b'] }, { mode: 'monitor' }),
      examplePolicy('web', { app: ['/bin/c'] }),
    ];
    for (const version of versions) {
      await watched.apply(version);
      const use = used(await watched.acquire('shop/web', 'app'));
      expect(stored.at(-1)).toEqual(policyValueOf(maps, use.policyId));
    }
    expect(stored.map(({ mode }) => mode)).toEqual(['protect', 'monitor', 'protect']);
    expect(new Set(stored.map(({ list }) => list)).size).toBe(versions.length);
    await watched.settled();
  });

  it('changes only the word where only the mode or a flag changes', async () => {
    await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    const { policyId } = used(await table.acquire('shop/web', 'app'));
    const list = policyValueOf(maps, policyId)?.list;
    await table.apply(examplePolicy('web', { app: ['/bin/a'] }, { mode: 'monitor' }));
    expect(policyValueOf(maps, policyId)).toEqual({ list, mode: 'monitor', enabled: [] });
    const rules = { app: { executables: { allowed: ['/bin/a'], otherMountNamespaces: 'unchecked' } } };
    await table.apply(examplePolicy('web', {}, { mode: 'monitor', rulesByContainer: rules }));
    expect(policyValueOf(maps, policyId)).toEqual({
      list,
      mode: 'monitor',
      enabled: ['otherMountNamespaces'],
    });
  });

  it('shares equal lists, whatever their order, and keeps them while one is used', async () => {
    await table.apply(examplePolicy('one', { app: ['/bin/a', '/bin/b'] }));
    await table.apply(examplePolicy('two', { app: ['/bin/b', '/bin/a'] }));
    expect(await entryCount(maps)).toBe(2);
    const { policyId } = used(await table.acquire('shop/two', 'app'));
    await table.remove('shop/one');
    await table.settled();
    expect(allows(policyId, '/bin/a')).toBe(true);
    expect(table.state('shop/one')).toBeUndefined();
  });

  it('leaves nothing behind when everything is removed', async () => {
    for (let i = 0; i < 20; i++) {
      await table.apply(examplePolicy(`p${i}`, { app: ['/bin/a', `/bin/${i}`], side: [`/sbin/${i}`] }));
    }
    for (let i = 0; i < 20; i++) await table.remove(`shop/p${i}`);
    await table.settled();
    expect(await entryCount(maps)).toBe(0);
    const words = await maps.policies.entries();
    expect(words.values.every((byte) => byte === 0)).toBe(true);
    expect(table.states().size).toBe(0);
  });

  it('reuses the ID of a removed policy only after a grace period', async () => {
    const { policies } = maps;
    let readers = Promise.resolve();
    const small = await createPolicyTable({
      native: { waitForReaders: async () => await readers },
      // Capacity for two policies, because IDs are allocated round robin.
      maps: { ...maps, policies: { ...policies, maxEntries: 3 } },
      log: exampleLog().log,
      countFailure: (place) => failures.push(place),
    });
    await small.apply(examplePolicy('web', { app: ['/bin/a'] }));
    const web = used(await small.acquire('shop/web', 'app'));
    const list = policyValueOf(maps, web.policyId)?.list ?? 0;
    const gate = Promise.withResolvers<undefined>();
    readers = gate.promise.then(() => undefined);
    web.release();
    await small.remove('shop/web');
    await small.apply(examplePolicy('other', { app: ['/bin/b'] }));
    await small.apply(examplePolicy('later', { app: ['/bin/c'] }));
    used(await small.acquire('shop/other', 'app'));
    expect(await small.acquire('shop/later', 'app')).toMatchObject({ kind: 'unavailable' });
    expect(isListed(maps, list, bytes('/bin/a'))).toBe(true);
    gate.resolve(undefined);
    await small.settled();
    expect(isListed(maps, list, bytes('/bin/a'))).toBe(false);
    expect(used(await small.acquire('shop/later', 'app')).policyId).toBe(web.policyId);
  });

  it('keeps the last list of a removed policy for the containers that use it', async () => {
    await table.apply(examplePolicy('web', { app: ['/bin/a'], side: ['/bin/b'] }));
    const use = used(await table.acquire('shop/web', 'app'));
    await table.remove('shop/web');
    expect(table.state('shop/web')).toMatchObject({ state: 'retained', paths: 1 });
    expect(allows(use.policyId, '/bin/a')).toBe(true);
    expect(await table.acquire('shop/web', 'app')).toEqual({ kind: 'unknown' });
    expect(use.stale).toBe(false);
    use.release();
    use.release();
    await table.settled();
    expect(table.state('shop/web')).toBeUndefined();
    expect(await entryCount(maps)).toBe(0);
  });

  it('resumes a removed policy that is created again', async () => {
    await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    const use = used(await table.acquire('shop/web', 'app'));
    await table.remove('shop/web');
    expect(await table.apply(examplePolicy('web', { app: ['/bin/b'] }))).toMatchObject({ state: 'ready' });
    expect([allows(use.policyId, '/bin/a'), allows(use.policyId, '/bin/b')]).toEqual([false, true]);
  });

  it('marks a use as stale when the policy adds or drops its container', async () => {
    await table.apply(examplePolicy('web', { app: ['/bin/a'], side: ['/bin/b'] }));
    const use = used(await table.acquire('shop/web', 'side'));
    await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    expect(use.stale).toBe(true);
    expect(allows(use.policyId, '/bin/b')).toBe(true);
    use.release();
    await table.settled();
    expect(policyValueOf(maps, use.policyId)).toBeUndefined();
    expect(await entryCount(maps)).toBe(1);
  });

  it('fails for a path that this kernel cannot hold, and changes nothing', async () => {
    maps = createMemoryMaps({ facts: { largeKeys: false } });
    table = await makeTable();
    const longest = `/${'d'.repeat(250)}/${'f'.repeat(256)}`;
    expect(longest.length).toBe(508);
    await table.apply(examplePolicy('web', { app: ['/bin/a', longest] }));
    const use = used(await table.acquire('shop/web', 'app'));
    expect(allows(use.policyId, longest)).toBe(true);
    const state = await table.apply(examplePolicy('web', { app: ['/bin/b', `${longest}x`] }));
    expect(state).toMatchObject({ state: 'failed', paths: 2 });
    expect(state.message).toMatch(
      /spec\.rulesByContainer\.app\.executables\.allowed.* 509 bytes.* 508;.*stays in force/,
    );
    expect([allows(use.policyId, '/bin/a'), allows(use.policyId, '/bin/b')]).toEqual([true, false]);
    const other = await table.apply(examplePolicy('new', { app: [`${longest}x`] }));
    expect(other).toMatchObject({ state: 'failed', paths: 0 });
    expect(await table.acquire('shop/new', 'app')).toMatchObject({ kind: 'failed' });
    expect(await entryCount(maps)).toBe(2);
  });

  it('reports a rejected policy as failed, with the reason', async () => {
    const message = 'spec.mode: "blok" is not known; expected one of monitor, protect';
    expect(await table.reject('shop/web', message)).toMatchObject({ state: 'failed', message, paths: 0 });
    expect(await table.acquire('shop/web', 'app')).toEqual({ kind: 'failed', message });
    expect(table.state('shop/web')).toMatchObject({ state: 'failed', message });
    await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    expect(table.state('shop/web')?.state).toBe('ready');
    await table.reject('shop/web', message);
    const use = used(await table.acquire('shop/web', 'app'));
    expect(allows(use.policyId, '/bin/a')).toBe(true);
    expect(await table.acquire('shop/web', 'other')).toEqual({ kind: 'unrestricted' });
    expect(table.state('shop/web')).toMatchObject({
      state: 'failed',
      paths: 1,
      message: `${message}; the previous version stays in force`,
    });
    await table.remove('shop/web');
    expect(table.state('shop/web')?.state).toBe('retained');
    await table.reject('shop/web', message);
    expect(await table.acquire('shop/web', 'app')).toMatchObject({ kind: 'failed' });
    use.release();
    expect(table.state('shop/web')?.state).toBe('failed');
    await table.remove('shop/web');
    expect(table.state('shop/web')).toBeUndefined();
  });

  it('accepts every path length that the kernel supports', async () => {
    for (let length = 2; length <= 4095; length = length < 1100 ? length + 1 : length + 331) {
      const path = longPath(length);
      expect(await table.apply(examplePolicy('web', { app: [path] }))).toMatchObject({ state: 'ready' });
      const use = used(await table.acquire('shop/web', 'app'));
      expect(allows(use.policyId, path)).toBe(true);
      use.release();
    }
  });

  it('keeps bytes that are not UTF-8 as they are', async () => {
    await table.apply(examplePolicy('web', { app: [String.raw`/bin/\xff\xfe`, '/bin/ü'] }));
    const use = used(await table.acquire('shop/web', 'app'));
    const word = policyValueOf(maps, use.policyId);
    expect(isListed(maps, word?.list ?? 0, Buffer.from([...bytes('/bin/'), 0xff, 0xfe]))).toBe(true);
    expect(allows(use.policyId, '/bin/ü')).toBe(true);
  });

  describe('with a small capacity', () => {
    const many = (prefix: string, count: number) =>
      Array.from({ length: count }, (_, i) => `/${prefix}/${i}`);

    beforeEach(async () => {
      maps = createMemoryMaps({ capacity: 64 });
      table = await makeTable();
    });

    it('fails only the policy that does not fit, and loads it when capacity is freed', async () => {
      await table.apply(examplePolicy('one', { app: many('a', 40) }));
      const state = await table.apply(examplePolicy('two', { app: many('b', 40) }));
      expect(state).toMatchObject({ state: 'failed', paths: 0 });
      expect(state.message).toContain('--capacity');
      expect(await entryCount(maps)).toBe(40);
      expect(table.state('shop/one')?.state).toBe('ready');
      expect(await table.apply(examplePolicy('small', { app: many('c', 20) }))).toMatchObject({
        state: 'ready',
      });
      await table.remove('shop/one');
      await table.settled();
      await expect.poll(() => table.state('shop/two')?.state).toBe('ready');
      expect(await entryCount(maps)).toBe(60);
    });

    it('evicts unused allow-lists for one that a container needs', async () => {
      await table.apply(examplePolicy('used', { app: many('a', 10) }));
      const kept = used(await table.acquire('shop/used', 'app'));
      await table.apply(examplePolicy('unused', { app: many('b', 40) }));
      expect(await table.apply(examplePolicy('needed', { app: many('c', 40) }))).toMatchObject({
        state: 'failed',
      });
      const use = used(await table.acquire('shop/needed', 'app'));
      expect(allows(use.policyId, '/c/39')).toBe(true);
      expect(allows(kept.policyId, '/a/0')).toBe(true);
      expect(table.state('shop/needed')?.state).toBe('ready');
      expect(table.state('shop/unused')).toMatchObject({ state: 'failed', paths: 0 });
      expect(table.state('shop/unused')?.message).toContain('--capacity');
      expect(await table.acquire('shop/unused', 'app')).toMatchObject({ kind: 'failed' });
      use.release();
      expect(used(await table.acquire('shop/unused', 'app')).policyId).toBeGreaterThan(0);
    });

    it('evicts nothing for an allow-list that cannot fit', async () => {
      await table.apply(examplePolicy('used', { app: many('a', 30) }));
      used(await table.acquire('shop/used', 'app'));
      await table.apply(examplePolicy('unused', { app: many('b', 20) }));
      await table.apply(examplePolicy('huge', { app: many('c', 40) }));
      expect(await table.acquire('shop/huge', 'app')).toMatchObject({ kind: 'failed' });
      expect(table.state('shop/unused')?.state).toBe('ready');
      expect(await entryCount(maps)).toBe(50);
    });

    it('keeps the previous version if an update does not fit', async () => {
      await table.apply(examplePolicy('web', { app: many('a', 40) }));
      const use = used(await table.acquire('shop/web', 'app'));
      const state = await table.apply(examplePolicy('web', { app: many('b', 64) }));
      expect(state).toMatchObject({ state: 'failed', paths: 40 });
      expect([allows(use.policyId, '/a/3'), allows(use.policyId, '/b/3')]).toEqual([true, false]);
      expect(await entryCount(maps)).toBe(40);
    });
  });

  it('serializes calls per policy and applies different policies concurrently', async () => {
    const names = Array.from({ length: 50 }, (_, i) => `p${i}`);
    await Promise.all(
      names.flatMap((name) =>
        Array.from({ length: 4 }, (_, version) =>
          table.apply(examplePolicy(name, { app: [`/v${version}`, `/${name}`] })),
        ),
      ),
    );
    await table.settled();
    expect(await entryCount(maps)).toBe(100);
    for (const name of names) {
      const { policyId } = used(await table.acquire(`shop/${name}`, 'app'));
      expect([allows(policyId, '/v3'), allows(policyId, `/${name}`), allows(policyId, '/v2')]).toEqual([
        true,
        true,
        false,
      ]);
    }
  });

  describe('with the maps of a previous agent', () => {
    it('keeps the policy IDs of containers and applies the current policy to them', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a', '/bin/b'] }));
      const { policyId } = used(await table.acquire('shop/web', 'app'));
      const next = await makeTable();
      await next.apply(examplePolicy('web', { app: ['/bin/b', '/bin/a'] }));
      expect(await entryCount(maps)).toBe(2);
      const heir = next.inherit('shop/web', 'app', policyId);
      expect(heir?.policyId).toBe(policyId);
      await next.dropInherited();
      expect(allows(policyId, '/bin/a')).toBe(true);
      await next.apply(examplePolicy('web', { app: ['/bin/c'] }));
      expect([allows(policyId, '/bin/a'), allows(policyId, '/bin/c')]).toEqual([false, true]);
      await next.settled();
    });

    it('does not take a policy for deleted if a container inherits it while it is loaded', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      const { policyId } = used(await table.acquire('shop/web', 'app'));
      const next = await makeTable();
      const applied = next.apply(examplePolicy('web', { app: ['/bin/b'] }));
      // Writing the allow-list takes a turn of the event loop, and these take none.
      for (let i = 0; i < 10; i++) await Promise.resolve();
      expect(next.inherit('shop/web', 'app', policyId)?.policyId).toBe(policyId);
      await applied;
      next.complete();
      expect((await next.acquire('shop/web', 'app')).kind).toBe('enforced');
      await next.settled();
    });

    it('keeps the list of a policy that was removed meanwhile, until its container ends', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }, { mode: 'monitor' }));
      const { policyId } = used(await table.acquire('shop/web', 'app'));
      const next = await makeTable();
      next.complete();
      const heir = next.inherit('shop/web', 'app', policyId);
      await next.dropInherited();
      expect(next.state('shop/web')).toMatchObject({ state: 'retained', mode: 'monitor', paths: 1 });
      expect(allows(policyId, '/bin/a')).toBe(true);
      heir?.release();
      await next.settled();
      expect(await entryCount(maps)).toBe(0);
      expect(next.states().size).toBe(0);
    });

    it('binds new containers to inherited policies until all policies are known', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      const { policyId } = used(await table.acquire('shop/web', 'app'));
      const next = await makeTable();
      expect(await next.acquire('shop/web', 'app')).toEqual({ kind: 'unknown' });
      const heir = next.inherit('shop/web', 'app', policyId);
      await next.dropInherited();
      const started = used(await next.acquire('shop/web', 'app'));
      expect(started.policyId).toBe(policyId);
      expect(allows(policyId, '/bin/a')).toBe(true);
      expect(await next.acquire('shop/web', 'side')).toEqual({ kind: 'unknown' });
      heir?.release();
      started.release();
      const again = used(await next.acquire('shop/web', 'app'));
      expect(again.policyId).toBe(policyId);
      again.release();
      next.complete();
      expect(await next.acquire('shop/web', 'app')).toEqual({ kind: 'unknown' });
      expect([...next.states().keys()]).toEqual(['shop/web']);
      await next.remove('shop/web');
      await next.settled();
      expect(next.states().size).toBe(0);
    });

    it('gives an id to the first container that claims it, and to others of the same rules', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'], side: ['/bin/b'] }));
      const { policyId } = used(await table.acquire('shop/web', 'app'));
      const next = await makeTable();
      await next.apply(examplePolicy('web', { app: ['/bin/a'], side: ['/bin/b'] }));
      expect(next.inherit('shop/web', 'app', policyId)?.policyId).toBe(policyId);
      expect(next.inherit('shop/web', 'side', policyId)).toBeUndefined();
      expect(next.inherit('shop/web', 'app', policyId)?.policyId).toBe(policyId);
      expect(next.inherit('shop/web', 'app', 9_999)).toBeUndefined();
      await next.settled();
    });

    it('adopts an allow-list without the entries derived from dated paths', async () => {
      const policy = examplePolicy('web', { app: ['/bin/a', '/health/..2026_03_01_08_00_00.1/ping.sh'] });
      const { digest } = await table.apply(policy);
      const { policyId } = used(await table.acquire('shop/web', 'app'));
      const { list } = policyValueOf(maps, policyId) ?? { list: 0 };
      const next = await makeTable();
      const heir = next.inherit('shop/web', 'app', policyId);
      expect(await next.apply(policy)).toMatchObject({ state: 'ready', paths: 2, digest });
      expect(policyValueOf(maps, policyId)?.list).toBe(list);
      expect(isListed(maps, list, Buffer.from('/health/ping.sh'), 'shortened')).toBe(true);
      expect(await entryCount(maps)).toBe(3);
      heir?.release();
      await next.remove('shop/web');
      await next.settled();
      expect(await entryCount(maps)).toBe(0);
    });

    it('removes unclaimed policies and unreferenced entries', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      used(await table.acquire('shop/web', 'app'));
      const key = Buffer.alloc(32);
      key.writeUInt32LE(77_777);
      key.write('/bin/stray', 4);
      maps.allowed[0]?.map.update(key, new Uint8Array(4));
      const next = await makeTable();
      expect(await entryCount(maps)).toBe(1);
      await next.dropInherited();
      await next.settled();
      expect(await entryCount(maps)).toBe(0);
      expect((await maps.policies.entries()).values.every((byte) => byte === 0)).toBe(true);
    });
  });
});

function longPath(length: number): string {
  let path = '';
  while (length - path.length > 202) path += `/${'d'.repeat(200)}`;
  return `${path}/${'f'.repeat(length - path.length - 1)}`;
}
