// What a cluster agent writes for the gate. The suite nri tests how the real gate reads it.

import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import {
  API_VERSION,
  CLUSTER_POLICY_LABEL,
  POLICY_LABEL,
  TEMPORARY_EXCEPTIONS_KEY,
} from '@runtime-enforcer/api/resources/api-names';
import { fakeStatus, startFakeApiServer } from '@runtime-enforcer/kube/testing/fake-api-server';
import { expect, it, onTestFinished } from 'vitest';
import { startMetrics } from '../base/metrics.ts';
import { GateFiles } from '../gate/gate-files.ts';
import { NRI_CODECS, type NriPodSandbox } from '../nri/messages.ts';
import { readRunOptions } from '../options/run-options.ts';
import { createdContainer } from '../testing/created-container.ts';
import { createFakeKernel, fakeReporting } from '../testing/fake-kernel.ts';
import { createFakePolicyApi, policySpec } from '../testing/fake-policy-api.ts';
import { podToMessage, startFakeRuntime, type FakeRuntimePlugin } from '../testing/fake-runtime.ts';
import { shortTmpdir } from '../testing/short-tmpdir.ts';
import { KeptLog } from '../violations/log/cumulative-log.ts';
import { createClusterAgent } from './cluster-agent.ts';
import { createNodeHealth } from './node-health.ts';

const POLL = { timeout: 60_000 };
const CLUSTER_ARGS = [
  '--kubeconfig=none',
  '--grpc-mtls-enabled=false',
  '--gate-max-wait=10m',
  '--gate-on-host',
];
const CONTAINER = createdContainer('c1', { image: '' });

function podOf(policy: string): NriPodSandbox {
  const names = { id: 'p1', name: 'web-1', uid: 'uid', namespace: 'shop' };
  const labels = new Map([[POLICY_LABEL, policy]]);
  return { ...names, labels, annotations: new Map(), cgroupParent: '/kubepods', runtimeHandler: '', pid: 1 };
}

/**
 * Makes the agent fetch a policy, by starting the sandbox of a pod that names it. The creation of a container would do
 * that too, but the agent refuses the container if the fetch is slow.
 */
async function runSandbox(plugin: FakeRuntimePlugin, policy: string): Promise<void> {
  const sandbox = { pod: podToMessage(podOf(policy)), container: null };
  await plugin.call('RunPodSandbox', NRI_CODECS.runPodSandbox.encode(sandbox));
}

async function prepareAgent(runtimeOptions: { sendsNoTimeout?: true } = {}) {
  const root = await mkdtemp(join(shortTmpdir(), 'gate-'));
  const api = createFakePolicyApi();
  api.hasColumns = true;
  const clusterPolicies: object[] = [];
  const eventPods: string[] = [];
  const server = await startFakeApiServer((request) => {
    const { pathname, searchParams } = request.url;
    if (api.answer(request)) return;
    if (request.method === 'POST') {
      eventPods.push((JSON.parse(request.body) as { involvedObject: { name: string } }).involvedObject.name);
      request.reply(201, {});
    } else if (!pathname.endsWith('/clusterworkloadpolicies'))
      request.reply(404, fakeStatus(404, 'NotFound'));
    else if (searchParams.has('sendInitialEvents')) request.reply(400, fakeStatus(400, 'BadRequest'));
    else if (searchParams.has('watch')) request.watch();
    else request.reply(200, { metadata: { resourceVersion: '1' }, items: clusterPolicies });
  });
  const socketPath = join(root, 'nri.sock');
  const runtime = await startFakeRuntime({ socketPath, requestTimeoutMs: 60_000, ...runtimeOptions });
  const args = [`--state-dir=${root}`, `--nri-socket-path=${socketPath}`, '--gate-exempt-namespaces=calico'];
  const options = readRunOptions([...CLUSTER_ARGS, ...args], {
    POD_NAMESPACE: 'own',
    POD_NAME: 'agent-x7k2p',
  });
  const metrics = startMetrics();
  const kernel = createFakeKernel();
  const agent = createClusterAgent({
    options,
    cluster: options.cluster ?? expect.fail('no options of a cluster'),
    client: server.client,
    kernel,
    gateFiles: new GateFiles(root),
    violations: new KeptLog({ incarnation: 'i1' }),
    metrics,
    health: createNodeHealth().subjects,
    log: fakeReporting().log,
    timings: { backOff: { baseMs: 10, maxMs: 50, jitter: 0 } },
    onViolation: () => undefined,
  });
  onTestFinished(async () => {
    await agent.stop();
    await Promise.all([runtime.close(), server.stop()]);
    metrics.stop();
    await rm(root, { recursive: true });
  });
  const listFile = join(root, 'var/lib/runtime-enforcer/gate/list');
  return {
    api,
    clusterPolicies,
    eventPods,
    listFile,
    start: async () => (await Promise.all([runtime.serve(), agent.start()]))[0],
    list: () => readFile(listFile, 'utf8'),
    marks: async () =>
      (await readFile(join(root, 'run/runtime-enforcer/gate/marks'), 'utf8')).match(/\w+( \w+)?/g),
  };
}

it('lists the policies, refines one that it has fetched, and follows an edit', async () => {
  const { api, start, list } = await prepareAgent();
  api.put('web', policySpec('/bin/server'));
  const labels = { [CLUSTER_POLICY_LABEL]: 'base' };
  api.put('base', { mode: 'monitor', defaultRules: {}, binding: { allPods: true } }, { labels });
  const plugin = await start();
  await expect
    .poll(list, POLL)
    .toBe(
      [
        'runtime-enforcer-gate-list 1',
        'max-wait 600',
        'on-host true',
        'fail-open false',
        'gate-logs agent-?????_own_gate-*.log',
        'exempt kube-system',
        'exempt own',
        'exempt calico',
        'own shop web * * wait',
        'own shop base @none * pass',
        'cluster shop * * * unknown',
        'end\n',
      ].join('\n'),
    );
  await runSandbox(plugin, 'web');
  await expect.poll(list, POLL).toContain('own shop web main * wait\n');
  api.put('web', { ...policySpec('/bin/server'), mode: 'monitor' });
  await expect.poll(list, POLL).toContain('own shop web main * pass\n');
  api.remove('web');
  await expect.poll(list, POLL).not.toContain('web');
});

it('lists the exceptions of a cluster policy in namespaces that have no pod on the node', async () => {
  const { api, clusterPolicies, start, list } = await prepareAgent();
  const exceptions = [
    { namespace: 'shop', workload: { kind: 'Deployment', name: 'web' }, mode: 'monitor' },
    { namespace: 'lab', mode: 'monitor' },
    { namespace: 'shop', container: 'proxy', mode: 'monitor' },
  ];
  clusterPolicies.push({
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name: 'base', uid: 'base', generation: 1 },
    spec: { mode: 'protect', executables: { imageFiles: 'All' }, exceptions },
  });
  const labels = { [CLUSTER_POLICY_LABEL]: 'base' };
  const modes = { shop: 'protect', lab: 'monitor', plain: 'protect', patched: 'monitor' };
  for (const [namespace, mode] of Object.entries(modes))
    api.put(namespace, { mode, defaultRules: {}, binding: { allPods: true } }, { namespace, labels });
  await start();
  await expect
    .poll(async () => (await list()).match(/^cluster .*/gm), POLL)
    .toEqual([
      'cluster shop * proxy * pass',
      'cluster shop * * web-* unknown',
      'cluster shop * * * wait',
      'cluster lab * * * pass',
      'cluster plain * * * wait',
      'cluster patched * * * unknown',
    ]);
});

it('leaves a policy undecided that it has not fetched, and that may be in temporary monitor mode', async () => {
  const { api, start, list } = await prepareAgent();
  api.put('web', policySpec('/bin/server'), { labels: { [TEMPORARY_EXCEPTIONS_KEY]: 'digest' } });
  await start();
  await expect.poll(list, POLL).toContain('own shop web * * unknown\n');
});

it('reports an undecided start only if one of its policies may be in protect mode', async () => {
  const { api, start, listFile, eventPods } = await prepareAgent();
  api.put('monitored', { ...policySpec('/bin/server'), mode: 'monitor' });
  api.put('mixed', { mode: 'monitor', rulesByContainer: { main: { mode: 'protect' } } });
  const records = ['monitored', 'mixed', 'deleted'].map((policy) => {
    const names = { namespace: 'shop', pod: policy, podUid: policy, container: 'main', containerId: policy };
    return JSON.stringify({ time: 1, reason: 'undecided', policy, ...names });
  });
  const passed = join(dirname(listFile), 'passed');
  await mkdir(dirname(passed), { recursive: true });
  await writeFile(passed, records.join('\n'));
  await start();
  await expect.poll(() => existsSync(passed) || existsSync(`${passed}.taken`), POLL).toBe(false);
  expect(eventPods.toSorted()).toEqual(['deleted', 'mixed']);
});

it('marks only what it allows', async () => {
  const { api, start, list, marks } = await prepareAgent();
  api.put('web', policySpec('/bin/server'));
  const plugin = await start();
  await runSandbox(plugin, 'web');
  await expect.poll(list, POLL).toContain('own shop web main * wait\n');
  await expect(plugin.createContainer(podOf('missing'), { ...CONTAINER, id: 'c0' })).rejects.toThrow(
    'not exist',
  );
  await plugin.createContainer(podOf('web'), CONTAINER);
  await plugin.startContainer(podOf('web'), CONTAINER);
  expect(await marks()).toEqual(['connected', 'create c1', 'start c1']);
});

it('writes no list before the API server has listed the policies', async () => {
  const { api, start, list, listFile } = await prepareAgent();
  api.put('web', policySpec('/bin/server'));
  api.broken = 503;
  await start();
  expect(existsSync(listFile)).toBe(false);
  api.broken = undefined;
  await expect.poll(list, POLL).toContain(' wait\n');
});

it('keeps the gate off a host whose runtime a broken plugin can stop', async () => {
  const { start, list } = await prepareAgent({ sendsNoTimeout: true });
  await start();
  await expect.poll(list, POLL).toContain('on-host false\n');
});

it('works without a gate if the runtime might call the gate first', () => {
  expect(readRunOptions(CLUSTER_ARGS, {}).cluster?.gate).toBeDefined();
  expect(readRunOptions([...CLUSTER_ARGS, '--nri-plugin-index=99'], {}).cluster?.gate).toBeUndefined();
});
