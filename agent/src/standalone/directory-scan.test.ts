import { type FileHandle, mkdtemp, open, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createDirectoryScan, DEBOUNCE_MS } from './directory-scan.ts';

/** Lets the next read through any file handle fail, as a disk or a network file system can for a moment. */
async function failNextRead(): Promise<void> {
  const handle = await open(import.meta.filename);
  await handle.close();
  const read = vi.spyOn(Object.getPrototypeOf(handle) as FileHandle, 'read');
  read.mockRejectedValueOnce(Object.assign(new Error('i/o error'), { code: 'EIO' }));
  onTestFinished(() => read.mockRestore());
}

it('reads an unchanged file again after a read has failed', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-scan-'));
  onTestFinished(async () => await rm(directory, { recursive: true }));
  await writeFile(join(directory, 'web.yaml'), 'kind: WorkloadPolicy\n');
  // The scanner always reads a file again that has just been written, which would hide a missing retry. So move the
  // clock forward, to make the file look old.
  vi.setSystemTime(Date.now() + 10 * DEBOUNCE_MS);
  onTestFinished(() => void vi.useRealTimers());
  const files = createDirectoryScan(directory);

  await failNextRead();
  expect((await files.scan()).changes).toEqual([
    { file: 'web.yaml', kind: 'unreadable', problem: 'i/o error' },
  ]);
  expect((await files.scan()).changes).toMatchObject([{ file: 'web.yaml', kind: 'content' }]);
  expect((await files.scan()).changes).toEqual([]);
});

it('reports the new name of a renamed file only together with the removal of the old name', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-scan-'));
  onTestFinished(async () => await rm(directory, { recursive: true }));
  await writeFile(join(directory, 'old.yaml'), 'kind: WorkloadPolicy\n');
  // On a busy machine, the rename is already old when a scan first notices that the old name is gone.
  vi.useFakeTimers({ now: Date.now() + 600_000, toFake: ['Date', 'performance'] });
  onTestFinished(() => void vi.useRealTimers());
  const files = createDirectoryScan(directory);
  await files.scan();

  await rename(join(directory, 'old.yaml'), join(directory, 'new.yaml'));
  expect((await files.scan()).changes).toEqual([]);
  vi.advanceTimersByTime(DEBOUNCE_MS - 1);
  expect((await files.scan()).changes).toEqual([]);
  vi.advanceTimersByTime(1);
  expect((await files.scan()).changes).toMatchObject([
    { file: 'old.yaml', kind: 'removed' },
    { file: 'new.yaml', kind: 'content' },
  ]);
});
