import { delimiter } from 'node:path';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { expect, onTestFinished } from 'vitest';
import { startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { createClusterContents, DEPLOYMENTS, startPromotion } from '../../harness/plugin/cluster-contents.ts';
import { kubectlDirectory } from '../../harness/plugin/kubectl-binary.ts';
import { createPluginRunner } from '../../harness/plugin/plugin-runner.ts';

/** Promotes a proposal and binds a workload through kubectl, with the commands on `path` and none of the checkout. */
export async function expectWorkingPlugin(path: string): Promise<void> {
  const plane = await startControlPlane();
  onTestFinished(() => plane.stop());
  const { client } = plane.admin;
  await installCustomResources(client);
  const promotion = startPromotion(client);
  onTestFinished(() => promotion.stop());
  const shell = await createPluginRunner(plane, 'shop');
  onTestFinished(() => shell.stop());
  const cluster = await createClusterContents(client, 'shop');
  await cluster.deployment('web');
  await cluster.proposal('deploy-web', { app: ['/app/server'] });
  const env = { PATH: [await kubectlDirectory(), path].join(delimiter) };
  const run = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await shell.command(line, { env, cwd: shell.directory });
    expect(code, `${line}: ${stderr}`).toBe(0);
    return stdout + stderr;
  };

  await run('kubectl runtime-enforcer promote deploy-web');
  await run('kubectl runtime-enforcer bind deployment/web deploy-web --yes');
  expect(await cluster.get(WORKLOAD_POLICIES, 'deploy-web')).toHaveProperty(
    'spec.rulesByContainer.app.executables.allowed',
    ['/app/server'],
  );
  expect(await cluster.get(DEPLOYMENTS, 'web')).toHaveProperty('spec.template.metadata.labels', {
    app: 'web',
    [POLICY_LABEL]: 'deploy-web',
  });
  expect(await run('kubectl __complete runtime-enforcer policy show ""')).toContain('deploy-web');
  expect(await run('wpgen --help')).toMatch(/Usage:\s+wpgen/);
}
