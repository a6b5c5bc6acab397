import { statSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { dateFile } from '@runtime-enforcer/api/policy/init-runs';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { describeContainer } from '../containers/container-locator.ts';
import { PodCache } from '../pods/pod-cache.ts';
import { parseMount, readMounts } from '../kernel/mount-info.ts';
import { readInitRunFile, writeInitRunFile } from './init-run-file.ts';
import { InitRuns } from './init-runs.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';

vi.mock('node:fs', { spy: true });
vi.mock('../kernel/mount-info.ts', { spy: true });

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

it('keeps the run of a running pod on a busy node if a sandbox starts before that pod is bound', async () => {
  const first = await startAgent();
  await watchPod(first.runs, sandbox('a'));
  await first.stop();
  const stored = (await readInitRunFile(directory))[0] ?? expect.fail();
  await writeInitRunFile(
    directory,
    Array.from({ length: 600 }, (_, index) => ({ ...stored, podUid: `uid-${index}` })),
  );

  const next = await startAgent();
  const running = sandbox('a', 'uid-599');
  next.runs.onConnected([running], [container('app', 'a')]);
  next.runs.onSandbox(sandbox('b', 'new'));
  expect(next.timesOf(running)).toMatchObject({ isCurrent: true });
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

describe('the files of a volume, by the second of their last change', () => {
  const POD = sandbox('a');
  const ZERO_MS = Date.parse('2026-01-31T12:00:00Z');
  const timeOf = (seconds: number): Date => new Date(ZERO_MS + seconds * 1_000);
  const isoOf = (seconds: number): string => timeOf(seconds).toISOString();
  let agent: Awaited<ReturnType<typeof startAgent>>;

  beforeEach(async () => {
    vi.useFakeTimers({ toFake: ['Date'], now: ZERO_MS });
    agent = await startAgent();
  });
  afterEach(() => {
    vi.useRealTimers();
    vi.mocked(statSync).mockReset();
    vi.mocked(readMounts).mockReset();
  });

  /** Starts containers at these seconds. */
  async function start(starts: Record<string, number>): Promise<void> {
    for (const [name, seconds] of Object.entries(starts)) {
      vi.setSystemTime(timeOf(seconds));
      agent.runs.onCreated(POD, container(name, 'a'));
      await agent.runs.awaitPods([{ podUid: 'uid' }], Infinity);
      agent.runs.onStarted(POD, container(name, 'a'));
    }
  }

  function showRun(from: number, until: number): void {
    const terminated = { startedAt: isoOf(from), finishedAt: isoOf(until), exitCode: 0 };
    status = {
      initContainerStatuses: [{ name: 'copy', restartCount: 0, state: { terminated } }],
      containerStatuses: [{ name: 'app', state: { running: { startedAt: isoOf(until) } } }],
    };
  }

  async function findPassing(...seconds: readonly number[]): Promise<number[]> {
    await agent.runs.awaitPods([{ podUid: 'uid' }], Infinity);
    const times = agent.timesOf(POD) ?? expect.fail('no run is known');
    return seconds.filter(
      (each) => dateFile(times.spans.get('shared') ?? [], times, timeOf(each).getTime()) === 'Left',
    );
  }

  it('pass from before the startedAt of a run that the agent missed', async () => {
    showRun(10, 11);
    await start({ app: 11.5 });
    expect(await findPassing(7, 9.9, 11.2, 11.6)).toEqual([9.9, 11.2]);
  });

  it.each([
    ['its own root', '/ / rw - overlay', 10.5, [10.2]],
    ['a root that it chose', '/made / rw - overlay', 10.5, []],
    ['a volume as its root', '/ / rw - tmpfs', 10.5, []],
    ['a root from the future', '/ / rw - overlay', 99, []],
  ])('after the clock was set back, go by an application with %s', async (_, mount, created, passing) => {
    showRun(10, 10);
    // By the present clock, the process started at 7.5, which is before the run.
    vi.setSystemTime(timeOf(7.5));
    vi.mocked(readMounts).mockImplementation(() => {
      vi.setSystemTime(timeOf(20));
      return [parseMount(`7 1 0:1 ${mount} none rw`)];
    });
    vi.mocked(statSync).mockReturnValue(
      Object.assign(statSync(directory), { birthtimeMs: timeOf(created).getTime() }),
    );
    agent.runs.onConnected([POD], [container('app', 'a')]);
    expect(await findPassing(10.2, 10.6)).toEqual(passing);
  });

  it('do not pass until a restart of the application, if the runtime reconnects during the run', async () => {
    agent.runs.onSandbox(POD);
    await start({ copy: 10 });
    showRun(10, 11);
    // The application has started and ended in the meantime.
    agent.runs.onConnected([POD], [{ ...container('app', 'a'), state: 'stopped' }]);
    await start({ app: 20 });
    expect(await findPassing(10.5, 15)).toEqual([10.5]);
  });

  it('do not pass from a second run in one sandbox, also for the next agent', async () => {
    agent.runs.onSandbox(POD);
    await start({ copy: 10, app: 12 });
    showRun(20, 21);
    await start({ copy: 20, app: 22 });
    expect(await findPassing(11, 13, 19.9, 21, 23)).toEqual([11]);
    await agent.stop();
    agent = await startAgent();
    agent.runs.onConnected([POD], [container('app', 'a')]);
    expect(await findPassing(11, 13, 19.9, 21, 23)).toEqual([11]);
  });
});
