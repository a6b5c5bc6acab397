// The guide's section on Terraform. OpenTofu, its providers, the control plane, the controller and the plugin are real.
// Kubelets and the agent are simulated. Each test continues the previous one.

import { cp, mkdir, writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { typedCommands } from '../../harness/checks/document-blocks.ts';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { startFakeKubelets } from '../../harness/control-plane/fake-kubelets.ts';
import { withWebhooksAt } from '../../harness/controller/chart-objects.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';
import { startProcesses } from '../kubectl/release-components.ts';
import { installOpenTofu } from './opentofu.ts';
import { PLUGIN, readSection } from './shop-files.ts';

const NODE = 'node-1';
const SLOW = { timeout: 600_000 };
const WEB = {
  namespace: 'shop',
  workload: { kind: 'Deployment', name: 'web' },
  container: 'app',
  executables: { allowedShellCommands: ['echo Hello {}{}?'] },
};
const BILLING = { namespace: 'billing', executables: { allowedLibraries: ['/tmp/jna*.tmp'] } };
const OPEN_SHELL = `${PLUGIN} policy set only-images app shellCallers+=/app/server --workload deploy/web -n shop`;
const section = await readSection('guides/policies-in-git.md', 'Terraform and OpenTofu');
const [CREATE_NAMESPACE = '', INIT = '', APPLY = '', DIFF = ''] = section.flatMap(typedCommands);

const cleanUp = new AsyncDisposableStack();
let plane: ControlPlane;
let shell: PluginRunner;
let env: Record<string, string>;
let cwd: string;

beforeAll(async () => {
  plane = await startControlPlane();
  cleanUp.defer(() => plane.stop());
  shell = await createPluginRunner(plane, 'default');
  cleanUp.defer(() => shell.stop());
  const kubelets = await startFakeKubelets(plane.admin.client, [NODE]);
  kubelets.podAddress = '127.0.0.1';
  cleanUp.defer(() => kubelets.stop());
  await plane.startControllers();

  const clone = join(shell.directory, 'clone');
  for (const part of ['charts', 'docs/examples'])
    await cp(join(REPOSITORY, part), join(clone, part), { recursive: true });
  await mkdir(join(clone, 'images/dist'), { recursive: true });
  await writeFile(join(clone, 'images/dist/values.yaml'), '{}');
  cwd = join(clone, 'docs/examples/terraform');
  const { PATH, KUBECONFIG = '' } = await shell.environment();
  const path = [PATH, await installOpenTofu(shell.directory)].join(delimiter);
  env = { PATH: path, CLONE: clone, KUBE_CONFIG_PATH: KUBECONFIG, TF_CLI_ARGS: '-no-color' };
});
afterAll(() => cleanUp.disposeAsync());

/** Confirms each plan. Returns both streams. */
async function run(command: string, expectedCode = 0): Promise<string> {
  const { code, stdout } = await shell.command(`${command} 2>&1`, { cwd, env, input: 'yes\n' });
  expect(code, `${command}: ${stdout}`).toBe(expectedCode);
  return stdout;
}

async function writePolicy(...exceptions: readonly object[]): Promise<void> {
  const executables = { imageFiles: 'All', drift: 'Deny', shells: 'Deny' };
  const spec = { mode: 'protect', namespaceSelector: {}, executables, exceptions };
  const policy = {
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name: 'only-images' },
    spec,
  };
  await mkdir(join(cwd, 'policies'), { recursive: true });
  await writeFile(join(cwd, 'policies/only-images.yaml'), JSON.stringify(policy));
}

async function findOpenShells(): Promise<string> {
  return await run(
    "kubectl get clusterworkloadpolicy only-images -o 'jsonpath={.spec.exceptions[?(@.executables.shellCallers)].namespace}'",
  );
}

/** The cluster has no network for Services, so the webhooks get the controller's address. */
async function startProduct(): Promise<void> {
  const processes = await startProcesses(plane, NODE);
  cleanUp.defer(() => processes.stop());
  const { client } = plane.admin;
  for (const type of ['mutating', 'validating']) {
    const path = `/apis/admissionregistration.k8s.io/v1/${type}webhookconfigurations/runtime-enforcer-${type}-webhook-configuration`;
    const stored = (await client.request({ path })) as KubeObject;
    const body = withWebhooksAt(
      stored,
      processes.controller.webhookPort,
      plane.credentials.authority.certificate,
    );
    await client.request({ method: 'PUT', path, body });
  }
}

it('plans the chart and its policy together, and installs both', SLOW, async () => {
  await writePolicy(WEB);
  for (const command of ['kubectl create namespace shop', CREATE_NAMESPACE, INIT]) await run(command);
  expect(await run(APPLY.replace('apply', 'plan'))).toContain('2 to add');
  await run(`${APPLY} -target helm_release.runtime_enforcer`);
  await startProduct();
  expect(await run(APPLY)).toContain('1 added, 0 changed');
  expect(await run(DIFF)).toBe('No differences found.\n');
});

it("shows a command's change in policy diff, and ends it when the file changes that list", SLOW, async () => {
  expect(await run(OPEN_SHELL)).toContain('this change stays until the chart changes that field');
  expect(await run(APPLY)).toContain('No changes');
  expect(await run(DIFF, 3)).toContain('shellCallers');
  await writePolicy(BILLING, WEB);
  await run(APPLY);
  expect(await findOpenShells()).toBe('');
  expect(await run(DIFF)).toBe('No differences found.\n');
});

it('deletes the policy with its release', SLOW, async () => {
  await run(`${APPLY} -destroy -target helm_release.policies`);
  await run('kubectl wait --for=delete clusterworkloadpolicy/only-images');
});

it('warns under kubernetes_manifest, where a change stays and moves to another exception', SLOW, async () => {
  cwd = join(shell.directory, 'manifest');
  await writePolicy(WEB);
  await writeFile(
    join(cwd, 'main.tf'),
    'resource "kubernetes_manifest" "policy" { manifest = yamldecode(file("policies/only-images.yaml")) }',
  );
  await run(`${INIT} && tofu apply`);
  await run('kubectl wait --for=create workloadpolicy/cluster-policy -n shop');
  expect(await run(OPEN_SHELL)).toMatch(
    /Terraform manages .* so the change can stay; "policy diff" shows it/,
  );
  expect(await run('tofu apply')).toContain('No changes');
  expect(await run(DIFF, 3)).toContain('shellCallers');
  await writePolicy(BILLING, WEB);
  expect(await run('tofu apply', 1)).toContain('inconsistent result');
  expect(await findOpenShells()).toBe('billing');
});
