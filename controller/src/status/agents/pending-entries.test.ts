import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { createPendingEntries, createStoredCursor } from './pending-entries.ts';

const createEntry = (sequence: number, incarnation = 'i') => ({
  nodeName: 'n1',
  incarnation,
  sequence,
  value: `v${sequence}`,
  previousCount: 0,
  readAtMs: sequence,
  release: vi.fn(),
});

it('keeps an entry that was read repeatedly once, and releases each read once', () => {
  const pending = createPendingEntries<string>(() => undefined);
  const reads = [createEntry(1), createEntry(1), createEntry(1), createEntry(1, 'j')];
  for (const entry of reads) pending.add('shop/web', entry);
  pending.add('shop/db', createEntry(2));
  expect([pending.size(), pending.oldestMs()]).toEqual([3, 1]);
  const batches = pending.validate('shop/web', () => 'accepted');
  expect(batches.map(({ incarnation }) => incarnation)).toEqual(['i', 'j']);
  pending.remove('shop/web', batches.slice(0, 1));
  expect(reads.map(({ release }) => release.mock.calls.length)).toEqual([1, 1, 1, 0]);
  for (const key of ['shop/web', 'shop/none', 'shop/db']) pending.remove(key, batches);
  expect(reads.map(({ release }) => release.mock.calls.length)).toEqual([1, 1, 1, 1]);
  expect([pending.size(), pending.oldestMs(), pending.has('shop/web')]).toEqual([1, 2, false]);
  pending.rejectAll('shop/db', 'NotStored');
  expect([pending.size(), pending.oldestMs()]).toEqual([0, Infinity]);
});

it('validates in sequence order up to the first undecided entry, and reports rejections', () => {
  const onRejected = vi.fn();
  const pending = createPendingEntries<string>(onRejected);
  for (const sequence of [3, 2, 1, 0]) pending.add('shop/web', createEntry(sequence));
  const results = ['accepted', 'OtherPod', 'undecided'] as const;
  const batches = pending.validate('shop/web', ({ sequence }) => results[sequence] ?? 'accepted');
  expect(batches).toMatchObject([{ entries: [{ sequence: 0 }] }]);
  pending.remove('shop/web', batches);
  pending.rejectAll('shop/web', 'UnknownObject', 3);
  expect(onRejected.mock.calls).toEqual([
    ['n1', 'OtherPod', 1, { object: 'shop/web', sequence: 1 }],
    ['n1', 'UnknownObject', 1, { object: 'shop/web' }],
  ]);
  expect(pending.size()).toBe(1);
});

it('gives one write whole sources up to 2,000 entries, and the next write the others first', () => {
  const pending = createPendingEntries<string>(() => undefined);
  const add = (incarnation: string, from: number): void => {
    for (let at = 0; at < 1_500; at++) pending.add('shop/web', createEntry(from + at, incarnation));
  };
  for (const incarnation of ['a', 'b', 'c']) add(incarnation, 1);
  const first = pending.validate('shop/web', () => 'accepted');
  add('a', 1_501);
  pending.remove('shop/web', first);
  const second = pending.validate('shop/web', () => 'accepted');
  expect([first, second].map((batches) => batches.map(({ incarnation }) => incarnation))).toEqual([
    ['a', 'b'],
    ['c', 'a'],
  ]);
});

it('ends before the first entry that is not stored', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(30), { maxLength: 80 }), (steps) => {
      const cursor = createStoredCursor('i');
      const stored: (() => void)[] = [];
      const isStored: boolean[] = [];
      for (const step of steps) {
        if (step > stored.length - 1) {
          isStored.push(false);
          stored.push(cursor.read(stored.length + 1));
        } else {
          stored[step]?.();
          isStored[step] = true;
        }
        const first = isStored.indexOf(false);
        expect(cursor.cursor).toEqual({ incarnation: 'i', sequence: first < 0 ? isStored.length : first });
      }
    }),
  );
});
