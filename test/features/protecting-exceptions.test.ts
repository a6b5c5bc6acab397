// A policy in monitor mode still denies programs where one of its exceptions sets protect mode.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import { shell } from './rounds/scene.ts';

const WEB = { workload: { kind: 'Deployment', name: 'web' }, mode: 'protect' };

async function startMonitoring(exceptions: readonly object[]) {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.apply({
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name: 'only-images' },
    spec: {
      mode: 'monitor',
      executables: { imageFiles: 'All', drift: 'Deny' },
      exceptions: exceptions.map((each) => ({ namespace: 'shop', ...each })),
    },
  });
  await cluster.untilQuiet();
  return { cluster, web };
}

it.each([
  ['--restrict', WEB],
  ['--restrict', { mode: 'protect' }],
  ['--restrict --mode monitor', WEB],
])('protect cluster %s asks first under the exception %j', async (options, exception) => {
  const { cluster, web } = await startMonitoring([exception]);
  const { code, stderr } = await cluster.tryRun(`protect cluster ${options}`, { answer: 'n' });
  expect([code, stderr]).toEqual([1, expect.stringContaining('enforced at once')]);
  expect(web.exec(...shell('date'))).toBe('allowed');
  await cluster.run(`protect cluster ${options}`, { answer: 'y' });
  expect(web.exec(...shell('date'))).toBe('denied');
});

it('protect cluster --restrict does not ask if no exception sets protect mode', async () => {
  const { cluster, web } = await startMonitoring([{ ...WEB, mode: 'monitor' }]);
  await cluster.run('protect cluster --restrict', { answer: 'n' });
  expect(web.exec(...shell('date'))).toBe('reported');
});

/** Starts a workload whose container has its own rules, which lack the `shells: Deny` of `defaultRules`. */
async function startWithOwnRules(mode: string, own: object) {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.apply({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'only-images', namespace: 'shop' },
    spec: {
      mode,
      binding: { allPods: true },
      defaultRules: { executables: { imageFiles: 'All', shells: 'Deny' } },
      rulesByContainer: { app: { ...own, executables: { imageFiles: 'All' } } },
    },
  });
  await cluster.untilQuiet();
  return { cluster, web };
}

it.each([
  ['protect', {}, 'add --mode protect to enforce the new rules at once'],
  ['monitor', { mode: 'protect' }, 'enforced at once'],
])(
  'protect namespace --restrict stops if only a container gets the rule, in %s mode',
  async (mode, own, text) => {
    const { cluster, web } = await startWithOwnRules(mode, own);
    const { code, stderr } = await cluster.tryRun('protect namespace shop --restrict', { answer: 'n' });
    expect([code, stderr]).toEqual([1, expect.stringContaining(text)]);
    expect(web.exec(...shell('date'))).toBe('allowed');

    await cluster.run('protect namespace shop --restrict --mode protect --yes');
    expect(web.exec(...shell('date'))).toBe('denied');
    await cluster.run('protect namespace shop --restrict', { answer: 'n' });
  },
);

it('protect namespace --restrict needs no --mode if the only container that gets the rule monitors', async () => {
  const { cluster, web } = await startWithOwnRules('protect', { mode: 'monitor' });
  await cluster.run('protect namespace shop --restrict --yes');
  expect(web.exec(...shell('date'))).toBe('reported');
});
