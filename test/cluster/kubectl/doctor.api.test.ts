import type { ServerResponse } from 'node:http';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readCommand } from '@runtime-enforcer/agent/commands/command';
import { createAuthority, issueCertificate } from '@runtime-enforcer/certs/authority';
import { createGeneratedCertificates } from '@runtime-enforcer/controller/certificates/generated-certificates';
import {
  authoritySecret,
  partCertificates,
  SECRETS,
} from '@runtime-enforcer/controller/certificates/part-certificate';
import { SILENT_LOG } from '@runtime-enforcer/controller/testing/silent';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, objectPath, PODS, type Resource } from '@runtime-enforcer/kube/resource-path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { type FakeKubelets, startFakeKubelets } from '../../harness/control-plane/fake-kubelets.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { type DoctorRunner, createDoctorRunner, findingLine } from '../../harness/plugin/doctor-findings.ts';
import { type PluginRunner, createPluginRunner } from '../../harness/plugin/plugin-runner.ts';
import { checkSession, createSession } from '../../harness/plugin/recorded-session.ts';
import { HEALTHY_METRICS, type FakeMetrics, startFakeMetrics } from './fake-metrics.ts';
import { type FakeWebhook, startFakeWebhook } from './fake-webhook.ts';

const NAMESPACE = 'runtime-enforcer';
const NODES: Resource = { group: '', version: 'v1', plural: 'nodes' };
const DAY_MS = 86_400_000;
let plane: ControlPlane;
let shell: PluginRunner;
let kubelets: FakeKubelets;
let metrics: FakeMetrics;
let webhook: FakeWebhook;
let doctor: DoctorRunner;
let values = '';
beforeAll(async () => {
  plane = await startControlPlane({ apiServerArguments: ['--enable-aggregator-routing=true'] });
  const { client } = plane.admin;
  await plane.startControllers();
  shell = await createPluginRunner(plane, 'default');
  doctor = createDoctorRunner(shell);
  kubelets = await startFakeKubelets(client, ['node-1']);
  metrics = await startFakeMetrics();
  webhook = await startFakeWebhook(metrics.address);
  kubelets.podAddress = metrics.address;
  const secrets = ['agent', 'controller', 'webhook', 'debugger', 'collector'];
  values = [
    'certificates.mode=secret',
    `agent.metricsPort=${metrics.port}`,
    `controller.webhook.port=${webhook.port}`,
    'controller.webhook.timeoutSeconds=3',
    'telemetry.collectorStrategy=none',
    ...secrets.map((part) => `certificates.secret.${part}=${part}-tls`),
  ]
    .map((value) => ` --set ${value}`)
    .join('');
  values += await authorityFlag(300);
});
afterAll(async () => {
  await kubelets.stop();
  metrics.stop();
  webhook.stop();
  await shell.stop();
  await plane.stop();
});

/** Switches the webhook to a CA that expires in `daysLeft` days, and returns the helm flag for it. */
async function authorityFlag(daysLeft: number): Promise<string> {
  const now = new Date(Date.now() - 400 * DAY_MS);
  const life = { now, validForMs: (400 + daysLeft) * DAY_MS };
  const authority = await createAuthority({ commonName: 'ca', ...life });
  const dnsNames = [`runtime-enforcer-controller-webhook.${NAMESPACE}.svc`];
  webhook.useCertificate(
    await issueCertificate(authority, { commonName: 'webhook', dnsNames, usages: ['server'], ...life }),
  );
  const file = join(shell.directory, `authority-${daysLeft}.crt`);
  await writeFile(file, authority.certificate);
  return ` --set-file certificates.secret.webhookAuthority=${file}`;
}

/** Checks that the agent can parse a repair command. */
function expectAgentCommand(repair = '', name: string): void {
  const [, words = ''] = repair.split(' -- agent ');
  expect(readCommand(words.split(' '), {}).name, repair).toBe(name);
}

async function pods(component: string): Promise<readonly KubeObject[]> {
  const { objects } = await listAllPages(plane.admin.client, {
    path: collectionPath(PODS, NAMESPACE),
    query: { labelSelector: `app.kubernetes.io/component=${component}` },
  });
  return objects;
}

async function agentOf(node: string): Promise<KubeObject> {
  const found = (await pods('agent')).find(({ spec }) => (spec as { nodeName?: string }).nodeName === node);
  return found ?? expect.fail(`no agent runs on ${node}`);
}

async function setReady(pod: KubeObject, status: 'True' | 'False'): Promise<void> {
  const { namespace = NAMESPACE, name } = pod.metadata;
  await plane.admin.client.request({
    method: 'PATCH',
    path: objectPath({ resource: PODS, namespace, name, subresource: 'status' }),
    patchType: 'application/strategic-merge-patch+json',
    body: { status: { conditions: [{ type: 'Ready', status }] } },
  });
}

describe('a cluster without Runtime Enforcer', () => {
  it('has findings that one command repairs, as documented', async () => {
    const session = createSession(shell);
    await session.enforcer('doctor', 3);
    const missing = await doctor.diagnose();
    expect(missing.map(findingLine)).toEqual([expect.stringContaining('Runtime Enforcer is not installed')]);
    // doctor must not upgrade a release of another chart that has this name.
    const readme = (await readFile('README.md', 'utf8')).replace('helm upgrade --install', 'helm install');
    expect(readme.replaceAll(/ \\\n +/g, ' ')).toContain(missing[0]?.repair);
    // No images are built here.
    const install = missing[0]?.repair?.replace(' -f images/dist/values.yaml', '') ?? 'false';
    expect((await shell.command(`${install}${values}`)).code).toBe(0);
    await doctor.green();
    await session.enforcer('doctor');
    await session.enforcer('status');
    await checkSession('doctor and status', session);
  });
});

describe('a deleted component', () => {
  const cases = [
    [
      'crd workloadpolicyproposals.runtimeenforcer.kubewarden.io',
      'workloadpolicyproposals: This CustomResourceDefinition is not installed',
    ],
    [
      `deployment -n ${NAMESPACE} -l app.kubernetes.io/component=controller`,
      'controller: The cluster has no controller pods',
    ],
    [
      'crd clusterworkloadpolicies.runtimeenforcer.kubewarden.io',
      'clusterworkloadpolicies: This CustomResourceDefinition is not installed',
    ],
    [
      `daemonset -n ${NAMESPACE} -l app.kubernetes.io/component=agent`,
      'agent: The cluster has no agent pods',
    ],
    [
      'mutatingwebhookconfiguration -l app.kubernetes.io/name=runtime-enforcer',
      "The chart's MutatingWebhookConfiguration is not installed",
    ],
    [
      'validatingwebhookconfiguration -l app.kubernetes.io/name=runtime-enforcer',
      "The chart's ValidatingWebhookConfiguration is not installed",
    ],
    [
      'validatingadmissionpolicy -l app.kubernetes.io/name=runtime-enforcer',
      "ValidatingAdmissionPolicy: The chart's admission policies are not installed, so the policy label",
    ],
  ] as const;

  it.each(IS_WHOLE_SUITE ? cases : cases.slice(0, 2))(
    'is reported, and restored by the repair command: %s',
    async (object, text) => {
      expect((await shell.command(`kubectl delete ${object}`)).code).toBe(0);
      await doctor.repaired(await doctor.found(text));
      await doctor.green();
    },
  );
});

describe('component pods', () => {
  it.each([
    ['agent', "The agent's pod is not ready (Running)"],
    ['controller', 'No controller is ready'],
  ])('are reported if not ready: %s', async (component, text) => {
    const [pod] = await pods(component);
    if (pod === undefined) throw new Error(`no pod of the ${component} runs`);
    await setReady(pod, 'False');
    const { severity, repair } = await doctor.found(text);
    expect(severity).toBe('error');
    expect(repair).toBe(`kubectl logs -n ${NAMESPACE} ${pod.metadata.name} --all-containers --tail=50`);
    await setReady(pod, 'True');
    await doctor.green();
  });

  it('are reported as missing on a tainted node until they tolerate it', async () => {
    await kubelets.join('node-2');
    await doctor.green();
    const taint = 'kubectl taint node node-2 dedicated=other:NoExecute';
    const install = 'helm upgrade runtime-enforcer charts/runtime-enforcer -n runtime-enforcer';
    const fewer = `${install} --reset-then-reuse-values --set-json 'agent.tolerations=[]'`;
    expect((await shell.command(fewer)).code).toBe(0);
    expect((await shell.command(taint)).code).toBe(0);
    const finding = await doctor.found('node node-2: The node has no agent, so no policy is enforced on it');
    expect(finding.severity).toBe('error');
    await doctor.repaired(finding);
    await doctor.green();
    await plane.admin.client.request({
      method: 'DELETE',
      path: objectPath({ resource: NODES, name: 'node-2' }),
    });
  });
});

describe('agent metrics', () => {
  afterEach(async () => {
    metrics.text = HEALTHY_METRICS;
    metrics.answer = undefined;
    await doctor.green();
  });

  it.each([
    [
      'nri_connected 1',
      'nri_connected 0',
      'error',
      'The agent is not connected to the container runtime',
      'check',
    ],
    ['degraded 0', 'degraded 1', 'warning', "This kernel can skip the agent's check (lsm on 6.12)", 'check'],
    [
      'misses_total 0',
      'misses_total 7',
      'warning',
      "The kernel skipped the agent's eBPF program 7 times",
      'check',
    ],
    [
      '"none"',
      '"monitor"',
      'warning',
      'Somebody ran "agent override", which sets all policies on the node to monitor',
      'override',
    ],
  ])('cause a finding when %s becomes %s', async (from, to, severity, text, command) => {
    metrics.text = HEALTHY_METRICS.replace(from, to);
    const finding = await doctor.found(`agent on node node-1: ${text}`);
    expect(finding.severity).toBe(severity);
    expect(finding.repair).toMatch(/^kubectl exec -n runtime-enforcer runtime-enforcer-agent-/);
    expectAgentCommand(finding.repair, command);
  });

  it('reveal a detached program, and the repair replaces the agent', async () => {
    const before = await agentOf('node-1');
    metrics.text = HEALTHY_METRICS.replace('attached 1', 'attached 0');
    const finding = await doctor.found(
      "agent on node node-1: The agent's eBPF program was detached from the kernel",
    );
    expect(finding.severity).toBe('error');
    await doctor.repaired(finding);
    await eventually('another agent runs', async () =>
      (await agentOf('node-1')).metadata.uid === before.metadata.uid ? undefined : true,
    );
  });

  it('distinguish a released node from an unready agent', async () => {
    const agent = await agentOf('node-1');
    await setReady(agent, 'False');
    metrics.text = HEALTHY_METRICS.replace('"owner"} 1', '"owner"} 0').replace(
      '"released"} 0',
      '"released"} 1',
    );
    const finding = await doctor.found(
      'No policy is enforced on the node, because somebody ran "agent release"',
    );
    expect(finding.severity).toBe('error');
    expectAgentCommand(finding.repair, 'resume');
    metrics.text = HEALTHY_METRICS;
    expect((await doctor.found("The agent's pod is not ready (Running)")).repair).toContain('kubectl logs');
    await setReady(agent, 'True');
  });

  it.each<[string, (response: ServerResponse) => void, string]>([
    ['never answers', () => undefined, 'timed out after 5000 ms'],
    ['never ends', (response) => void response.write('x 1\n'), 'timed out after 5000 ms'],
    [
      'returns too much',
      (response) => void response.end('x 1\n'.repeat(2_000_000)),
      'the response exceeds 4194304 bytes',
    ],
    ['resets the connection', (response) => void response.destroy(), 'cannot read the metrics of any agent'],
    [
      'returns control characters',
      (response) => void response.end('\u001b]52;c;eA==\u0007\0{{{'),
      'the response contains no agent metrics',
    ],
  ])('cause a warning if the endpoint %s', async (_, answer, text) => {
    metrics.answer = answer;
    const { code, stdout } = await shell.plugin('doctor');
    expect(stdout).toContain(text);
    expect(stdout).not.toMatch(/(?!\n)\p{Cc}/u);
    expect(stdout).toMatch(/\n1 problem found\.\n$/);
    expect(code).toBe(3);
  });

  it('reveal an expiring certificate', async () => {
    const end = Math.floor(Date.now() / 1_000) + 3_600;
    metrics.text = `${HEALTHY_METRICS}runtime_enforcer_certificate_end_timestamp_seconds{certificate="grpc"} ${end}\n`;
    const finding = await doctor.found('agent on node node-1: The certificate expires within a day');
    expect(finding.severity).toBe('warning');
    expect((await shell.command(finding.repair ?? 'false')).stdout).toContain('agent-tls');
  });

  it('cause a note if the gate does not cover a reboot', async () => {
    metrics.text = `${HEALTHY_METRICS}runtime_enforcer_gate_reboot_info{coverage="old-runtime"} 1\n`;
    const finding = await doctor.found('node node-1: After a reboot, protected containers can start before');
    expect(finding.severity).toBe('note');
    expect((await shell.command(finding.repair ?? 'false')).stdout).toContain('CONTAINER-RUNTIME');
    expect((await shell.plugin('doctor')).code).toBe(0);
  });
});

it('names a pod that is terminating beside a new agent, and still exits with 0', async () => {
  const run = async (line: string): Promise<void> => expect((await shell.command(line)).code, line).toBe(0);
  const setFinalizers = (value: string): Promise<void> =>
    run(`kubectl patch pod stopping --type merge -p '{"metadata":{"finalizers":${value}}}'`);
  await run(`kubectl run stopping --image app --overrides '{"spec":{"nodeName":"node-1"}}'`);
  await run('kubectl wait pod stopping --for condition=Ready --timeout 60s');
  await setFinalizers('["example.org/keep"]');
  await run('kubectl delete pod stopping --wait=false');
  await doctor.green();

  kubelets.isRefused = () => true;
  await run(`kubectl rollout restart -n ${NAMESPACE} daemonset/runtime-enforcer-agent`);
  const finding = await doctor.found('the pod default/stopping is terminating');
  expect(finding).toMatchObject({ severity: 'note', subject: 'node node-1' });
  expect((await shell.plugin('doctor')).code).toBe(0);
  expect((await shell.command(finding.repair ?? 'false')).stdout).toContain('stopping');

  kubelets.isRefused = () => false;
  await setFinalizers('null');
  await run(`kubectl delete pods -n ${NAMESPACE} --field-selector status.phase=Pending`);
  await run(`kubectl rollout status -n ${NAMESPACE} daemonset/runtime-enforcer-agent --timeout 60s`);
  await doctor.green();
});

it('names a firewall if the webhook does not respond to the API server', async () => {
  webhook.isSilent = true;
  const { severity } = await doctor.found(`The likely cause is a firewall: allow TCP port ${webhook.port}`);
  expect(severity).toBe('error');
  webhook.isSilent = false;
  await doctor.green();
  expect(await shell.plugin('doctor')).toMatchObject({ stdout: 'No problems found.\n', stderr: '' });
  expect((await shell.command('kubectl get workloadpolicyproposals -A -o name')).stdout).toBe('');
});

describe('the webhook CA', () => {
  it('is reported if missing, and restored by the repair command', async () => {
    const name = 'runtime-enforcer-mutating-webhook-configuration';
    const patch = JSON.stringify([{ op: 'remove', path: '/webhooks/0/clientConfig/caBundle' }]);
    const command = `kubectl patch mutatingwebhookconfiguration ${name} --type=json -p '${patch}'`;
    expect((await shell.command(command)).code).toBe(0);
    const finding = await doctor.found('has no CA bundle, so the API server cannot call it');
    expect(finding.severity).toBe('error');
    await doctor.repaired(finding);
    await doctor.green();
  });

  if (!IS_WHOLE_SUITE) return;

  it.each([
    [
      3,
      'warning',
      'The certificate expires in 2 days, and should have been renewed by now. Find out why it was not renewed, because connections that depend on the certificate fail once it has expired. To repair this:',
    ],
    [-1, 'error', 'The certificate has expired, so connections that depend on it fail. To repair this:'],
  ])('is reported %d days before it expires', async (days, severity, text) => {
    const install = 'helm upgrade runtime-enforcer charts/runtime-enforcer -n runtime-enforcer';
    expect(
      (await shell.command(`${install} --reset-then-reuse-values${await authorityFlag(days)}`)).code,
    ).toBe(0);
    const finding = await doctor.found(`CA of MutatingWebhookConfiguration`);
    expect(finding).toMatchObject({ severity, message: text });
    await doctor.repaired(finding, ` --reset-then-reuse-values${await authorityFlag(300)}`);
    await doctor.green();
  });
});

describe('a generated certificate', () => {
  const place = { release: 'runtime-enforcer', namespace: NAMESPACE, clusterDomain: 'cluster.local' };
  const labels = { 'app.kubernetes.io/part-of': 'runtime-enforcer' };
  const names = [authoritySecret(place), ...partCertificates(place).map(({ secret }) => secret)];
  let directory = '';
  afterAll(async () => {
    await rm(directory, { recursive: true, force: true });
  });

  it('is reported when expired, and renewed by the restarted controller', async () => {
    const { client } = plane.admin;
    directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-doctor-'));
    for (const name of names)
      await client.request({
        method: 'POST',
        path: collectionPath(SECRETS, NAMESPACE),
        body: { metadata: { name, labels } },
      });
    const { certificate } = await createAuthority({
      commonName: 'old',
      now: new Date(Date.now() - 2 * DAY_MS),
      validForMs: DAY_MS,
    });
    await client.request({
      method: 'PATCH',
      path: objectPath({ resource: SECRETS, namespace: NAMESPACE, name: names[1] ?? '' }),
      patchType: 'application/merge-patch+json',
      body: { data: { 'tls.crt': Buffer.from(certificate).toString('base64') } },
    });
    const finding = await doctor.found(`Secret ${NAMESPACE}/${names[1] ?? ''}: The certificate has expired`);
    expect(finding.severity).toBe('error');
    const [before] = await pods('controller');
    await doctor.repaired(finding);
    await eventually('another controller runs', async () =>
      (await pods('controller')).some(({ metadata }) => metadata.uid !== before?.metadata.uid)
        ? true
        : undefined,
    );
    // Simulate the controller's start-up.
    const certificates = createGeneratedCertificates({
      client,
      names: place,
      authorityLifetimeMs: 300 * DAY_MS,
      lifetimeMs: 90 * DAY_MS,
      log: SILENT_LOG,
      directories: { webhook: directory },
    });
    await certificates.start();
    await certificates.stop();
    const read = async (name: string) => await readFile(join(directory, name), 'utf8');
    webhook.useCertificate({ certificate: await read('tls.crt'), key: await read('tls.key') });
    await doctor.green();
  });
});

it('finds nothing against a rollback to the last release, and refuses an earlier release', async () => {
  const rollback = async (version: string) => await shell.plugin(`doctor --rollback-to ${version}`);
  expect(await rollback('0.11.0')).toMatchObject({ code: 0, stdout: 'No problems found.\n' });
  expect((await rollback('0.9.1')).code).toBe(2);
});
