// The runtime's side of NRI, the API server and the kernel are played. The new agent's side of the handover is real.
import { spawn } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { startFakeApiServer } from '@runtime-enforcer/kube/testing/fake-api-server';
import { expect, it, onTestFinished } from 'vitest';
import { startMetrics } from '../base/metrics.ts';
import { readRunOptions } from '../options/run-options.ts';
import { createFakeKernel, fakeReporting } from '../testing/fake-kernel.ts';
import { createFakePolicyApi, policySpec } from '../testing/fake-policy-api.ts';
import { sampleContainer, samplePod, usePluginFixture } from '../testing/plugin-fixture.ts';
import { createCumulativeLog } from '../violations/log/cumulative-log.ts';
import { createClusterAgent } from './cluster-agent.ts';
import { Succession } from './succession.ts';

const POLL = { timeout: 60_000, interval: 5 };

const { path, startRuntime } = usePluginFixture();

async function createSuccessor() {
  const api = createFakePolicyApi();
  api.put('web', policySpec('/bin/server'));
  const eventReasons: string[] = [];
  const server = await startFakeApiServer((request) => {
    if (api.answer(request)) return;
    const isEvent = request.method === 'POST';
    if (isEvent) eventReasons.push((JSON.parse(request.body) as { reason: string }).reason);
    request.reply(isEvent ? 201 : 404, {});
  });
  const args = ['--kubeconfig=none', '--grpc-mtls-enabled=false', `--state-dir=${path('')}`];
  const options = readRunOptions([...args, `--nri-socket-path=${path('nri.sock')}`], { NODE_NAME: 'node-1' });
  const { log, lines } = fakeReporting();
  const context = { options, log, metrics: startMetrics() };
  const succession = new Succession(context, server.client, {
    openCgroupTree: () => ({ root: path('cgroup') }),
  });
  onTestFinished(async () => {
    await succession.disconnect();
    await server.stop();
    context.metrics.stop();
  });
  return { succession, context, client: server.client, eventReasons, lines };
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
    violations: createCumulativeLog({ incarnation: 'i1' }),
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
