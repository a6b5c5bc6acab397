import { spawn, type ChildProcess } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { ReconcileReport } from '../containers/container-binder.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import { ContainerWatch, type PodSource, type ReadPod } from './container-watch.ts';
import { createKnownPods } from '../standalone/known-pods.ts';
import { createFakeKernel, fakeReporting, type FakeKernel } from '../testing/fake-kernel.ts';

const UID = '0c7f4e3e-7c0f-4d38-9a52-5b4a5a1d2c3b';
const TIMINGS = { pollMs: 5, firstPollMs: 5, compareMs: 40 };
const id = (name: string): string => Buffer.from(name).toString('hex').padEnd(64, '0');

let root: string;
let kernel: FakeKernel;
let first: ChildProcess;
let reports: ReconcileReport[];
let complete: boolean[];
let removed: string[];
let registrations: number;
let registration: Promise<void>;
let isConnected: boolean;
let reporting: ReturnType<typeof fakeReporting>;
let watch: ContainerWatch;

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'container-watch-'));
  await mkdir(join(root, 'log'));
  first = spawn('sleep', ['60'], { stdio: 'ignore' });
  kernel = createFakeKernel();
  [reports, complete, removed, registrations, isConnected] = [[], [], [], 0, false];
  registration = Promise.resolve();
  reporting = fakeReporting();
});
afterEach(async () => {
  await watch.stop();
  first.kill('SIGKILL');
  await rm(root, { recursive: true });
});

function start(source: ReadPod | PodSource = {}, timings = TIMINGS): void {
  watch = new ContainerWatch({
    tree: { root: join(root, 'cgroup') },
    logDirectory: join(root, 'log'),
    hostRoot: join(root, 'host'),
    binder: kernel.binder,
    podSource: typeof source === 'function' ? { readPod: source } : source,
    isConnected: () => isConnected,
    register: () => {
      registrations++;
      return registration;
    },
    onReport: (report) => reports.push(report),
    onScanned: (isComplete) => Promise.resolve(void complete.push(isComplete)),
    remove: async (containerId) => {
      removed.push(containerId);
      await kernel.binder.unbind(containerId);
    },
    log: reporting.log,
    failures: () => undefined,
    timings,
  });
  watch.start();
}
async function createCgroup(name: string): Promise<void> {
  const directory = join(root, 'cgroup', 'kubepods', `pod${UID}`, id(name));
  await mkdir(directory, { recursive: true });
  await writeFile(join(directory, 'cgroup.procs'), `${first.pid}\n`);
}
/** As kubelet does right after the start. */
async function createLink(name: string): Promise<void> {
  const target = `/var/log/pods/shop_web-1_${UID}/${name}/0.log`;
  await symlink(target, join(root, 'log', `web-1_shop_${name}-${id(name)}.log`));
}
const pod: NriPodSandbox = {
  id: id('sandbox'),
  name: 'web-1',
  uid: UID,
  namespace: 'shop',
  annotations: new Map(),
  labels: new Map([[POLICY_LABEL, 'web']]),
  cgroupParent: '',
  runtimeHandler: '',
  pid: 0,
};
const created: NriContainer = {
  id: id('app'),
  podSandboxId: pod.id,
  name: 'app',
  state: 'created',
  image: 'shop/web:1',
  pid: 0,
  labels: new Map(),
  annotations: new Map(),
  args: [],
  cgroupsPath: '',
};
const awaitComparisons = async (count: number): Promise<void> => {
  const verify = vi.spyOn(kernel.binder, 'verify');
  await expect.poll(() => verify.mock.calls.length).toBeGreaterThan(count);
  verify.mockRestore();
};

describe('without a connection to the runtime', () => {
  it('binds a new container using its log link and its pod from the API server', async () => {
    await createCgroup('sandbox');
    start((names) => {
      expect(names).toEqual({ namespace: 'shop', podName: 'web-1', podUid: UID, containerName: 'app' });
      return Promise.resolve({ labels: pod.labels, images: new Map([['app', 'shop/web:1']]) });
    });
    await expect.poll(() => complete).toContain(true);
    await createCgroup('app');
    await createLink('app');
    await expect.poll(() => reports).toHaveLength(1);
    expect(kernel.binder.container(id('app'))).toMatchObject({
      containerName: 'app',
      podName: 'web-1',
      namespace: 'shop',
      policies: [{ key: 'shop/web' }],
      image: 'shop/web:1',
    });
    expect(kernel.binder.container(id('sandbox'))).toBeUndefined();
    await awaitComparisons(2);
    expect(reports).toHaveLength(1);
  });

  it('uses cached labels from NRI', async () => {
    await createCgroup('sandbox');
    start();
    watch.remember([pod]);
    await createCgroup('app');
    await createLink('app');
    await expect.poll(() => kernel.binder.container(id('app'))?.policies[0]?.key).toBe('shop/web');
  });

  it('binds a container of a cached pod at once, without a request for the pod', async () => {
    const readPod = vi.fn<ReadPod>();
    const bindRunning = vi.spyOn(kernel.binder, 'bindRunning');
    const images = () => bindRunning.mock.calls.map(([, containers]) => containers[0]?.image);
    // A comparison forgets a pod that has no cgroup.
    await createCgroup('sandbox');
    start(readPod);
    watch.remember([pod]);
    await createCgroup('app');
    await createLink('app');
    await expect.poll(images).toEqual(['']);
    await watch.stop();
    expect(readPod).not.toHaveBeenCalled();
  });

  it.each([0, 5_000])(
    'uses the labels that the previous standalone agent stored (%i bytes more)',
    async (bytes) => {
      const parts = {
        stateDirectory: root,
        hasImplicitPolicy: () => false,
        log: reporting.log,
        failures: () => undefined,
      };
      await createCgroup('sandbox');
      isConnected = true;
      start(createKnownPods(parts));
      watch.remember([{ ...pod, labels: new Map([...pod.labels, ['other', 'x'.repeat(bytes)]]) }]);
      await expect.poll(() => readFile(join(root, 'known-pods.json'), 'utf8')).toContain(UID);
      await watch.stop();
      isConnected = false;
      start(createKnownPods(parts));
      await createCgroup('app');
      await createLink('app');
      await expect.poll(() => kernel.binder.container(id('app'))?.policies[0]?.key).toBe('shop/web');
    },
  );

  it.each(['', 'null', '{"version":2}', '{"version":1,"pods":{"a":null}}'])(
    'counts the invalid file of known pods %j',
    async (text) => {
      const failures = vi.fn();
      await writeFile(join(root, 'known-pods.json'), text);
      await createCgroup('app');
      await createLink('app');
      start(
        createKnownPods({
          hasImplicitPolicy: () => false,
          stateDirectory: root,
          log: reporting.log,
          failures,
        }),
      );
      await awaitComparisons(2);
      expect(failures.mock.calls).toEqual([['known_pods']]);
    },
  );

  it('retries a failed pod request', async () => {
    await createCgroup('app');
    await createLink('app');
    let reads = 0;
    start(() => {
      reads++;
      if (reads === 1) return Promise.reject(new Error('connection refused'));
      return Promise.resolve({ labels: pod.labels, images: new Map() });
    });
    await expect.poll(() => kernel.binder.container(id('app'))?.policies[0]?.key).toBe('shop/web');
    expect(complete[0]).toBe(false);
    expect(reporting.lines.map(({ level }) => level)).toEqual(['warn']);
  });

  it('binds the others while a pod cannot be read', async () => {
    for (let other = 0; other < 20; other++) {
      await createCgroup(`broken-${other}`);
      await createLink(`broken-${other}`);
    }
    await createCgroup('app');
    await createLink('app');
    start(({ containerName }) =>
      containerName === 'app'
        ? Promise.resolve({ labels: pod.labels, images: new Map() })
        : Promise.reject(new Error('internal error')),
    );
    await expect.poll(() => kernel.binder.container(id('app'))?.policies[0]?.key).toBe('shop/web');
  });

  it('removes only containers that have ended', async () => {
    await createCgroup('sandbox');
    start();
    watch.remember([pod]);
    for (const name of ['app', 'log']) {
      await createCgroup(name);
      await createLink(name);
    }
    await expect.poll(() => [...kernel.binder.containers()]).toHaveLength(2);
    kernel.ended.add(id('log'));
    await rm(join(root, 'cgroup', 'kubepods', `pod${UID}`, id('log')), { recursive: true });
    await expect.poll(() => removed).toEqual([id('log')]);
    await awaitComparisons(2);
    expect(kernel.binder.container(id('app'))).toBeDefined();
  });
});

describe('connected to the runtime', () => {
  it('does not register again for identified containers', async () => {
    isConnected = true;
    for (const name of ['sandbox', 'restored']) await createCgroup(name);
    await createLink('restored');
    start();
    watch.remember([pod]);
    await expect.poll(() => kernel.binder.container(id('restored'))?.policies[0]?.key).toBe('shop/web');
    await awaitComparisons(5);
    expect(registrations).toBe(0);
  });

  it.each(['exists', 'is replaced', 'is created later'])(
    'binds a container by its log link, without a comparison, if the directory %s',
    async (history) => {
      isConnected = true;
      await createCgroup('sandbox');
      const verify = vi.spyOn(kernel.binder, 'verify');
      if (history === 'is created later') await rm(join(root, 'log'), { recursive: true });
      start({}, { ...TIMINGS, compareMs: 3_600_000 });
      watch.remember([pod]);
      await expect.poll(() => verify.mock.calls).toHaveLength(1);
      if (history === 'is replaced') await rm(join(root, 'log'), { recursive: true });
      await mkdir(join(root, 'log'), { recursive: true });
      for (const name of ['restored', 'next']) {
        await createCgroup(name);
        await createLink(name);
        await expect.poll(() => kernel.binder.container(id(name))?.policies[0]?.key).toBe('shop/web');
      }
      expect(verify).toHaveBeenCalledOnce();
    },
  );

  it('compares at once when the connection is lost', async () => {
    isConnected = true;
    const verify = vi.spyOn(kernel.binder, 'verify');
    start({}, { ...TIMINGS, compareMs: 3_600_000 });
    await expect.poll(() => verify.mock.calls).toHaveLength(1);
    isConnected = false;
    watch.connectionChanged();
    await expect.poll(() => complete).toEqual([true]);
  });

  it('binds a created container that starts without an event or a log link', async () => {
    isConnected = true;
    for (const name of ['sandbox', 'app']) await createCgroup(name);
    start();
    watch.remember([pod], created);
    await expect
      .poll(() => kernel.binder.container(id('app')))
      .toMatchObject({ policies: [{ key: 'shop/web' }], image: 'shop/web:1' });
    expect(registrations).toBe(0);
  });

  it("does not bind a container that a slow runtime is still creating in the node's root", async () => {
    isConnected = true;
    await symlink('/', join(root, 'host'));
    for (const name of ['sandbox', 'app']) await createCgroup(name);
    start();
    watch.remember([pod], created);
    await awaitComparisons(4);
    expect(kernel.binder.container(id('app'))).toBeUndefined();
    expect(registrations).toBe(0);

    await rm(join(root, 'host'));
    await expect
      .poll(() => kernel.binder.container(id('app')))
      .toMatchObject({ policies: [{ key: 'shop/web' }] });
  });

  it('registers again for an unidentified container, with backoff', async () => {
    isConnected = true;
    for (const name of ['sandbox', 'strange']) await createCgroup(name);
    start();
    watch.remember([pod]);
    await expect.poll(() => registrations).toBe(1);
    await awaitComparisons(5);
    expect(registrations).toBe(1);
    expect(reporting.lines[0]?.fields).toEqual({ containerIds: [id('strange')], count: 1 });
  });

  it('keeps finding containers while the runtime leaves that registration waiting', async () => {
    isConnected = true;
    registration = new Promise(() => undefined);
    for (const name of ['sandbox', 'strange']) await createCgroup(name);
    start();
    watch.remember([pod]);
    await expect.poll(() => registrations).toBe(1);
    await createCgroup('restored');
    await createLink('restored');
    await expect.poll(() => kernel.binder.container(id('restored'))?.policies[0]?.key).toBe('shop/web');
  });
});
