// Which policies of `protect` have `initFiles: Allow`.
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { createMemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { expect, it } from 'vitest';
import { componentPod } from '../../kubectl-plugin/src/testing/component-pod.ts';
import { runPlugin } from '../../kubectl-plugin/src/testing/run-plugin.ts';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import { applyEarlierPolicy } from '../harness/memory-cluster/earlier-policy.ts';

const LEFT = { fileState: 'Volume', initFile: 'Left' } as const;
const OFFER = /as a new policy does: kubectl runtime-enforcer (.*)/;
const SCOPES = ['cluster', 'namespace shop'];

it.each(SCOPES)('"protect %s" creates a policy that allows what init containers left', async (scope) => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  const output = await cluster.run(`protect ${scope} --mode protect`);
  expect(output).toContain('and the files that init containers left on an emptyDir');
  expect(output).not.toMatch(OFFER);
  expect(web.exec('/shared/tool', LEFT)).toBe('allowed');
  expect(web.exec('/shared/miner', { ...LEFT, initFile: 'Changed' })).toBe('denied');
});

it.each(SCOPES)('"protect %s" only offers the setting to an existing policy', async (scope) => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await applyEarlierPolicy(cluster, scope, 'protect');
  const [, command = ''] = OFFER.exec(await cluster.run(`protect ${scope} --restrict --mode protect`)) ?? [];
  expect(web.exec('/shared/tool', LEFT)).toBe('denied');

  await cluster.run(command);
  await cluster.untilQuiet();
  expect(web.exec('/shared/tool', LEFT)).toBe('allowed');
  expect(web.exec('/tmp/miner', { fileState: 'Created' })).toBe('denied');
  expect(await cluster.run(`protect ${scope}`)).not.toMatch(OFFER);
});

it.each(SCOPES)('"protect %s" respects a written initFiles: Deny', async (scope) => {
  const cluster = await startCluster();
  await applyEarlierPolicy(cluster, scope, 'protect', { initFiles: 'Deny' });
  expect(await cluster.run(`protect ${scope}`)).not.toMatch(OFFER);
});

it('is added by neither a trial nor its adoption', async () => {
  const cluster = await startCluster();
  await applyEarlierPolicy(cluster, 'cluster', 'protect');
  for (const line of ['protect cluster --restrict', 'protect cluster --mode protect']) {
    expect(await cluster.run(line)).toMatch(OFFER);
    expect(JSON.stringify(cluster.clusterPolicy('only-images'))).not.toContain('initFiles');
  }
});

it('is enforced at once with --init-files, which leaves a trial as it is', async () => {
  const cluster = await startCluster();
  await applyEarlierPolicy(cluster, 'cluster', 'protect');
  await cluster.run('protect cluster --restrict');
  await cluster.run('protect cluster --init-files');
  expect(cluster.clusterPolicy('only-images')).toMatchObject({
    spec: { executables: { initFiles: 'Allow' }, trial: { executables: { shells: 'Deny' } } },
  });
});

/** An API server whose CRDs, agent or controller are those of 0.5.0. */
function connectToEarlier(part: 'CRDs' | 'agent' | 'controller'): ApiClient {
  const api = createMemoryApi();
  api.put('/api/v1/namespaces/shop', {});
  for (const component of ['agent', 'controller'] as const) {
    const pod = componentPod(component);
    const { name, namespace, labels } = pod.metadata;
    const version = component === part ? '0.5.0' : '0.6.0';
    const metadata = { labels: { ...labels, 'app.kubernetes.io/version': version } };
    api.put(`/api/v1/namespaces/${namespace}/pods/${name}`, { ...pod, metadata });
  }
  if (part !== 'CRDs') return api.client;
  return {
    stream: (request) => api.client.stream(request),
    async request(request) {
      const text = JSON.stringify(await api.client.request(request));
      return JSON.parse(text, (key, value: unknown) =>
        key === 'initFiles' && request.path.startsWith('/openapi/') ? undefined : value,
      ) as unknown;
    },
  };
}

it.each([
  ['CRDs', 'the installed CustomResourceDefinitions are too old for that setting'],
  ['agent', 'pod agent-node-1 runs version 0.5.0'],
  ['controller', 'pod controller-node-1 runs version 0.5.0'],
] as const)('is left out while the %s of an earlier release would reject it', async (part, cause) => {
  const client = connectToEarlier(part);
  const run = (line: string) => runPlugin(line.split(' '), { connect: () => client, answer: undefined });
  for (const scope of SCOPES) {
    const created = await run(`protect ${scope} -o json`);
    expect(created.stdout).toContain('readOnlyVolumes');
    expect(created.stdout).not.toContain('initFiles');
    expect(created.stderr).toContain(`warning: the policy lacks initFiles: Allow, because ${cause}`);
    expect((await run(`protect ${scope} --dry-run`)).stderr).not.toMatch(OFFER);
  }
  const refused = await run('protect cluster --init-files');
  expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining(cause)]);
});
