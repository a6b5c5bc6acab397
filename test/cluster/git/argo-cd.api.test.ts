// The page on Argo CD, from the installation to the deletion of its Application. Each test continues the previous one.
// Argo CD, git, the control plane, the controller and the plugin are real. Kubelets and the agent are simulated.

import { cp, mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  API_VERSION,
  PAUSE_REQUEST_ANNOTATION,
  POLICY_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import { formatPauseRequest, type PauseRequest } from '@runtime-enforcer/api/resources/pause-request';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { parse } from 'yaml';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { CHART } from '../../../tools/host/repository.ts';
import { typedCommands } from '../../harness/checks/document-blocks.ts';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { startFakeKubelets } from '../../harness/control-plane/fake-kubelets.ts';
import { withWebhooksAt } from '../../harness/controller/chart-objects.ts';
import { type ClusterContents, createClusterContents } from '../../harness/plugin/cluster-contents.ts';
import { createDoctorRunner } from '../../harness/plugin/doctor-findings.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';
import { readTemplateLines, ShopChart } from '../../harness/plugin/update-guide.ts';
import { type ReleaseProcesses, startProcesses } from '../kubectl/release-components.ts';
import { type ArgoCd, argoCdBinary, DESTINATION, startArgoCd } from './argo-cd.ts';
import {
  exportAsTheGuideSays,
  learn,
  PLUGIN,
  readDrift,
  readPolicy,
  readSection,
  succeed,
  toDeployment,
  watchAllowList,
  withoutDrift,
  withoutPath,
} from './shop-files.ts';

const PAGE = 'guides/policies-in-git.md';
const NODE = 'node-1';
const PRODUCT = 'runtime-enforcer';
const ONLY_IMAGES = { executables: { imageFiles: 'All', drift: 'Deny' } };

interface Application {
  readonly metadata: { readonly annotations?: Readonly<Record<string, string>> };
  readonly status?: {
    readonly sync?: { readonly status: string; readonly revision?: string };
    readonly health?: { readonly status: string };
    readonly operationState?: { readonly phase: string; readonly message?: string };
    readonly conditions?: unknown;
  };
}

const cleanUp = new AsyncDisposableStack();
let plane: ControlPlane;
let shell: PluginRunner;
let argo: ArgoCd;
let processes: ReleaseProcesses;
let shop: ClusterContents;
let repository: string;
/** The file of the policy of the Deployment `web`. */
let policy: string;

const run = (command: string): Promise<string> => succeed(shell, command);
const git = (...args: string[]): Promise<string> =>
  runHostCommand([
    'git',
    '-C',
    repository,
    '-c',
    'user.name=test',
    '-c',
    'user.email=test@example.org',
    '-c',
    'commit.gpgSign=false',
    ...args,
  ]);

beforeAll(async () => {
  plane = await startControlPlane();
  cleanUp.defer(() => plane.stop());
  shell = await createPluginRunner(plane, 'shop');
  cleanUp.defer(() => shell.stop());
  const kubelets = await startFakeKubelets(plane.admin.client, [NODE]);
  kubelets.podAddress = '127.0.0.1';
  cleanUp.defer(() => kubelets.stop());
  await plane.startControllers();
  argo = await startArgoCd(plane, shell);
  cleanUp.defer(() => argo.stop());
  await writeFile(
    join(shell.directory, 'health.yaml'),
    await readYaml('Show the health of policies in Argo CD'),
  );
  await run('kubectl -n argocd patch configmap argocd-cm --patch-file health.yaml');
  repository = join(shell.directory, 'repository');
  await mkdir(join(repository, 'shop'), { recursive: true });
  await cp(CHART, join(repository, 'charts', PRODUCT), { recursive: true });
  await git('init', '--quiet');
});
beforeEach(({ onTestFailed }) => onTestFailed(async () => console.error(await argo.logTail())));
afterAll(() => cleanUp.disposeAsync());

async function readYaml(title: string): Promise<string> {
  const blocks = await readSection(PAGE, title);
  return blocks.find(({ language }) => language === 'yaml')?.text ?? expect.fail(`${title} has no YAML`);
}

function pathOf(name: string): string {
  return `/apis/argoproj.io/v1alpha1/namespaces/argocd/applications/${name}`;
}

async function patchApplication(name: string, body: unknown): Promise<void> {
  await plane.admin.client.request({
    method: 'PATCH',
    path: pathOf(name),
    patchType: 'application/merge-patch+json',
    body,
  });
}

/** Creates the Application of the page, with changes. */
async function createApplication(name: string, source: object, more: object = {}): Promise<void> {
  const given = parse(await readYaml('Install Runtime Enforcer with Argo CD')) as {
    metadata: object;
    spec: { source: object };
  };
  const spec = {
    ...given.spec,
    source: { ...given.spec.source, repoURL: `file://${repository}`, ...source },
    destination: { name: DESTINATION, namespace: name },
    ...more,
  };
  const body = { ...given, metadata: { ...given.metadata, name }, spec };
  await plane.admin.client.request({ method: 'POST', path: pathOf('').slice(0, -1), body });
}

/** Writes the files of the shop, or removes those without a text. */
async function commit(files: Readonly<Record<string, string | undefined>>): Promise<void> {
  for (const [name, text] of Object.entries(files)) {
    const file = join(repository, 'shop', `${name}.yaml`);
    await (text === undefined ? rm(file) : writeFile(file, text));
  }
  await git('add', '--all');
  await git('commit', '--quiet', '--allow-empty', '--message', 'change');
}

/** Has Argo CD read the repository and the cluster, and waits until the Application has this state at the last commit. */
async function expectApplication(name: string, state: Readonly<Record<string, unknown>> = {}): Promise<void> {
  const revision = (await git('rev-parse', 'HEAD')).trim();
  const refresh = 'argocd.argoproj.io/refresh';
  await patchApplication(name, { metadata: { annotations: { [refresh]: 'normal' } } });
  const read = async () => {
    argo.assertRunning();
    const { metadata, status = {} } = (await plane.admin.client.request({
      path: pathOf(name),
    })) as Application;
    return {
      refresh: metadata.annotations?.[refresh],
      revision: status.sync?.revision,
      sync: status.sync?.status,
      health: status.health?.status,
      phase: status.operationState?.phase,
      message: status.operationState?.message,
      conditions: status.conditions,
    };
  };
  const usual = { refresh: undefined, revision, sync: 'Synced', health: 'Healthy', phase: 'Succeeded' };
  const anyText = { message: expect.any(String) as unknown, conditions: undefined };
  await expect.poll(read, { interval: 300 }).toEqual({ ...usual, ...anyText, ...state });
}

/** Argo CD and the plugin agree that the cluster has the policies of git, and no others. */
async function expectClusterEqualsGit(health = 'Healthy'): Promise<void> {
  await expectApplication('shop', { health });
  expect(await shell.plugin(['policy', 'diff', '-A', '-f', join(repository, 'shop')])).toEqual({
    code: 0,
    stdout: 'No differences found.\n',
    stderr: '',
  });
}

async function findingsOf(...checks: string[]) {
  return (await createDoctorRunner(shell).diagnose()).filter(({ check }) => checks.includes(check));
}

/** The policy label and the image of each pod of a Deployment. */
async function readPods(name: string): Promise<string> {
  const fields = `{.items[*].metadata.labels.${POLICY_LABEL.replaceAll('.', String.raw`\.`)}} {.items[*].spec.containers[0].image}`;
  return await run(`kubectl get pods -l app=${name} -o 'jsonpath=${fields}'`);
}

/** Changes the installed webhooks. */
async function updateWebhooks(change: (configuration: KubeObject) => KubeObject): Promise<void> {
  const { client } = plane.admin;
  for (const type of ['mutating', 'validating']) {
    const path = `/apis/admissionregistration.k8s.io/v1/${type}webhookconfigurations/${PRODUCT}-${type}-webhook-configuration`;
    await client.request({
      method: 'PUT',
      path,
      body: change((await client.request({ path })) as KubeObject),
    });
  }
}

/** As the controller's pod would write it. */
function withCaBundle(configuration: KubeObject): KubeObject {
  const caBundle = Buffer.from(plane.credentials.authority.certificate).toString('base64');
  const given = configuration['webhooks'] as readonly { readonly clientConfig: object }[];
  const webhooks = given.map((each) => ({ ...each, clientConfig: { ...each.clientConfig, caBundle } }));
  return { ...configuration, webhooks };
}

/** The cluster has no network for Services. So the webhooks get the controller's address, and Argo CD must leave that alone. */
async function startProduct(): Promise<void> {
  processes = await startProcesses(plane, NODE);
  cleanUp.defer(() => processes.stop());
  const ignoreDifferences = ['Mutating', 'Validating'].map((type) => ({
    group: 'admissionregistration.k8s.io',
    kind: `${type}WebhookConfiguration`,
    jqPathExpressions: ['.webhooks[].clientConfig'],
  }));
  const syncPolicy = { syncOptions: ['ApplyOutOfSyncOnly=true'] };
  await patchApplication(PRODUCT, { spec: { ignoreDifferences, syncPolicy } });
  await expectApplication(PRODUCT);
  const { certificate } = plane.credentials.authority;
  await updateWebhooks((each) => withWebhooksAt(each, processes.controller.webhookPort, certificate));
}

it('has a health check for both kinds of policy', async () => {
  const { data } = parse(await readYaml('Show the health of policies in Argo CD')) as { data: object };
  const settings = join(shell.directory, 'argocd-cm.json');
  await writeFile(
    settings,
    JSON.stringify({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'argocd-cm' }, data }),
  );
  const cases = [
    ['WorkloadPolicy', undefined, 'Progressing'],
    ['WorkloadPolicy', { observedGeneration: 1, phase: 'Ready' }, 'Progressing'],
    ['WorkloadPolicy', { observedGeneration: 2, phase: 'Transitioning' }, 'Progressing'],
    ['ClusterWorkloadPolicy', { observedGeneration: 2 }, 'Progressing'],
    ['ClusterWorkloadPolicy', { observedGeneration: 2, phase: 'Failed' }, 'Degraded'],
  ] as const;
  const file = join(shell.directory, 'judged.json');
  const command = `${await argoCdBinary()} admin settings resource-overrides health ${file}`;
  for (const [kind, status, health] of cases) {
    await writeFile(
      file,
      JSON.stringify({ apiVersion: API_VERSION, kind, metadata: { name: 'web', generation: 2 }, status }),
    );
    expect(await run(`${command} --argocd-cm-path ${settings}`)).toContain(`STATUS: ${health}\n`);
  }
});

it('installs the chart with one sync, and sees no drift in what is written at run time', async () => {
  await commit({ web: toDeployment('web'), cart: toDeployment('cart') });
  await createApplication(PRODUCT, {});
  await expectApplication(PRODUCT);
  await updateWebhooks(withCaBundle);
  await expectApplication(PRODUCT);
  await startProduct();
  expect(await run('kubectl get mutatingadmissionpolicies -o name')).toContain(`/${PRODUCT}-auto-bind\n`);
  // Without retries, a failed sync ends at once.
  const syncPolicy = {
    automated: { prune: true, selfHeal: true },
    syncOptions: ['ServerSideApply=true'],
    retry: { limit: 0 },
  };
  shop = await createClusterContents(plane.admin.client, 'shop');
  await createApplication('shop', { path: 'shop', helm: undefined }, { syncPolicy });
  await expectApplication('shop');
});

it('takes a learned policy into git, without a path that the review has removed', async () => {
  await learn(shop, 'web');
  policy = withoutPath(await exportAsTheGuideSays(shell, 'web'), '/usr/bin/wget');
  await commit({ policy, web: toDeployment('web', 'deploy-web') });
  await expectClusterEqualsGit();
  expect(await readPolicy(shell, 'deploy-web')).toBe('monitor /app/server /usr/bin/curl');
  await expect.poll(() => readPods('web')).toBe('deploy-web app:1');
  // The file names the proposal from which it was made, so the controller knows that the path was removed on purpose.
  await expect.poll(() => run('kubectl get workloadpolicyproposals -o name')).toBe('');
});

it('removes a path, and switches the mode', async () => {
  policy = withoutPath(policy, '/usr/bin/curl').replace('mode: monitor', 'mode: protect');
  await commit({ policy });
  await expectClusterEqualsGit();
  expect(await readPolicy(shell, 'deploy-web')).toBe('protect /app/server');
});

it('is degraded while a node cannot load the policy', async () => {
  processes.failing.add('shop/deploy-web');
  await commit({ policy: policy.replace('/app/server', '/app/next') });
  await expectClusterEqualsGit('Degraded');
  processes.failing.clear();
  await commit({ policy });
  await expectClusterEqualsGit();
});

it('removes what leaves the file of a promoted policy, and what the file never had after the repair of doctor', async () => {
  await learn(shop, 'cart');
  await run(`${PLUGIN} promote deploy-cart --deny-drift`);
  const first = withoutDrift(withoutPath(await run(`${PLUGIN} export deploy-cart`), '/usr/bin/wget'));
  const second = withoutPath(first, '/usr/bin/curl');
  const lists = await watchAllowList(plane.admin.client, 'deploy-cart', async () => {
    for (const file of [first, second]) {
      await commit({ 'cart-policy': file });
      // Argo CD shows `Synced`, because it ignores a path or a setting that only another field manager owns.
      await expectApplication('shop');
    }
    expect(await readPolicy(shell, 'deploy-cart')).toBe('monitor /app/server /usr/bin/wget');
    expect(await readDrift(shell, 'deploy-cart')).toBe('Deny');
    const [finding] = await findingsOf('second-owners');
    expect(finding?.message).toMatch(/the applied file lacks them: "\/usr\/bin\/wget" in \S*, \S*drift/);
    const diff = await shell.plugin('policy diff deploy-cart -f -', { input: second });
    expect(diff).toMatchObject({
      code: 3,
      stderr: expect.stringContaining(finding?.message ?? '') as unknown,
    });
    await run(finding?.repair ?? 'false');
    await commit({});
    await expectClusterEqualsGit();
    expect(await readDrift(shell, 'deploy-cart')).toBe('');
  });
  expect(lists).toEqual([
    '/app/server /usr/bin/curl /usr/bin/wget',
    '/app/server /usr/bin/wget',
    '/app/server',
  ]);
});

it('binds the first pods by autoBind, with a sync wave', async () => {
  await commit({
    api: toDeployment('api'),
    'api-policy': JSON.stringify({
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name: 'deploy-api', annotations: { 'argocd.argoproj.io/sync-wave': '-1' } },
      spec: { mode: 'protect', binding: { autoBind: true }, defaultRules: ONLY_IMAGES },
    }),
  });
  await expectClusterEqualsGit();
  await expect.poll(() => readPods('api')).toBe('deploy-api app:1');
});

it('prunes a policy for all pods and a cluster policy, without any option', async () => {
  const toFile = (kind: string, spec: object) =>
    JSON.stringify({
      apiVersion: API_VERSION,
      kind,
      metadata: { name: 'images' },
      spec: { mode: 'protect', ...spec },
    });
  await commit({
    all: toFile('WorkloadPolicy', { binding: { allPods: true }, defaultRules: ONLY_IMAGES }),
    cluster: toFile('ClusterWorkloadPolicy', ONLY_IMAGES),
  });
  await expectClusterEqualsGit();
  await commit({ all: undefined, cluster: undefined });
  await expectClusterEqualsGit();
});

it('renames a policy with the sync option that the refusal names', async () => {
  policy = policy.replace('name: deploy-web', 'name: web-v2');
  await commit({ policy, web: toDeployment('web', 'web-v2', { image: 'app:2' }) });
  await expectApplication('shop', {
    sync: 'OutOfSync',
    health: expect.any(String),
    phase: 'Failed',
    message: expect.stringMatching(/still use it: web-.*PruneLast=true/),
    conditions: expect.toSatisfy(() => true),
  });
  const { spec } = parse(await readYaml('Rename or remove a policy with Argo CD')) as {
    spec: { syncPolicy: { syncOptions: string[] } };
  };
  const syncOptions = ['ServerSideApply=true', ...spec.syncPolicy.syncOptions];
  // The default, which the page's Application has.
  await patchApplication('shop', { spec: { syncPolicy: { syncOptions, retry: null } } });
  await commit({});
  await expectClusterEqualsGit();
  await expect.poll(() => readPods('web')).toBe('web-v2 app:2');
});

it('prunes a policy together with its label', async () => {
  await commit({ cart: toDeployment('cart', 'deploy-cart') });
  await expectClusterEqualsGit();
  await commit({ cart: toDeployment('cart'), 'cart-policy': undefined });
  await expectClusterEqualsGit();
  await expect.poll(() => readPods('cart')).toBe(' app:1');
});

it('keeps an opening through a sync, without drift', async () => {
  await run(`${PLUGIN} unprotect deploy/web --for 1h --reason incident --yes`);
  await commit({ policy: policy.replace('/app/server', '/app/next') });
  await expectClusterEqualsGit();
  expect(await run(`${PLUGIN} policy exceptions -o json`)).toContain('incident');
  await run(`${PLUGIN} unprotect deploy/web --for 0 --yes`);
});

it('keeps a pause that the person on call has requested through a sync, without drift', async () => {
  const user = await run("kubectl auth whoami -o 'jsonpath={.status.userInfo.username}'");
  const request = async (wanted: Pick<PauseRequest, 'until' | 'reason'>) => {
    const text = formatPauseRequest({ ...wanted, user, time: new Date().toISOString() });
    await run(`kubectl annotate wp web-v2 '${PAUSE_REQUEST_ANNOTATION}=${text}'`);
  };
  const listExceptions = () => run(`${PLUGIN} policy exceptions -o json`);
  await request({ until: new Date(Date.now() + 3_600_000).toISOString(), reason: 'night shift' });
  await expect.poll(listExceptions).toContain('night shift');
  await commit({ policy });
  await expectClusterEqualsGit();
  expect(await listExceptions()).toContain('night shift');
  await request({});
  await expect.poll(listExceptions).not.toContain('night shift');
});

it('breaks glass without automatic syncs, and the next one restores git', async () => {
  const [stopSyncs = 'false'] = (await readSection(PAGE, 'Stop enforcement under Argo CD')).flatMap(
    typedCommands,
  );
  await run(stopSyncs);
  await run(stopSyncs.replace('shop', PRODUCT));
  await run(`${PLUGIN} unprotect deploy/web --mode monitor --yes`);
  await run(`kubectl delete validatingadmissionpolicybinding ${PRODUCT}-managed-policy`);
  await expectApplication('shop', { sync: 'OutOfSync' });
  expect(await readPolicy(shell, 'web-v2')).toMatch(/^monitor /);
  const [finding] = await findingsOf('admission-policy');
  expect(finding?.message).toContain('Apply the chart again');
  expect(await run(finding?.repair ?? 'false')).toContain('argocd.argoproj.io/tracking-id');

  for (const name of ['shop', PRODUCT]) await run(stopSyncs.replace('shop', name).replace('false', 'true'));
  await expectClusterEqualsGit();
  await expectApplication(PRODUCT);
  expect(await findingsOf('admission-policy', 'second-owners', 'auto-bind', 'missing-policies')).toEqual([]);
});

it('deletes the Application of the workloads with its policies', async () => {
  await run('kubectl -n argocd delete application shop');
  expect(await run('kubectl get deployments,pods,workloadpolicies -o name')).toBe('');
});

it('takes the example chart through its hook, an upgrade, a rollback and its removal', async () => {
  const chart = await ShopChart.copyTo(join(repository, 'charts'));
  const syncWithHook = async (): Promise<void> => {
    await patchApplication('orders', {
      metadata: { annotations: { 'argocd.argoproj.io/refresh': 'normal' } },
    });
    const list =
      'kubectl get pods -l job-name=orders-migration --field-selector status.phase=Running -o name';
    await expect.poll(() => run(list)).toMatch(/^pod/);
    await run(`kubectl patch $(${list}) --subresource=status -p '{"status":{"phase":"Succeeded"}}'`);
    await expectApplication('orders');
  };
  const readCommands = () =>
    run("kubectl get wp orders -o 'jsonpath={.spec.defaultRules.executables.allowedShellCommands[*]}'");
  // Each commit gets exactly one sync. Argo CD would sync a spare commit as soon as the plugin edits the policy, and so run
  // the hook once more.
  await commit({});
  await createApplication(
    'orders',
    { path: 'charts/shop', helm: undefined },
    { destination: { name: DESTINATION, namespace: 'shop' }, syncPolicy: { automated: { prune: true } } },
  );
  await syncWithHook();
  expect(await run('kubectl get wp -o jsonpath={.items[*].metadata.name}')).toBe(
    'orders orders-migration orders-report',
  );

  const printed = await run(`${PLUGIN} policy set orders '*' 'allowedShellCommands+=echo Packed {}{}' 2>&1`);
  await chart.addCommands('web', readTemplateLines(printed));
  await chart.changeCode('web', 'echo Ordered', 'echo Packed');
  await commit({});
  await syncWithHook();
  expect(await readCommands()).toBe('echo Packed {}{} echo Ordered {}{}');

  await git('revert', '--no-commit', 'HEAD');
  await commit({});
  await syncWithHook();
  expect(await readCommands()).toBe('echo Ordered {}{}');
  await run('kubectl -n argocd delete application orders');
  expect(await run('kubectl get deployments,cronjobs,workloadpolicies -o name')).toBe('');
});

it('uninstalls with the Application of the chart, and keeps the policies', async () => {
  await shop.policy('kept', { app: ['/app/server'] });
  const [, uninstall = 'false'] = (await readSection(PAGE, 'Stop enforcement under Argo CD')).flatMap(
    typedCommands,
  );
  await run(uninstall);
  const kinds = 'daemonsets,deployments,validatingwebhookconfigurations,validatingadmissionpolicies';
  expect(await run(`kubectl get ${kinds} -A -o name`)).toBe('');
  expect(await readPolicy(shell, 'kept')).toContain('/app/server');
});
