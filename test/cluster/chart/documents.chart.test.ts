import { readFileSync } from 'node:fs';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { readCommand } from '@runtime-enforcer/agent/commands/command';
import { createCheckPod } from '@runtime-enforcer/kubectl-plugin/doctor/node-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { type PluginRunner, createPluginRunner } from '../../harness/plugin/plugin-runner.ts';
import { type DocumentBlock, documentBlocks, typedCommands } from '../../harness/checks/document-blocks.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { installForeignResources } from '../../harness/chart/foreign-resources.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';
import { type PodSpec, workloadOf } from '../../harness/chart/rendered-pods.ts';

const NEW_TOKEN = commandsOf('operate/install-options.md', only("Replace Prometheus's token"));
const INSTALL = commandsOf('operate/install-options.md').filter((command) => !NEW_TOKEN.includes(command));
const [WITH_CERT_MANAGER = 'false'] = commandsOf('operate/install-options.md', only('cert-manager'));
const WITH_GENERATED_CERTIFICATES = `${WITH_CERT_MANAGER} --set certificates.mode=generated`;
const UPGRADE = commandsOf('operate/upgrade.md', (page) => page.slice(0, page.indexOf('\n## ')));
/** reference-examples.test.ts runs the section's command of the plugin. */
const ROLLBACK = commandsOf('operate/upgrade.md', only('Rolling back')).filter((command) =>
  command.startsWith('helm '),
);
const BREAK_GLASS = commandsOf('operate/break-glass.md', from('While the controller is down'));
/** The guide's pod needs a service account, which no controller creates here. The suite walk-through runs it. */
const REQUIRE = commandsOf('guides/require-policies.md').filter((command) => !command.includes(' run '));
const BESIDE = [...REQUIRE, ...commandsOf('development/debugger.md')];
const UNINSTALL = commandsOf('operate/upgrade.md', from('Uninstall'));

type Excerpt = (page: string) => string;

/** The part of a page from a heading on. */
function from(heading: string): Excerpt {
  return (page) => page.slice(page.indexOf(`\n## ${heading}\n`));
}

/** The part of a page from a heading to the next heading of any level. */
function only(heading: string): Excerpt {
  return (page) => page.split(/^#{2,} /m).find((section) => section.startsWith(`${heading}\n`)) ?? '';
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
    await mkdir(join(reader.directory, 'images/dist'), { recursive: true });
    await installForeignResources(plane.admin.client);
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

  /** Writes the file with the names of the images, as `npm run images` does after a push. */
  async function writeImageValues(tag: string): Promise<void> {
    await writeFile(join(reader.directory, 'images/dist/values.yaml'), `agent: { image: { tag: ${tag} } }`);
  }

  async function readAgentImage(): Promise<string> {
    return await run(
      "kubectl -n runtime-enforcer get daemonset runtime-enforcer-agent -o jsonpath='{..image}'",
    );
  }

  /** Installs the chart with more values, in a cluster that may have had the chart before. */
  async function install(values: string): Promise<void> {
    await writeImageValues('old');
    await run(`${WITH_GENERATED_CERTIFICATES} --set ${values}`);
  }

  it('work in the documented order', { timeout: 300_000 }, async () => {
    const done = new Set<string>();
    const each = async (commands: readonly string[]): Promise<void> => {
      for (const command of commands) {
        await run(command);
        done.add(command);
      }
    };
    await run(`kubectl apply -f ${join(REPOSITORY, 'docs/examples/namespace.yaml')}`);
    await each(INSTALL.filter((command) => command !== WITH_CERT_MANAGER));

    await run('kubectl create namespace shop');
    const isCrdDeletion = (command: string): boolean => command.startsWith('kubectl delete crd ');
    const [upgrade = ''] = UPGRADE;
    for (const installation of [WITH_GENERATED_CERTIFICATES, WITH_CERT_MANAGER]) {
      await writeImageValues('old');
      await each([installation]);
      await writeImageValues('new');
      await each(UPGRADE);
      expect(await readAgentImage()).toMatch(/:new$/);
      await each(ROLLBACK);
      expect(await readAgentImage()).toMatch(/:old$/);
      await each(BREAK_GLASS);
      const webhooks = 'kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations -o name';
      expect(await run(webhooks)).toBe('');
      // An upgrade restores the deleted webhooks.
      const notes = await run(upgrade);
      expect(notes).toContain('Policies stay in force');
      expect(notes).not.toMatch(
        /is installed|generating certificates|no policy yet|Pod Security|tolerations|agents learn/,
      );
      expect((await run(webhooks)).trim().split('\n')).toHaveLength(2);
      await each([...BESIDE, ...UNINSTALL.filter((command) => !isCrdDeletion(command))]);
      expect(await run(webhooks)).toBe('');
    }
    expect(await run('kubectl get crd -o name')).toContain('runtimeenforcer.kubewarden.io');
    await each(UNINSTALL.filter(isCrdDeletion));
    expect(await run('kubectl get crd -o name')).not.toContain('runtimeenforcer.kubewarden.io');
    const all = [...INSTALL, ...UPGRADE, ...ROLLBACK, ...BREAK_GLASS, ...BESIDE, ...UNINSTALL];
    expect(all.filter((command) => !done.has(command))).toEqual([]);
  });

  it('find the pods that require the agent, before and after an uninstallation', async () => {
    const [switchOff = 'false', findPods = 'false'] = commandsOf(
      'operate/upgrade.md',
      only('Replace the pods that require the agent'),
    );
    const bound = '--labels runtimeenforcer.kubewarden.io/policy=deploy-web';
    const create = async (name: string, options = ''): Promise<string> =>
      await run(`kubectl -n store run ${name} --image app ${options}`);
    const previewBoundPod = async (): Promise<string> =>
      await create('preview', `${bound} --dry-run=server -o yaml`);

    await install('admission.requireNriPlugin=true');
    await plane.serviceAccount('store', 'default');
    await expect.poll(previewBoundPod).toContain('runtime-enforcer-agent');
    await create('web', bound);
    await create('two-plugins', `${bound} --annotations 'required-plugins.noderesource.dev/pod=- other\n'`);
    await create(
      'by-hand',
      `--annotations 'required-plugins.noderesource.dev/container.by-hand=["runtime-enforcer-agent"]'`,
    );
    await create('other-plugin', `--annotations 'required-plugins.noderesource.dev=["other"]'`);
    await create('unbound');
    await create('finished', bound);
    await run(
      `kubectl -n store patch pod finished --subresource status -p '{"status":{"phase":"Succeeded"}}'`,
    );

    await run(switchOff);
    await expect.poll(previewBoundPod).not.toContain('runtime-enforcer-agent');
    expect(await run(findPods)).toBe('store by-hand\nstore two-plugins\nstore web\n');
    await run('kubectl -n store delete pod web');
    await create('web', bound);
    expect(await run(findPods)).toBe('store by-hand\nstore two-plugins\n');

    await run('helm uninstall runtime-enforcer -n runtime-enforcer');
    expect(await run(findPods)).toBe('store by-hand\nstore two-plugins\n');
    await run('kubectl -n store delete pod by-hand two-plugins');
    expect(await run(findPods)).toBe('');
  });

  it('find the policy labels that are left before an installation, also where no pod runs', async () => {
    const [findLabels = 'false'] = commandsOf(
      'operate/install-options.md',
      only('Policy labels from an earlier installation'),
    );
    await plane.serviceAccount('left', 'default');
    const label = { 'runtimeenforcer.kubewarden.io/policy': 'gone' };
    const template = JSON.stringify({ template: { metadata: { labels: label } } });
    await run('kubectl -n left run tools --image app --labels runtimeenforcer.kubewarden.io/policy=gone');
    for (const name of ['idle', 'unbound'])
      await run(`kubectl -n left create deployment ${name} --image app --replicas 0`);
    await run(`kubectl -n left patch deployment idle -p '{"spec":${template}}'`);
    await run("kubectl -n left create cronjob report --image app --schedule '0 3 * * *'");
    await run(`kubectl -n left patch cronjob report -p '{"spec":{"jobTemplate":{"spec":${template}}}}'`);
    const rows = (await run(findLabels)).split('\n').map((line) => line.replaceAll(/ +/g, ' '));
    expect(rows.filter((row) => row.includes(' left '))).toEqual([
      'Pod left tools gone',
      'Deployment left idle gone',
      'CronJob left report gone',
    ]);
  });

  it("replace the Secret of Prometheus's token, and change the ServiceMonitor that names it", async () => {
    const read = async (object: string, path: string): Promise<string> =>
      await run(`kubectl -n runtime-enforcer get ${object} -o jsonpath='{${path}}'`);
    const monitor = 'servicemonitor/runtime-enforcer-controller';
    await install('monitoring.serviceMonitor.enabled=true');
    const secret = `secret/${await read(monitor, '..credentials.name')}`;
    const uid = await read(secret, '.metadata.uid');
    const labels = await read(monitor, '.metadata.labels');

    for (const command of NEW_TOKEN) await run(command);
    expect(await read(secret, '.metadata.uid')).not.toBe(uid);
    expect(await read(monitor, '.metadata.labels')).not.toBe(labels);
    await run('helm uninstall runtime-enforcer -n runtime-enforcer');
  });
});

it('the pod of doctor --nodes has the privileges and mounts of the agent, plus the runtime configuration', async () => {
  const pod = createCheckPod({ metadata: { name: 'node-1' } }, 'agent').spec as unknown as PodSpec;
  const [container] = pod.containers;
  expect(readCommand(container.args ?? [], {})).toMatchObject({ name: 'check' });
  const agent = workloadOf(await renderChart(), 'agent');
  expect(container.securityContext).toEqual(agent.container.securityContext);
  expect(pod['securityContext']).toEqual(agent.pod['securityContext']);
  expect(pod['hostPID']).toBe(agent.pod['hostPID']);
  const paths = new Set(agent.container.volumeMounts.map(({ mountPath }) => mountPath));
  expect(container.volumeMounts.filter(({ mountPath }) => !paths.has(mountPath))).toEqual([
    { name: 'runtime-configuration', mountPath: '/etc/containerd', readOnly: true },
  ]);
});
