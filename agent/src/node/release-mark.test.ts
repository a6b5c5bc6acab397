import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { removeReleaseMark, waitForReleaseMark, writeReleaseMark } from './release-mark.ts';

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
  const set = waitForReleaseMark('set', directory, signal);
  await untilRead();
  await writeReleaseMark(directory);
  expect((await set)?.since).toMatch(/^\d{4}-/);

  const removed = waitForReleaseMark('removed', directory, signal);
  await untilRead();
  await removeReleaseMark(directory);
  expect(await removed).toBeUndefined();
});

it('leaves no timer when it is aborted', async () => {
  const abort = new AbortController();
  const set = waitForReleaseMark('set', directory, abort.signal);
  await untilRead();
  abort.abort();
  expect(await set).toBeUndefined();
  expect(vi.getTimerCount()).toBe(0);
});
