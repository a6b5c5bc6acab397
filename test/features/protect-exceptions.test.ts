// An exception can set protect mode in a policy that is in monitor mode. `protect` must not call that policy harmless.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import { shell } from './rounds/scene.ts';

const executables = { imageFiles: 'All', drift: 'Deny' };
const workload = { kind: 'Deployment', name: 'web' };
const FOR_ALL_PODS = { binding: { allPods: true }, defaultRules: { executables } };

it.each([
  [
    'cluster',
    'ClusterWorkloadPolicy',
    { namespaceSelector: {}, executables, exceptions: [{ namespace: 'shop', mode: 'protect' }] },
  ],
  ['namespace shop', 'WorkloadPolicy', { ...FOR_ALL_PODS, exceptions: [{ workload, mode: 'protect' }] }],
  ['namespace shop', 'WorkloadPolicy', { ...FOR_ALL_PODS, defaultRules: { mode: 'protect', executables } }],
])('"protect %s --restrict" says that a %s in monitor mode still denies: %j', async (scope, kind, rules) => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  const spec = { mode: 'monitor', ...rules };
  await cluster.apply({ apiVersion: API_VERSION, kind, metadata: { name: 'only-images' }, spec });
  await cluster.untilQuiet();

  const output = await cluster.run(`protect ${scope} --restrict`);
  expect(web.exec(...shell('id'))).toBe('denied');
  expect(output).toContain('The policy still denies programs where');
  expect(output).not.toContain('denies nothing');
});
