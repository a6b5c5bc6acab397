// Follows the guide's section on a canary, under a cluster policy that denies shells. The canary is a copy of the
// Deployment under another name, so it inherits nothing that depends on the name `web`.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { REPOSITORY } from '../../tools/host/repository.ts';
import { documentBlocks, typedCommands } from '../harness/checks/document-blocks.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import type { MemoryWorkload } from '../harness/memory-cluster/memory-workload.ts';
import { type DeploymentObject, SERVER } from '../harness/memory-cluster/workload-objects.ts';

const PLUGIN = 'kubectl runtime-enforcer ';
const SHELL = '/usr/bin/dash';
const NEW_PROGRAM = '/usr/bin/uname';

function readCommands(page: string, heading: string): string[] {
  const sections = readFileSync(join(REPOSITORY, page), 'utf8').split(/^## /m);
  const section = sections.find((text) => text.startsWith(heading)) ?? '';
  return documentBlocks(section).flatMap(typedCommands);
}

const GREETING_EXCEPTION = `${PLUGIN}policy set only-images app 'allowedShellCommands+=echo Hello {}{}?' --workload deploy/web -n shop --wait`;
const STEPS = readCommands('docs/guides/update-an-image.md', 'A canary');
const COPY_STEP = STEPS.findIndex((command) => command.includes(' patch deployment web '));

async function runPluginSteps(cluster: MemoryCluster, commands: readonly string[]): Promise<void> {
  for (const command of commands.filter((each) => each.startsWith(PLUGIN)))
    await cluster.run(command.slice(PLUGIN.length));
}

/** Creates the copy with the name, labels and containers of the guide's patch, beside the labels of the original. */
async function deployCopy(cluster: MemoryCluster, policy: string | undefined): Promise<MemoryWorkload> {
  const patch = /-p '(.*)'/.exec(STEPS[COPY_STEP] ?? '')?.[1] ?? expect.fail('the guide has no patch');
  const { metadata, spec } = JSON.parse(patch) as DeploymentObject;
  const { containers } = spec.template.spec;
  const labels = spec.template.metadata.labels ?? {};
  return await cluster.deploy(metadata.name, { ...(policy !== undefined && { policy }), labels, containers });
}

const greet = (workload: MemoryWorkload, name: string): string =>
  workload.exec(SHELL, { command: ['sh', '-c', `echo Hello ${name}`] });

it.each([
  ['a label in its template', 'deploy-web'],
  ['automatic binding', undefined],
])('runs what web runs, and reports what the new image adds, if web is bound by %s', async (_, label) => {
  const cluster = await startCluster();
  await cluster.apply({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'deploy-web' },
    spec: {
      mode: 'protect',
      binding: { autoBind: label === undefined },
      rulesByContainer: { app: { executables: { allowed: [SERVER, SHELL] } } },
    },
  });
  await cluster.untilQuiet();
  // This cluster has no automatic binding, so the original's pod gets the label from its template in both cases.
  const web = await cluster.deploy('web', { policy: 'deploy-web' });
  await cluster.run('protect cluster --restrict --mode protect --yes');
  await runPluginSteps(cluster, [GREETING_EXCEPTION]);
  expect(greet(web, 'world')).toBe('allowed');
  expect(await cluster.run('policy exceptions -n shop')).toMatch(/only-images.*web/);

  await runPluginSteps(cluster, STEPS.slice(0, COPY_STEP));
  await cluster.run(
    "policy set only-images app 'allowedShellCommands+=echo Hello {}{}?' --workload deploy/web-canary --for 1h --wait",
  );
  const canary = await deployCopy(cluster, label);
  expect(greet(canary, 'world')).toBe('allowed');
  expect(canary.exec(NEW_PROGRAM)).toBe('reported');
  expect(canary.pod.decide(SHELL, { command: ['sh', '-c', 'echo Hello world;id'] })).toMatchObject({
    verdict: 'denied',
  });
  expect(web.pod.decide(NEW_PROGRAM)).toMatchObject({ verdict: 'denied' });
  await cluster.untilQuiet();

  await runPluginSteps(cluster, STEPS.slice(COPY_STEP));
  await cluster.untilQuiet();
  expect(web.exec(NEW_PROGRAM)).toBe('allowed');
});
