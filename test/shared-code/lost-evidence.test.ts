import { describe, expect, it } from 'vitest';
import { workloadPolicyStatusObject } from '../../lib/api/src/resources/plain-object.ts';
import type { ViolationRecord } from '../../lib/api/src/resources/violation.ts';
import {
  MAX_LOST_EVIDENCE,
  NO_STATUS,
  type WorkloadPolicyStatus,
} from '../../lib/api/src/resources/workload-policy-status.ts';
import { policyWith } from '../../lib/api/src/testing/rules-example.ts';
import {
  describeGap,
  EvidenceGaps,
  type EvidenceSubject,
} from '@runtime-enforcer/kubectl-plugin/evidence/evidence-gaps';
import { addLosses } from '../../lib/api/src/status/violations/lost-evidence.ts';
import { MAX_LOST_EVIDENCE_BYTES } from '../../lib/api/src/status/violations/violation-status.ts';
import { policyStatus } from '@runtime-enforcer/controller/status/merging/merge-status';
import { readStoredStatus } from '../../lib/api/src/status/stored-status.ts';

type Facts = Partial<Omit<ViolationRecord, 'id'>>;

const msAt = (second: number): number => Date.UTC(2026, 0, 31, 12) + second * 1_000;
const at = (second: number): string => new Date(msAt(second)).toISOString();
const specWith = (...exceptions: object[]) =>
  policyWith(
    { executables: { allowed: ['/bin/sh'], shells: 'Deny' } },
    { mode: 'monitor', defaultRules: { executables: {} }, exceptions },
  ).spec;
const SPEC = specWith();
const WEB = { kind: 'Deployment', name: 'web' };
const SHELL: Facts = { executablePath: '/bin/sh', reason: 'Caller', caller: '/app/server' };

const times = (length: number, facts: (index: number) => Facts): Facts[] =>
  Array.from({ length }, (_, index) => facts(index));
const programs = (length: number, facts: Facts = {}): Facts[] =>
  times(length, (index) => ({ executablePath: `/opt/tool-${index}`, ...facts }));

/** One write of the controller, and the status as the next reader gets it. */
function write(
  before: WorkloadPolicyStatus,
  reported: readonly Facts[],
  { second = 10, spec = SPEC, acknowledges = false } = {},
): WorkloadPolicyStatus {
  const entries = reported.map((facts, index) => ({
    sequence: before.violationCount + index + 1,
    previousCount: 0,
    violation: {
      workloadKind: 'Deployment',
      workloadName: 'web',
      podName: `${facts.workloadName ?? 'web'}-1`,
      containerName: 'app',
      image: 'shop/app:1',
      executablePath: '/opt/tool',
      nodeName: 'n1',
      action: 'monitor' as const,
      occurrences: 1,
      firstObservedTimestamp: at(second),
      lastObservedTimestamp: at(second),
      ...facts,
    },
  }));
  const { status } = policyStatus({
    reading: { ok: true, spec },
    generation: 1,
    before,
    verdicts: [],
    weaknesses: new Map(),
    pods: 1,
    podNodes: [],
    batches: [{ nodeName: 'n1', incarnation: 'i', entries }],
    requests: acknowledges ? before.violations.map(({ id }) => ({ annotation: '', id, reason: 'seen' })) : [],
    now: at(second),
  });
  const stored = readStoredStatus(workloadPolicyStatusObject(status));
  expect(stored.problem).toBeUndefined();
  return stored.status;
}

function subject(name = 'web', kind = 'Deployment'): EvidenceSubject {
  return { workload: { kind, name }, images: [['app', 'shop/app:2']] };
}

describe('a record without room', () => {
  const crowded = write(NO_STATUS, [...programs(101), { workloadName: 'quiet' }]);

  it('is remembered for its workload, also when the status is empty again', () => {
    const spec = specWith({ executables: { allowedPatterns: ['/opt/*'] } });
    expect(write(crowded, [], { second: 900_000, spec })).toMatchObject({
      violations: [],
      lostEvidence: [{ workload: WEB, lostAt: at(10) }],
    });
  });

  it('is a gap of only that workload', () => {
    const gaps = new EvidenceGaps(crowded, SPEC);
    expect(gaps.of(subject('quiet'))).toEqual([]);
    expect(gaps.of(subject()).map(describeGap)).toEqual([
      'the rules for the workload became stricter, or one of its violations was lost, at 2026-01-31T12:00:10Z',
    ]);
  });

  it('has the time of the loss, however old it is', () => {
    expect(write(crowded, [{ workloadName: 'late' }], { second: 50 }).lostEvidence).toEqual([
      { workload: WEB, lostAt: at(50) },
    ]);
  });

  it('loses nothing if a replica has the same record, or if it is of a session', () => {
    expect(
      write(
        NO_STATUS,
        times(150, (index) => ({ podName: `web-${index}` })),
      ).lostEvidence,
    ).toEqual([]);
    expect(write(NO_STATUS, programs(150, { origin: 'exec', matchedUsers: ['alice'] })).lostEvidence).toEqual(
      [],
    );
  });

  it('is lost if it may be of a probe', () => {
    expect(write(NO_STATUS, programs(150, { origin: 'exec' })).lostEvidence).toHaveLength(1);
  });

  it.each<Facts>([
    { fileState: 'Created' },
    { loadedAs: 'Interpreter' },
    { image: 'shop/other' },
    { containerName: 'proxy' },
    { arguments: ['tool'] },
    { workloadName: 'api' },
  ])('is lost although a pod with %o ran the same path', (facts) => {
    const spec = specWith({ executables: { drift: 'Deny' } });
    const other = write(NO_STATUS, programs(100, { ...facts, podName: 'web-2' }), { spec });
    const status = write(other, programs(101), { spec, acknowledges: true });
    expect(status.acknowledgedViolations).toHaveLength(100);
    expect(status.lostEvidence).toEqual([{ workload: WEB, lostAt: at(10) }]);
  });

  it('is lost if it lacks its shell command, and only an earlier one is kept', () => {
    const starts = times(101, (index) => ({ ...SHELL, caller: `/app/${index}` }));
    const earlier = write(NO_STATUS, starts.slice(0, 100));
    expect(write(earlier, starts, { acknowledges: true }).lostEvidence).toEqual([]);
    expect(write(earlier, starts, { acknowledges: true, second: 20 }).lostEvidence).toHaveLength(1);
  });

  it('of a Job is remembered by image and container', () => {
    const gaps = new EvidenceGaps(write(NO_STATUS, programs(101, { workloadKind: 'Job' })), SPEC);
    const nextRun = subject('next-run', 'Job');
    expect(gaps.listLostScopes()).toMatchObject([{ image: 'shop/app', container: 'app' }]);
    expect(gaps.of(nextRun)).toMatchObject([{ cause: 'record', lostMs: msAt(10) }]);
    expect(
      gaps.of({
        ...nextRun,
        images: [
          ['app', 'shop/other'],
          ['other', 'shop/app'],
        ],
      }),
    ).toEqual([]);
    expect(gaps.of(subject())).toEqual([]);
  });
});

it('adds no field to a status that has room', () => {
  expect(write(NO_STATUS, programs(99))).not.toHaveProperty('lostEvidence');
});

it('remembers a dropped acknowledged record, unless the rules allow it by then', () => {
  const full = write(write(NO_STATUS, programs(100)), [{ workloadName: 'api' }], { acknowledges: true });
  expect(full.lostEvidence).toEqual([]);
  expect(write(full, [], { acknowledges: true }).lostEvidence).toEqual([{ workload: WEB, lostAt: at(10) }]);
  const spec = specWith({ workload: WEB, executables: { allowedPatterns: ['/opt/*'] } });
  expect(write(full, [], { acknowledges: true, spec }).lostEvidence).toEqual([]);
});

it('remembers a record that only an exception with an end has removed', () => {
  const spec = specWith({ until: at(600), executables: { allowed: ['/opt/tool'] } });
  expect(write(write(NO_STATUS, [{}]), [], { spec })).toMatchObject({
    violations: [],
    lostEvidence: [{ workload: WEB }],
  });
});

it.each([1, 240])(
  'blocks the whole namespace when the field is full of names with %i characters or more',
  (length) => {
    const status = write(
      NO_STATUS,
      times(700, (index) => ({ workloadName: String(index).padStart(length, 'w') })),
    );
    expect(status.lostEvidence?.length).toBeLessThanOrEqual(MAX_LOST_EVIDENCE);
    expect(JSON.stringify(status.lostEvidence).length).toBeLessThan(MAX_LOST_EVIDENCE_BYTES + 100);
    const gaps = new EvidenceGaps(write(status, [], { second: 50 }), SPEC);
    expect(gaps.of(subject('quiet'))).toMatchObject([{ cause: 'namespace', lostMs: msAt(10) }]);
  },
);

describe('a status of an earlier controller', () => {
  const full = write(NO_STATUS, programs(100));
  const displacedViolations = [{ severity: 'warning' as const, count: 1, lastObservedTimestamp: at(10) }];

  it.each<[string, WorkloadPolicyStatus]>([
    ['a full list', full],
    ['a full list of acknowledgements', write(full, [], { acknowledges: true })],
    ['a count of displaced violations', { ...write(NO_STATUS, [{}]), displacedViolations }],
  ])(
    'with %s blocks every workload until it starts after the upgrade',
    (_, { lostEvidence: _field, ...status }) => {
      expect(new EvidenceGaps(status, SPEC).isUntracked).toBe(true);
      const upgraded = write(status, [], { second: 20 });
      expect(write(upgraded, [], { second: 30 }).lostEvidence).toEqual([{ lostAt: at(20) }]);
    },
  );
});

describe('an incomplete record', () => {
  const withEntry = specWith({ workload: WEB, executables: { allowedShellCommands: ['uname -s'] } });

  it.each<[Facts, string]>([
    [SHELL, 'shellCommand'],
    [{ ...SHELL, argumentsTruncated: true }, 'shellCommand'],
    [{ executablePath: '' }, 'overflow'],
  ])('%o is a gap, also when it is acknowledged', (facts, cause) => {
    const gaps = new EvidenceGaps(write(write(NO_STATUS, [facts]), [], { acknowledges: true }), withEntry);
    expect(gaps.of(subject())).toEqual([
      { cause, lostMs: msAt(10), record: expect.objectContaining(facts) as unknown },
    ]);
  });

  it.each<Facts>([
    { ...SHELL, workloadName: 'without-entry' },
    { ...SHELL, arguments: ['sh', '-c', 'id'] },
    { ...SHELL, fileState: 'Created' },
    { ...SHELL, origin: 'exec', matchedUsers: ['alice'] },
    { executablePath: '', reason: 'Unresolved' },
  ])('is not %o, which the rules can decide', (facts) => {
    const status = write(NO_STATUS, [facts]);
    expect(status.violations.map((each) => new EvidenceGaps(status, withEntry).isGap(each))).toEqual([false]);
  });

  it('has a redacted credential where an entry has a constant', () => {
    const spec = specWith({ executables: { allowedShellCommands: ['PGPASSWORD=old psql'] } });
    const status = write(NO_STATUS, [
      { ...SHELL, arguments: ['sh', '-c', String.raw`PGPASSWORD=\{redacted} psql`] },
    ]);
    expect(new EvidenceGaps(status, spec).of(subject())).toMatchObject([{ cause: 'shellCommand' }]);
    expect(new EvidenceGaps(status, withEntry).of(subject())).toEqual([]);
  });

  it('is no gap once its caller may start any shell', () => {
    const spec = specWith({
      executables: { allowedShellCommands: ['uname -s'], shellCallers: ['/app/server'] },
    });
    expect(new EvidenceGaps(write(NO_STATUS, [SHELL]), spec).of(subject())).toEqual([]);
  });
});

describe('merging a loss of shell commands with a stricter rule that left shells alone', () => {
  const ofCommands = (second: number, scope = {}) => ({ ...scope, lostAt: at(second) });
  const ofRule = (second: number, scope = {}) => ({ ...ofCommands(second, scope), shellsUnaffected: true });
  const web = { workload: WEB };

  it.each([
    ['two rules', ofRule(1, web), ofRule(2, web), [ofRule(2, web)]],
    ['a later rule', ofCommands(1, web), ofRule(2, web), [ofCommands(2, web)]],
    ['an earlier rule', ofRule(1, web), ofCommands(2, web), [ofCommands(2, web)]],
    ['two rules of the namespace', ofRule(1), ofRule(2), [ofRule(2)]],
    ['a later rule of the namespace', ofCommands(1), ofRule(2), [ofRule(2), ofCommands(1)]],
    ['an earlier rule of the namespace', ofRule(1), ofCommands(2), [ofCommands(2)]],
    ['an entry from which an older CRD has removed the field', ofCommands(1), ofRule(1), [ofCommands(1)]],
  ])('hides no loss with %s', (_, one, other, merged) => {
    expect(addLosses([one], [other])).toEqual(merged);
    expect(addLosses([other], [one])).toEqual(merged);
    expect(addLosses(merged, [one, other])).toEqual(merged);
  });

  it('keeps the loss of a workload for which there is no room', () => {
    expect(addLosses([ofCommands(1, web)], [ofRule(2)], 0)).toEqual([ofRule(2), ofCommands(1)]);
  });

  it('stays within the length that the CRD allows', () => {
    const many = Array.from({ length: 600 }, (_, index) => ofCommands(1, { container: `c${index}` }));
    expect(addLosses(many, [ofRule(2)])).toHaveLength(MAX_LOST_EVIDENCE);
  });
});
