import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import * as fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import type { KernelMaps } from '../kernel/maps.ts';
import { createGracePeriod } from '../kernel/grace-period.ts';
import { createMemoryMaps, NO_READERS } from '../testing/memory-maps.ts';
import { createAllowLists, type AllowLists } from './allow-list.ts';
import { createAllowedTables, TableFullError } from './allowed-tables.ts';
import { createPathInterner, type PathInterner } from './path-interner.ts';
import { entryCount, examplePath, isListed } from '../testing/policy-example.ts';
import { createPatternHints } from './pattern-hints.ts';

const paths = (...texts: string[]) => texts.map(examplePath);

describe('allow-lists', () => {
  let maps: KernelMaps;
  let interner: PathInterner;
  let lists: AllowLists;

  beforeEach(() => {
    maps = createMemoryMaps({ capacity: 64 });
    interner = createPathInterner();
    lists = createAllowLists(
      createAllowedTables(maps, interner),
      interner,
      createGracePeriod(NO_READERS),
      createPatternHints(maps.patternHints),
    );
  });

  it('are shared for equal paths, regardless of order and duplicates', async () => {
    const one = lists.take(paths('/b', '/a'));
    const two = lists.take(paths('/a', '/b', '/a'));
    expect(two).toBe(one);
    expect(lists.take(paths('/a')).digest).not.toBe(one.digest);
    await lists.load(one);
    await Promise.all([lists.load(two), lists.load(one)]);
    expect(await entryCount(maps)).toBe(2);
  });

  it('are not shared with those of an agent that knows fewer shells, although their digests are equal', () => {
    const inherited = lists.adopt(7, ['N/sh'] as ExecutablePath[]);
    const current = ['N/sh', 'N/hush'] as ExecutablePath[];
    const list = lists.take(current);
    expect([list.digest, list.id]).toEqual([inherited.digest, 0]);
    expect(lists.take(current)).toBe(list);
  });

  it('are unloaded and freed at their last release', async () => {
    const list = lists.take(paths('/a', '/b'));
    lists.share(list);
    await lists.load(list);
    const { id } = list;
    await lists.release(list);
    expect(isListed(maps, id, Buffer.from('/a'))).toBe(true);
    await lists.release(list);
    expect(await entryCount(maps)).toBe(0);
    expect(interner.size).toBe(0);
  });

  it('are unloaded if they are released while loading', async () => {
    const list = lists.take(paths('/a'));
    const loading = lists.load(list);
    const releasing = lists.release(list);
    await Promise.all([loading, releasing]);
    expect(await entryCount(maps)).toBe(0);
  });

  it('never get an ID that is in use or was just freed', async () => {
    const adopted = lists.adopt(7, paths('/adopted'));
    lists.reserveIds(9);
    expect(adopted.id).toBe(7);
    const ids = new Set<number>([7]);
    for (let i = 0; i < 20; i++) {
      const list = lists.take(paths(`/${i}`));
      await lists.load(list);
      expect(list.id).toBeGreaterThan(9);
      expect(ids.has(list.id)).toBe(false);
      ids.add(list.id);
      await lists.release(list);
    }
  });

  it('that do not fit are rolled back without blocking others', async () => {
    const fits = lists.take(paths('/fits'));
    const large = lists.take(paths(...Array.from({ length: 65 }, (_, i) => `/large/${i}`)));
    const results = await Promise.allSettled([lists.load(large), lists.load(fits)]);
    expect(results.map(({ status }) => status)).toEqual(['rejected', 'fulfilled']);
    await expect(lists.load(large)).rejects.toThrow(TableFullError);
    await expect(lists.load(large)).rejects.toThrow('paths of up to 28 bytes is full (it holds 64)');
    expect(await entryCount(maps)).toBe(1);
    expect(isListed(maps, fits.id, Buffer.from('/fits'))).toBe(true);
  });

  it('that fit are loaded even if a concurrent one does not fit', async () => {
    for (let round = 0; round < 20; round++) {
      const large = lists.take(paths(...Array.from({ length: 65 }, (_, i) => `/large/${i}`)));
      const small = Array.from({ length: 60 }, (_, i) => lists.take(paths(`/small/${round}/${i}`)));
      const tooLarge = lists.load(large).catch((error: unknown) => error);
      await new Promise((resolve) => setImmediate(resolve));
      await Promise.all(small.map((list) => lists.load(list)));
      expect(await tooLarge).toBeInstanceOf(TableFullError);
      await Promise.all([...small, large].map((list) => lists.release(list)));
      expect(await entryCount(maps)).toBe(0);
    }
  });

  it('allow a volume file under later dates if the BPF program shortened its path', async () => {
    const dated = '/health/..2026_03_01_08_00_00.1111111111/ping.sh';
    const plain = lists.take(paths('/health/ping.sh'));
    const list = lists.take(paths(dated, '/hooks/stop.sh', '/hooks/..2026_03_01_08_00_00.1/stop.sh'));
    await lists.load(list);
    const allows = (path: string, looked?: 'shortened') => isListed(maps, list.id, Buffer.from(path), looked);
    expect([allows(dated), allows('/health/ping.sh'), allows('/health/ping.sh', 'shortened')]).toEqual([
      true,
      false,
      true,
    ]);
    expect([allows('/hooks/stop.sh'), allows('/hooks/stop.sh', 'shortened')]).toEqual([true, true]);
    expect(await entryCount(maps)).toBe(4);
    await lists.release(list);
    expect(await entryCount(maps)).toBe(0);
    await lists.release(plain);
    expect(interner.size).toBe(0);
  });

  it('behave like sets for arbitrary paths', async () => {
    const text = fc
      .array(fc.stringMatching(/^[a-z0-9]{1,40}$/), { minLength: 1, maxLength: 6 })
      .map((components) => examplePath(`/${components.join('/')}`));
    await fc.assert(
      fc.property(
        fc.array(text, { maxLength: 12 }),
        fc.array(text, { maxLength: 6 }),
        async (listed, others) => {
          const list = lists.take(listed);
          await lists.load(list);
          for (const path of [...listed, ...others]) {
            expect(isListed(maps, list.id, Buffer.from(path))).toBe(listed.includes(path));
          }
          await lists.release(list);
          expect(await entryCount(maps)).toBe(0);
        },
      ),
      { numRuns: 60 },
    );
  });
});

describe('path interner', () => {
  it('stores equal paths once, and reuses only unreferenced numbers', () => {
    const interner = createPathInterner();
    const [a, b] = [interner.use(examplePath('/a')), interner.use(examplePath('/b'))];
    expect(interner.use(examplePath('/a'))).toBe(a);
    interner.release(a);
    expect(interner.use(examplePath('/c'))).not.toBe(a);
    interner.release(a);
    expect(interner.use(examplePath('/d'))).toBe(a);
    expect(interner.text(b)).toBe('/b');
    expect(interner.size).toBe(3);
  });

  it('has the bytes that the kernel compares', () => {
    const interner = createPathInterner();
    const number = interner.use(examplePath(String.raw`/ü\xff\\`));
    expect(interner.byteLength(number)).toBe(5);
    expect(Buffer.from(interner.latin1(number), 'latin1')).toEqual(
      Buffer.from([0x2f, 0xc3, 0xbc, 0xff, 0x5c]),
    );
  });
});
