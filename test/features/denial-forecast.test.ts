// Learning keeps an exec in the proposal after the user has acknowledged its violation. The forecast of denials, on
// which the next step of a workload depends, must not hold such an exec against the workload.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import type { ListedWorkload } from '../../kubectl-plugin/src/forecast/listed-workload.ts';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

const TOOL = ['/data/tool', { fileState: 'Volume' }] as const;
const BIND = 'bind deployment/web deploy-web -n shop';

it.each([
  ['the same file in the same workload', 'web', '/data/tool', BIND],
  ['another file', 'web', '/data/other', `${BIND} --dry-run`],
  ['the same file in another workload', 'cart', '/data/tool', `${BIND} --dry-run`],
])('a learned exec, and an acknowledged violation of %s', async (_, name, path, nextStep) => {
  const cluster = await startCluster({ learning: true });
  const [web, cart] = [await cluster.deploy('web'), await cluster.deploy('cart')];
  web.exec(...TOOL);
  await cluster.untilQuiet();

  await cluster.run('protect cluster --yes');
  expect((name === 'web' ? web : cart).exec(path, { fileState: 'Created' })).toBe('reported');
  await cluster.untilQuiet();
  await cluster.run('policy ack cluster-policy --all --reason removed');
  await cluster.apply({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'deploy-web' },
    spec: { mode: 'protect', defaultRules: { executables: { imageFiles: 'All', drift: 'Deny' } } },
  });
  await cluster.untilQuiet();
  const rows = JSON.parse((await cluster.tryRun('workloads -o json')).stdout) as ListedWorkload[];
  expect(rows.find((row) => row.name === 'web')).toMatchObject({ nextStep });
});
