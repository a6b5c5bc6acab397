import { describe, expect, it } from 'vitest';
import type { ViolationRecord } from '../../resources/violation.ts';
import { NamespaceAlerts, type PolicyViolations, type ViolationAlert } from './violation-alerts.ts';

const NOW_MS = Date.parse('2026-05-20T12:00:00Z');
const DAY = 24 * 60;
const ago = (minutes: number): string => new Date(NOW_MS - minutes * 60_000).toISOString();
const between = (first: number, last: number) => ({
  firstObservedTimestamp: ago(first),
  lastObservedTimestamp: ago(last),
});

function record(fields: Partial<ViolationRecord> = {}): ViolationRecord {
  return {
    id: 0,
    podName: 'web-1',
    workloadKind: 'Deployment',
    workloadName: 'web',
    containerName: 'app',
    nodeName: 'node-1',
    executablePath: '/usr/bin/curl',
    action: 'protect',
    reason: 'Unlisted',
    origin: 'entrypoint',
    occurrences: 1,
    ...between(10, 10),
    ...fields,
  };
}

function policy(violations: ViolationRecord[], fields: Partial<PolicyViolations> = {}): PolicyViolations {
  return { name: 'web', isTrial: false, violations, acknowledgedViolations: [], ...fields };
}

function acknowledged(violation: ViolationRecord): Partial<PolicyViolations> {
  return {
    acknowledgedViolations: [{ violation, reason: 'known', acknowledgedAt: violation.lastObservedTimestamp }],
  };
}

function alertsOf(...policies: PolicyViolations[]): ViolationAlert[] {
  const finder = new NamespaceAlerts(NOW_MS);
  for (const each of policies) finder.add(each);
  return policies.flatMap((each) => finder.alertsOf(each));
}

it.each<[Partial<ViolationRecord>, string, string, string]>([
  [{ reason: 'Changed', fileState: 'Created' }, 'droppedProgram', 'critical', 'critical'],
  [{ reason: 'Changed', fileState: 'Created', origin: 'exec' }, 'droppedProgram', 'critical', 'critical'],
  [{ fileState: 'Volume', origin: 'exec' }, 'droppedProgram', 'critical', 'critical'],
  [{ reason: 'Memfd', origin: 'exec' }, 'droppedProgram', 'critical', 'critical'],
  [{ executablePath: '/tmp/miner', origin: 'exec' }, 'droppedProgram', 'critical', 'critical'],
  [{ executablePath: '/bin/sh', caller: '/usr/bin/node' }, 'applicationShell', 'critical', 'critical'],
  [{ executablePath: '/bin/sh', origin: 'exec', occurrences: 10 }, 'other', 'critical', 'warning'],
  [{ origin: 'exec', occurrences: 10, matchedUsers: ['alice'] }, 'other', 'critical', 'warning'],
  [{ origin: 'exec', occurrences: 10, fileState: 'Volume' }, 'droppedProgram', 'critical', 'critical'],
  [{ origin: 'exec', occurrences: 9 }, 'session', 'warning', 'warning'],
  [{ executablePath: '/bin/sh', origin: 'exec' }, 'session', 'warning', 'warning'],
  [{ origin: 'exec' }, 'session', 'warning', 'warning'],
  [{ origin: 'exec', fileState: 'Image' }, 'session', 'warning', 'warning'],
  [{ origin: 'exec', reason: 'Denied' }, 'other', 'critical', 'warning'],
  [{ origin: 'exec', fileState: 'Volume', readOnlyVolume: true }, 'other', 'critical', 'warning'],
  [{}, 'other', 'critical', 'warning'],
])('%j means %s: %s if denied, and %s if it ran', (fields, cause, ifDenied, ifRan) => {
  expect(
    alertsOf(policy([record(fields), record({ ...fields, action: 'monitor', podName: 'web-2' })])),
  ).toMatchObject([
    { cause, outcome: 'denied', severity: ifDenied },
    { cause, outcome: 'ran', severity: ifRan },
  ]);
});

it.each<[string, Partial<ViolationRecord>, string]>([
  ['a probe that fails three times', { occurrences: 3 }, 'critical'],
  ['one attempt', { occurrences: 1 }, 'warning'],
  ['three attempts of a known user', { occurrences: 3, matchedUsers: ['alice'] }, 'warning'],
])('judges %s in each of many pods', (_, fields, severity) => {
  const records = Array.from({ length: 20 }, (_unused, index) =>
    record({ ...fields, origin: 'exec', podName: `web-${index}` }),
  );
  expect(alertsOf(policy(records))).toMatchObject([{ severity }]);
});

it.each([
  [9, 'warning'],
  [10, 'critical'],
])('judges %i execs of a probe whose arguments vary as %s', (length, severity) => {
  const records = Array.from({ length }, (_, index) =>
    record({ origin: 'exec', occurrences: 1, arguments: ['curl', `localhost/health?t=${index}`] }),
  );
  expect(alertsOf(policy(records))).toMatchObject([{ severity }]);
});

it('does not call a program denied that was found running', () => {
  expect(alertsOf(policy([record({ origin: 'snapshot' })]))).toMatchObject([{ outcome: 'ran' }]);
});

it('has one alert for all pods of a workload, and another for each program', () => {
  const records = [
    record(between(DAY, 0)),
    record({ podName: 'web-2', caller: '/usr/bin/node' }),
    record({ executablePath: '/usr/bin/wget' }),
  ];
  expect(alertsOf(policy(records))).toMatchObject([
    { workload: { kind: 'Deployment', name: 'web' }, lastMs: NOW_MS },
    { record: { executablePath: '/usr/bin/wget' } },
  ]);
});

it.each(['Pod', 'Job', 'Workflow'])('has one alert for each image of the kind %s', (workloadKind) => {
  const run = (workloadName: string, image: string) => record({ workloadKind, workloadName, image });
  const id = `sha256:${'0'.repeat(64)}`;
  const runs = [run('a', 'tasks:3'), run('b', 'tasks:4'), run('c', 'reports:1'), run('d', id), run('e', id)];
  expect(alertsOf(policy(runs)).map(({ workload, image }) => [workload.name, image])).toEqual([
    ['a', 'tasks'],
    ['c', 'reports'],
    ['d', undefined],
    ['e', undefined],
  ]);
});

it('ends an alert an hour after the last occurrence', () => {
  expect(alertsOf(policy([record(between(DAY, 59))]))).toHaveLength(1);
  expect(alertsOf(policy([record(between(DAY, 60))]))).toEqual([]);
});

describe('an acknowledgement', () => {
  const repeating = (last: number) => acknowledged(record({ occurrences: 50, ...between(last + 60, last) }));

  it('ends the alert of a denial that keeps repeating, also in the next pod', () => {
    const records = [record(between(DAY, 300)), record({ podName: 'web-2', ...between(299, 0) })];
    expect(alertsOf(policy(records, repeating(DAY + 1)))).toEqual([]);
  });

  it.each<[string, ViolationRecord, Partial<PolicyViolations>]>([
    ['the second occurrence of a single denial', record(), acknowledged(record(between(12, 12)))],
    ['a denial after a pause of an hour', record(), repeating(70)],
    ['a denial that repeats for more than a week', record(between(8 * DAY, 0)), repeating(8 * DAY)],
    ['another program', record({ executablePath: '/usr/bin/wget' }), repeating(11)],
    ['another workload', record({ workloadName: 'pay' }), repeating(11)],
    ['a changed file of the same path', record({ fileState: 'Modified' }), repeating(11)],
  ])('does not hide %s', (_, next, fields) => {
    expect(alertsOf(policy([next], fields))).toHaveLength(1);
  });

  const shell = (...command: string[]) => ({ executablePath: '/bin/sh', arguments: command });
  const busybox = (...command: string[]) => ({ executablePath: '/bin/busybox', arguments: command });

  it.each<[string, Partial<ViolationRecord>, Partial<ViolationRecord>, number]>([
    ['the same text', shell('sh', '-c', 'date'), {}, 0],
    ['another text', shell('sh', '-c', 'date'), shell('sh', '-c', 'date; id'), 1],
    ['other arguments', { arguments: ['curl', 'a'] }, { arguments: ['curl', 'b'] }, 1],
    ['arguments that were cut', { arguments: ['curl', 'a'], argumentsTruncated: true }, {}, 1],
    ['a shell without arguments', { executablePath: '/bin/sh' }, {}, 1],
    ['a shell that reads its input', shell('sh', '-s'), {}, 1],
    ['BusyBox without arguments', { executablePath: '/bin/busybox' }, {}, 1],
    ['the login shell of BusyBox', busybox('-sh'), {}, 1],
    ['the same applet of BusyBox', busybox('wget', 'a'), {}, 0],
    ['programs without a path', { executablePath: '' }, {}, 1],
  ])('of %s', (_, seen, next, alerts) => {
    const fields = acknowledged(record({ ...seen, occurrences: 50, ...between(70, 11) }));
    expect(alertsOf(policy([record({ ...seen, ...next })], fields))).toHaveLength(alerts);
  });
});

describe.each([true, false])('a second policy in monitor mode (trial: %s)', (isTrial) => {
  const second = (fields: Partial<ViolationRecord> = {}) =>
    policy([record({ action: 'monitor', ...fields })], { name: 'second', isTrial });
  const outcomes = (...policies: PolicyViolations[]) => alertsOf(...policies).map(({ outcome }) => outcome);

  it('does not report that a denied program ran, even after the denial is acknowledged', () => {
    expect(outcomes(second(), policy([record()]))).toEqual(['denied']);
    expect(outcomes(second(), policy([], acknowledged(record())))).toEqual([]);
  });

  it('does not do so while the status of the denying policy lags', () => {
    expect(outcomes(second(between(10, 0)), policy([record(between(10, 0.5))]))).toEqual(['denied']);
  });

  it('reports what ran later, or in another pod', () => {
    expect(outcomes(second(between(10, 5)), policy([record()]))).toEqual(['ran', 'denied']);
    expect(outcomes(second({ podName: 'web-2' }), policy([record()]))).toEqual(['ran', 'denied']);
  });
});

it('reports what ran before another policy began to deny it, for an hour', () => {
  const outcomes = (firstRun: number, lastRun: number) =>
    alertsOf(
      policy([record({ action: 'monitor', ...between(firstRun, lastRun) })], { name: 'second' }),
      policy([record(between(10, 5))]),
    ).map(({ outcome }) => outcome);
  expect(outcomes(20, 5)).toEqual(['ran', 'denied']);
  expect(outcomes(DAY, 20)).toEqual(['ran', 'denied']);
  expect(outcomes(DAY, 5)).toEqual(['denied']);
});

it('raises only warnings for a trial, and none for what another policy reports', () => {
  const ran = record({ action: 'monitor', fileState: 'Created' });
  const trial = policy([ran], { name: 'trial', isTrial: true });
  expect(alertsOf(trial)).toMatchObject([{ severity: 'warning' }]);
  expect(alertsOf(trial, policy([ran]))).toMatchObject([{ policyName: 'web' }]);
});
