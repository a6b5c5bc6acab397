// `policy allow --from-violations` leaves out a shell command with a pipe or a redirection if the command to which it may
// have been added was lost. These histories show which losses count against which workloads.
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { expect, it } from 'vitest';
import { CLUSTER_POLICIES, PROPOSALS } from '../../kubectl-plugin/src/cluster/objects.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { AGENT_USER } from '../harness/memory-cluster/cluster-parts.ts';
import type { MemoryWorkload } from '../harness/memory-cluster/memory-workload.ts';

const START = 'ls /app > /tmp/orders/files';
const ALLOW = 'policy allow only-images --from-violations -A --yes --wait';
const DENY_NC = { denied: ['/usr/bin/nc'] };
const OPERATOR = { apiVersion: 'serving.knative.dev/v1', kind: 'Revision', name: 'orders-00002' };

const shell = (workload: MemoryWorkload, text = START) =>
  workload.exec('/usr/bin/dash', { command: ['sh', '-c', text], caller: '/app/server' });

async function startMonitoring(learning = false): Promise<MemoryCluster> {
  const cluster = await startCluster({ learning });
  await cluster.run('protect cluster --restrict --yes');
  await cluster.run("policy set only-images '*' violationArguments=Record -A --wait");
  return cluster;
}

/** Changes the rules of the cluster policy, as a commit would. */
async function commit(cluster: MemoryCluster, executables: object): Promise<void> {
  await cluster.request({
    method: 'PATCH',
    path: objectPath({ resource: CLUSTER_POLICIES, name: 'only-images' }),
    patchType: 'application/merge-patch+json',
    body: { spec: { executables } },
  });
  await cluster.untilQuiet();
}

/** While the policy allowed `date` to everybody, no record showed who ran that command. */
async function loseCommands(cluster: MemoryCluster): Promise<void> {
  await commit(cluster, { allowedShellCommands: ['date'] });
  await commit(cluster, { allowedShellCommands: null });
}

async function runAndAllow(cluster: MemoryCluster, workloads: readonly MemoryWorkload[]): Promise<string[]> {
  for (const workload of workloads) shell(workload);
  await cluster.untilQuiet();
  await cluster.run(ALLOW);
  return workloads.map((workload) => shell(workload));
}

it('prepares a new service a hundred days after a program was added to the denied list', async () => {
  const cluster = await startCluster();
  await cluster.run('protect cluster --restrict --mode protect --yes');
  await commit(cluster, DENY_NC);
  await cluster.skip('100d');
  const place = '--workload deploy/orders -n shop --wait';
  await cluster.run(`policy monitor only-images ${place} --for 2h --reason release`);
  await cluster.run(`policy set only-images '*' violationArguments=Record ${place} --for 2h`);
  const orders = await cluster.deploy('orders');
  shell(orders);
  await cluster.untilQuiet();
  await cluster.run('policy allow only-images ns/shop --from-violations --yes --wait');
  await cluster.run(`policy monitor only-images ${place} --for 0`);
  await orders.rollOut();
  expect([shell(orders), shell(orders, `${START}; id`)]).toEqual(['allowed', 'denied']);
});

it('counts a newly denied program against no workload, whatever its age or kind', async () => {
  const cluster = await startMonitoring();
  const workloads = [await cluster.deploy('web'), await cluster.deploy('report', { kind: 'Job' })];
  await commit(cluster, DENY_NC);
  expect(cluster.policy('cluster-policy')).toMatchObject({
    status: { lostEvidence: [{ shellsUnaffected: true }] },
  });
  await runAndAllow(cluster, workloads);
  await cluster.run('protect cluster --mode protect --yes');
  expect(workloads.map((each) => shell(each))).toEqual(['allowed', 'allowed']);
});

it('counts a loss of the namespace against all but a newer workload with a lasting name', async () => {
  const cluster = await startMonitoring();
  const [older, recreated] = [await cluster.deploy('older'), await cluster.deploy('recreated')];
  shell(recreated, 'uptime');
  await loseCommands(cluster);
  await recreated.delete();
  await cluster.skip('1h');
  const newer = await cluster.deploy('newer');
  const excluded = [
    older,
    await cluster.deploy('recreated'),
    await cluster.deploy('report', { kind: 'Job' }),
    await cluster.deploy('orders-00002', { owner: OPERATOR }),
  ];
  // A later rule that leaves shells alone neither hides the loss nor moves it past the creation of `newer`.
  await commit(cluster, DENY_NC);
  expect(await runAndAllow(cluster, [newer, ...excluded])).toEqual([
    'allowed',
    ...excluded.map(() => 'reported'),
  ]);
});

it('counts a loss of the namespace against a new workload whose proposal is older, or cannot be listed', async () => {
  const cluster = await startMonitoring(true);
  const first = await cluster.deploy('recreated');
  await cluster.advance('2m');
  const path = objectPath({ resource: PROPOSALS, namespace: 'shop', name: 'deploy-recreated' });
  const proposal = cluster.api.get(path);
  if (proposal === undefined) throw new Error('nothing was learned');
  await loseCommands(cluster);
  await first.delete();
  await cluster.skip('1h');
  // As after `kubectl delete --cascade=orphan`.
  cluster.api.put(path, { ...proposal, metadata: { ...proposal.metadata, ownerReferences: [] } });
  const workloads = [await cluster.deploy('newer'), await cluster.deploy('recreated')];

  cluster.api.intercept = (_, request, username) => {
    if (username === 'alice' && request.path.endsWith('/workloadpolicyproposals'))
      throw new ApiError(request.path, 403, {});
  };
  expect(await runAndAllow(cluster, workloads)).toEqual(['reported', 'reported']);
  const preview = async () => await cluster.run('protect cluster --mode protect --dry-run');
  expect(await preview()).not.toContain('--from-violations');
  cluster.api.intercept = () => undefined;
  expect(await preview()).toContain('--from-violations');
  expect(await runAndAllow(cluster, workloads)).toEqual(['allowed', 'reported']);
});

it('counts a loss against a workload that was created while the nodes still allowed the command', async () => {
  const cluster = await startMonitoring();
  const { pod } = await cluster.deploy('neighbour');
  await commit(cluster, { allowedShellCommands: ['date'] });
  const watches = cluster.api.holdEvents(
    ({ path }, username) => username === AGENT_USER && path.endsWith('/workloadpolicies'),
  );
  await commit(cluster, { allowedShellCommands: null });
  await cluster.advance('30s');
  const web = await cluster.deploy('web', { nodeName: pod.node.name });
  expect(shell(web, 'date')).toBe('allowed');
  watches.release();
  await cluster.skip('1h');

  shell(web, 'date; id');
  await cluster.untilQuiet();
  await cluster.tryRun(ALLOW);
  expect(shell(web, 'date; id')).toBe('reported');
});

it('known gap: a workload that was deleted and created again without a trace counts as new', async () => {
  const cluster = await startMonitoring();
  const first = await cluster.deploy('web');
  await loseCommands(cluster);
  await first.delete();
  await cluster.skip('1h');
  const web = await cluster.deploy('web');
  shell(web, 'date; id');
  await cluster.untilQuiet();
  await cluster.run(ALLOW);
  expect(shell(web, 'date; id')).toBe('allowed');
});
