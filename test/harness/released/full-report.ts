// A report of an agent with every released field. Each release sends the fields that it knows; see record.ts.
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import type { NodeReport, ReportedPolicy, ReportedViolation } from '@runtime-enforcer/rpc/reported';

/** The bytes that a release sent, in base64, and what the same release read from them. */
export interface RecordedReport {
  readonly sent: string;
  readonly read: unknown;
}

const FIRST = '2026-01-31T12:00:00.001Z';
const LAST = '2026-01-31T13:00:00.002Z';
const PAGE = { cursor: { incarnation: 'first', sequence: 7 }, resync: true, more: true };
const POLICY: ReportedPolicy = {
  state: 'retained',
  mode: 'protect',
  message: 'the map is full',
  digest: 'd'.repeat(32),
  paths: 3,
  revision: '41',
};

const VIOLATION: ReportedViolation = {
  namespace: 'shop',
  policyName: 'web',
  podName: 'web-1',
  containerName: 'app',
  executablePath: '/tools/sh',
  nodeName: 'node-1',
  action: 'protect',
  workloadName: 'front',
  workloadKind: 'Deployment',
  occurrences: 5,
  firstObservedTimestamp: FIRST,
  lastObservedTimestamp: LAST,
  reason: 'Unlisted',
  origin: 'exec',
  pid: 42,
  uid: 1_000,
  parentName: 'server',
  containerId: 'c1',
  image: 'shop/web:1',
  overflow: true,
  foreignRoot: true,
  fileState: 'Volume',
  loadedAs: 'Library',
  readOnlyVolume: true,
  caller: '/app/server',
  callerChanged: true,
  arguments: ['sh', '-c', 'id'],
  argumentsTruncated: true,
  initFile: 'Changed',
  sharedMapping: true,
};

/** Some lists are sent as two, and joined by index. Their first item has nothing to join. */
const OBSERVATION: NodeObservation = {
  namespace: 'shop',
  proposal: 'deploy-web',
  proposalUid: 'u1',
  containerName: 'app',
  executablePath: '/tools/sh' as ExecutablePath,
  count: 6,
  firstSeen: FIRST,
  lastSeen: LAST,
  origins: ['exec'],
  pods: ['web-1'],
  nodes: ['node-1'],
  images: ['shop/web:1'],
  firstProcess: true,
  foreignRoot: true,
  hookCommands: [{ command: 'missing' }, { command: 'cat', executablePath: '/usr/bin/cat' }],
  callers: [
    { caller: '/app/server', commands: [['sh', '-c', 'id']] },
    { caller: '/usr/bin/dash', outside: true, textVaries: true, scripts: ['/start.sh'] },
  ],
  shellStarts: [
    { caller: '/app/server', count: 2, firstSeen: FIRST, lastSeen: LAST, command: ['sh', '-c', 'id'] },
  ],
  processes: [{ executablePath: '/app/server', time: LAST, exited: true }],
  fileState: 'Volume',
  readOnlyVolume: true,
  initFile: 'Left',
  loads: {
    fromStart: true,
    incomplete: true,
    files: [
      { path: '/tmp/python', loadedAs: 'Interpreter', fileState: 'Created' },
      {
        path: '/tools/agent.so',
        loadedAs: 'Library',
        fileState: 'Volume',
        readOnlyVolume: true,
        initFile: 'Left',
        sharedMapping: true,
      },
    ],
  },
};

function toPage<Value>(value: Value) {
  return { ...PAGE, entries: [{ sequence: 4, value, previousCount: 2 }], rejected: 0, rejections: [] };
}

export const FULL_REPORT: NodeReport = {
  node: {
    nodeName: 'node-1',
    agentVersion: '0.0.0',
    startedAt: FIRST,
    attachment: 'fmod_ret',
    kernel: '6.12.0',
    attached: true,
    degraded: 'the kernel is preemptible',
    override: 'monitor',
    runtimeConnected: true,
    policiesLoaded: true,
  },
  policies: { ...PAGE, policies: new Map([['shop/web', POLICY]]), removed: ['shop/cart'] },
  summary: {
    cursor: PAGE.cursor,
    version: 12_345n,
    exceptions: new Map([['shop/pay', POLICY]]),
    byRevision: true,
  },
  violations: toPage(VIOLATION),
  observations: toPage(OBSERVATION),
};

/** The report as JSON can hold it, without the reader's counts of invalid entries, whose names have changed. */
export function toPlainReport(report: NodeReport): unknown {
  const json = JSON.stringify(report, (key, value: unknown) => {
    if (['rejected', 'rejections', 'refused', 'refusals'].includes(key)) return undefined;
    if (value instanceof Map) return [...value];
    return typeof value === 'bigint' ? String(value) : value;
  });
  return JSON.parse(json);
}
