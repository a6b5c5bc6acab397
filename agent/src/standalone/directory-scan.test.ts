import { mkdtemp, open, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createDirectoryScan, DEBOUNCE_MS } from './directory-scan.ts';

vi.mock('node:fs/promises', { spy: true });

it('reads an unchanged file again after a read has failed', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-scan-'));
  onTestFinished(async () => await rm(directory, { recursive: true }));
  await writeFile(join(directory, 'web.yaml'), 'kind: WorkloadPolicy\n');
  // A file that has just been written is always read twice, so let the file be old.
  vi.setSystemTime(Date.now() + 10 * DEBOUNCE_MS);
  onTestFinished(() => void vi.useRealTimers());
  const files = createDirectoryScan(directory);

  vi.mocked(open).mockRejectedValueOnce(Object.assign(new Error('too many open files'), { code: 'EMFILE' }));
  expect((await files.scan()).changes).toEqual([
    { file: 'web.yaml', kind: 'unreadable', problem: 'too many open files' },
  ]);
  expect((await files.scan()).changes).toMatchObject([{ file: 'web.yaml', kind: 'content' }]);
  expect((await files.scan()).changes).toEqual([]);
});
