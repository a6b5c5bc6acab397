import { describe, expect, it } from 'vitest';
import type { ExecutablePath } from '../../paths/executable-path.ts';
import { MAX_EXCEPTIONS, type PolicyException } from '../../resources/policy-exception.ts';
import { addException, setTemporaryMonitor, withdrawSettings, settingsIn } from './exception-edits.ts';

const NOW_MS = Date.parse('2026-01-31T12:00:00Z');
const ENDED = { until: '2026-01-31T11:00:00Z', temporary: true } as const;
const SOON = { until: '2026-01-31T13:00:00Z', temporary: true } as const;
const LATE = { until: '2026-02-28T12:00:00Z', temporary: true } as const;
const WEB = { namespace: 'shop', workload: { kind: 'Deployment', name: 'web' } } as const;
const API = { namespace: 'shop', workload: { kind: 'Deployment', name: 'api' } } as const;

function allowing(...paths: string[]) {
  return { executables: { allowed: paths as ExecutablePath[] } };
}

describe('the last end counts', () => {
  it.each([
    ['a later one', SOON, LATE],
    ['an earlier one', LATE, SOON],
    ['one for a lasting exception', {}, SOON],
    ['none for a temporary exception', SOON, {}],
    ['one for an exception from a file', { until: LATE.until }, SOON],
  ])('%s', (_, first, last) => {
    const before = [{ ...WEB, ...first, reason: 'ticket 17', ...allowing('/a') }];
    expect(addException(before, { ...WEB, ...last, ...allowing('/a') }, NOW_MS)).toEqual([
      { ...WEB, ...last, reason: 'ticket 17', ...allowing('/a') },
    ]);
  });

  it('only for the given entries and scope', () => {
    const other = { ...API, ...allowing('/a') };
    const added = { ...WEB, ...SOON, ...allowing('/a') };
    expect(addException([{ ...WEB, ...allowing('/a', '/b') }, other], added, NOW_MS)).toEqual([
      { ...WEB, ...allowing('/b') },
      other,
      added,
    ]);
  });

  it('also for a switch that a later command sets otherwise', () => {
    const before: PolicyException[] = [{ ...WEB, ...SOON, executables: { memoryFiles: 'Allow' } }];
    const added: PolicyException = { ...WEB, executables: { memoryFiles: 'Deny' } };
    expect(addException(before, added, NOW_MS)).toEqual([added]);
  });
});

it('a withdrawal keeps the mode of an exception, and ignores the default of the API server', () => {
  const executables = { ...allowing('/a').executables, otherMountNamespaces: 'deny' } as const;
  const before: PolicyException[] = [
    { ...WEB, executables },
    { ...API, mode: 'monitor', executables },
  ];
  expect(withdrawSettings(before, allowing('/a').executables, () => true)).toEqual([
    { ...API, mode: 'monitor' },
  ]);
  expect(settingsIn({ executables })).toEqual(allowing('/a').executables);
});

describe('an opening', () => {
  const opened = (scope: object, end: object): PolicyException => ({ ...scope, mode: 'monitor', ...end });

  it('replaces only the current opening of its scope', () => {
    const kept = [opened(API, LATE), opened({ namespace: 'shop' }, LATE), opened(WEB, ENDED)];
    const before = [opened(WEB, { until: LATE.until }), ...kept, opened(WEB, LATE)];
    expect(setTemporaryMonitor(before, { ...WEB, until: SOON.until }, NOW_MS)).toEqual([
      ...kept,
      opened(WEB, SOON),
    ]);
    expect(setTemporaryMonitor(before, WEB, NOW_MS)).toEqual(kept);
  });

  it('displaces ended ones from a full list', () => {
    const full = Array.from({ length: MAX_EXCEPTIONS }, () => opened(API, ENDED));
    expect(setTemporaryMonitor(full, { ...WEB, until: SOON.until }, NOW_MS)).toEqual([opened(WEB, SOON)]);
  });
});
