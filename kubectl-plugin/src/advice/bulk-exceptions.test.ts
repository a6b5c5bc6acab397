import { expect, it } from 'vitest';
import { escapeArgument } from '@runtime-enforcer/api/paths/executable-path';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { findBulkExceptions } from './bulk-exceptions.ts';
import type { AdvisedExec } from './case.ts';

const TIME = '2027-01-01T00:00:00Z';
const PIPE = 'df | tail -1';
const IMAGE = 'example.org/web';
const PLACE = {
  podName: 'web-0',
  containerName: 'app',
  workloadKind: 'StatefulSet',
  workloadName: 'web',
  image: `${IMAGE}:1`,
};
const START = {
  ...PLACE,
  executablePath: '/usr/bin/dash',
  fileState: 'Image',
  reason: 'Caller',
  caller: '/app/server',
} as const;
const DROPPED = { ...PLACE, executablePath: '/tmp/tool', fileState: 'Created', reason: 'Changed' } as const;
const ON_VOLUME = { ...PLACE, fileState: 'Volume' } as const;
const ENDED_GRANT = {
  container: 'app',
  until: '2026-12-31T00:00:00Z',
  reason: 'test',
  executables: { shellCallers: [START.caller] },
};

interface Scene {
  readonly text?: string;
  readonly records?: readonly object[];
  readonly entries?: readonly string[];
  readonly loss?: object;
  readonly place?: Partial<typeof PLACE>;
  readonly exceptions?: readonly object[];
  readonly learned?: AdvisedExec;
  readonly hasProbe?: boolean;
  readonly imageReason?: 'revision' | 'injected';
  /** Of the workload's object, its pods and its proposal. */
  readonly created?: readonly (string | undefined)[];
}

function shell(text: string): AdvisedExec {
  return { ...START, arguments: ['sh', '-c', text].map(escapeArgument) };
}

/** `served`, or why not. */
function judge({
  text = PIPE,
  records = [],
  entries,
  loss,
  place,
  exceptions,
  learned,
  hasProbe = false,
  imageReason,
  created,
}: Scene): string | undefined {
  const common = {
    nodeName: 'node-1',
    action: 'monitor',
    occurrences: 1,
    firstObservedTimestamp: TIME,
    lastObservedTimestamp: TIME,
  };
  const parsed = parseWorkloadPolicy({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'all', namespace: 'shop' },
    spec: {
      mode: 'monitor',
      binding: { allPods: true },
      exceptions,
      defaultRules: {
        executables: { imageFiles: 'All', drift: 'Deny', shells: 'Deny', allowedShellCommands: entries },
      },
    },
    status: {
      violations: [shell(text), ...records].map((record, id) => ({ ...common, ...record, ...place, id })),
      lostEvidence: loss && [{ lostAt: TIME, ...loss }],
    },
  });
  if (!parsed.ok) throw new Error(JSON.stringify(parsed));
  const policy = parsed.value;
  const workloads = {
    learned: learned ? [{ ...learned, isLearned: true } as const] : [],
    isEnteredOnlyBySessions: () => !hasProbe,
    listCreationTimes: () => created,
  };
  const execs = (policy.status?.violations ?? []).slice(0, 1).map((record) => ({ ...record, imageReason }));
  const [grant] = findBulkExceptions(
    { policy, policies: [policy], workloads, nowMs: Date.parse(TIME) },
    execs,
  );
  if (grant === undefined) return undefined;
  return grant.entries.length > 0 ? 'served' : grant.left.map(({ cause }) => cause).join();
}

it.each([
  ['ping a; id', 'afterLoss'],
  ['ping a\nid', 'afterLoss'],
  ['ping a & id', 'afterLoss'],
  ['ping "$(id)"', 'afterLoss'],
  ['ping `id`', 'afterLoss'],
  ['ping a > /srv/index.php', 'afterLoss'],
  ['ping a # -c1', 'afterLoss'],
  ['HOST="$(id)" ping a', 'afterLoss'],
  ["bash -c 'ping a; id'", 'afterLoss'],
  ["su app -c 'ping a; id'", 'afterLoss'],
  ["flock /tmp/lock -c 'ping $(id)'", 'afterLoss'],
  ["find . -exec sh -c 'ping a; id' {} +", 'afterLoss'],
  ["curl 'http://db/?a&b'", 'served'],
  ['ping -c1 a', 'served'],
  ["echo 'a; b'", 'served'],
])('after a loss, %j is %s', (text, expected) => {
  expect(judge({ text, loss: {} })).toBe(expected);
});

it.each([
  ['rake mail', 'rake x; id', 'addition'],
  ['rake mail logs', 'rake x; id', 'addition'],
  ['php artisan mail', 'php artisan x; id', 'addition'],
  ["bash -l -c 'rake mail'", "bash -l -c 'rake x; id'", 'addition'],
  ['npm run build', 'npm run "$(id)"', 'addition'],
  ['python3 /app/mail.py', 'python3 /app/`id`.py', 'addition'],
  ['ping -c1 a', 'id; ping -c1 a', 'addition'],
  ['git log | head', 'git status | head', 'served'],
  ['git describe --tags', 'git log | head', 'served'],
  ['ls -l', 'ps | wc -l', 'served'],
])('beside the violation or the entry %j, %j is %s', (known, text, expected) => {
  expect(judge({ text, records: [shell(known)] })).toBe(expected);
  expect(judge({ text, entries: [known] })).toBe(expected);
});

it.each<[string, string, Scene]>([
  ['nothing else', 'served', {}],
  ['a loss of its workload', 'afterLoss', { loss: { workload: { kind: 'StatefulSet', name: 'web' } } }],
  ["a neighbour's loss", 'served', { loss: { workload: { kind: 'StatefulSet', name: 'db' } } }],
  [
    'a loss of an earlier revision',
    'afterLoss',
    { loss: { workload: { kind: 'StatefulSet', name: 'old' } }, imageReason: 'revision' },
  ],
  ['a loss of its image', 'afterLoss', { loss: { image: IMAGE, container: 'app' } }],
  ['a loss of another image', 'served', { loss: { image: 'example.org/db', container: 'app' } }],
  [
    'a loss of an image, if its own has no name',
    'afterLoss',
    { loss: { image: IMAGE }, place: { image: 'a'.repeat(64) } },
  ],
  [
    'a loss of another image and a learned file without one',
    'served',
    {
      loss: { image: 'example.org/db' },
      learned: { ...ON_VOLUME, image: '', executablePath: '/plugins/export' },
    },
  ],
  [
    'narrowed rules of its custom kind',
    'afterLoss',
    { loss: { workload: { kind: 'Pod', name: 'Workflow/web' } }, place: { workloadKind: 'Workflow' } },
  ],
  [
    'a loss of a run of another kind',
    'afterLoss',
    { loss: { workload: { kind: 'Export', name: 'old' } }, place: { workloadKind: 'Job' } },
  ],
  [
    "a loss of a Job's neighbour",
    'served',
    { loss: { workload: { kind: 'StatefulSet', name: 'db' } }, place: { workloadKind: 'Job' } },
  ],
  [
    'a grant that has ended',
    'afterLoss',
    { exceptions: [{ ...ENDED_GRANT, workload: { kind: 'StatefulSet', name: 'web' } }] },
  ],
  [
    "a neighbour's grant that has ended",
    'served',
    { exceptions: [{ ...ENDED_GRANT, workload: { kind: 'StatefulSet', name: 'db' } }] },
  ],
  ['violations without a path', 'afterLoss', { records: [{ ...PLACE, executablePath: '' }] }],
  ['commands that the node did not keep', 'afterLoss', { records: [{ ...START, argumentsTruncated: true }] }],
  ['a denial from before the recording', 'served', { records: [{ ...START, action: 'protect' }] }],
  ['a learned command to which it adds', 'addition', { learned: shell('df') }],
  [
    'a dropped program in another container',
    'intrusion',
    { records: [{ ...DROPPED, containerName: 'proxy' }] },
  ],
  ["a session's tool", 'served', { records: [{ ...DROPPED, origin: 'exec' }] }],
  [
    'a tool that a probe may have started',
    'intrusion',
    { records: [{ ...DROPPED, origin: 'exec' }], hasProbe: true },
  ],
  ['a learned plugin', 'served', { learned: { ...ON_VOLUME, executablePath: '/plugins/export' } }],
  [
    'a learned program on a volume at /tmp',
    'intrusion',
    { learned: { ...ON_VOLUME, executablePath: '/tmp/miner' } },
  ],
])('beside %s, a pipe is %s', (_, expected, scene) => {
  expect(judge(scene)).toBe(expected);
});

const [BEFORE_LOSS, LOSS, AFTER_LOSS] = [
  '2026-12-01T00:00:00Z',
  '2026-12-02T00:00:00Z',
  '2026-12-03T00:00:00Z',
];

it.each<[string, string, Scene]>([
  ['a StatefulSet', 'served', {}],
  ['a CronJob', 'served', { place: { workloadKind: 'CronJob' } }],
  ['a ReplicaSet', 'served', { place: { workloadKind: 'ReplicaSet' } }],
  ['a workload whose age is unknown', 'afterLoss', { created: [undefined] }],
  ['a workload from the second of the loss', 'afterLoss', { created: [LOSS] }],
  ['a workload from ten minutes after the loss', 'afterLoss', { created: ['2026-12-02T00:10:00Z'] }],
  ['a workload from a second later still', 'served', { created: ['2026-12-02T00:10:01Z'] }],
  ['a workload with an older pod or proposal', 'afterLoss', { created: [AFTER_LOSS, BEFORE_LOSS] }],
  [
    'a workload with an older record',
    'afterLoss',
    { records: [{ ...shell('uptime'), containerName: 'proxy', firstObservedTimestamp: BEFORE_LOSS }] },
  ],
  ['a Job', 'afterLoss', { place: { workloadKind: 'Job' } }],
  ['a custom kind', 'afterLoss', { place: { workloadKind: 'Rollout' } }],
  ['an injected sidecar, which is named by its image', 'afterLoss', { imageReason: 'injected' }],
  [
    'a generated Deployment whose image has no name',
    'afterLoss',
    { imageReason: 'revision', place: { workloadKind: 'Deployment', image: 'a'.repeat(64) } },
  ],
  [
    'a workload that the loss names',
    'afterLoss',
    { loss: { workload: { kind: 'StatefulSet', name: 'web' }, lostAt: LOSS } },
  ],
  ['an image that the loss names', 'afterLoss', { loss: { image: IMAGE, lostAt: LOSS } }],
  [
    'a namespace with an exception that still hides commands',
    'afterLoss',
    {
      exceptions: [
        { reason: 'test', until: '2027-02-01T00:00:00Z', executables: { shellCallers: ['/app/worker'] } },
      ],
    },
  ],
])('a pipe of %s that was created after a loss is %s', (_, expected, scene) => {
  expect(judge({ loss: { lostAt: LOSS }, created: [AFTER_LOSS], ...scene })).toBe(expected);
});

it.each([
  [true, 'served'],
  [false, 'afterLoss'],
  [undefined, 'afterLoss'],
])('after a loss with shellsUnaffected: %s, a pipe is %s', (shellsUnaffected, expected) => {
  expect(judge({ loss: shellsUnaffected === undefined ? {} : { shellsUnaffected } })).toBe(expected);
});
