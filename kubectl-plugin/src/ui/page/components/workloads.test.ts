import { expect, it } from 'vitest';
import type { WorkloadNote } from '../../../model/workload-notes.ts';
import { describeNote } from './workloads.tsx';

const openUntil = '2026-01-01T12:00:00Z';
const END: WorkloadNote = { kind: 'monitorEnd', text: `in monitor mode until ${openUntil}` };

it.each([
  [[END], ''],
  [[END, { text: 'container app ran unchecked' }], 'Container app ran unchecked'],
])('leaves only the end of a temporary monitor mode out of the notes %j', (notes, expected) => {
  expect(describeNote({ notes, openUntil })).toBe(expected);
});
