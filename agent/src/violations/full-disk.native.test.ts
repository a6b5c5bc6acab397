import { execFileSync } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { fakeReporting } from '../testing/fake-kernel.ts';
import { openLogStore, type LogStore } from './log/log-store.ts';

/** A file system of its own, so that it can be filled. */
const DISK = 'size=256k';
const FILLER_BYTES = 1024 * 1024;

let disk: string;
let reporting: ReturnType<typeof fakeReporting>;
const opened: LogStore<string>[] = [];
beforeEach(async () => {
  disk = await mkdtemp(join(tmpdir(), 'full-disk-'));
  execFileSync('mount', ['-t', 'tmpfs', '-o', DISK, 'tmpfs', disk]);
  reporting = fakeReporting();
});
afterEach(async () => {
  for (const store of opened.splice(0)) await store.stop(60_000);
  execFileSync('umount', [disk]);
  await rm(disk, { recursive: true });
});

async function openStore(): Promise<LogStore<string>> {
  const store = await openLogStore<string>({
    directory: join(disk, 'log'),
    name: 'test',
    log: reporting.log,
    counters: reporting.counters,
    asValue: (value) => (typeof value === 'string' ? value : undefined),
  });
  opened.push(store);
  return store;
}
/** Fills the disk. */
async function fill(): Promise<void> {
  await writeFile(join(disk, 'filler'), Buffer.alloc(FILLER_BYTES)).catch((error: unknown) => {
    expect(error).toMatchObject({ code: 'ENOSPC' });
  });
}
const free = () => rm(join(disk, 'filler'));
const errors = () => reporting.lines.filter(({ level }) => level === 'error');
const values = (store: LogStore<string>) => new Map(store.log.values());

describe('a violation log on a full disk', () => {
  it('serves readers, logs the error once, and writes everything when space is free', async () => {
    const store = await openStore();
    store.log.put('before', 'x');
    await store.flush();
    await fill();
    for (let i = 0; i < 200; i++) {
      store.log.put(`k${i % 20}`, `${i} ${'y'.repeat(200)}`);
      if (i % 20 === 19) await store.flush();
    }
    expect(reporting.counters.value('journal_write_errors')).toBeGreaterThan(1);
    expect(errors()).toHaveLength(1);
    expect(JSON.stringify(errors())).toContain('the disk is full');
    expect(store.log.changedSince(0, 100).entries).toHaveLength(21);
    await free();
    await expect.poll(() => store.waiting, { timeout: 60_000 }).toBe(0);
    const kept = values(store);
    await store.stop(60_000);
    const next = await openStore();
    expect(values(next)).toEqual(kept);
    expect(next.recovered.broken).toBe(0);
  });

  it('opens, recovers its entries, and serves readers', async () => {
    const before = await openStore();
    before.log.put('before', 'x');
    await before.flush();
    await before.stop(60_000);
    await fill();
    const store = await openStore();
    store.log.put('during', 'y');
    await store.flush();
    expect([...values(store)]).toEqual([
      ['before', 'x'],
      ['during', 'y'],
    ]);
    expect(store.log.changedSince(0, 10).entries.map(({ value }) => value)).toEqual(['x', 'y']);
    expect(errors()).toHaveLength(1);
    // A crash now loses none of the recovered entries.
    const successor = await openStore();
    expect(values(successor).get('before')).toBe('x');
    await free();
    await expect.poll(() => store.waiting, { timeout: 60_000 }).toBe(0);
  });

  it('opens an empty directory, and creates its file when space is free', async () => {
    execFileSync('mount', ['-o', 'remount,nr_inodes=2', disk]);
    const store = await openStore();
    store.log.put('a', 'x');
    await store.flush();
    expect(store.log.changedSince(0, 10).entries).toHaveLength(1);
    expect([errors().length, store.waiting]).toEqual([1, 1]);
    execFileSync('mount', ['-o', 'remount,nr_inodes=100', disk]);
    await expect.poll(() => store.waiting, { timeout: 60_000 }).toBe(0);
  });
});
