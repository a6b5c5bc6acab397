import { readFileSync } from 'node:fs';
import { symlink, writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { readCommand } from '@runtime-enforcer/agent/commands/command';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { createObject } from '../../harness/control-plane/create-object.ts';
import { type PluginRunner, createPluginRunner } from '../../harness/plugin/plugin-runner.ts';
import { type DocumentBlock, documentBlocks, typedCommands } from '../../harness/checks/document-blocks.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { printProgress } from '../../../tools/host/progress.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { installForeignResources } from '../../harness/chart/foreign-resources.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';
import { type PodSpec, workloadOf } from '../../harness/chart/rendered-pods.ts';

const NODES = ['node-1', 'node-2.example'];
const INSTALL = commandsOf('operate/install.md');
const UPGRADE = commandsOf('operate/upgrade.md', (page) => page.slice(0, page.indexOf('\n## ')));
const BREAK_GLASS = commandsOf('operate/break-glass.md');
const BESIDE = [
  ...commandsOf('guides/require-policies.md'),
  ...commandsOf('operate/troubleshooting.md', from('The debugger')),
];
const UNINSTALL = commandsOf('operate/upgrade.md', from('Uninstall'));
const CHECK = blocksOf('operate/install.md').find(({ text }) => text.startsWith('# check.yaml'))?.text ?? '';

type Excerpt = (page: string) => string;

/** The part of a page from a heading on. */
function from(heading: string): Excerpt {
  return (page) => page.slice(page.indexOf(`\n## ${heading}\n`));
}

function blocksOf(page: string, excerpt: Excerpt = (text) => text): readonly DocumentBlock[] {
  return documentBlocks(excerpt(readFileSync(join(REPOSITORY, 'docs', page), 'utf8')));
}

/** The commands of a page, except blocks marked as not run. */
function commandsOf(page: string, excerpt?: Excerpt): readonly string[] {
  return blocksOf(page, excerpt)
    .filter(({ notRun }) => notRun === undefined)
    .flatMap(typedCommands);
}

describe('documented commands', () => {
  let plane: ControlPlane;
  let reader: PluginRunner;
  beforeAll(async () => {
    plane = await startControlPlane();
    reader = await createPluginRunner(plane, 'default');
    await symlink(join(REPOSITORY, 'charts'), join(reader.directory, 'charts'));
    await writeFile(join(reader.directory, 'check.yaml'), CHECK);
    await installForeignResources(plane.admin.client, printProgress);
    for (const name of NODES)
      await createObject(plane.admin.client, { apiVersion: 'v1', kind: 'Node', metadata: { name } });
  });
  afterAll(async () => {
    await reader.stop();
    await plane.stop();
  });

  async function run(command: string): Promise<string> {
    const shell = await reader.environment();
    const env = { ...shell, PATH: [shell['PATH'], process.env['PATH']].join(delimiter) };
    return await runHostCommand(['/bin/sh', '-c', command], { env, cwd: reader.directory });
  }

  it('work in the documented order', { timeout: 300_000 }, async () => {
    const done = new Set<string>();
    const each = async (commands: readonly string[]): Promise<void> => {
      for (const command of commands) {
        await run(command);
        done.add(command);
      }
    };
    const isInstallation = (command: string): boolean => command.startsWith('helm install ');
    await each(INSTALL.filter((command) => !isInstallation(command)));
    const jobs = await run('kubectl -n runtime-enforcer get jobs -o name');
    expect(jobs.trim().split('\n')).toEqual(NODES.map((node) => `job.batch/check-${node}`));

    await run('kubectl create namespace shop');
    const isCrdDeletion = (command: string): boolean => command.startsWith('kubectl delete crd ');
    const [upgrade = ''] = UPGRADE;
    // Once per certificate mode.
    for (const installation of INSTALL.filter(isInstallation)) {
      await each([installation, ...UPGRADE, ...BREAK_GLASS]);
      const webhooks = 'kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations -o name';
      expect(await run(webhooks)).toBe('');
      // An upgrade restores the deleted webhooks.
      await each([upgrade]);
      expect((await run(webhooks)).trim().split('\n')).toHaveLength(2);
      await each([...BESIDE, ...UNINSTALL.filter((command) => !isCrdDeletion(command))]);
      expect(await run(webhooks)).toBe('');
    }
    expect(await run('kubectl get crd -o name')).toContain('runtimeenforcer.kubewarden.io');
    await each(UNINSTALL.filter(isCrdDeletion));
    expect(await run('kubectl get crd -o name')).not.toContain('runtimeenforcer.kubewarden.io');
    const all = [...INSTALL, ...UPGRADE, ...BREAK_GLASS, ...BESIDE, ...UNINSTALL];
    expect(all.filter((command) => !done.has(command))).toEqual([]);
  });
});

it('the check Job has the privileges and mounts of the agent, plus the runtime configuration', async () => {
  const { template } = (parse(CHECK) as { spec: { template: { spec: PodSpec } } }).spec;
  const [container] = template.spec.containers;
  expect(readCommand(container.args ?? [], {})).toMatchObject({ name: 'check' });
  const agent = workloadOf(await renderChart(), 'agent');
  expect(container.securityContext).toEqual(agent.container.securityContext);
  expect(template.spec['securityContext']).toEqual(agent.pod['securityContext']);
  expect(template.spec['hostPID']).toBe(agent.pod['hostPID']);
  const paths = new Set(agent.container.volumeMounts.map(({ mountPath }) => mountPath));
  expect(container.volumeMounts.filter(({ mountPath }) => !paths.has(mountPath))).toEqual([
    { name: 'runtime-configuration', mountPath: '/etc/containerd', readOnly: true },
  ]);
});
