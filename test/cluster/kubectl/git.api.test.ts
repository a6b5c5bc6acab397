import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { createClusterContents } from '../../harness/plugin/cluster-contents.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';

let plane: ControlPlane;
let shell: PluginRunner;
beforeAll(async () => {
  plane = await startControlPlane();
  await installCustomResources(plane.admin.client);
  shell = await createPluginRunner(plane, 'shop');
});
afterAll(async () => {
  await shell.stop();
  await plane.stop();
});

async function succeed(command: string): Promise<string> {
  const { code, stdout, stderr } = await shell.command(command, { cwd: shell.directory });
  expect(code, `${command}: ${stdout}${stderr}`).toBe(0);
  return stdout;
}

it('has an export that apply and diff agree with, also after a status has changed', async () => {
  const shop = await createClusterContents(plane.admin.client, 'shop');
  await shop.policy('web', { app: ['/z', '/a b', '/#1'], empty: [] });
  await shop.policy(
    'cluster-policy',
    {},
    { metadata: { labels: { [CLUSTER_POLICY_LABEL]: 'only-images' } } },
  );
  await succeed('kubectl runtime-enforcer protect namespace shop --no-wait');
  await succeed('kubectl runtime-enforcer protect cluster -l stage=live --no-wait');
  await succeed('kubectl runtime-enforcer export -A -d policies');
  const files = await readdir(join(shell.directory, 'policies'));
  expect(files).toEqual(['_cluster.only-images.yaml', 'shop.only-images.yaml', 'shop.web.yaml']);

  await succeed(`kubectl patch wp web --subresource status --type merge -p '{"status":{"phase":"Ready"}}'`);
  await succeed('kubectl apply --server-side -f policies && kubectl apply -f policies');
  const generations = "-o 'jsonpath={.items[*].metadata.generation}'";
  expect(await succeed(`kubectl get workloadpolicies,clusterworkloadpolicies ${generations}`)).toBe(
    '1 1 1 1',
  );
  expect(await succeed('kubectl runtime-enforcer policy diff -f policies')).toBe('No differences found.\n');
  const texts = await Promise.all(
    files.map(async (file) => await readFile(join(shell.directory, 'policies', file), 'utf8')),
  );
  expect(await succeed('kubectl runtime-enforcer export -A')).toBe(texts.join('---\n'));

  await succeed('kubectl runtime-enforcer protect cluster --mode protect --no-wait && kubectl delete wp web');
  await shop.policy('extra', {});
  const { code, stdout } = await shell.plugin(`policy diff -f ${join(shell.directory, 'policies')}`);
  expect(stdout).toMatch(
    /ClusterWorkloadPolicy only-images: differs\n.*\n- +mode: protect\n\+ +mode: monitor\n/,
  );
  expect(stdout).toContain('shop/extra: only in the cluster\nWorkloadPolicy shop/web: only in the files\n');
  expect(code).toBe(3);
});
