// The README on the usual managed cluster: Pod Security, GKE's rule for FlowSchemas, AKS's edit of webhooks, the selectors
// of kube-prometheus-stack, a release of Helm 4 that owns a policy, a gVisor pod and a lost node. The control plane, Helm,
// the controller, the plugin and Prometheus are real. Kubelets and the agent are simulated, so no command runs in a
// container.

import { mkdir, mkdtempDisposable, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { editWebhooksAsAks } from '../../harness/chart/aks-webhook-edit.ts';
import { enforceGkeRule } from '../../harness/chart/flow-schema-rule.ts';
import { installForeignResources } from '../../harness/chart/foreign-resources.ts';
import { documentBlocks, typedCommands } from '../../harness/checks/document-blocks.ts';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { createObject } from '../../harness/control-plane/create-object.ts';
import { type FakeKubelets, joinNode, startFakeKubelets } from '../../harness/control-plane/fake-kubelets.ts';
import { createClusterContents } from '../../harness/plugin/cluster-contents.ts';
import { createDoctorRunner } from '../../harness/plugin/doctor-findings.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';
import { createStackPrometheus, listSelected } from '../../harness/telemetry/prometheus-stack.ts';
import { startPrometheus } from '../../harness/telemetry/prometheus.ts';
import { playCommand } from '../../harness/whole-cluster/page-player.ts';
import { type PlayedCommand, parseSections } from '../../harness/whole-cluster/played-document.ts';
import { startFakeMetrics } from './fake-metrics.ts';
import { type ReleaseComponents, startComponents } from './release-components.ts';

const README = await readFile(join(REPOSITORY, 'README.md'), 'utf8');
const NEEDS_CONTAINER = /^kubectl (exec|-n shop exec|get --raw) /;
const PLUGIN = 'kubectl runtime-enforcer';
const NODE = 'steady';
const LOST_NODE = 'spot';
const CONTAINERS = [{ name: 'app', image: 'app' }];
/** As Talos configures its API server. */
const ADMISSION = {
  apiVersion: 'apiserver.config.k8s.io/v1',
  kind: 'AdmissionConfiguration',
  plugins: [
    {
      name: 'PodSecurity',
      configuration: {
        apiVersion: 'pod-security.admission.config.k8s.io/v1',
        kind: 'PodSecurityConfiguration',
        defaults: { enforce: 'baseline' },
        exemptions: { namespaces: ['kube-system'] },
      },
    },
  ],
};

const cleanUp = new AsyncDisposableStack();
const unplayed = new Map(parseSections(README).map(({ title, parts }) => [title, parts]));
let plane: ControlPlane;
let shell: PluginRunner;
let kubelets: FakeKubelets;
let components: ReleaseComponents;

beforeAll(async () => {
  const admission = join(
    cleanUp.use(await mkdtempDisposable(join(tmpdir(), 'usual-'))).path,
    'admission.json',
  );
  await writeFile(admission, JSON.stringify(ADMISSION));
  plane = await startControlPlane({ apiServerArguments: [`--admission-control-config-file=${admission}`] });
  cleanUp.defer(() => plane.stop());
  const { client } = plane.admin;
  await installForeignResources(client);
  cleanUp.use(await enforceGkeRule(client));
  shell = await createPluginRunner(plane, 'default');
  cleanUp.defer(() => shell.stop());
  await apply(createStackPrometheus());
  const metrics = await startFakeMetrics();
  cleanUp.defer(() => metrics.stop());
  await writeFile(
    join(shell.directory, 'images.json'),
    JSON.stringify({ agent: { metricsPort: metrics.port } }),
  );
  kubelets = await startFakeKubelets(client, [NODE]);
  kubelets.podAddress = metrics.address;
  cleanUp.defer(() => kubelets.stop());
  await plane.startControllers();
});
afterAll(() => cleanUp.disposeAsync());

/** Runs a command line that must succeed, and returns both streams. */
const run = (command: string): Promise<string> => playCommand({ user: shell }, { command, expected: [] });

async function apply(...items: readonly object[]): Promise<void> {
  await run(`echo '${JSON.stringify({ apiVersion: 'v1', kind: 'List', items })}' | kubectl apply -f -`);
}

function takeCommands(title: string): PlayedCommand[] {
  const parts = unplayed.get(title) ?? expect.fail(`the README has no section ${title}`);
  unplayed.delete(title);
  return parts
    .filter((part) => typeof part !== 'string')
    .filter(({ command }) => !NEEDS_CONTAINER.test(command));
}

async function play(commands: readonly PlayedCommand[]): Promise<string> {
  let printed = '';
  for (const command of commands) printed += await playCommand({ user: shell }, command);
  return printed;
}

/** Installs or upgrades the release of an application and its policy, and returns the stored spec of the policy. */
async function releaseApi(...allowed: string[]): Promise<unknown> {
  const chart = join(shell.directory, 'api');
  const labels = { app: 'api', [POLICY_LABEL]: 'api' };
  const metadata = { name: 'api' };
  const files = {
    'Chart.yaml': { apiVersion: 'v2', name: 'api', version: '0.1.0' },
    'templates/policy.yaml': {
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata,
      spec: { mode: 'protect', rulesByContainer: { app: { executables: { allowed } } } },
    },
    'templates/deployment.yaml': {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata,
      spec: {
        selector: { matchLabels: { app: 'api' } },
        template: { metadata: { labels }, spec: { containers: CONTAINERS } },
      },
    },
  };
  await mkdir(join(chart, 'templates'), { recursive: true });
  for (const [name, content] of Object.entries(files))
    await writeFile(join(chart, name), JSON.stringify(content));
  await run(`helm upgrade --install api ${chart} -n shop --wait --timeout 2m`);
  return JSON.parse(await run("kubectl -n shop get workloadpolicy api -o 'jsonpath={.spec}'"));
}

/** Runs the README's commands from the namespace to the release. Simulated nodes have no images to push or check. */
async function install(flags = '') {
  const block = documentBlocks(README).find(({ text }) => text.includes('helm upgrade --install '));
  const [namespace, helm] = typedCommands(block ?? expect.fail('no installation')).slice(-2);
  const values = join(shell.directory, 'images.json');
  return await shell.command(`${namespace} && ${helm?.replace('images/dist/values.yaml', values)} ${flags}`);
}

it('installs where Pod Security refuses a pod of the host elsewhere', async () => {
  expect(await run('helm version --short')).toMatch(/^v4\./);
  const { code, stderr } = await install();
  expect(code, stderr).toBe(0);
  const ofHost = await shell.command(`kubectl run host --image app --overrides '{"spec":{"hostPID":true}}'`);
  expect(ofHost.stderr).toContain('violates PodSecurity "baseline');
  const statuses = "kubectl get validatingadmissionpolicies -o 'jsonpath={..typeChecking}'";
  await expect.poll(() => run(statuses)).toMatch(/^[{} ]+$/);
});

it("repeats the installation after AKS's edit of webhooks, which an earlier release must overrule once", async () => {
  const { client } = plane.admin;
  const configurations = 'mutatingwebhookconfigurations,validatingwebhookconfigurations';
  await run(`kubectl annotate ${configurations} -l app.kubernetes.io/part-of admissions.enforcer/disabled-`);
  expect(await editWebhooksAsAks(client)).toContain('runtime-enforcer-mutating-webhook-configuration');
  expect((await install()).stderr).toContain('conflicts with "admissionsenforcer"');
  expect(await install('--force-conflicts')).toMatchObject({ code: 0 });

  expect((await editWebhooksAsAks(client)).join()).not.toContain('runtime-enforcer');
  expect(await install()).toMatchObject({ code: 0 });
  components = await startComponents(plane, NODE);
  cleanUp.defer(() => components.stop());
});

it('gets an application with a policy and a gVisor pod, and loses a node', async () => {
  const { client } = plane.admin;
  await createClusterContents(client, 'shop');
  await releaseApi('/server');
  await apply(
    { apiVersion: 'node.k8s.io/v1', kind: 'RuntimeClass', metadata: { name: 'gvisor' }, handler: 'runsc' },
    {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'sandboxed', namespace: 'shop' },
      spec: { runtimeClassName: 'gvisor', containers: [{ name: 'app', image: 'untrusted' }] },
    },
  );

  // The agent's pod on this node has no address, so it never answers. The finalizer stands for the missing kubelet.
  const { podAddress } = kubelets;
  kubelets.podAddress = undefined;
  await joinNode(client, LOST_NODE, [{ key: 'spot', effect: 'NoSchedule' }]);
  await createObject(client, {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      name: 'old',
      namespace: 'shop',
      labels: { [POLICY_LABEL]: 'api' },
      finalizers: ['example.org/kubelet'],
    },
    spec: { nodeName: LOST_NODE, containers: CONTAINERS },
  });
  const phases = `kubectl get pods -A --field-selector spec.nodeName=${LOST_NODE} -o 'jsonpath={..phase}'`;
  await expect.poll(() => run(phases)).toBe('Running Running');
  kubelets.podAddress = podAddress;
  const unknown = JSON.stringify({ status: { conditions: [{ type: 'Ready', status: 'Unknown' }] } });
  await run(`kubectl patch node ${LOST_NODE} --subresource status -p '${unknown}'`);
  await run('kubectl -n shop delete pod old --wait=false');
});

it('protects the cluster, and names the gVisor pod that will be refused', async () => {
  const printed = await play(takeCommands('Protect the whole cluster'));
  const [, exemption = 'false'] =
    /sandboxed: protect mode refuses .*RuntimeClass gvisor.*\n +(kubectl .*)/.exec(printed) ??
    expect.fail(printed);
  await run(exemption);
});

it('gives the web server a policy that denies shells, and labels its pods', async () => {
  await play(takeCommands('Deny an injection'));
});

it('promotes what was learned, and labels the pods', async () => {
  await run('kubectl -n shop create deployment cart --image app');
  await run('kubectl -n shop rollout status deployment/cart');
  // The simulated agent learns nothing, so the test writes the proposal.
  const shop = await createClusterContents(plane.admin.client, 'shop');
  const ownerReferences = [{ apiVersion: '', kind: 'Deployment', name: 'cart', uid: '' }];
  const learned = { app: ['/usr/bin/dash', '/usr/bin/mkdir', '/usr/local/bin/python3.13'] };
  const now = new Date().toISOString();
  const seen = {
    containerName: 'app',
    count: 1,
    firstSeen: now,
    lastSeen: now,
    origins: ['entrypoint'],
    pods: ['cart-1'],
    nodes: [NODE],
  };
  const observations = learned.app.map((executablePath) => ({ ...seen, executablePath }));
  await shop.proposal('deploy-cart', learned, { metadata: { ownerReferences }, status: { observations } });
  await run(`${PLUGIN} promote deploy-cart --deny-drift -n shop --mode protect`);
  expect(await run(`${PLUGIN} bind deployment/cart deploy-cart -n shop --yes --wait`)).toContain(
    'Bound Deployment "cart"',
  );
});

it('gets the alert from a Prometheus that loads only what the stack selects', async () => {
  const pods = `kubectl -n shop get pods -l app=web,${POLICY_LABEL} -o 'jsonpath={.items[0].metadata.name}'`;
  const now = new Date().toISOString();
  components.agent.violations.put('shell', {
    namespace: 'shop',
    policyName: 'deploy-web',
    podName: await run(pods),
    workloadKind: 'Deployment',
    workloadName: 'web',
    containerName: 'app',
    executablePath: '/usr/bin/dash',
    nodeName: NODE,
    action: 'protect',
    reason: 'Caller',
    origin: 'exec',
    occurrences: 1,
    firstObservedTimestamp: now,
    lastObservedTimestamp: now,
  });
  components.agent.changed();
  const notes = await components.withoutWebhooks(() => play(takeCommands('Get the alert')));
  expect([...unplayed.keys()]).toEqual([]);
  expect(notes).not.toContain('cannot fire');
  expect(notes).toContain('doctor` shows which label is missing');

  const selected = await listSelected(plane.admin.client);
  expect(selected.map(({ kind }) => kind)).toEqual([
    'ServiceMonitor',
    'ServiceMonitor',
    'PodMonitor',
    'PrometheusRule',
  ]);
  const targets = [`127.0.0.1:${components.controller.metricsPort}`];
  const prometheus = await startPrometheus({
    directory: shell.directory,
    scrapeConfigs: [{ job_name: 'controller', static_configs: [{ targets }] }],
    rules: selected.at(-1)?.['spec'],
  });
  try {
    const query = documentBlocks(README).find(({ language }) => language === 'promql')?.text ?? '';
    await expect
      .poll(() => prometheus.query(query))
      .toMatchObject([{ alertstate: 'firing', mode: 'protect' }]);
  } finally {
    await prometheus.stop();
  }
});

it('names the lost node, and does not call its pod protected', async () => {
  await run('kubectl -n shop wait workloadpolicies --all --for=condition=Ready --timeout=1m');
  expect(await run("kubectl -n shop get workloadpolicy api -o 'jsonpath={.status}'")).toContain(LOST_NODE);
  const { stdout } = await shell.plugin('explain old /tmp/miner -n shop -o json');
  expect(JSON.parse(stdout)).toMatchObject({ answer: 'notConfirmed' });
  await run(`${PLUGIN} unprotect deploy/web -n shop --for 1h --reason incident --yes`);
});

it("lets the application's chart decide, and its upgrade wait for the policy", async () => {
  await run(`${PLUGIN} policy allow api app /gzip -n shop --wait`);
  await run(`${PLUGIN} policy monitor api -n shop`);
  expect(await releaseApi('/server', '/gzip')).toMatchObject({ mode: 'protect' });
  expect(await releaseApi('/server')).toMatchObject({
    rulesByContainer: { app: { executables: { allowed: ['/server'] } } },
  });
});

it('names the label of a stack with another release name, and its repair works', async () => {
  const doctor = createDoctorRunner(shell);
  const findings = async () => (await doctor.diagnose()).filter(({ check }) => check === 'prometheus');
  const rename = async (release: string): Promise<void> => {
    await run('kubectl delete prometheuses --all');
    await apply(createStackPrometheus(release));
  };
  expect(await findings()).toEqual([]);

  await rename('stack');
  const [finding] = await findings();
  expect(finding).toMatchObject({ severity: 'warning', subject: 'Prometheus default/stack' });
  expect(finding?.message).toContain(
    'ServiceMonitor, PodMonitor, PrometheusRule. To be selected, each of these objects needs the label release=stack',
  );
  await components.withoutWebhooks(() => run(finding?.repair ?? 'false'));
  expect(await listSelected(plane.admin.client, 'stack')).toHaveLength(4);

  await rename('2024');
  const [{ repair = 'false' } = {}] = await findings();
  await components.withoutWebhooks(() => run(repair));
  expect(await listSelected(plane.admin.client, '2024')).toHaveLength(4);
  expect(await findings()).toEqual([]);
});
