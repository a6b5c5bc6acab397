// The verdict and the step, as tables. Times are days: the rules begin on day 10, and a round with 7d runs on day 30.
import { describe, expect, it, vi } from 'vitest';
import { kubectl } from '../base/command.ts';
import { isSuspectedAttack } from '../advice/suspected-attacks.ts';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { NO_STATUS, type WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import { EvidenceGaps } from '../evidence/evidence-gaps.ts';
import { Namespace } from '../model/namespace.ts';
import { forecast } from './forecast.ts';
import { type KnownExec, listKnownExecs } from './known-execs.ts';
import type { ObservedPod, PodProblem, WorkloadHistory } from '../evidence/observation.ts';
import { checkReadiness, type ObservedWorkload } from './readiness.ts';
import { LISTED_KINDS } from '../plans/steps/step-wording.ts';
import { chooseStep } from '../plans/steps/waiting-choice.ts';

// The scenes state what a workload is known to run, instead of deriving that from pod specs and proposals.
vi.mock('./known-execs.ts', { spy: true });

interface Scene extends Partial<ObservedWorkload> {
  /** The violations of the policy itself. */
  readonly records?: readonly ViolationRecord[];
  readonly otherExecs?: readonly { readonly source: KnownExec['source']; readonly exec: object }[];
  readonly hasProbe?: true;
  readonly status?: Partial<WorkloadPolicyStatus>;
  readonly exceptions?: object[];
  readonly modeBefore?: 'monitor' | 'protect' | 'none';
  readonly readyAfterDays?: number;
  readonly isAcknowledged?: true;
  readonly hasGrant?: true;
}

const SECOND = 1 / 86_400;
const day = (days: number): number => Math.round(days * 86_400_000);
const dated = (days: number): string => new Date(day(days)).toISOString();
const WEB = { kind: 'Deployment', name: 'web' };
const OLD = { kind: 'Deployment', name: 'old' };
const CRON: Scene = { workload: { kind: 'CronJob', name: 'report' }, pods: [] };
const JOB: Scene = { workload: { kind: 'Job', name: 'migrate' }, naming: 'run', knownAtMs: [day(29)] };
const REVISION: Scene = { naming: 'revision', knownAtMs: [day(29)], pods: [pod(29)] };
const ENTRY = { executables: { allowedShellCommands: ['date', 'PGPASSWORD=old psql'] } };
const listing = (caller: object) => ({
  executables: { allowedCommands: [{ command: ['sh', '/app/check'], ...caller }] },
});

function pod(days: number, facts: Partial<ObservedPod> = {}): ObservedPod {
  return { createdMs: day(days), startedMs: day(days), phase: 'Running', problem: undefined, ...facts };
}
const succeeded = (days: number) => pod(days, { phase: 'Succeeded' });
const unready = (days: number, phase = 'Pending') => pod(days, { phase, startedMs: undefined });
const troubled = (days: number, kind: PodProblem['kind'], phase = 'Running') =>
  pod(days, { phase, problem: { kind, note: kind } });
const run = (began: number, ended: number) => ({ beganMs: day(began), endedMs: day(ended) });
const lost = (days: number, scope: object = { workload: WEB }): Scene => ({
  status: { lostEvidence: [{ ...scope, lostAt: dated(days) }] },
});
const relative = (days: number, ...pods: ObservedPod[]): WorkloadHistory => ({
  workload: OLD,
  knownAtMs: [day(days)],
  pods,
  runs: [],
});

function record(facts: Partial<ViolationRecord>, days = 15): ViolationRecord {
  return {
    id: 1,
    workloadKind: 'Deployment',
    workloadName: 'web',
    podName: 'web-1',
    containerName: 'app',
    nodeName: 'n1',
    action: 'monitor',
    occurrences: 1,
    firstObservedTimestamp: dated(days),
    lastObservedTimestamp: dated(days),
    executablePath: '/bin/sh',
    fileState: 'Image',
    reason: 'Caller',
    caller: '/app/server',
    ...facts,
  };
}
const shell = (command: string) => record({ arguments: ['sh', '-c', command] });
const UNRECORDED = record({});
const REDACTED = shell(String.raw`PGPASSWORD=\{redacted} psql`);
const MINER = record({ executablePath: '/tmp/miner', fileState: 'Created', reason: 'Changed' });
const TOOL = record({
  executablePath: '/data/tool',
  fileState: 'Volume',
  readOnlyVolume: true,
  reason: 'Unlisted',
});
const seen = (source: KnownExec['source'], exec: object): Scene => ({
  otherExecs: [{ source, exec }],
});

function forecastScene(
  { records = [], otherExecs = [], modeBefore = 'monitor', hasProbe }: Scene,
  rules: WorkloadPolicy,
) {
  const metadata = { ...rules.metadata, creationTimestamp: dated(10) };
  const policy = { metadata, spec: { ...rules.spec, binding: { ...rules.spec.binding, allPods: true } } };
  const other = { ...policy, metadata: { ...metadata, name: 'other' } };
  const container = { name: 'app', ...(hasProbe && { livenessProbe: { exec: { command: ['/probe'] } } }) };
  const namespace = new Namespace({
    name: 'shop',
    pods: [{ metadata: { name: 'web-1' }, spec: { containers: [container] } }],
    policies: modeBefore === 'none' ? [] : [{ ...policy, spec: { ...policy.spec, mode: modeBefore } }],
  });
  vi.mocked(listKnownExecs).mockReturnValueOnce([
    ...records.map((exec) => ({ source: 'violation', exec, reporter: policy })),
    ...otherExecs.map((each) => ({ ...each, reporter: other })),
  ] as KnownExec[]);
  return forecast(namespace, { after: [policy] });
}

function judge(scene: Scene) {
  const { records = [], exceptions = [], readyAfterDays = 7 } = scene;
  const status = { ...NO_STATUS, violations: records, ...scene.status };
  const executables = { imageFiles: 'All', drift: 'Deny', shells: 'Deny' };
  const policy = { ...policyWith({ executables }, { exceptions }), status };
  const times = { leastObservedMs: day(readyAfterDays), nowMs: day(30) };
  const workload: ObservedWorkload = {
    workload: WEB,
    naming: 'lasting',
    images: [
      ['app', 'shop/app'],
      ['proxy', 'mesh/proxy'],
    ],
    knownAtMs: [day(1)],
    pods: [pod(20)],
    runs: [],
    relatives: [],
    denials: forecastScene(scene, policy),
    statusProblem: undefined,
    ...scene,
  };
  const readiness = checkReadiness(
    {
      rulesSinceMs: day(10),
      gaps: new EvidenceGaps(status, policy.spec),
      showsIntruder: ({ exec }) => isSuspectedAttack(exec, { policy, policies: [policy] }),
      ...times,
    },
    workload,
  );
  const step = chooseStep(readiness, {
    kind: workload.workload.kind,
    naming: workload.naming,
    isAcknowledged: scene.isAcknowledged === true,
    adviseOnAllowing: () => (scene.hasGrant === true ? [{ text: 'To allow it:' }] : []),
    restart: { command: kubectl`rollout restart`, outage: undefined },
    policy,
    exceptions: [],
    readyAfter: { text: '', ms: times.leastObservedMs },
    nowMs: times.nowMs,
  });
  const words: (string | number)[] = [LISTED_KINDS[step.kind]];
  if ('cause' in step) words.push(step.cause);
  if (step.kind === 'waitUntil') words.push(step.atMs / day(1), step.awaits);
  return { ...readiness, cause: readiness.obstacle?.cause ?? readiness.verdict, step: words.join(' ') };
}

it.each<[string, Scene, number]>([
  ['the rules, and no rollout', {}, 20],
  ['a later creation', { knownAtMs: [day(18), day(19)] }, 12],
  ['the rules if its creation is unknown', { knownAtMs: [] }, 20],
  ['a loss, also after a rollout', lost(15), 15],
  ['no loss before the rules', lost(5), 20],
  ['no loss of a neighbour', lost(15, { workload: OLD }), 20],
  ['a loss of the namespace', lost(15, {}), 15],
  [
    'the last of its gaps',
    { ...lost(12), records: [record({}, 16), record({}, 14)], exceptions: [ENTRY] },
    14,
  ],
  ['a narrowing for its image', lost(15, { image: 'mesh/proxy' }), 15],
  ['no narrowing for another image', lost(15, { image: 'shop/other' }), 20],
  ['a narrowing for its container', lost(15, { container: 'proxy' }), 15],
  ['no narrowing for another container', lost(15, { container: 'other' }), 20],
  ['no loss of a run with its image', lost(15, { image: 'shop/app', container: 'app' }), 20],
  ['the end of a grant', { exceptions: [{ ...ENTRY, until: dated(17) }] }, 13],
  ['nothing during such a grant', { exceptions: [{ ...ENTRY, until: dated(31) }] }, 0],
  ['the creation of a run', { ...JOB, pods: [pod(29)], relatives: [relative(12, succeeded(12))] }, 1],
  ['the rules for a run that has succeeded', { ...JOB, pods: [unready(29, 'Failed'), succeeded(29)] }, 20],
  [
    'the loss of an earlier run',
    { ...JOB, pods: [succeeded(29)], ...lost(15, { image: 'shop/app', container: 'app' }) },
    15,
  ],
  [
    'the creation of a CronJob that has succeeded',
    { ...CRON, knownAtMs: [day(28)], pods: [succeeded(29)] },
    2,
  ],
  ['the oldest revision', { ...REVISION, relatives: [relative(12)] }, 18],
  [
    'the loss of an earlier revision',
    { ...REVISION, relatives: [relative(12)], ...lost(15, { workload: OLD }) },
    15,
  ],
])('begins the observation with %s', (_, scene, days) => {
  expect(judge(scene).observedMs).toBe(day(days));
});

describe.each<[string, [name: string, scene: Scene, cause: string, step: string][]]>([
  [
    'what would be denied',
    [
      ['nothing', {}, 'ready', 'round'],
      ['a shell command', { records: [shell('id')], hasGrant: true }, 'shell', 'grant'],
      [
        'one under a new binding',
        { records: [shell('id')], modeBefore: 'none', hasGrant: true },
        'shell',
        'grant',
      ],
      ['one that no entry lists', { records: [shell('id'), UNRECORDED] }, 'shell', 'protect noGrant'],
      [
        'one that was not kept',
        { records: [record({ argumentsTruncated: true })] },
        'shell',
        'protect noGrant',
      ],
      [
        'one that is acknowledged',
        { records: [shell('id')], hasGrant: true, isAcknowledged: true },
        'shell',
        'protect acknowledged',
      ],
      ['one that has its entry', { records: [shell('date')], exceptions: [ENTRY] }, 'ready', 'round'],
      ['one that is denied already', { records: [shell('id')], modeBefore: 'protect' }, 'ready', 'round'],
      ['a file before a shell', { records: [UNRECORDED, TOOL] }, 'file', 'protect noGrant'],
      [
        'a shell on the denied list',
        { records: [UNRECORDED], exceptions: [{ executables: { denied: ['/bin/sh'] } }] },
        'file',
        'protect noGrant',
      ],
      [
        'a dropped program before a file',
        { records: [TOOL, MINER], hasGrant: true },
        'intrusion',
        'protect intruder',
      ],
      [
        'a program that only scripts may start',
        {
          records: [record({ executablePath: '/bin/curl' })],
          exceptions: [{ executables: { allowedInScripts: ['/bin/curl'] } }],
        },
        'file',
        'protect noGrant',
      ],
      [
        'a learned shell beside a command for anyone',
        { ...seen('learning', UNRECORDED), exceptions: [listing({}), listing({ startedBy: 'Anyone' })] },
        'ready',
        'round',
      ],
      [
        'a learned shell beside a command for a probe',
        { ...seen('learning', UNRECORDED), exceptions: [listing({})] },
        'shell',
        'protect notRepeated',
      ],
      ['a session', { records: [{ ...MINER, origin: 'exec' }] }, 'ready', 'round'],
      [
        'a session or a probe',
        { records: [{ ...TOOL, origin: 'exec' }], hasProbe: true },
        'file',
        'protect noGrant',
      ],
      [
        'a learned file beside an entry',
        { ...seen('learning', TOOL), exceptions: [ENTRY] },
        'file',
        'protect noGrant',
      ],
      [
        'a learned command',
        { ...seen('learning', shell('id')), exceptions: [ENTRY] },
        'shell',
        'protect noGrant',
      ],
      [
        'a learned command with its entry',
        { ...seen('learning', shell('date')), exceptions: [ENTRY] },
        'ready',
        'round',
      ],
      [
        'a learned command with a redaction',
        { ...seen('learning', REDACTED), exceptions: [ENTRY] },
        'ready',
        'round',
      ],
      [
        'a learned shell',
        seen('learning', { ...UNRECORDED, lastSeen: dated(15) }),
        'shell',
        'protect notRepeated',
      ],
      [
        'a learned shell beside an entry',
        { ...seen('learning', UNRECORDED), exceptions: [ENTRY] },
        'ready',
        'round',
      ],
      [
        'busybox that ran without a violation',
        seen('learning', { ...UNRECORDED, executablePath: '/bin/busybox', lastSeen: dated(15) }),
        'ready',
        'round',
      ],
      [
        'busybox before the rules',
        seen('learning', { ...UNRECORDED, executablePath: '/bin/busybox', lastSeen: dated(10) }),
        'shell',
        'protect notRepeated',
      ],
      ['an unrecorded shell of this pod', { records: [UNRECORDED, record({}, 20)] }, 'shell', 'restart'],
      [
        'an unrecorded shell of an earlier pod',
        { records: [record({}, 25)], pods: [pod(20), pod(26)] },
        'shell',
        'date 32 command',
      ],
      [
        'an unrecorded shell a week ago',
        { records: [record({}, 23)], pods: [pod(26)] },
        'shell',
        'protect notRepeated',
      ],
    ],
  ],
  [
    'a gap',
    [
      ['in the second of the last start', { ...lost(20), hasGrant: true }, 'lostEvidence', 'restart'],
      ['on a clock that is ahead', lost(30 + SECOND), 'lostEvidence', 'restart'],
      ['of a pod that is older than the rules', { ...lost(20), pods: [pod(5)] }, 'lostEvidence', 'restart'],
      ['of the namespace', { ...lost(21, {}), pods: [pod(5), pod(20)] }, 'lostEvidence', 'restart'],
      ['of the new rules themselves', { ...lost(10 + SECOND, {}), pods: [pod(10)] }, 'notStarted', 'restart'],
      ['before a start', { ...lost(24), pods: [pod(25)] }, 'tooShort', 'date 31 observation'],
      ['a week ago', { ...lost(23), pods: [pod(25)] }, 'ready', 'round'],
      [
        'for a shell command',
        { records: [record({}, 21)], exceptions: [ENTRY] },
        'unknownCommand',
        'restart',
      ],
      [
        'without a recording',
        { records: [record({}, 21)], exceptions: [ENTRY], hasGrant: true },
        'unknownCommand',
        'grant',
      ],
      [
        'for a redaction',
        { records: [REDACTED], exceptions: [ENTRY], pods: [pod(11)] },
        'unknownCommand',
        'protect unrecordable',
      ],
      ['for a redaction before a start', { records: [REDACTED], exceptions: [ENTRY] }, 'ready', 'round'],
      [
        'during a grant with an end',
        { exceptions: [{ ...ENTRY, until: dated(31) }] },
        'lostEvidence',
        'date 31 endOfGrant',
      ],
      [
        'at the end of that grant',
        { exceptions: [{ ...ENTRY, until: dated(30) }] },
        'lostEvidence',
        'restart',
      ],
      [
        'that an earlier controller has not noted',
        { status: { displacedViolations: [] } },
        'lostEvidence',
        'check',
      ],
    ],
  ],
  [
    'a start',
    [
      ['before the rules', { pods: [pod(10)] }, 'notStarted', 'restart'],
      ['without a pod', { pods: [] }, 'notStarted', 'protect noStart'],
      ['4 seconds ago', { pods: [pod(30 - 4 * SECOND)], readyAfterDays: 0 }, 'notStarted', 'start'],
      ['5 seconds ago', { pods: [pod(30 - 5 * SECOND)] }, 'ready', 'round'],
      ['under way', { pods: [pod(5), unready(29)] }, 'notStarted', 'start'],
      ['that is overdue', { pods: [unready(23)] }, 'notStarted', 'protect noStart'],
      ['that has failed', { pods: [pod(5), unready(29, 'Failed')] }, 'notStarted', 'restart'],
      ['before the agent', { pods: [troubled(29, 'startedUnchecked')] }, 'unconfirmed', 'restart'],
      [
        'beside one before the agent',
        { pods: [pod(20), troubled(29, 'startedUnchecked')] },
        'ready',
        'round',
      ],
      [
        'in a sandbox',
        { pods: [unready(20), troubled(20, 'unsupported')] },
        'unconfirmed',
        'protect notEnforced',
      ],
      [
        'on a node without an agent',
        { pods: [troubled(20, 'deselected')] },
        'unconfirmed',
        'protect notEnforced',
      ],
      [
        'beside a node that does not answer',
        { pods: [pod(20), troubled(5, 'notConfirmed')] },
        'unconfirmed',
        'check',
      ],
      [
        'beside an ended pod of such a node',
        { pods: [pod(20), troubled(5, 'notConfirmed', 'Failed')] },
        'ready',
        'round',
      ],
      [
        'with an outdated status',
        { statusProblem: { kind: 'notConfirmed', note: 'old' } },
        'unconfirmed',
        'check',
      ],
    ],
  ],
  [
    'a CronJob',
    [
      ['before its first run', { ...CRON, knownAtMs: [day(25)] }, 'notStarted', 'start'],
      ['that has not run for a week', CRON, 'notStarted', 'protect noStart'],
      ['during its first run', { ...CRON, pods: [pod(29)] }, 'notStarted', 'start'],
      [
        'during its first run on the clock',
        { ...CRON, pods: [succeeded(10), pod(29)] },
        'notStarted',
        'start',
      ],
      ['seconds after a run', { ...CRON, pods: [succeeded(30)] }, 'notStarted', 'start'],
      [
        'whose runs overlap',
        { ...CRON, runs: [run(10, 29)], pods: [pod(28)] },
        'notStarted',
        'protect runUnderWay',
      ],
      ['whose old pod is left', { ...CRON, runs: [run(28, 29)], pods: [succeeded(5)] }, 'ready', 'round'],
      [
        'beside a run from before the rules',
        { ...CRON, pods: [pod(5, { startedMs: day(11) }), pod(29)] },
        'notStarted',
        'start',
      ],
      ['after a run', { ...CRON, pods: [succeeded(29)] }, 'ready', 'round'],
      [
        'whose Job was deleted',
        { ...CRON, runs: [run(27, 28)], pods: [unready(26, 'Failed'), pod(29)] },
        'ready',
        'round',
      ],
      [
        'whose run began before a loss',
        { ...CRON, runs: [run(27, 29)], ...lost(28, { container: 'app' }) },
        'lostEvidence',
        'start',
      ],
      [
        'whose run was not checked',
        { ...CRON, runs: [run(29, 29)], pods: [succeeded(5), troubled(29, 'unsupported', 'Succeeded')] },
        'unconfirmed',
        'protect notEnforced',
      ],
    ],
  ],
  [
    'a run',
    [
      [
        'that began before a loss',
        { ...JOB, pods: [], runs: [run(27, 29)], ...lost(28, {}) },
        'lostEvidence',
        'start',
      ],
      [
        'that has not returned since a loss',
        { ...JOB, pods: [succeeded(15)], ...lost(20, {}) },
        'lostEvidence',
        'protect noStart',
      ],
      [
        'whose pods are deleted, after a loss',
        { ...JOB, pods: [], ...lost(28, {}) },
        'notStarted',
        'protect noStart',
      ],
      ['that is young', { ...JOB, pods: [pod(29)] }, 'tooShort', 'protect youngRun'],
      [
        'that has succeeded after a loss',
        { ...JOB, pods: [unready(28, 'Failed'), succeeded(29)], ...lost(25, {}) },
        'tooShort',
        'date 32 observation',
      ],
      ['that ended before the rules', { ...JOB, pods: [succeeded(5)] }, 'notStarted', 'protect noStart'],
      [
        'whose successor has succeeded',
        { ...JOB, pods: [succeeded(5)], relatives: [relative(29, succeeded(29))] },
        'ready',
        'round',
      ],
      [
        'that still runs beside that successor',
        { ...JOB, pods: [succeeded(5), pod(5)], relatives: [relative(29, succeeded(29))] },
        'notStarted',
        'protect noStart',
      ],
    ],
  ],
])('%s', (_, rows) => {
  it.each(rows)('%s', (_name, scene, cause, step) => {
    expect(judge(scene)).toMatchObject({ cause, step });
  });
});

it.each<[Scene, string]>([
  [{ pods: [] }, 'the workload has no pod'],
  [{ pods: [pod(5)] }, 'its pods started before the current rules applied'],
  [{ pods: [unready(29)] }, 'no new pod has become ready or has succeeded'],
  [{ pods: [unready(29), pod(30)] }, 'its pod started only seconds ago'],
  [{ ...CRON, pods: [pod(29)] }, 'no new pod has succeeded'],
  [{ records: [TOOL], ...seen('violation', { ...TOOL }), ...lost(15) }, 'starts /data/tool, seen once'],
  [
    { records: [TOOL], ...seen('violation', { ...TOOL, caller: '/bin/cron', occurrences: 2 }), pods: [] },
    'seen 3 times',
  ],
  [{ records: [TOOL, UNRECORDED], ...seen('learning', TOOL) }, 'seen once, and 1 more file'],
  [{ records: [TOOL], ...seen('spec', TOOL) }, 'starts /data/tool, as its spec shows'],
  [
    { records: [TOOL, UNRECORDED], ...seen('host', { containerName: 'app', executablePath: '' }) },
    'starts files of the host, as its spec shows, and 2 more files',
  ],
  [seen('learning', MINER), 'starts /tmp/miner, which the container may have written, as learning has seen'],
  [{ records: [{ ...TOOL, origin: 'snapshot' }] }, 'found running'],
  [{ records: [{ ...MINER, loadedAs: 'Library' }] }, 'loads /tmp/miner, seen once'],
  [
    { records: [shell('ping a'), shell('ping a; id')] },
    'with a shell command that extends another one and may be an attack, seen once',
  ],
  [{ records: [TOOL], ...lost(21) }, 'one of its violations was lost, at 1970-01-22T00:00:00Z'],
])('ends reason %# as expected', (scene, reason) => {
  expect(judge(scene).obstacle?.reason.slice(-reason.length)).toBe(reason);
});

it('lists a file of the spec once, a learned command beside a violation, and the sessions apart', () => {
  const session = { ...MINER, origin: 'exec' } as const;
  const otherExecs = [
    { source: 'spec', exec: TOOL },
    { source: 'learning', exec: shell('id') },
  ] as const;
  expect(judge({ records: [TOOL, UNRECORDED, session], otherExecs })).toMatchObject({
    verdict: 'needsChange',
    denied: [{ source: 'spec' }, { exec: UNRECORDED }, { source: 'learning' }],
    sessions: [{ exec: session }],
  });
});
