import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { EXEC_ORIGINS } from '@runtime-enforcer/api/resources/exec-origin';
import { executablePathFromBytes, type ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { VIOLATION_REASONS } from '@runtime-enforcer/api/resources/violation';
import { createMessageCodec } from './message-codec.ts';
import { encodedBytesAtMost } from './page-size.ts';
import { policyBytesAtMost } from './policy-codec.ts';
import { createPolicyEntryPool } from './policy-entry-pool.ts';
import { readReport, reportCodec } from './report-codec.ts';
import type { NodeReport, ReportedPolicies, ReportedPolicy, ReportedViolation } from './reported.ts';

const time = fc
  .date({ min: new Date('2000-01-01'), max: new Date('2100-01-01'), noInvalidDate: true })
  .map((date) => date.toISOString());
const name = fc
  .string({ unit: 'binary', minLength: 1, maxLength: 63 })
  .map((text) => text.replaceAll('/', '-'));
const path = fc.uint8Array({ minLength: 1, maxLength: 60 }).map((bytes) => {
  const parsed = executablePathFromBytes(Uint8Array.from([0x2f, ...bytes.map((byte) => byte || 0x61)]));
  return parsed.ok ? parsed.value : '/bin/sh';
});
const violation: fc.Arbitrary<ReportedViolation> = fc.record(
  {
    namespace: name,
    policyName: name,
    podName: name,
    containerName: name,
    executablePath: path,
    nodeName: name,
    action: fc.constantFrom('monitor', 'protect'),
    occurrences: fc.nat({ max: Number.MAX_SAFE_INTEGER }),
    firstObservedTimestamp: time,
    lastObservedTimestamp: time,
    reason: fc.constantFrom(...VIOLATION_REASONS),
    origin: fc.constantFrom(...EXEC_ORIGINS),
    readOnlyVolume: fc.constant(true),
    caller: path,
    callerChanged: fc.constant(true),
    arguments: fc.array(fc.string(), { minLength: 1, maxLength: 3 }),
    argumentsTruncated: fc.constant(true),
    pid: fc.integer({ min: 1, max: 4_194_304 }),
    uid: fc.nat({ max: 4_294_967_295 }),
    parentName: name,
    image: fc.string({ unit: 'binary', minLength: 1, maxLength: 200 }),
    overflow: fc.constant(true),
  },
  {
    requiredKeys: [
      'namespace',
      'policyName',
      'podName',
      'containerName',
      'executablePath',
      'nodeName',
      'action',
      'occurrences',
      'firstObservedTimestamp',
      'lastObservedTimestamp',
    ],
  },
);
const cursor = { incarnation: 'one', sequence: 7 };
const page = (entries: readonly { sequence: number; value: ReportedViolation; previousCount: number }[]) => ({
  violations: { cursor, resync: true, entries, more: false, rejected: 0, rejections: [] },
});
const example: ReportedViolation = {
  namespace: 'shop',
  policyName: 'web',
  podName: 'web-1',
  containerName: 'app',
  executablePath: '/bin/sh',
  nodeName: 'node-1',
  action: 'protect',
  occurrences: 3,
  firstObservedTimestamp: '2026-01-31T12:00:00.000Z',
  lastObservedTimestamp: '2026-01-31T12:00:00.001Z',
};

const state = (mode: ReportedPolicy['mode']): ReportedPolicy => ({
  state: 'ready',
  message: '',
  digest: 'd'.repeat(32),
  paths: 3,
  mode,
});
const policyPage: fc.Arbitrary<ReportedPolicies> = fc.record({
  cursor: fc.constant(cursor),
  resync: fc.boolean(),
  policies: fc
    .array(
      fc.tuple(
        fc.oneof(fc.constantFrom('shop/web', 'shop/api'), name),
        fc.record({
          state: fc.constantFrom('ready', 'error', 'retained', 'unknown'),
          mode: fc.constantFrom('monitor', 'protect', 'unknown'),
          message: fc.oneof(fc.constant(''), fc.string({ unit: 'binary', maxLength: 700 })),
          digest: fc.constantFrom('', 'd'.repeat(32)),
          paths: fc.nat({ max: 3 }),
        }),
      ),
      { maxLength: 20 },
    )
    .map((entries) => new Map(entries)),
  removed: fc.array(name, { maxLength: 3 }),
  more: fc.boolean(),
});

const seconds = { seconds: 1_700_000_000, nanos: 0 };
const entryAt = (sequence: number | bigint) => ({
  sequence,
  violation: { ...example, policyName: 'shop/web', timestamp: seconds, firstObserved: seconds },
});

describe('reportCodec', () => {
  it('round-trips every violation', async () => {
    await fc.assert(
      fc.property(violation, fc.nat({ max: Number.MAX_SAFE_INTEGER }), (value, sequence) => {
        const report: NodeReport = page([{ sequence, value, previousCount: 0 }]);
        expect(reportCodec.decode(reportCodec.encode(report))).toEqual(report);
      }),
    );
  });

  it('stays within the size estimate of a page', async () => {
    await fc.assert(
      fc.property(violation, (value) => {
        const entry = { sequence: Number.MAX_SAFE_INTEGER, value, previousCount: 0 };
        const empty = reportCodec.encode(page([])).length;
        // The lengths of page and report grow with their content.
        expect(reportCodec.encode(page([entry])).length - empty - 8).toBeLessThanOrEqual(
          encodedBytesAtMost(entry),
        );
      }),
    );
  });

  it('stays within the size estimate for policies, and close to it', async () => {
    const digest = 'd'.repeat(32);
    const longest = { state: 'retained', mode: 'protect', digest, paths: 2 ** 31 - 1 } as const;
    await fc.assert(
      fc.property(fc.string({ unit: 'binary', maxLength: 700 }), name, (message, key) => {
        const policy: ReportedPolicy = { ...longest, message };
        const bytes = (policies: ReportedPolicies['policies'], removed: readonly string[]): number =>
          reportCodec.encode({ policies: { cursor, resync: true, policies, removed, more: false } }).length;
        const empty = bytes(new Map(), []);
        // The lengths of page and report grow with their content.
        const one = bytes(new Map([[key, policy]]), []) - empty - 4;
        expect(one).toBeLessThanOrEqual(policyBytesAtMost(key, policy));
        expect(one).toBeGreaterThan(policyBytesAtMost(key, policy) - 24);
        expect(bytes(new Map(), [key]) - empty - 4).toBeLessThanOrEqual(policyBytesAtMost(key, undefined));
      }),
    );
  });

  it('encodes an unpaired surrogate as valid UTF-8', () => {
    const value = { ...example, podName: 'web-\ud800' };
    const bytes = reportCodec.encode(page([{ sequence: 1, value, previousCount: 0 }]));
    expect(reportCodec.decode(bytes).violations?.entries[0]?.value.podName).toBe('web-\ufffd');
    // Other protobuf implementations reject invalid UTF-8.
    expect(bytes.includes(Buffer.from('web-\ufffd'))).toBe(true);
  });

  it('accepts a violation with the reason and origin of a newer version', () => {
    const value = { ...example, reason: 'Later', origin: 'later' } as unknown as ReportedViolation;
    const decoded = reportCodec.decode(reportCodec.encode(page([{ sequence: 1, value, previousCount: 0 }])));
    expect(decoded.violations?.entries[0]?.value).toEqual(example);
  });

  it.each<[string, Partial<ReportedViolation>, number, RegExp]>([
    ['an unknown action', { action: 'allow' as 'monitor' }, 0, /action: "allow" is not known/],
    ['a name that is too long', { podName: 'x'.repeat(300) }, 0, /podName: the text is longer/],
    ['no time', { lastObservedTimestamp: '' }, 0, /lastObservedTimestamp: "" is not a time/],
    ['a count that fell', {}, 4, /previous: the previous entry counted 4, and this one counts 3/],
  ])('rejects an entry with %s, reports why, and accepts the others', (_, change, previousCount, reason) => {
    const entries = [
      { sequence: 1, value: { ...example, ...change }, previousCount },
      { sequence: 2, value: example, previousCount: 0 },
    ];
    const { violations } = reportCodec.decode(reportCodec.encode(page(entries)));
    expect(violations).toMatchObject({ rejected: 1, rejections: [expect.stringMatching(reason)] });
    expect(violations?.entries.map(({ sequence }) => sequence)).toEqual([2]);
    expect(violations?.cursor).toEqual(cursor);
  });

  it('round-trips the callers and processes of an observation, and rejects invalid ones', () => {
    const { lastObservedTimestamp: seen } = example;
    const value = {
      namespace: 'shop',
      proposal: 'deploy-web',
      proposalUid: 'uid',
      containerName: 'app',
      executablePath: '/bin/dash' as ExecutablePath,
      count: 1,
      firstSeen: '2026-01-31T12:00:00.000Z',
      lastSeen: '2026-01-31T12:00:00.000Z',
      origins: [],
      pods: [],
      nodes: [],
      callers: [{ caller: '/app', commands: [['sh', '-c', 'echo "é"']] }],
      shellStarts: [
        {
          caller: '/app',
          command: ['sh', '-c', 'id'],
          count: 2,
          firstSeen: '2026-01-31T12:00:00Z',
          lastSeen: '2026-01-31T13:00:00Z',
        },
      ],
      processes: [{ executablePath: '/app', time: seen }],
    };
    const entries = [value, { ...value, callers: [{ caller: 'x'.repeat(40_000) }] }].map((each, index) => ({
      sequence: index + 1,
      value: each,
      previousCount: 0,
    }));
    const sent = { cursor, resync: false, entries, more: false, rejected: 0, rejections: [] };
    const { observations } = reportCodec.decode(reportCodec.encode({ observations: sent }));
    expect(observations).toMatchObject({ entries: entries.slice(0, 1), rejected: 1 });
  });

  it('rejects an entry whose sequence number is out of range', () => {
    const plain = createMessageCodec<object>('runtimeenforcer.agent.v1.Report');
    const good = plain.encode({ violations: { cursor, entries: [entryAt(7)] } });
    expect(reportCodec.decode(good).violations?.entries).toHaveLength(1);
    for (const sequence of [2n ** 53n, 2n ** 63n, 2n ** 64n - 1n]) {
      const bytes = plain.encode({ violations: { cursor, entries: [entryAt(sequence)] } });
      expect(reportCodec.decode(bytes).violations).toMatchObject({
        rejected: 1,
        rejections: [expect.stringContaining(`sequence: ${sequence} is out of range`)],
      });
    }
  });

  it('rejects a report with too many entries before decoding them', () => {
    const plain = createMessageCodec<object>('runtimeenforcer.agent.v1.Report');
    const many = Array.from({ length: 500_000 }, () => ({}));
    const removed = Array.from({ length: 500_000 }, () => '');
    for (const report of [
      { violations: { entries: many } },
      { observations: { entries: many } },
      { policies: { removed } },
    ]) {
      const bytes = plain.encode(report);
      const start = process.threadCpuUsage();
      expect(() => reportCodec.decode(bytes)).toThrow(/are not a valid/);
      const { user, system } = process.threadCpuUsage(start);
      expect((user + system) / 1_000).toBeLessThan(100);
    }
  });

  it('decodes policies independently of the content of the pool', async () => {
    const pool = createPolicyEntryPool();
    await fc.assert(
      fc.property(policyPage, (policies) => {
        const report: NodeReport = { policies };
        expect(readReport(reportCodec.encode(report), pool)).toEqual(report);
      }),
    );
  });

  it('shares one object between equal policy states of many nodes', () => {
    const pool = createPolicyEntryPool();
    const [first, second, changed] = [state('protect'), state('protect'), state('monitor')].map((policy) => {
      const policies = {
        cursor,
        resync: true,
        policies: new Map([['shop/web', policy]]),
        removed: [],
        more: false,
      };
      return readReport(reportCodec.encode({ policies }), pool).policies?.policies.get('shop/web');
    });
    expect(first).toEqual(state('protect'));
    expect(second).toBe(first);
    expect(changed).toEqual(state('monitor'));
  });

  it('merges a page that arrives in two parts', () => {
    const pages = ['shop/web', 'shop/api'].map((key) =>
      reportCodec.encode({
        policies: {
          cursor,
          resync: true,
          policies: new Map([[key, state('protect')]]),
          removed: [key],
          more: true,
        },
      }),
    );
    expect(reportCodec.decode(Buffer.concat(pages)).policies).toMatchObject({
      cursor,
      resync: true,
      removed: ['shop/web', 'shop/api'],
      more: true,
      policies: new Map([
        ['shop/web', state('protect')],
        ['shop/api', state('protect')],
      ]),
    });
  });

  it('drops a policy whose name is too long', () => {
    const plain = createMessageCodec<object>('runtimeenforcer.agent.v1.Report');
    const policies = { 'shop/web': { state: 1 }, ['x'.repeat(2 ** 20)]: { state: 1 } };
    const decoded = reportCodec.decode(plain.encode({ policies: { policies } }));
    expect([...(decoded.policies?.policies.keys() ?? [])]).toEqual(['shop/web']);
  });

  it('decodes the policy state of a newer version as unknown', () => {
    const plain = createMessageCodec('runtimeenforcer.agent.v1.Report');
    const bytes = plain.encode({ policies: { policies: { 'shop/web': { state: 99, mode: 99 } } } });
    expect(reportCodec.decode(bytes).policies?.policies.get('shop/web')).toMatchObject({
      state: 'unknown',
      mode: 'unknown',
    });
  });

  it('names the message type in every decoding error', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 400 }), (bytes) => {
        try {
          reportCodec.decode(bytes);
        } catch (error) {
          expect((error as Error).message).toContain('are not a valid runtimeenforcer.agent.v1.Report');
        }
      }),
      { numRuns: 2_000 },
    );
  });
});
