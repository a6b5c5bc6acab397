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
  expect(records.toReversed().sort(compareViolations)).toEqual(records);
});
