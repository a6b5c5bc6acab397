import { API_VERSION, CLUSTER_POLICY_LABEL, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { POLICIES, policyOf } from '../../cluster/objects.ts';
import { parseWorkload } from '../../cluster/workloads.ts';
import { createFakeCluster } from '../../testing/fake-cluster.ts';
import { groupViolations } from './violation-groups.ts';

const PLACE = { podName: 'web-0', containerName: 'app', nodeName: 'node-1' };
const RECORD = {
  id: 0,
  ...PLACE,
  executablePath: '/x',
  action: 'protect',
  lastObservedTimestamp: '2026-01-01T00:00:00Z',
};
const CHANGED = { reason: 'Changed', fileState: 'Created' };

function violated(name: string, executables: object, ...records: object[]) {
  const spec = { mode: 'protect', defaultRules: { executables } };
  const status = { violations: records.map((record) => ({ ...RECORD, ...record })) };
  return policyOf({ apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name }, spec, status });
}

describe('allowing a violation', () => {
  it.each([
    [{}, {}, 'offered'],
    [{}, { allowed: ['/x'] }, 'now allows this exec'],
    [CHANGED, { imageFiles: 'All' }, 'may have written this file'],
    [{ ...CHANGED, loadedAs: 'Library' }, { drift: 'Deny' }, 'may have written this file'],
    [{ fileState: 'Volume' }, { imageFiles: 'All' }, 'may have written this file'],
    [CHANGED, { drift: 'Deny' }, 'because then /x may run after the container has written it'],
    [{ reason: 'Memfd', executablePath: '/memfd:x' }, {}, 'No change'],
    [{ executablePath: '' }, {}, 'No change'],
    [{ reason: 'ForeignMount', foreignRoot: true }, {}, 'because then every file of the host may run'],
  ])('%j under the rules %j: %s', (record, executables, expected) => {
    const groups = groupViolations([violated('web', executables, record)]);
    expect(groups.map(({ notAllowable = 'offered' }) => notAllowable).join()).toContain(expected);
  });
});

it('names a command that leads to the change, also after the pod was deleted', async () => {
  const cluster = createFakeCluster();
  const object = {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web', namespace: 'shop' },
    spec: { mode: 'protect', defaultRules: { executables: { imageFiles: 'All', drift: 'Deny' } } },
    status: { violations: [{ ...RECORD, ...CHANGED, workloadKind: 'Deployment', workloadName: 'web' }] },
  };
  cluster.put(POLICIES, object);
  const template = {
    metadata: { labels: { [POLICY_LABEL]: 'web' } },
    spec: { containers: [{ name: 'app' }] },
  };
  cluster.put(parseWorkload('deploy/web').resource, { metadata: { name: 'web' }, spec: { template } });
  const groupOf = () => groupViolations([policyOf(cluster.get(POLICIES, 'web') ?? object)])[0];
  const [command = ''] = groupOf()?.branches.at(-1)?.advice.at(-1)?.commands ?? [];
  expect((await cluster.run(command.replace('kubectl runtime-enforcer ', ''))).code).toBe(0);
  expect(groupOf()?.notAllowable).toContain('The policy now allows this exec.');
});

it('joins pods, but keeps a session apart from the execs of the application', () => {
  const session = { id: 2, podName: 'web-2', origin: 'exec', matchedUsers: ['alice'] };
  const records = [{ id: 0 }, { id: 1, podName: 'web-1', nodeName: 'node-2' }, session];
  const workload = { workloadKind: 'StatefulSet', workloadName: 'web' };
  const policy = violated('web', {}, ...records.map((record) => ({ ...record, ...workload })));
  expect(groupViolations([policy])).toMatchObject([
    { size: 1, signs: ['session'], users: ['alice'] },
    { size: 2, signs: [], nodes: ['node-1', 'node-2'] },
  ]);
});

it('shows an exec that violates two policies once, and allows it in both', () => {
  const own = violated('web', {}, { id: 4, action: 'monitor', occurrences: 2 });
  const common = violated('only-images', { imageFiles: 'All' }, { ...CHANGED, id: 7, occurrences: 2 });
  expect(groupViolations([own, common])).toMatchObject([
    {
      record: { action: 'protect', occurrences: 2 },
      policies: [
        { name: 'only-images', ids: [7] },
        { name: 'web', ids: [4] },
      ],
      allow: { policies: [{ name: 'only-images' }, { name: 'web' }] },
    },
  ]);
});

it('says "every pod" only of a change that is no exception', () => {
  const record = { workloadKind: 'Deployment', workloadName: 'web' };
  const own = violated('web', {}, record);
  const labels = new Map([[CLUSTER_POLICY_LABEL, 'base']]);
  const managed = { ...own, metadata: { ...own.metadata, labels } };
  expect(groupViolations([own])[0]?.reach).toEqual([
    'The change applies to container app in every pod that uses web.',
  ]);
  expect(groupViolations([managed])[0]?.reach).toEqual([
    expect.stringMatching(/^Policy base gets an exception/),
  ]);
});
