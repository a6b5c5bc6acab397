// A user exports a proposal, removes a path from the file, and applies the file.
import { WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

const PROPOSAL = objectPath({ resource: WORKLOAD_POLICY_PROPOSALS, namespace: 'shop', name: 'deploy-web' });
const APT = '/usr/bin/apt';

async function startScene() {
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web');
  web.exec(APT, { isForked: true });
  await cluster.untilQuiet();
  const { stdout } = await cluster.tryRun('export deploy-web --proposals');
  expect(stdout).toContain(APT);
  async function applyFile(): Promise<void> {
    await cluster.apply(parse(stdout.replace(new RegExp(`.*- ${APT}\n`), '')) as KubeObject);
    await cluster.untilQuiet();
    expect(JSON.stringify(cluster.policy('deploy-web')?.['spec'])).not.toContain(APT);
  }
  return { cluster, web, applyFile };
}

it('deletes the proposal from which the file was made', async () => {
  const { cluster, applyFile } = await startScene();
  await applyFile();
  expect(cluster.api.get(PROPOSAL)).toBeUndefined();
  await cluster.run('promote --all --yes');
  expect(await cluster.run('workloads')).not.toContain('proposal review');
});

it('keeps a proposal that has learned a program since the export', async () => {
  const { cluster, web, applyFile } = await startScene();
  web.exec('/usr/bin/convert', { isForked: true });
  await cluster.untilQuiet();
  await applyFile();
  expect(JSON.stringify(cluster.api.get(PROPOSAL)?.['spec'])).toContain('/usr/bin/convert');
});

it('keeps the proposal of another cluster, although it has the same name and paths', async () => {
  const { cluster, applyFile } = await startScene();
  const stored = cluster.api.get(PROPOSAL);
  cluster.api.remove(PROPOSAL);
  cluster.api.put(PROPOSAL, { ...stored, metadata: { ...stored?.metadata, uid: 'of-another-cluster' } });
  await applyFile();
  expect(cluster.api.get(PROPOSAL)).toBeDefined();
});
