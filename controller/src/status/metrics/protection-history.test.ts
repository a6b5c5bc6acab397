import { describe, expect, it } from 'vitest';
import { ProtectionHistory, type WorkloadProtection } from './protection-history.ts';

const MINUTE_MS = 60_000;
const PROTECTED = { isProtected: true, denyingPolicies: ['own'] };
const UNPROTECTED = { isProtected: false, denyingPolicies: [] };

/** A workload that has pods from the minute `from` until just before the minute `to`. */
interface Run extends Omit<WorkloadProtection, 'createdAtMs'> {
  readonly from: number;
  readonly to: number;
}

function blue(fields: Partial<Run> = {}): Run {
  const workload = { kind: 'Deployment', name: 'blue', repositories: ['web'], protection: PROTECTED };
  return { ...workload, from: 0, to: 100, ...fields };
}

function green(fields: Partial<Run> = {}): Run {
  return blue({ name: 'green', protection: UNPROTECTED, from: 100, to: Infinity, ...fields });
}

function neighbour(name: string, ...repositories: readonly string[]): Run {
  return blue({ name, repositories, to: Infinity });
}

/** Scrapes once a minute, and returns the first and the last minute in which a loss is counted. */
function play(runs: readonly Run[], firstMinute = 0): number[] {
  const history = new ProtectionHistory();
  const minutes: number[] = [];
  for (let minute = firstMinute; minute < 300; minute++) {
    const running = runs.filter(({ from, to }) => from <= minute && minute < to);
    history.record(
      running.map((run) => ({ ...run, createdAtMs: run.from * MINUTE_MS })),
      minute * MINUTE_MS,
    );
    if (history.countLost(minute * MINUTE_MS) > 0) minutes.push(minute);
  }
  return [...minutes.slice(0, 1), ...minutes.slice(-1)];
}

describe('a replacement under another name', () => {
  it.each([
    ['at once', green(), [100, 159]],
    ['50 minutes earlier', green({ from: 50 }), [100, 158]],
    ['50 minutes later', green({ from: 150 }), [150, 209]],
    ['as a Job of one minute', green({ kind: 'Job', to: 101 }), [100, 109]],
    ['and is deleted again', green({ to: 120 }), [100, 119]],
  ])('counts if it appears %s', (_, successor, minutes) => {
    expect(play([blue(), successor])).toEqual(minutes);
  });

  it('counts if it was itself protected in an earlier release', () => {
    expect(play([green({ protection: PROTECTED, from: 0, to: 20 }), blue(), green()])).toEqual([100, 159]);
  });

  it('stops counting when it is protected', () => {
    const bound = green({ protection: PROTECTED, from: 120 });
    expect(play([blue(), green({ to: 120 }), bound])).toEqual([100, 119]);
  });

  it.each([
    ['appeared more than an hour earlier', [blue(), green({ from: 30 })]],
    ['appears more than an hour later', [blue(), green({ from: 170 })]],
    ['has another image', [blue(), green({ repositories: ['cart'] })]],
    ['is protected', [blue(), green({ protection: PROTECTED })]],
    ['is not confirmed', [blue(), green({ protection: undefined })]],
    ['follows an unprotected workload', [blue({ protection: UNPROTECTED }), green()]],
    ['runs beside the protected workload', [blue({ to: Infinity }), green()]],
    [
      'runs beside a workload that is no longer confirmed',
      [blue(), blue({ protection: undefined, from: 100, to: Infinity }), green()],
    ],
    [
      'is a further run of a known CronJob',
      [blue({ to: 200 }), green({ kind: 'CronJob', from: 0, to: 2 }), green({ kind: 'CronJob', from: 200 })],
    ],
  ])('does not count if it %s', (_, runs) => {
    expect(play(runs)).toEqual([]);
  });

  it('does not take an old workload for a new one after a change of the leader', () => {
    expect(play([blue(), green({ from: 0 })], 90)).toEqual([]);
  });

  describe.each([
    ['last', (image: string) => [image, 'proxy']],
    ['first', (image: string) => ['proxy', image]],
  ])('with a proxy as the %s container', (_, meshed) => {
    const others = ['cart', 'search', 'web'].map((image) => neighbour(image, ...meshed(image)));
    const old = blue({ repositories: meshed('web') });

    it('counts although a further workload runs the same application', () => {
      expect(play([...others, old, green({ repositories: meshed('web') })])).toEqual([100, 159]);
    });

    it('does not count if only the proxy is the same', () => {
      expect(play([...others, old, green({ repositories: meshed('mail') })])).toEqual([]);
      expect(play([...others, old, green({ repositories: ['proxy', 'logs'] })])).toEqual([]);
    });
  });
});

it('counts a CronJob for ten minutes after an unprotected run, and not between protected runs', () => {
  const runAt = (from: number, protection = PROTECTED) =>
    blue({ kind: 'CronJob', protection, from, to: from + 1 });
  expect(play([runAt(0), runAt(60, UNPROTECTED), runAt(120, UNPROTECTED)])).toEqual([60, 69]);
  expect(play([runAt(0), runAt(15), runAt(30)])).toEqual([]);
});

it('counts a short Job that is created again under its name, but without its protection', () => {
  const runAt = (from: number, protection = PROTECTED) =>
    blue({ kind: 'Job', protection, from, to: from + 1 });
  expect(play([runAt(0), runAt(30, UNPROTECTED)])).toEqual([30, 39]);
  expect(play([runAt(0), runAt(30)])).toEqual([]);
});
