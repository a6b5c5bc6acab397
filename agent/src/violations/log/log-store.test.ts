import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFile,
  cp,
  mkdtemp,
  open,
  readdir,
  readFile,
  rm,
  stat,
  truncate,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { fakeReporting } from '../../testing/fake-kernel.ts';
import { type LogStore, type LogStoreOptions, openLogStore, type SegmentFile } from './log-store.ts';

let directory: string;
let reporting: ReturnType<typeof fakeReporting>;
const opened: LogStore<number>[] = [];
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'log-store-'));
  reporting = fakeReporting();
});
afterEach(async () => {
  for (const store of opened.splice(0)) await store.stop(60_000);
  await rm(directory, { recursive: true });
});

async function openStore(options: Partial<LogStoreOptions<number>> = {}): Promise<LogStore<number>> {
  const store = await openLogStore<number>({
    directory,
    name: 'test',
    log: reporting.log,
    counters: reporting.counters,
    asValue: (value) => (typeof value === 'number' ? value : undefined),
    ...options,
  });
  opened.push(store);
  return store;
}

/** Adds up the increases after the cursor, as a reader does. */
function readAll(store: LogStore<number>, from: number): { sum: number; cursor: number } {
  let sum = 0;
  let cursor = from;
  for (let more = true; more;) {
    const page = store.log.changedSince(cursor, 7);
    for (const { value, previous } of page.entries) sum += value - (previous?.value ?? 0);
    ({ cursor, more } = page);
  }
  return { sum, cursor };
}

async function segmentFiles(): Promise<string[]> {
  return (await readdir(directory)).sort().map((name) => join(directory, name));
}

it('releases the last entries of a burst to readers without a further change', async () => {
  const store = await openStore();
  store.log.put('first', 1);
  await store.flush();
  // The log was synced a moment ago, so this entry waits for the next sync.
  store.log.put('last', 1);
  await expect.poll(() => readAll(store, 0).sum, { timeout: 60_000 }).toBe(2);
});

describe('a deleted key', () => {
  async function deleteKey(): Promise<LogStore<number>> {
    const store = await openStore();
    for (const key of ['kept', 'deleted']) store.log.put(key, 1);
    await store.flush();
    store.log.remove('deleted');
    store.log.acknowledge(readAll(store, 0).cursor);
    expect(await keysOnDisk(store)).toEqual(['kept', 'deleted']);
    return store;
  }

  async function keysOnDisk(store: LogStore<number>): Promise<string[]> {
    await store.flush();
    const texts = await Promise.all((await segmentFiles()).map((file) => readFile(file, 'utf8')));
    return ['kept', 'deleted'].filter((key) => texts.join().includes(key));
  }

  it('leaves the disk within a day', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const store = await deleteKey();
    vi.advanceTimersByTime(86_400_000);
    expect(await keysOnDisk(store)).toEqual(['kept']);
  });

  it('leaves the disk at the next start', async () => {
    await (await deleteKey()).stop(60_000);
    expect(await keysOnDisk(await openStore())).toEqual(['kept']);
  });
});

describe('the next agent', () => {
  it('recovers the incarnation, the values and the unread entries', async () => {
    const first = await openStore();
    first.log.put('a', 2);
    first.log.put('b', 1);
    await first.flush();
    const read = readAll(first, 0);
    expect(read.sum).toBe(3);
    first.log.put('a', 5);
    first.log.put('a', 6);
    await first.stop(60_000);

    const second = await openStore();
    expect(second.log.incarnation).toBe(first.log.incarnation);
    expect([...second.log.values()]).toEqual([
      ['a', 6],
      ['b', 1],
    ]);
    second.log.put('a', 10);
    await second.flush();
    expect(readAll(second, read.cursor).sum).toBe(8);
    expect(reporting.counters.value('journal_lines_broken')).toBe(0);
  });

  it('keeps the acknowledged count when two unread states follow it', async () => {
    const first = await openStore();
    first.log.put('a', 2);
    await first.flush();
    const { cursor } = readAll(first, 0);
    first.log.acknowledge(cursor);
    for (const value of [5, 6, 9]) {
      await first.flush();
      first.log.put('a', value);
    }
    await first.stop(60_000);

    const second = await openStore();
    expect(second.log.entries()).toMatchObject([{ key: 'a', value: 9, previous: { value: 2 } }]);
    expect(readAll(second, cursor).sum).toBe(7);
    expect(reporting.counters.value('journal_lines_broken')).toBe(0);
  });

  it('never reuses a sequence number', async () => {
    const first = await openStore();
    first.log.put('a', 1);
    await first.stop(60_000);
    const second = await openStore();
    second.log.put('a', 2);
    expect(second.log.sequence).toBeGreaterThan(first.log.sequence + 1_000_000);
  });

  it('does not recover acknowledged keys that have ended', async () => {
    const first = await openStore();
    first.log.put('ended', 1);
    first.log.put('ended', 1);
    first.log.put('living', 1);
    first.log.remove('ended');
    await first.flush();
    first.log.acknowledge(readAll(first, 0).cursor);
    first.log.remove('ended');
    first.log.put('living', 4);
    await first.stop(60_000);
    const second = await openStore();
    expect(second.log.entries()).toMatchObject([{ key: 'living', value: 4, previous: { value: 1 } }]);
  });

  it('starts a new log if the directory has no valid segment', async () => {
    await writeFile(join(directory, 'test-000000000007.jsonl'), '{"version":99}\n{"s":1,"k":"a","v":1}\n');
    const store = await openStore();
    expect(store.log.size.keys).toBe(0);
    store.log.put('a', 1);
    await store.stop(60_000);
    const next = await openStore();
    expect([...next.log.values()]).toEqual([['a', 1]]);
    expect(await segmentFiles()).toEqual([join(directory, 'test-000000000008.jsonl')]);
  });

  it('reports an unusable directory in one sentence', async () => {
    await writeFile(join(directory, 'file'), '');
    await expect(openStore({ directory: join(directory, 'file') })).rejects.toThrow(
      /^cannot read the violation log in --journal-dir .*file/,
    );
  });
});

describe('recovery', () => {
  it('skips a write that was torn at any byte', async () => {
    const store = await openStore();
    for (let value = 1; value <= 20; value++) {
      store.log.put(`ключ-${value % 3}`, value);
      await store.flush();
      readAll(store, 0);
    }
    await store.stop(60_000);
    const [file = ''] = await segmentFiles();
    const whole = await readFile(file);
    let known = 0;
    for (let length = whole.length; length > whole.indexOf('\n'); length -= 3) {
      await truncate(file, length);
      const torn = await openStore();
      const newest = Math.max(0, ...[...torn.log.values()].map(([, value]) => value));
      if (length === whole.length) known = newest;
      expect(newest).toBeLessThanOrEqual(known);
      expect(newest).toBeGreaterThanOrEqual(known - 1);
      known = newest;
      expect(torn.recovered.broken).toBeLessThanOrEqual(1);
      await torn.stop(0);
      opened.pop();
    }
    expect(known).toBeLessThanOrEqual(1);
    expect(await segmentFiles()).toEqual([file]);
  });

  it('counts and logs invalid lines, and counts no entry twice', async () => {
    const store = await openStore();
    store.log.put('a', 5);
    await store.flush();
    const { cursor } = readAll(store, 0);
    store.log.put('a', 6);
    await store.stop(60_000);
    const [file = ''] = await segmentFiles();
    const text = await readFile(file, 'utf8');
    await writeFile(file, text.replace('"v":5', '"v":"'));
    await appendFile(file, Buffer.from([0xff, 0x00, 0x0a, 0x0a]));
    const next = await openStore();
    expect(reporting.counters.value('journal_lines_broken')).toBe(4);
    expect(
      reporting.lines.some(({ message }) => message.includes('dropped invalid lines of the violation log')),
    ).toBe(true);
    expect(readAll(next, cursor).sum).toBe(0);
    next.log.put('a', 7);
    await next.flush();
    expect(readAll(next, next.log.sequence - 1).sum).toBe(1);
  });

  it('handles a crash between writing a snapshot and deleting the old segments', async () => {
    const store = await openStore({ maxBytes: 3_000 });
    const copy = await mkdtemp(join(tmpdir(), 'log-store-old-'));
    store.log.put('ended', 1);
    await store.flush();
    store.log.acknowledge(readAll(store, 0).cursor);
    await cp(directory, copy, { recursive: true });
    store.log.remove('ended');
    for (let value = 1; value <= 100; value++) {
      store.log.put('a', value);
      await store.flush();
    }
    await store.stop(60_000);
    expect(await segmentFiles()).not.toContain(join(directory, 'test-000000000001.jsonl'));
    await cp(copy, directory, { recursive: true });
    await writeFile(join(directory, 'test-000000000099.jsonl.tmp'), 'half a snap');
    await rm(copy, { recursive: true });
    const next = await openStore();
    expect([...next.log.values()]).toEqual([['a', 100]]);
    expect((await segmentFiles()).some((file) => file.endsWith('.tmp'))).toBe(false);
  });
});

/** Files on a disk of limited size. As on Linux, a failing write stores part of the text. */
function smallDisk(): { room: number; open: (path: string) => Promise<SegmentFile> } {
  const disk = {
    room: Number.POSITIVE_INFINITY,
    async open(path: string): Promise<SegmentFile> {
      if (disk.room <= 0) throw noSpace();
      const handle = await open(path, 'a');
      return {
        async appendFile(text) {
          const part = text.slice(0, disk.room);
          disk.room -= part.length;
          await handle.appendFile(part);
          if (part.length < text.length) throw noSpace();
        },
        truncate: (bytes) => handle.truncate(bytes),
        datasync: () => handle.datasync(),
        close: () => handle.close(),
      };
    },
  };
  return disk;
}

function noSpace(): Error {
  return Object.assign(new Error('ENOSPC: no space left on device, write'), { code: 'ENOSPC' });
}

describe('a full disk', () => {
  it('is counted and logged once, blocks no reader, and loses nothing', async () => {
    const disk = smallDisk();
    const store = await openStore({ openFile: disk.open });
    store.log.put('a', 1);
    await store.flush();
    disk.room = 10;
    for (let value = 2; value <= 9; value++) {
      store.log.put('a', value);
      await store.flush();
    }
    expect(readAll(store, 0).sum).toBe(9);
    expect(reporting.counters.value('journal_write_errors')).toBeGreaterThanOrEqual(8);
    expect(reporting.lines.filter(({ level }) => level === 'error')).toHaveLength(1);
    expect(store.waiting).toBe(1);
    disk.room = Number.POSITIVE_INFINITY;
    await store.flush();
    expect(store.waiting).toBe(0);
    await store.stop(60_000);
    const next = await openStore();
    expect([...next.log.values()]).toEqual([['a', 9]]);
    expect(next.recovered.broken).toBe(0);
  });

  it('is retried automatically', async () => {
    const disk = smallDisk();
    const store = await openStore({ openFile: disk.open });
    disk.room = 0;
    store.log.put('a', 1);
    await store.flush();
    disk.room = 1_000_000;
    await expect.poll(() => store.waiting, { timeout: 60_000 }).toBe(0);
  });

  it('keeps memory bounded for any number of changes', async () => {
    const disk = smallDisk();
    const store = await openStore({ openFile: disk.open });
    disk.room = 0;
    for (let index = 0; index < 100_000; index++) {
      store.log.put(`k${index}`, 1);
      store.log.remove(`k${index}`);
    }
    expect(store.waiting).toBeLessThan(50_000);
    const { keys } = store.log.size;
    expect(keys).toBeLessThanOrEqual(11_250);
    expect(reporting.counters.value('journal_entries_forgotten')).toBe(100_000 - keys);
    disk.room = Number.POSITIVE_INFINITY;
    await store.flush();
    const { sum } = readAll(store, 0);
    expect(sum).toBe(keys);
    await store.stop(60_000);
    expect((await openStore()).log.size.keys).toBe(keys);
  });
});

describe('compaction', () => {
  it('keeps the size below its limit without losing entries', async () => {
    const maxBytes = 60_000;
    const store = await openStore({ maxBytes });
    let largest = 0;
    for (let round = 1; round <= 60; round++) {
      for (let key = 0; key < 50; key++) store.log.put(`key-${key}`, round);
      await store.flush();
      let bytes = 0;
      for (const file of await segmentFiles()) bytes += (await stat(file)).size;
      expect(store.bytes).toBe(bytes);
      largest = Math.max(largest, bytes);
      store.log.acknowledge(readAll(store, 0).cursor);
    }
    expect(largest).toBeLessThanOrEqual(maxBytes);
    expect(largest).toBeGreaterThan(maxBytes / 2);
    await store.stop(60_000);
    expect((await openStore()).log.size.keys).toBe(50);
    expect(reporting.counters.value('journal_entries_not_kept')).toBe(0);
  });

  it('omits ended and old entries first, and counts them', async () => {
    const store = await openStore({ maxBytes: 6_000 });
    for (let key = 0; key < 100; key++) store.log.put(`key-${key}`, 1);
    for (let key = 80; key < 100; key++) store.log.remove(`key-${key}`);
    await store.flush();
    for (let round = 0; round < 10; round++) {
      store.log.put('key-79', round);
      await store.flush();
    }
    expect(reporting.counters.value('journal_entries_not_kept')).toBeGreaterThan(0);
    expect(store.log.size.keys).toBe(100);
    expect(store.bytes).toBeLessThanOrEqual(6_000);
    await store.stop(60_000);
    const kept = [...(await openStore()).log.values()].map(([key]) => key);
    expect(kept).toContain('key-79');
    expect(kept).not.toContain('key-0');
  });

  it('limits the number of files when agents restart repeatedly', async () => {
    for (let start = 1; start <= 70; start++) {
      const store = await openStore();
      store.log.put('a', start);
      await store.stop(60_000);
    }
    expect((await segmentFiles()).length).toBeLessThan(66);
    expect([...(await openStore()).log.values()]).toEqual([['a', 70]]);
  });
});

/** Copies the directory of a log that may replace its files meanwhile. */
async function copyLiving(from: string, to: string): Promise<void> {
  for (;;) {
    try {
      await cp(from, to, { recursive: true });
      return;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      await rm(to, { recursive: true, force: true });
    }
  }
}

type Step =
  | { readonly kind: 'put'; readonly key: number; readonly by: number }
  | { readonly kind: 'flush' | 'read' | 'store' | 'acknowledge' | 'kill' | 'handover' };

it('lets a reader count exactly over kills, handovers and its own crashes', async () => {
  const step: fc.Arbitrary<Step> = fc.oneof(
    {
      weight: 5,
      arbitrary: fc.record({ kind: fc.constant('put'), key: fc.nat(5), by: fc.integer({ min: 1, max: 9 }) }),
    },
    {
      weight: 5,
      arbitrary: fc.record({
        kind: fc.constantFrom('flush', 'read', 'store', 'acknowledge', 'kill', 'handover'),
      }),
    },
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), async (steps) => {
      const root = await mkdtemp(join(directory, 'run-'));
      let life = 0;
      let place = join(root, '0');
      const start = (): Promise<LogStore<number>> => openStore({ directory: place, maxBytes: 2_000 });
      let store = await start();
      const truth = new Map<string, number>();
      let stored = { count: 0, cursor: 0 };
      let counted = stored;
      const read = (): void => {
        const { sum, cursor } = readAll(store, counted.cursor);
        counted = { count: counted.count + sum, cursor };
      };
      for (const each of steps) {
        if (each.kind === 'put') {
          const key = String(each.key);
          const total = (truth.get(key) ?? 0) + each.by;
          truth.set(key, total);
          store.log.put(key, total);
        } else if (each.kind === 'flush') await store.flush();
        else if (each.kind === 'read') read();
        else if (each.kind === 'store') stored = counted;
        else if (each.kind === 'acknowledge') store.log.acknowledge(stored.cursor);
        else {
          if (each.kind === 'handover') await store.stop(60_000);
          const next = join(root, String(++life));
          await copyLiving(place, next);
          place = next;
          await store.stop(60_000);
          store = await start();
          counted = stored;
          // The kernel still has its counts.
          for (const [key, total] of truth) store.log.put(key, total);
        }
      }
      await store.flush();
      read();
      expect(counted.count).toBe([...truth.values()].reduce((sum, value) => sum + value, 0));
      expect(reporting.counters.value('journal_entries_not_kept')).toBe(0);
      await store.stop(60_000);
    }),
    { numRuns: 40 },
  );
});

it('releases entries to readers while changes keep arriving', async () => {
  let onAppend = (): void => undefined;
  const store = await openStore({
    async openFile(path) {
      const file = await open(path, 'a');
      return {
        async appendFile(text) {
          await file.appendFile(text);
          onAppend();
        },
        truncate: (bytes) => file.truncate(bytes),
        datasync: () => file.datasync(),
        close: () => file.close(),
      };
    },
  });
  await store.flush();
  // Each write causes another change, until a reader gets an entry or the time is over.
  const endMs = performance.now() + 10_000;
  let isRead = false;
  onAppend = () => {
    isRead ||= readAll(store, 0).sum > 0;
    if (!isRead && performance.now() < endMs) store.log.put('busy', store.log.sequence);
  };
  store.log.put('first', 1);
  await store.flush();
  expect(isRead).toBe(true);
});

describe('SIGKILL', () => {
  let child: ChildProcess | undefined;
  afterEach(() => child?.kill('SIGKILL'));

  it('loses no entry that a reader has received', async () => {
    for (let round = 0; round < 5; round++) {
      const program = fileURLToPath(new URL('../../testing/log-store-writer.ts', import.meta.url));
      child = spawn(process.execPath, [program, directory], { stdio: ['ignore', 'pipe', 'inherit'] });
      const given = new Map<string, { sequence: number; value: number }>();
      if (child.stdout === null) throw new Error('no output');
      for await (const line of createInterface(child.stdout)) {
        const { key, sequence, value } = JSON.parse(line) as { key: string; sequence: number; value: number };
        given.set(key, { sequence, value });
        if (given.size >= 200 + round * 37) {
          child.kill('SIGKILL');
          break;
        }
      }
      if (child.exitCode === null && child.signalCode === null) await once(child, 'exit');
      const store = await openStore();
      const newest = new Map(store.log.values());
      for (const [key, { value }] of given) expect(newest.get(key)).toBeGreaterThanOrEqual(value);
      expect(given.size).toBeGreaterThanOrEqual(200);
      await store.stop(60_000);
    }
  });
});
