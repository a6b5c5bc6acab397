import { type FileHandle, mkdtemp, open, rm, writeFile } from 'node:fs/promises';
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
