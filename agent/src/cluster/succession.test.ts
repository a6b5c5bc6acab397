// The runtime's side of NRI, the API server and the kernel are played. The new agent's side of the handover is real.
import { spawn } from 'node:child_process';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { startFakeApiServer } from '@runtime-enforcer/kube/testing/fake-api-server';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startMetrics } from '../base/metrics.ts';
import { GateFiles } from '../gate/gate-files.ts';
import { readRunOptions } from '../options/run-options.ts';
import { createFakeKernel, fakeReporting } from '../testing/fake-kernel.ts';
import { createFakePolicyApi, policySpec } from '../testing/fake-policy-api.ts';
import { sampleContainer, samplePod, usePluginFixture } from '../testing/plugin-fixture.ts';
import { KeptLog } from '../violations/log/cumulative-log.ts';
import { createClusterAgent } from './cluster-agent.ts';
import { Succession } from './succession.ts';

const POLL = { timeout: 60_000, interval: 5 };

const { path, startRuntime } = usePluginFixture();

async function createSuccessor(stoppingPodsMs = 300_000) {
  const api = createFakePolicyApi();
  api.put('web', policySpec('/bin/server'));
  const eventReasons: string[] = [];
  /** The metadata of pods by name, or the status code with which their requests fail. */
  const pods = new Map<string, object | number>();
  const podReads: string[] = [];
  const server = await startFakeApiServer((request) => {
    if (api.answer(request)) return;
    const name = /\/pods\/(.*)/.exec(request.url.pathname)?.[1] ?? '';
    const pod = pods.get(name);
    if (pod !== undefined) {
      podReads.push(name);
      if (typeof pod === 'number') request.reply(pod, {});
      else request.reply(200, { metadata: { name, uid: `uid-${name}`, ...pod } });
      return;
    }
    const isEvent = request.method === 'POST';
    if (isEvent) eventReasons.push((JSON.parse(request.body) as { reason: string }).reason);
    request.reply(isEvent ? 201 : 404, {});
  });
  const args = [
    '--kubeconfig=none',
    '--grpc-mtls-enabled=false',
    '--gate-max-wait=10m',
    `--state-dir=${path('')}`,
  ];
  const options = readRunOptions([...args, `--nri-socket-path=${path('nri.sock')}`], { NODE_NAME: 'node-1' });
  const { log, lines } = fakeReporting();
  const context = { options, log, metrics: startMetrics() };
  const node = { openCgroupTree: () => ({ root: path('cgroup') }) };
  const logDirectory = path('containers');
  await mkdir(logDirectory);
  const addPod = async (name: string, state?: object | number): Promise<void> => {
    if (state !== undefined) pods.set(name, state);
    await symlink(`/var/log/pods/shop_${name}_uid-${name}/app/0.log`, `${logDirectory}/${name}.log`);
  };
  const succession = new Succession(context, server.client, node, { logDirectory, stoppingPodsMs });
  onTestFinished(async () => {
    await succession.disconnect();
    await server.stop();
    context.metrics.stop();
  });
  return { succession, context, client: server.client, eventReasons, lines, addPod, pods, podReads };
}

it('reports a refused creation once, and then that the container is bound', async () => {
  const runtime = await startRuntime({ requestTimeoutMs: 2_000 });
  const { succession, context, client, eventReasons } = await createSuccessor();
  const prepared = succession.prepare(new AbortController().signal, () => undefined);
  const seen = await runtime.serve([samplePod]);
  await prepared;
  const attempts = ['first', 'second'].map((id) =>
    expect(seen.createContainer(samplePod, { ...sampleContainer, id })).rejects.toThrow('is being replaced'),
  );
  await Promise.all(attempts);
  expect(context.metrics.counters.value('containers_refused')).toBe(1);
  await expect.poll(() => eventReasons, POLL).toEqual(['ContainerRefused']);

  const { cluster } = context.options;
  if (cluster === undefined) throw new Error('expected options of a cluster');
  const agent = createClusterAgent({
    ...context,
    cluster,
    client,
    kernel: createFakeKernel(),
    handover: succession.connection,
    violations: new KeptLog({ incarnation: 'i1' }),
    health: {},
    onViolation: () => undefined,
  });
  try {
    await agent.start();
    await seen.startContainer(samplePod, sampleContainer);
    await expect.poll(() => eventReasons, POLL).toEqual(['ContainerRefused', 'ContainerBound']);
  } finally {
    await agent.stop();
  }
});

it('names the pods that keep the runtime from sending its containers', async () => {
  const variables = Array.from({ length: 14 }, (_, index) => [`V${index}`, 'x'.repeat(100_000)] as const);
  const child = spawn('/bin/sleep', ['120'], { env: Object.fromEntries(variables), stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  for (const id of ['a', 'b', 'c', 'd']) {
    const directory = path(`cgroup/kubepods/pod1/${id.repeat(64)}`);
    await mkdir(directory, { recursive: true });
    await writeFile(`${directory}/cgroup.procs`, `${child.pid}\n`);
  }
  const runtime = await startRuntime();
  const { succession, context, lines } = await createSuccessor();
  const prepared = succession.prepare(new AbortController().signal, () => undefined);
  (await runtime.accept()).hangUp();
  (await runtime.accept()).hangUp();
  await expect.poll(() => context.metrics.text(), POLL).toContain('runtime_enforcer_oversized_pods 1\n');
  expect(lines.find(({ level }) => level === 'error')?.message).toContain('the rollout waits');

  // The owner exports the same metrics, so their names must be free again.
  await Promise.all([runtime.serve(), prepared]);
  expect(await context.metrics.text()).not.toContain('oversized');
});

describe('beside stopping pods', () => {
  const endsIn = (seconds: number) => ({
    deletionTimestamp: new Date(Date.now() + seconds * 1_000).toISOString(),
  });
  const never = new AbortController().signal;

  it('connects only when the last of them has stopped', async () => {
    const runtime = await startRuntime();
    const { succession, addPod, pods, podReads, lines } = await createSuccessor();
    await addPod('api', {});
    await addPod('db', endsIn(240));
    const reasons: string[] = [];
    const prepared = succession.prepare(never, (reason) => reasons.push(reason));
    await expect.poll(() => podReads, POLL).toEqual(['api', 'db']);

    pods.set('api', endsIn(240)).set('db', endsIn(0));
    await expect.poll(() => podReads, POLL).toEqual(['api', 'db', 'db', 'api']);
    await expect.poll(() => JSON.stringify(lines), POLL).toMatch(/shop\/db.*shop\/api/);
    expect(reasons.at(-1)).toContain('when no pod of the node is stopping');
    expect(reasons.join()).not.toContain('connected to the container runtime');

    pods.delete('api');
    await Promise.all([runtime.serve(), prepared]);
  });

  it('does not wait for a pod that runs, is gone, was replaced, or is only kept by a finalizer', async () => {
    const runtime = await startRuntime();
    const { succession, addPod, podReads } = await createSuccessor();
    await addPod('finalized', endsIn(-60));
    await addPod('gone');
    await addPod('replaced', { uid: 'other', ...endsIn(240) });
    await addPod('running', {});
    await Promise.all([runtime.serve(), succession.prepare(never, () => undefined)]);
    expect(podReads).toEqual(['finalized', 'replaced', 'running']);
  });

  it.each([
    ['a pod is still stopping', endsIn(3_600)],
    ['the pods cannot be read', 503],
  ])('connects after the time limit although %s', async (_, state) => {
    const runtime = await startRuntime();
    const { succession, addPod, lines } = await createSuccessor(200);
    await addPod('db', state);
    await Promise.all([runtime.serve(), succession.prepare(never, () => undefined)]);
    expect(JSON.stringify(lines)).toContain('no longer waits for stopping pods');
  });

  it.each([{ isTakingBack: true }, { isOwnerUnready: true }])(
    'connects at once with %j',
    async (preparation) => {
      const runtime = await startRuntime();
      const { succession, addPod, podReads } = await createSuccessor();
      await addPod('db', endsIn(240));
      await Promise.all([runtime.serve(), succession.prepare(never, () => undefined, preparation)]);
      expect(podReads).toEqual([]);
    },
  );

  /** Plays a handover during which the pod `db` begins to stop. */
  async function takeOver(gateFiles: GateFiles, stoppingPodsMs?: number) {
    const runtime = await startRuntime();
    const successor = await createSuccessor(stoppingPodsMs);
    const { succession, context, client } = successor;
    await Promise.all([runtime.serve(), succession.prepare(never, () => undefined)]);
    await successor.addPod('db', endsIn(3_600));
    const agent = createClusterAgent({
      ...context,
      cluster: context.options.cluster ?? expect.fail('no options of a cluster'),
      client,
      kernel: createFakeKernel(),
      handover: succession.connection,
      gateFiles,
      beforeGateConnects: (signal) => succession.waitBeforeGateConnects(signal),
      violations: new KeptLog({ incarnation: 'i1' }),
      health: {},
      onViolation: () => undefined,
    });
    onTestFinished(() => agent.stop());
    await agent.start();
    return { ...successor, agent };
  }

  it("lets the node's first gate connect only when a pod has stopped that was deleted during the handover", async () => {
    const files = new GateFiles(path('root'));
    const { pods, podReads } = await takeOver(files);
    await expect.poll(() => podReads, POLL).toEqual(['db', 'db']);
    expect(files.hasList()).toBe(false);
    pods.delete('db');
    await expect.poll(() => files.hasList(), POLL).toBe(true);
  });

  it('lets that gate connect after the time limit', async () => {
    const files = new GateFiles(path('root'));
    await takeOver(files, 200);
    await expect.poll(() => files.hasList(), POLL).toBe(true);
  });

  it('stops while that gate waits', async () => {
    const files = new GateFiles(path('root'));
    const { agent, podReads } = await takeOver(files);
    await expect.poll(() => podReads, POLL).toContain('db');
    await agent.stop();
    expect(files.hasList()).toBe(false);
  });

  it('updates the list at once if the node already has a gate', async () => {
    const files = new GateFiles(path('root'));
    await files.writeList('earlier');
    const { podReads } = await takeOver(files);
    await expect
      .poll(() => readFile(`${files.lastingDirectory}/list`, 'utf8'), POLL)
      .toContain('own shop web');
    expect(podReads).toEqual([]);
  });

  it('stops waiting when the previous agent ends', async () => {
    const { succession, addPod, podReads } = await createSuccessor();
    await addPod('db', endsIn(240));
    const owned = new AbortController();
    const prepared = succession.prepare(owned.signal, () => undefined);
    await expect.poll(() => podReads, POLL).toEqual(['db']);
    owned.abort();
    await prepared;
    expect(succession.connection).toBeUndefined();
  });
});
