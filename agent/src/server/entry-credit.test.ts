import type { ReportedViolation } from '@runtime-enforcer/rpc/reported';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { exampleViolation } from '../testing/observer-example.ts';
import { KeptLog } from '../violations/log/cumulative-log.ts';
import { EntryCredit } from './entry-credit.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }));
afterEach(() => void vi.useRealTimers());

/** A watch that has spent its credit. */
function createWatch() {
  const log = new KeptLog<ReportedViolation>({ incarnation: 'one' });
  const credit = new EntryCredit(log, 1);
  credit.spend();
  let sent = 0;
  return {
    credit,
    violate: (workloadName: string, executablePath: string, podName = `${workloadName}-1`): void => {
      const violation = exampleViolation({
        workloadKind: 'Deployment',
        workloadName,
        podName,
        executablePath,
      });
      log.put(`${podName} ${executablePath}`, violation);
    },
    /** The paths of the reports that may follow, each with one entry. */
    send: (): string[] => {
      const paths: string[] = [];
      while (credit.allows(sent) !== 'none') {
        const [entry] = log.changedSince(sent, 1).entries;
        if (entry === undefined) break;
        paths.push(entry.value.executablePath);
        sent = entry.sequence;
        credit.spend();
      }
      return paths;
    },
  };
}

it('sends three new violations of a workload without credit, and neither further ones nor repeats', () => {
  const { credit, violate, send } = createWatch();
  for (const path of ['/a', '/b', '/c', '/d']) violate('web', path, `pod${path}`);
  expect(credit.allows(0)).toBe('violations');
  expect(send()).toEqual(['/a', '/b', '/c']);
  violate('web', '/a', 'pod/a');
  expect(send()).toEqual([]);
  credit.grant(5);
  credit.grant(1);
  expect(send()).toEqual(['/d']);
});

it('sends the earlier entries with a new violation of a quiet workload, also if it has repeated since', () => {
  const { credit, violate, send } = createWatch();
  for (const path of ['/a', '/b', '/c', '/d']) violate('web', path);
  send();
  violate('db', '/quiet');
  credit.allows(0);
  violate('web', '/e');
  violate('db', '/quiet');
  violate('web', '/f');
  expect(send()).toEqual(['/d', '/e', '/quiet']);
});

it('counts a workload as quiet after 30 seconds without a new violation, whatever it repeats', () => {
  const { violate, send } = createWatch();
  for (const path of ['/a', '/b', '/c']) violate('web', path);
  send();
  for (const path of ['/d', '/e']) {
    vi.advanceTimersByTime(29_000);
    violate('web', path);
    expect(send()).toEqual([]);
  }
  vi.advanceTimersByTime(29_000);
  violate('web', '/a');
  expect(send()).toEqual([]);
  vi.advanceTimersByTime(1_000);
  violate('web', '/f');
  expect(send()).toEqual(['/d', '/e', '/a', '/f']);
});
