import { CLUSTER_WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { chartObjects, createAll } from '../controller/chart-objects.ts';
import { eventually } from '../runner/eventually.ts';
import { type SimulatedNode, startSimulatedNode } from './simulated-node.ts';
import { createUser, type User } from './ui-process.ts';

export const RULES = { imageFiles: 'All', drift: 'Deny' };

/**
 * Starts a cluster with the chart's user roles and admission policies. The cluster policy `base` protects all namespaces,
 * and the Deployment `web` runs in `shop`.
 */
export async function startOnCallCluster(): Promise<SimulatedNode> {
  const node = await startSimulatedNode('shop');
  const { client } = node.plane.admin;
  for (const file of ['user-roles', 'admission/pause', 'admission/managed-policy', 'admission/exceptions'])
    await createAll(client, await chartObjects(`${file}.yaml`));
  node.loadEveryPolicy();
  const spec = { mode: 'protect', executables: RULES };
  await client.request({
    method: 'POST',
    path: collectionPath(CLUSTER_WORKLOAD_POLICIES),
    body: { apiVersion: API_VERSION, kind: 'ClusterWorkloadPolicy', metadata: { name: 'base' }, spec },
  });
  await node.cluster.deployment('web');
  await node.podOf('web');
  await node.loaded('cluster-policy');
  return node;
}

/** Creates a service account that has `view` and one of the chart's roles in the namespace `shop`, and nothing else. */
export async function createTeamMember(node: SimulatedNode, name: string, role: string): Promise<User> {
  const user = await createUser(node.plane, name, {});
  for (const each of ['view', `runtime-enforcer-${role}`])
    await node.shell.command(
      `kubectl create rolebinding ${name}-${each} -n shop --clusterrole ${each} --serviceaccount shop:${name}`,
    );
  await eventually(`${name} has the roles`, async () => {
    const line = 'kubectl auth can-i list workloadpolicies && kubectl auth can-i patch workloadpolicies';
    return (await node.shell.command(line, { env: user })).code === 0 ? true : undefined;
  });
  return user;
}
