import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import { CONTROLLER_USER } from '../harness/memory-cluster/cluster-parts.ts';

const POLICY = {
  apiVersion: API_VERSION,
  kind: 'WorkloadPolicy',
  metadata: { name: 'web' },
  spec: { mode: 'protect', rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } } },
};

it('watches each kind once for the webhooks, and once as the leader', async () => {
  const cluster = await startCluster({
    controllerFlags: ['--admission-wait-for-agent', '--startup-taint=example.org/starting'],
  });
  const watched: string[] = [];
  cluster.api.endWatches(({ path, query = {} }, user) => {
    const selector = [query['labelSelector'], query['fieldSelector']].filter(Boolean);
    if (user === CONTROLLER_USER) watched.push([path.split('/').at(-1), ...selector].join(' '));
    return false;
  });
  expect(watched.sort()).toEqual([
    'clusterworkloadpolicies',
    'clusterworkloadpolicies',
    expect.stringMatching(/^events source=/),
    'namespaces',
    'nodes',
    'nodes',
    // The webhooks need only the agents' pods and the pods without a node. One watch for both would deliver all pods.
    `pods ${cluster.controller.options.status.agentSelector}`,
    'pods spec.nodeName!=',
    'pods spec.nodeName=',
    'workloadpolicies',
    'workloadpolicies',
    'workloadpolicyproposals',
  ]);
});

it('writes statuses and ends temporary monitor mode without the CRD of cluster policies', async () => {
  const cluster = await startCluster();
  cluster.api.intercept = (_moment, { path }, user) => {
    if (user === CONTROLLER_USER && path.endsWith('/clusterworkloadpolicies'))
      throw new ApiError(`GET ${path}`, 404, undefined);
  };
  await cluster.controller.restart();
  await cluster.apply(POLICY);
  const web = await cluster.deploy('web', { policy: 'web' });
  expect(web.exec('/tmp/miner')).toBe('denied');
  await cluster.untilQuiet();
  expect(cluster.policy('web')).toMatchObject({ status: { phase: 'Ready', violationCount: 1 } });

  await cluster.run('unprotect deploy/web --for 1m --reason incident');
  await cluster.advance('90s');
  expect(JSON.stringify(cluster.events())).toContain('ExceptionEnded');
  expect(cluster.log.filter(({ level }) => level === 'warn')).toContainEqual(
    expect.objectContaining({ message: 'watching clusterworkloadpolicies failed; will retry' }),
  );
});
