import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { describeContainer } from '../containers/container-locator.ts';
import { PodCache } from '../pods/pod-cache.ts';
import { InitRuns } from './init-runs.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';

const SPEC = {
  volumes: [{ name: 'shared', emptyDir: {} }],
  initContainers: [{ name: 'copy', volumeMounts: [{ name: 'shared' }] }],
  containers: [{ name: 'app', image: 'app' }],
};

let directory: string;
let status: object;
let failures: string[];
let stops: (() => Promise<void>)[];
const request = vi.fn<(request: { path: string }) => Promise<unknown>>();

const sandbox = (id: string, uid = 'uid'): NriPodSandbox => ({
  id,
  uid,
  name: 'dex',
  namespace: 'argocd',
  labels: new Map(),
  annotations: new Map(),
  cgroupParent: '',
  runtimeHandler: '',
  pid: 0,
});
/** No process has this pid, so the container starts now. */
const container = (name: string, podSandboxId: string): NriContainer => ({
  id: `${podSandboxId}-${name}`,
  podSandboxId,
  name,
  state: 'running',
  labels: new Map(),
  annotations: new Map(),
  args: [],
  cgroupsPath: '',
  pid: 2 ** 30,
  image: 'app',
});

async function startAgent() {
  const pods = new PodCache({ request });
  const log = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const onChange = vi.fn(() => Promise.resolve());
  const containers = () => [{ podUid: 'uid', containerId: 'bound' }];
  const runs = new InitRuns({
    pods,
    directory,
    containers,
    onChange,
    log,
    failures: (place) => failures.push(place),
  });
  await runs.start();
  const stop = async (): Promise<void> => {
    await pods.stop();
    await runs.stop();
  };
  stops.push(stop);
  const timesOf = (pod: NriPodSandbox) => runs.timesOf(describeContainer(pod, container('app', pod.id)));
  return { runs, stop, onChange, timesOf };
}

async function watchPod(runs: InitRuns, pod: NriPodSandbox): Promise<void> {
  runs.onSandbox(pod);
  for (const name of ['copy', 'app']) {
    runs.onCreated(pod, container(name, pod.id));
    await runs.awaitPods([{ podUid: pod.uid }], Infinity);
    runs.onStarted(pod, container(name, pod.id));
  }
}

beforeEach(async () => {
  [directory, status, failures, stops] = [await mkdtemp(join(tmpdir(), 'init-runs-')), {}, [], []];
  request.mockReset();
  request.mockImplementation(() =>
    Promise.resolve({ metadata: { name: 'dex', uid: 'uid' }, spec: SPEC, status }),
  );
});
afterEach(async () => {
  for (const stop of stops) await stop();
  await rm(directory, { recursive: true });
});

it('reads a watched pod once, and the next agent knows its run without the API server', async () => {
  const first = await startAgent();
  await watchPod(first.runs, sandbox('a'));
  const times = first.timesOf(sandbox('a'));
  expect(times).toMatchObject({ isCurrent: true, spans: new Map([['shared', [{}]]]) });
  expect(first.onChange).toHaveBeenCalledWith(['bound']);
  await first.stop();

  const next = await startAgent();
  next.runs.onConnected([sandbox('a')], [container('app', 'a')]);
  await next.runs.awaitPods([{ podUid: 'uid' }], Infinity);
  expect(next.timesOf(sandbox('a'))).toEqual(times);
  expect([request.mock.calls.length, failures]).toEqual([1, []]);
});

it('reads a pod that started before the agent until its status has the run', async () => {
  const { runs, timesOf } = await startAgent();
  runs.onConnected([sandbox('a')], [container('app', 'a')]);
  const known = runs.awaitPods([{ podUid: 'uid' }], Infinity);
  await expect.poll(() => timesOf(sandbox('a'))?.isCurrent).toBe(false);
  const [startedAt, finishedAt] = [5_000, 4_000].map((ago) => new Date(Date.now() - ago).toISOString());
  status = {
    initContainerStatuses: [{ name: 'copy', state: { terminated: { startedAt, finishedAt, exitCode: 0 } } }],
  };
  await known;
  expect(timesOf(sandbox('a'))?.isCurrent).toBe(true);
});

it('lets no container wait for an API server that fails, counts that once, and tries again', async () => {
  const answer = request.getMockImplementation();
  request.mockRejectedValue(new Error('connection refused'));
  const { runs, timesOf } = await startAgent();
  await watchPod(runs, sandbox('a'));
  expect([timesOf(sandbox('a')), failures]).toEqual([undefined, ['init_runs']]);
  if (answer) request.mockImplementation(answer);
  await expect.poll(() => timesOf(sandbox('a'))?.isCurrent).toBe(true);
});

it('keeps the run of a pod in use while any number of other pods come and go', async () => {
  const { runs, timesOf } = await startAgent();
  await watchPod(runs, sandbox('a'));
  const times = timesOf(sandbox('a'));
  for (let index = 0; index < 1_000; index++) runs.onSandbox(sandbox(`job-${index}`, `job-${index}`));
  expect(timesOf(sandbox('a'))).toEqual(times);
});

it.each(['{"pods": [', '{"pods": [{"podUid": 1}]}'])(
  'counts the invalid file %s, and works without it',
  async (text) => {
    await writeFile(join(directory, 'init-runs.json'), text);
    const { runs, timesOf } = await startAgent();
    await watchPod(runs, sandbox('a'));
    expect([timesOf(sandbox('a'))?.isCurrent, failures]).toEqual([true, ['init_runs']]);
  },
);
