import { expect, it } from 'vitest';
import { createFileChecks } from '../file-checks.ts';
import { createLoadLearning } from '../load-learning.ts';
import { createMissReader } from './program-misses.ts';

const ignore = (): void => undefined;

function setUp(kernel = new Map<string, { id: number; misses: bigint }>()) {
  const fileChecks = createFileChecks({
    load: () => Promise.reject(new Error('nothing is loaded before the maps are in effect')),
    stamps: { write: () => Promise.resolve(), matches: () => Promise.resolve(false) },
    kind: 'fmod_ret',
    log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
    countFailure: ignore,
  });
  const read = createMissReader({
    execPrograms: ['check_fmod_ret', 'check_copy'],
    read: (name) => kernel.get(name),
    takeEnforcedHooks: () => fileChecks.takeEnforcedHooks(),
  });
  return { fileChecks, kernel, read };
}

it('counts each program of the attachment, also one that was never skipped, and not the open hook', () => {
  const { kernel, read } = setUp();
  kernel.set('check_fmod_ret', { id: 1, misses: 4n }).set('open', { id: 2, misses: 9n });
  read();
  const { total, byProgram } = read();
  expect(total).toBe(4n);
  expect([byProgram.get('check_fmod_ret'), byProgram.get('check_copy')]).toEqual([4n, 0n]);
  expect(byProgram.has('open')).toBe(false);
});

it('blames a file check only while a policy has needed it, however briefly', async () => {
  const { fileChecks, kernel, read } = setUp();
  const afterMisses = (misses: bigint) => {
    kernel.set('mmap', { id: 1, misses });
    return read().byProgram.get('mmap');
  };
  await createLoadLearning(fileChecks).attach();
  expect(afterMisses(5n)).toBe(0n);

  fileChecks.require('policy', ['libraries']);
  expect([afterMisses(6n), afterMisses(7n)]).toEqual([1n, 2n]);
  fileChecks.require('policy', undefined);
  expect([afterMisses(8n), afterMisses(9n)]).toEqual([3n, 3n]);

  fileChecks.require('policy', ['libraries']);
  fileChecks.require('policy', undefined);
  expect(afterMisses(10n)).toBe(4n);
  expect(read().total).toBe(10n);
});

it('keeps the count of a program that is detached or replaced', () => {
  const { fileChecks, kernel, read } = setUp();
  fileChecks.require('policy', ['denied']);
  kernel.set('interpreter', { id: 1, misses: 3n });
  read();
  kernel.delete('interpreter');
  expect(read().total).toBe(3n);
  kernel.set('interpreter', { id: 2, misses: 1n });
  expect(read().byProgram.get('interpreter')).toBe(4n);
});

it('counts the skips of a kept file check from the start of the agent', () => {
  const { fileChecks, kernel, read } = setUp(new Map([['mmap', { id: 1, misses: 40n }]]));
  fileChecks.require('policy', ['libraries']);
  kernel.set('mmap', { id: 1, misses: 42n });
  expect(read().byProgram.get('mmap')).toBe(2n);
});
