import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { PODS, POLICIES } from '../cluster/objects.ts';
import { WORKLOADS } from '../cluster/workloads.ts';
import { createFakeCluster, type FakeCluster } from '../testing/fake-cluster.ts';

const MOUNTS = [
  { name: 'data', mountPath: '/data' },
  { name: 'tools', mountPath: '/tools', readOnly: true },
];
const SPEC = {
  containers: [{ name: 'app', volumeMounts: MOUNTS }],
  volumes: MOUNTS.map(({ name }) => ({ name, emptyDir: {} })),
};
const PLACE = {
  lastObservedTimestamp: '2026-01-01T00:00:00Z',
  podName: 'report',
  containerName: 'app',
  nodeName: 'node-1',
  workloadKind: 'Pod',
  workloadName: 'report',
};
const ALLOWED = 'spec.rulesByContainer.app.executables.allowed';

function putPolicy(cluster: FakeCluster, mode: string, status: object): void {
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'report' },
    spec: { mode, rulesByContainer: { app: { executables: { allowed: ['/app/main'] } } } },
    status,
  });
}

it.each([
  ['a running pod', 'Pod', 'Running'],
  ['a finished pod', 'Pod', 'Succeeded'],
  ['the failed pod of a deleted Job', 'Job', 'Failed'],
  ['a Job whose pod was deleted', 'Job', undefined],
])('--from-violations leaves out only the file on a writable volume of %s', async (_, kind, phase) => {
  const cluster = createFakeCluster();
  const podName = kind === 'Pod' ? 'report' : 'report-x2x4l';
  const violations = ['/data/miner', '/tools/report', '/usr/bin/date'].map((executablePath, id) => ({
    ...PLACE,
    id,
    executablePath,
    action: 'protect',
    podName,
    workloadKind: kind,
  }));
  putPolicy(cluster, 'protect', { violations });
  if (phase === undefined) {
    for (const resource of WORKLOADS.filter((each) => each.kind === kind))
      cluster.put(resource, { metadata: { name: 'report' }, spec: { template: { spec: SPEC } } });
  } else cluster.put(PODS, { metadata: { name: podName }, spec: SPEC, status: { phase } });

  const { stderr } = await cluster.run('policy allow report --from-violations');
  expect(cluster.get(POLICIES, 'report')).toHaveProperty(ALLOWED, [
    '/app/main',
    '/tools/report',
    '/usr/bin/date',
  ]);
  expect(stderr).toContain('/data/miner was left out, because the container may have written this file');
});

it.each([
  ['/data/miner', 'active', ['/app/main']],
  ['/data/miner', 'acknowledged', ['/app/main']],
  ['/tools/report', 'active', ['/app/main', '/tools/report', '/usr/bin/curl']],
])(
  '--from-violations treats a program like its caller %s, whose violation is %s',
  async (caller, state, allowed) => {
    const cluster = createFakeCluster();
    const seen = { ...PLACE, action: 'monitor', firstObservedTimestamp: PLACE.lastObservedTimestamp };
    const violation = { ...seen, id: 0, executablePath: caller, caller: '/app/main' };
    const child = { ...seen, id: 1, executablePath: '/usr/bin/curl', caller, fileState: 'Image' };
    const acknowledgedViolations = [
      { violation, reason: 'seen', acknowledgedAt: seen.lastObservedTimestamp },
    ];
    putPolicy(
      cluster,
      'monitor',
      state === 'active'
        ? { violations: [violation, child] }
        : { violations: [child], acknowledgedViolations },
    );
    cluster.put(PODS, { metadata: { name: 'report' }, spec: SPEC });

    const { stderr } = await cluster.run('policy allow report --from-violations');
    expect(cluster.get(POLICIES, 'report')).toHaveProperty(ALLOWED, allowed);
    expect(stderr.includes('may have written has started it')).toBe(allowed.length === 1);
  },
);
