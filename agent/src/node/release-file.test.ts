import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { removeReleaseFile, waitForReleaseFile, writeReleaseFile } from './release-file.ts';

let directory: string;
beforeEach(async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  directory = await mkdtemp(join(tmpdir(), 'release-mark-'));
});
afterEach(async () => {
  vi.useRealTimers();
  await rm(directory, { recursive: true });
});

/** The fallback is scheduled after the first reading. No timer fires in these tests. */
async function untilRead(): Promise<void> {
  while (vi.getTimerCount() === 0) await new Promise(setImmediate);
}

it('is notified when the mark is set and when it is removed', async () => {
  const { signal } = new AbortController();
  const set = waitForReleaseFile('set', directory, signal);
  await untilRead();
  await writeReleaseFile(directory);
  expect((await set)?.since).toMatch(/^\d{4}-/);

  const removed = waitForReleaseFile('removed', directory, signal);
  await untilRead();
  await removeReleaseFile(directory);
  expect(await removed).toBeUndefined();
});

it('leaves no timer when it is aborted', async () => {
  const abort = new AbortController();
  const set = waitForReleaseFile('set', directory, abort.signal);
  await untilRead();
  abort.abort();
  expect(await set).toBeUndefined();
  expect(vi.getTimerCount()).toBe(0);
});
