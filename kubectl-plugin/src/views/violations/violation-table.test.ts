import { API_VERSION, CHANGED_BY_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { POLICIES } from '../../cluster/objects.ts';
import { createFakeCluster } from '../../testing/fake-cluster.ts';

const TIME = '2026-01-01T00:00:00Z';

const record = (id: number, more: object = {}) => ({
  id,
  executablePath: `/bin/${id}`,
  podName: 'web-0',
  containerName: 'app',
  nodeName: 'node-1',
  action: 'protect',
  lastObservedTimestamp: TIME,
  ...more,
});

function clusterWith(status: object, changedGeneration = 1) {
  const cluster = createFakeCluster();
  const change = JSON.stringify({ user: 'eve', time: TIME, generation: changedGeneration });
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web', generation: 1, annotations: { [CHANGED_BY_ANNOTATION]: change } },
    spec: { mode: 'protect', defaultRules: {} },
    status,
  });
  return async (line: string) => (await cluster.run(line)).stdout;
}

it('shows users only if a violation has any', async () => {
  expect(await clusterWith({ violations: [record(0)] })('violations')).not.toContain('USER');
  const run = clusterWith({ violations: [record(0), record(1, { matchedUsers: ['ann', 'b\u001Bob'] })] });
  const table = await run('violations');
  expect(table).toMatch(/LIKELY USER +EXECUTABLE\n.* ann,b\S+ob +\/bin\/1\n.* - +\/bin\/0\n/);
  expect(table).not.toContain('\u001B');
});

it('shows who acknowledged a violation', async () => {
  const acknowledged = { violation: record(0), reason: 'known', acknowledgedAt: TIME, acknowledgedBy: 'bob' };
  const run = clusterWith({ acknowledgedViolations: [acknowledged] });
  expect(await run('violations --acknowledged')).toMatch(/ACKNOWLEDGED BY .*\n.* known +bob /);
  expect(JSON.parse(await run('violations --acknowledged -o json'))).toMatchObject([
    { acknowledgedBy: 'bob' },
  ]);
});

it('shows who changed a policy only for its current generation', async () => {
  expect(await clusterWith({})('policy show web')).toContain(`Changed by:  eve, at ${TIME}\n`);
  expect(await clusterWith({}, 2)('policy show web')).not.toContain('Changed by');
});
