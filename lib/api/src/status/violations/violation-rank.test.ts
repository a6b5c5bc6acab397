import { expect, it } from 'vitest';
import type { ViolationRecord } from '../../resources/violation.ts';
import { compareViolations, findAlarmSigns } from './violation-rank.ts';

const PLAIN: ViolationRecord = {
  id: 0,
  podName: 'web-0',
  containerName: 'app',
  nodeName: 'node-1',
  executablePath: '/app/tool',
  action: 'monitor',
  occurrences: 1,
  firstObservedTimestamp: '2026-01-01T00:00:00Z',
  lastObservedTimestamp: '2026-01-01T00:00:00Z',
};

it.each<[Partial<ViolationRecord>, string[]]>([
  [{ fileState: 'Volume', readOnlyVolume: true }, []],
  [{ fileState: 'Volume', initFile: 'Left' }, []],
  [{ fileState: 'Volume' }, ['writableFile']],
  [{ reason: 'Memfd' }, ['writableFile']],
  [{ reason: 'Changed' }, ['changedFile']],
  [{ reason: 'Unlisted', fileState: 'Created' }, ['changedFile']],
  [{ executablePath: '/usr/bin/dash', origin: 'exec' }, ['shell', 'session']],
  [{ origin: 'exec', occurrences: 8_640 }, []],
  [{ origin: 'entrypoint', matchedUsers: ['alice'] }, ['session']],
])('finds in %j the alarm signs %j', (fields, signs) => {
  expect(findAlarmSigns({ ...PLAIN, ...fields })).toEqual(signs);
});

it('ranks by action, alarm signs, count and time', () => {
  const worstFirst: Partial<ViolationRecord>[] = [
    { action: 'protect', reason: 'Changed' },
    { action: 'protect', fileState: 'Volume' },
    { action: 'protect', executablePath: '/bin/sh', occurrences: 2 },
    { action: 'protect', origin: 'exec', occurrences: 3 },
    { action: 'protect', occurrences: 2_400 },
    { action: 'protect' },
    { reason: 'Changed' },
    { occurrences: 9_000 },
    { lastObservedTimestamp: '2026-01-02T00:00:00Z' },
    {},
  ];
  const records = worstFirst.map((fields) => ({ ...PLAIN, ...fields }));
  const ranked = records.map((record) => ({ record, mode: record.action }));
  expect(ranked.toReversed().sort(compareViolations)).toEqual(ranked);
});

it('ranks a program first that is not from the image, and was found running under protect mode', () => {
  const found: ViolationRecord = { ...PLAIN, origin: 'snapshot', fileState: 'Created' };
  const worstFirst = [
    { record: found, mode: 'protect' },
    { record: { ...PLAIN, action: 'protect', reason: 'Changed', occurrences: 83 }, mode: 'protect' },
    { record: { ...PLAIN, action: 'protect' }, mode: 'protect' },
    { record: found, mode: 'monitor' },
    { record: { ...found, fileState: 'Image' }, mode: 'protect' },
  ] as const;
  expect(worstFirst.toReversed().sort(compareViolations)).toEqual(worstFirst);
});
