import { setTimeout as sleep } from 'node:timers/promises';
import { POLICY_LABEL, PROMOTE_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import { workloadFromPod } from '@runtime-enforcer/api/resources/workload';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { BoundContainer } from '../base/bound-container.ts';
import type { RunningProgram } from '../containers/running-programs.ts';
import type { ExecEvent, SeenEntry } from '../kernel/enforcer.ts';
import { fakeContainer, fakeEvent, fakeKey, fakeReporting, fakeSeen } from '../testing/fake-kernel.ts';
import { KeptLog } from '../violations/log/cumulative-log.ts';
import { type ClusterLearner, createClusterLearner } from './cluster-learner.ts';
import { type FakeCluster, putDeployment, startFakeCluster } from '../testing/fake-cluster.ts';
import { parseLearningSelector } from '../options/learning-selector.ts';
import { PodCache } from '../pods/pod-cache.ts';

const PROPOSALS = '/apis/runtimeenforcer.kubewarden.io/v1alpha1/namespaces/shop/workloadpolicyproposals';
const POLICY = '/apis/runtimeenforcer.kubewarden.io/v1alpha1/namespaces/shop/workloadpolicies/deploy-web';
const WEB = `${PROPOSALS}/deploy-web`;
const SELECTED = { metadata: { labels: { learn: 'yes' } } };
const NOW_MS = 5_000;
const FAST = {
  writer: {
    debounceMs: 10,
    intervalMs: 30,
    writesPerSecond: 200,
    burst: 5,
    invalidRetryMs: 50,
    terminatingRetryMs: 50,
    promotedMs: 50,
    freshMs: 60_000,
    backOff: { baseMs: 10, maxMs: 50, jitter: 0 },
    flushMs: 500,
  },
  watches: { backOff: { baseMs: 10, maxMs: 50, jitter: 0 } },
};

let cluster: FakeCluster;
let reporting: ReturnType<typeof fakeReporting>;
let observations: KeptLog<NodeObservation>;
let promoted: Set<string>;
/** Calls of `isPromoted`: one for each reconciled path. */
let promotionChecks: number;
let present: BoundContainer[];
let programs: Map<string, RunningProgram[]>;
let pods: PodCache;
let learner: ClusterLearner;
beforeEach(async () => {
  cluster = await startFakeCluster();
  pods = new PodCache(cluster.client);
  cluster.put('/api/v1/namespaces/shop', SELECTED);
  reporting = fakeReporting();
  observations = new KeptLog<NodeObservation>({ incarnation: 'i' });
  promoted = new Set();
  promotionChecks = 0;
  present = [];
  programs = new Map();
});
afterEach(async () => {
  await pods.stop();
  await learner.stop();
  await cluster.stop();
});

async function start(more: { freshMs?: number; writesPerSecond?: number } = {}): Promise<void> {
  learner = createClusterLearner({
    client: cluster.client,
    nodeName: 'node-1',
    observations,
    pods,
    now: () => NOW_MS,
    log: reporting.log,
    counters: reporting.counters,
    selector: parseLearningSelector('{"matchLabels":{"learn":"yes"}}') ?? [],
    isPromoted: (namespace, name) => {
      promotionChecks++;
      return promoted.has(`${namespace}/${name}`);
    },
    containers: () => present,
    readRunning: (container) => Promise.resolve(programs.get(container.containerId) ?? []),
    samplerTimings: { delaysMs: [0], confirmMs: 0 },
    timings: { ...FAST, writer: { ...FAST.writer, ...more } },
  });
  await learner.start();
  if (cluster.fault !== undefined) return;
  // The fake API server does not replay changes between a list and its watch.
  let watches = 0;
  cluster.fault = (line) => {
    if (line.includes('watch=') && !line.includes('sendInitialEvents')) watches++;
    return undefined;
  };
  await until('both watches', () => watches >= 2);
  cluster.fault = undefined;
}

function container(podName: string, more: Partial<BoundContainer> = {}): BoundContainer {
  const ids = { containerId: `c-${podName}`, podUid: `uid-${podName}` };
  const made = fakeContainer({ podName, ...ids, state: 'learning', ...more });
  present.push(made);
  return made;
}

function learned(from: BoundContainer, path: string, more: Partial<ExecEvent> = {}): ExecEvent {
  return fakeEvent(from, {
    kind: 'learned',
    key: fakeKey(`${from.containerId} ${path}`),
    mode: undefined,
    reason: undefined,
    path: new TextEncoder().encode(path),
    origin: 'entrypoint',
    ...more,
  });
}

function repeated(from: BoundContainer, path: string, count: bigint, lastMs: number): SeenEntry {
  return fakeSeen(from, `${from.containerId} ${path}`, count, { mode: undefined, lastMs });
}

async function until<T>(what: string, read: () => T | undefined | false): Promise<T> {
  for (const endMs = performance.now() + 60_000; performance.now() < endMs;) {
    const found = read();
    if (found !== undefined && found !== false) return found;
    await sleep(10);
  }
  throw new Error(`timed out waiting for ${what}\n${JSON.stringify(reporting.lines)}`);
}

function object(path: string): KubeObject {
  const found = cluster.get(path);
  if (found === undefined) throw new Error(`no ${path}`);
  return found;
}

function allowed(path = WEB, name = 'main'): readonly string[] {
  const spec = cluster.get(path)?.['spec'] as
    | { rulesByContainer?: Record<string, { executables: { allowed: string[] } }> }
    | undefined;
  return spec?.rulesByContainer?.[name]?.executables.allowed ?? [];
}

const has = (path: string) => () => allowed().includes(path);
/** Waits until every path is written or dropped. */
const drained = () => until('no pending path', () => learner.state().pending === 0);
const proposals = (): string[] => cluster.requests.filter((line) => line.startsWith('POST'));
const counter = (name: Parameters<typeof reporting.counters.value>[0]): number =>
  reporting.counters.value(name);

describe('learning into proposals', () => {
  it('creates a proposal with a complete owner reference, and adds later paths', async () => {
    const { deployment } = putDeployment(cluster, { pods: ['web-1', 'web-2'] });
    await start();
    const first = container('web-1');
    learner.events([learned(first, '/bin/server'), learned(first, '/bin/sh')]);
    await until('a proposal', has('/bin/sh'));
    expect(cluster.get(WEB)?.metadata['ownerReferences']).toEqual([
      {
        apiVersion: 'apps/v1',
        kind: 'Deployment',
        name: 'web',
        uid: deployment.metadata.uid,
        controller: true,
      },
    ]);
    const side = container('web-2', { containerId: 'side', containerName: 'side' });
    const ephemeral = container('web-2', { containerId: 'debug', containerName: 'debugger' });
    learner.events([
      learned(ephemeral, '/bin/gdb'),
      learned(side, '/bin/proxy'),
      learned(first, '/bin/late'),
    ]);
    await until('more paths', () => has('/bin/late')() && allowed(WEB, 'side').length > 0);
    expect(allowed()).toEqual(['/bin/server', '/bin/sh', '/bin/late']);
    expect(allowed(WEB, 'side')).toEqual(['/bin/proxy']);
    expect(allowed(WEB, 'debugger')).toEqual([]);
    expect(
      cluster.requests.filter((line) => line.includes('PUT')).every((line) => line.includes('fieldManager=')),
    ).toBe(true);
    await until('the answers of the API', () => learner.state().pending === 0);
    expect(learner.state()).toMatchObject({ pending: 0, followed: 5, observations: 4 });
  });

  it('does not reconcile all pending paths for each new one', async () => {
    putDeployment(cluster, { pods: ['web-1'] });
    await start();
    const web = container('web-1');
    learner.events([learned(web, '/bin/first')]);
    await until('a proposal', has('/bin/first'));
    const paths = Array.from({ length: 90 }, (_, index) => `/bin/${index}`);
    promotionChecks = 0;
    for (const path of paths) {
      learner.events([learned(web, path)]);
      await new Promise((resolve) => setImmediate(resolve));
    }
    await until('all paths', has('/bin/89'));
    await drained();
    // Once on arrival, once after the write, and a few times for each write.
    expect(promotionChecks).toBeGreaterThanOrEqual(paths.length);
    expect(promotionChecks).toBeLessThan(6 * paths.length);
  });

  it('reports a few of the paths that do not fit, from which the controller sees that the proposal is full', async () => {
    putDeployment(cluster);
    await start();
    learner.events(Array.from({ length: 120 }, (_, index) => learned(container('web-1'), `/bin/${index}`)));
    await until('the refusals', () => counter('learned_paths_refused') === 20);
    expect([allowed().length, learner.state().observations]).toEqual([100, 105]);
  });

  it('reports what keeps running with the first program, and does not count it as an exec', async () => {
    putDeployment(cluster, { pods: ['web-1'] });
    await start();
    const one = container('web-1', { pid: process.pid });
    const path = Buffer.from('/bin/server');
    programs.set(one.containerId, [{ pid: process.pid, path, kind: 'file', otherMountNamespace: false }]);
    learner.events([learned(one, '/entry.sh', { caller: 'FirstProgram' })]);
    const { value } = await until('the processes', () =>
      observations.entries().find((each) => each.value.processes),
    );
    expect(value).toMatchObject({ count: 1, processes: [{ executablePath: '/bin/server' }] });
  });

  it('reports cumulative observations with pods, origin and node', async () => {
    putDeployment(cluster, { pods: ['web-1', 'web-2'] });
    const probe = { name: 'main', livenessProbe: { exec: { command: ['cat', '/tmp/x'] } } };
    const pod = object('/api/v1/namespaces/shop/pods/web-1');
    cluster.put('/api/v1/namespaces/shop/pods/web-1', { ...pod, spec: { containers: [probe] } });
    await start();
    const [one, two] = [container('web-1'), container('web-2')];
    learner.events([
      learned(one, '/bin/server', { caller: '/bin/tini' }),
      learned(two, '/bin/server', { timeMs: 500, caller: '/bin/dash' }),
    ]);
    learner.events([
      learned(one, '/usr/bin/cat', { origin: 'exec' }),
      learned(one, '/usr/bin/id', { origin: 'exec' }),
    ]);
    await until('observations', () => observations.sequence >= 3);
    learner.counts([
      fakeSeen(one, `${one.containerId} /bin/server`, 4n, { mode: undefined, lastMs: 60_000 }),
      fakeSeen(one, 'c9 unknown', 9n, { mode: undefined }),
    ]);
    await drained();
    learner.counted(new Set());
    const newest = new Map(
      [...observations.entries()].map(({ value }) => [value.executablePath as string, value]),
    );
    expect(newest.get('/bin/server')).toEqual({
      images: ['shop/web:1'],
      namespace: 'shop',
      proposal: 'deploy-web',
      proposalUid: cluster.get(WEB)?.metadata.uid,
      containerName: 'main',
      executablePath: '/bin/server',
      count: 5,
      firstSeen: '1970-01-01T00:00:00.500Z',
      lastSeen: '1970-01-01T00:01:00.000Z',
      origins: ['entrypoint'],
      callers: [{ caller: '/bin/dash' }, { caller: '/bin/tini' }],
      pods: ['web-1', 'web-2'],
      nodes: ['node-1'],
    });
    expect(reporting.counters.value('learned_callers_lost')).toBe(2);
    expect(newest.get('/usr/bin/cat')?.origins).toEqual(['probe']);
    expect(newest.get('/usr/bin/id')?.origins).toEqual(['exec']);
    expect(observations.entries().every(({ ended }) => ended)).toBe(true);
    expect(learner.state().observations).toBe(0);
  });

  it('learns running programs, except those that no allow-list can hold', async () => {
    putDeployment(cluster);
    const web = container('web-1');
    const program = { pid: 1, kind: 'file' as const, otherMountNamespace: false };
    const path = (text: string): Uint8Array => new TextEncoder().encode(text);
    programs.set(web.containerId, [
      { ...program, path: path('/bin/server') },
      { ...program, path: path('/bin/deleted'), kind: 'deleted' },
      { ...program, path: path('/bin/elsewhere'), otherMountNamespace: true },
    ]);
    await start();
    await until('what runs', has('/bin/server'));
    learner.events([
      learned(web, '/usr/bin/hidden', { reason: 'Memfd' }),
      learned(web, 'relative'),
      learned(container('web-1', { containerId: 'odd', containerName: 'Not A Name' }), '/bin/a'),
    ]);
    await drained();
    expect(allowed()).toEqual(['/bin/server']);
    expect([...observations.values()][0]?.[1].origins).toEqual(['snapshot']);
  });

  it('stops at 100 paths, logs it once, counts the rest, and keeps observing the listed ones', async () => {
    putDeployment(cluster);
    await start();
    const web = container('web-1');
    learner.events(Array.from({ length: 130 }, (_, index) => learned(web, `/bin/${index}`)));
    await until('a full proposal', () => allowed().length === 100);
    learner.events(Array.from({ length: 50 }, (_, index) => learned(web, `/tmp/${index}`)));
    await drained();
    expect(allowed()).toHaveLength(100);
    expect(counter('learned_paths_refused')).toBe(80);
    expect(reporting.lines.filter(({ message }) => message.includes('is full'))).toHaveLength(1);
    expect(learner.state().pending).toBe(0);
  });

  it('learns a path that did not fit when the workload restarts after a user has made space', async () => {
    putDeployment(cluster, { pods: ['web-1', 'web-2'] });
    await start();
    const first = container('web-1');
    learner.events(Array.from({ length: 100 }, (_, index) => learned(first, `/tmp/${index}`)));
    await until('a full proposal', () => allowed().length === 100);
    learner.events([learned(first, '/bin/server')]);
    await drained();
    expect(allowed()).not.toContain('/bin/server');

    const rulesByContainer = { main: { executables: { allowed: ['/tmp/0'] } } };
    cluster.put(WEB, { ...object(WEB), spec: { rulesByContainer } });
    learner.events([learned(container('web-2'), '/bin/server')]);
    await drained();
    expect(allowed()).toEqual(['/tmp/0', '/bin/server']);
  });

  it('learns a repeated exec again after its proposal was deleted', async () => {
    putDeployment(cluster);
    await start({ freshMs: 50 });
    const web = container('web-1');
    learner.events([learned(web, '/bin/server')]);
    await until('a proposal', has('/bin/server'));
    cluster.remove(WEB);
    let count = 1n;
    await until('the proposal again', () => {
      learner.counts([repeated(web, '/bin/server', ++count, NOW_MS + 1)]);
      return has('/bin/server')();
    });
  });

  it('learns a restart from scratch after its proposal was deleted', async () => {
    putDeployment(cluster, { pods: ['web-1', 'web-2'] });
    await start();
    const attacked = container('web-1');
    learner.events([learned(attacked, '/bin/sh', { caller: '/bin/server' }), learned(attacked, '/bin/id')]);
    await until('observations', () => learner.state().observations === 2);
    cluster.remove(WEB);
    learner.events([learned(container('web-2'), '/bin/sh', { caller: 'FirstProgram' })]);
    await drained();
    expect(allowed()).toEqual(['/bin/sh']);
    const current = observations.entries().filter(({ ended }) => !ended);
    expect(current.map(({ value }) => value)).toMatchObject([
      { executablePath: '/bin/sh', count: 1, pods: ['web-2'], callers: [{ caller: 'FirstProgram' }] },
    ]);
  });

  it('does not report the start of a container again to a proposal that was created later', async () => {
    putDeployment(cluster);
    await start({ freshMs: 50 });
    const web = container('web-1', { pid: process.pid, boundAtStart: true });
    const ofFirstProcess = { pid: process.pid, caller: '/bin/sh' };
    learner.events([
      learned(web, '/bin/sh', { pid: process.pid, caller: 'FirstProgram' }),
      learned(web, '/bin/env', ofFirstProcess),
    ]);
    await until('observations', () => learner.state().observations === 2);
    cluster.remove(WEB);
    let count = 1n;
    await until('the proposal again', () => {
      learner.counts([repeated(web, '/bin/env', ++count, NOW_MS + 1)]);
      return has('/bin/env')();
    });
    learner.events([learned(web, '/bin/sh', { key: fakeKey('later'), caller: '/bin/server' })]);
    await drained();
    // Running processes and libraries are stored with the container's first program, which is `/bin/sh` too.
    const path = Buffer.from('/bin/server');
    programs.set(web.containerId, [{ pid: process.pid, path, kind: 'file', otherMountNamespace: false }]);
    learner.events([learned(web, '/bin/id', { caller: '/bin/sh' })]);
    const current = () => observations.entries().flatMap(({ ended, value }) => (ended ? [] : [value]));
    await until('the processes', () => current().some(({ processes }) => processes !== undefined));
    expect(current().filter(({ firstProcess }) => firstProcess)).toEqual([]);
    expect(current().find(({ executablePath }) => executablePath === '/bin/sh')?.callers).toMatchObject([
      { caller: '/bin/server' },
    ]);
  });

  describe('a counter that is read after its proposal was deleted', () => {
    let attacked: BoundContainer;
    let restarted: BoundContainer;
    beforeEach(async () => {
      putDeployment(cluster, { pods: ['web-1', 'web-2'] });
      await start();
      attacked = container('web-1');
      restarted = container('web-2');
      learner.events([learned(attacked, '/bin/server'), learned(attacked, '/bin/id')]);
      await until('observations', () => learner.state().observations === 2);
      cluster.remove(WEB);
    });

    it.each(['/bin/server', '/bin/new-server'])(
      'adds no earlier exec to a successor with %s',
      async (path) => {
        learner.events([learned(restarted, path)]);
        await drained();
        learner.counts([repeated(attacked, '/bin/id', 2n, NOW_MS - 1)]);
        await drained();
        expect(allowed()).toEqual([path]);
      },
    );

    it('adds no earlier exec while the successor is being created', async () => {
      cluster.fault = (line) => {
        if (line.startsWith('POST')) learner.counts([repeated(attacked, '/bin/id', 2n, NOW_MS - 1)]);
        return undefined;
      };
      learner.events([learned(restarted, '/bin/server')]);
      await drained();
      expect(allowed()).toEqual(['/bin/server']);
    });

    it('adds a later exec of the same container', async () => {
      learner.events([learned(restarted, '/bin/server')]);
      await drained();
      learner.counts([repeated(attacked, '/bin/id', 2n, NOW_MS + 1)]);
      await drained();
      expect(allowed()).toEqual(['/bin/server', '/bin/id']);
    });

    it('adds all execs of a container that the deleted proposal never had', async () => {
      learner.events([learned(restarted, '/bin/server')]);
      await drained();
      learner.counts([repeated(restarted, '/bin/server', 3n, NOW_MS - 1)]);
      await learner.stop();
      const current = observations.entries().filter(({ ended }) => !ended);
      expect(current.map(({ value }) => value)).toMatchObject([{ executablePath: '/bin/server', count: 3 }]);
    });

    it('leaves the first exec of a path to the successor', async () => {
      learner.events([learned(restarted, '/bin/server')]);
      await drained();
      learner.events([learned(attacked, '/bin/ls', { timeMs: NOW_MS - 1 })]);
      await drained();
      expect(allowed()).toEqual(['/bin/server', '/bin/ls']);
    });
  });

  it('reads a proposal once for a new container, and writes nothing that the proposal lists', async () => {
    putDeployment(cluster, { pods: ['web-1', 'web-2'] });
    await start();
    const startUp = (pod: BoundContainer) => ['/bin/sh', '/bin/server'].map((path) => learned(pod, path));
    learner.events(startUp(container('web-1')));
    await until('observations', () => learner.state().observations === 2);
    const before = cluster.requests.length;
    const second = container('web-2');
    for (let round = 0; round < 2; round++) {
      learner.events(startUp(second));
      await drained();
    }
    const requests = cluster.requests.slice(before).filter((line) => line.includes(PROPOSALS));
    expect(requests).toEqual([expect.stringMatching(/^GET /)]);
  });
});

describe('workloads', () => {
  const pod = (name: string, metadata: object) =>
    cluster.put(`/api/v1/namespaces/shop/pods/${name}`, {
      metadata: { uid: `uid-${name}`, ...metadata },
      spec: { containers: [{ name: 'main' }] },
    });
  const owner = (kind: string, name: string, uid: string | undefined, apiVersion = 'apps/v1') => ({
    ownerReferences: [{ apiVersion, kind, name, uid, controller: true }],
  });
  const learnFrom = (name: string): void => learner.events([learned(container(name), '/bin/evil')]);

  it.each([
    ['StatefulSet', 'statefulsets', 'apps/v1', 'sts-db'],
    ['DaemonSet', 'daemonsets', 'apps/v1', 'ds-db'],
    ['ReplicaSet', 'replicasets', 'apps/v1', 'rs-db'],
    ['Job', 'jobs', 'batch/v1', 'job-db'],
  ])('of kind %s are found by owner references', async (kind, plural, apiVersion, name) => {
    const labels = { app: 'db' };
    const { metadata } = cluster.put(`/apis/${apiVersion}/namespaces/shop/${plural}/db`, {
      spec: { selector: { matchLabels: labels } },
    });
    pod('db-0', { labels, ...owner(kind, 'db', metadata.uid, apiVersion) });
    await start();
    learnFrom('db-0');
    await until('a proposal', () => allowed(`${PROPOSALS}/${name}`).length > 0);
    expect(cluster.get(`${PROPOSALS}/${name}`)?.metadata['ownerReferences']).toMatchObject([
      { apiVersion, kind, name: 'db', uid: metadata.uid },
    ]);
  });

  it('of kind CronJob are found by the labels of their template', async () => {
    const labels = { app: 'night' };
    const cronJob = cluster.put('/apis/batch/v1/namespaces/shop/cronjobs/night', {
      spec: { jobTemplate: { spec: { template: { metadata: { labels } } } } },
    });
    const selector = { matchLabels: { 'controller-uid': 'j' } };
    const job = cluster.put('/apis/batch/v1/namespaces/shop/jobs/night-28', {
      metadata: owner('CronJob', 'night', cronJob.metadata.uid, 'batch/v1'),
      spec: { selector },
    });
    const claim = owner('Job', 'night-28', job.metadata.uid, 'batch/v1');
    pod('night-28-x', { labels: { ...labels, ...selector.matchLabels }, ...claim });
    pod('night-28-y', { labels: selector.matchLabels, ...claim });
    await start();
    learnFrom('night-28-x');
    await until('a proposal', () => allowed(`${PROPOSALS}/cronjob-night`).length > 0);
    learnFrom('night-28-y');
    await until('the refusal', () => counter('learned_workloads_refused') === 1);
    expect(proposals()).toHaveLength(1);
  });

  it('are not derived from the name and labels of a pod', async () => {
    putDeployment(cluster);
    await start();
    learner.events([learned(container('web-1'), '/bin/server')]);
    await until('a proposal', has('/bin/server'));
    // Names and labels that imitate a workload.
    const liars: [string, Record<string, string>][] = [
      ['a', { 'pod-template-hash': '5d59d67564' }],
      ['abcd', { 'controller-revision-hash': 'x' }],
      ['b', { 'statefulset.kubernetes.io/pod-name': 'nodash' }],
      ['web-5d59d67564-zzzzz', { app: 'web', 'pod-template-hash': '5d59d67564' }],
      ['web-6', { app: 'web', 'job-name': 'web' }],
    ];
    for (const [name, labels] of liars) {
      pod(name, { labels });
      const map = new Map(Object.entries(labels));
      const bound = container(name, { labels: map, workload: workloadFromPod(name, map) });
      learner.events([learned(bound, '/bin/evil')]);
    }
    await until('five refusals', () => counter('learned_workloads_refused') === 5);
    await drained();
    expect(allowed()).toEqual(['/bin/server']);
    expect(proposals()).toHaveLength(1);
  });

  it.each<[string, (real: ReturnType<typeof putDeployment>) => object]>([
    ['a uid that nothing has', () => owner('ReplicaSet', 'web-5d59d67564', 'made-up')],
    [
      'an owner of another namespace',
      () => {
        const other = putDeployment(cluster, { namespace: 'bank', name: 'vault', pods: [] });
        return owner('ReplicaSet', 'vault-5d59d67564', other.replicaSet.metadata.uid);
      },
    ],
    [
      'another namespace’s uid under a name that is here',
      () => {
        const other = putDeployment(cluster, { namespace: 'bank', pods: [] });
        return owner('ReplicaSet', 'web-5d59d67564', other.replicaSet.metadata.uid);
      },
    ],
    [
      'an owner that does not select it',
      ({ replicaSet }) => ({
        labels: { app: 'other' },
        ...owner('ReplicaSet', 'web-5d59d67564', replicaSet.metadata.uid),
      }),
    ],
    [
      'a Deployment without a ReplicaSet',
      ({ deployment }) => owner('Deployment', 'web', deployment.metadata.uid),
    ],
    [
      'a group of its own',
      ({ replicaSet }) => owner('ReplicaSet', 'web-5d59d67564', replicaSet.metadata.uid, 'evil/v1'),
    ],
    ['a name that leads elsewhere', () => owner('ReplicaSet', '..', 'x')],
    ['an owner without a uid', () => owner('ReplicaSet', 'web-5d59d67564', undefined)],
    ['an owner with an empty uid', () => owner('ReplicaSet', 'web-5d59d67564', '')],
    ['a list that is none', () => ({ ownerReferences: 'x' })],
    [
      'an owner without control',
      ({ replicaSet: { metadata } }) => ({
        ownerReferences: [
          { apiVersion: 'apps/v1', kind: 'ReplicaSet', name: metadata.name, uid: metadata.uid },
        ],
      }),
    ],
    [
      'a policy',
      ({ replicaSet }) => ({
        labels: { app: 'web', [POLICY_LABEL]: 'x' },
        ...owner('ReplicaSet', 'web-5d59d67564', replicaSet.metadata.uid),
      }),
    ],
  ])('are rejected for a pod that claims %s', async (_what, forged) => {
    const real = putDeployment(cluster);
    const metadata = { labels: { app: 'web' }, ...forged(real) };
    pod('evil', metadata);
    await start();
    learnFrom('evil');
    await until('the refusal', () => counter('learned_workloads_refused') === 1);
    await drained();
    expect(proposals()).toEqual([]);
    expect(learner.state().pending).toBe(0);
  });

  it('are rejected if a forged ReplicaSet claims them', async () => {
    const { deployment } = putDeployment(cluster);
    const labels = { app: 'mine' };
    const mine = cluster.put('/apis/apps/v1/namespaces/shop/replicasets/mine', {
      metadata: owner('Deployment', 'web', deployment.metadata.uid),
      spec: { selector: { matchLabels: labels } },
    });
    pod('evil', { labels, ...owner('ReplicaSet', 'mine', mine.metadata.uid) });
    await start();
    learnFrom('evil');
    await until('the refusal', () => counter('learned_workloads_refused') === 1);
    expect(proposals()).toEqual([]);
    expect(reporting.lines.find(({ level }) => level === 'warn')?.fields['problem']).toContain(
      'does not select',
    );
  });

  it('of a pod that has the name of another are not learned', async () => {
    putDeployment(cluster);
    await start();
    learner.events([learned(container('web-1', { podUid: 'earlier' }), '/bin/evil')]);
    await until('the refusal', () => counter('learned_workloads_refused') === 1);
    expect(proposals()).toEqual([]);
  });

  it('of an unsupported controller kind are logged once', async () => {
    for (let index = 0; index < 5; index++) {
      pod(`canary-${index}`, owner('Rollout', 'canary', 'r', 'argoproj.io/v1alpha1'));
    }
    await start();
    for (let index = 0; index < 5; index++) learnFrom(`canary-${index}`);
    await until('five refusals', () => counter('learned_workloads_refused') === 5);
    const logged = reporting.lines.filter(
      ({ fields }) => fields['controller'] === 'argoproj.io/v1alpha1 Rollout',
    );
    expect(logged).toHaveLength(1);
  });
});

describe('a pod that the agent reads when it starts', () => {
  const POD = '/api/v1/namespaces/shop/pods/web-1';
  const podRequests = (): number => cluster.requests.filter((line) => line.includes(POD)).length;
  const readAtStart = (started: BoundContainer): Promise<void> => {
    const pod = pods.use(started);
    pods.read(pod);
    return pods.flush(pod);
  };

  it.each(['has ended', 'is in progress'])('is not requested again if that request %s', async (moment) => {
    putDeployment(cluster, { pods: ['web-1'] });
    await start();
    const started = container('web-1');
    const reading = readAtStart(started);
    if (moment === 'has ended') await reading;
    learner.events([learned(started, '/bin/server')]);
    await until('the path', has('/bin/server'));
    expect(podRequests()).toBe(1);
  });

  it('is requested again if that request has failed', async () => {
    putDeployment(cluster, { pods: ['web-1'] });
    await start();
    const started = container('web-1');
    cluster.fault = (line) => (line.includes(POD) ? { code: 500 } : undefined);
    await readAtStart(started);
    cluster.fault = undefined;
    // Without the retry of the read, only the learner can request the pod.
    pods.use(started).restore({ kind: 'Pod', name: 'web-1' }, []);
    learner.events([learned(started, '/bin/server')]);
    await until('the path', has('/bin/server'));
    expect(podRequests()).toBe(2);
  });

  it('is learned for its current owner if the previous one no longer exists', async () => {
    putDeployment(cluster, { pods: ['web-1'] });
    await start();
    const started = container('web-1');
    const pod = object(POD);
    const previous = { apiVersion: 'apps/v1', kind: 'ReplicaSet', name: 'old', uid: 'u0', controller: true };
    const metadata = { ...pod.metadata, ownerReferences: [previous] };
    cluster.put(POD, { ...pod, metadata });
    await readAtStart(started);
    cluster.put(POD, { ...pod });
    learner.events([learned(started, '/bin/server')]);
    await until('the path', has('/bin/server'));
    expect(allowed()).toEqual(['/bin/server']);
  });
});

describe('short-lived pods', () => {
  /** More pods than the burst of the rate limit. */
  const others = Array.from({ length: 100 }, (_, index) => `web-${index}`);
  const learnOthers = (): void =>
    learner.events(others.map((name) => learned(container(name), '/bin/server')));

  /** A run of a CronJob, with its pod as the runtime knows it. */
  function putRun(): BoundContainer {
    const controlled = (kind: string, { metadata: { name, uid } }: KubeObject) => ({
      ownerReferences: [{ apiVersion: 'batch/v1', kind, name, uid, controller: true }],
    });
    const labels = { 'job-name': 'night-29000000' };
    const cronJob = cluster.put('/apis/batch/v1/namespaces/shop/cronjobs/night', { spec: {} });
    const job = cluster.put('/apis/batch/v1/namespaces/shop/jobs/night-29000000', {
      metadata: controlled('CronJob', cronJob),
      spec: { selector: { matchLabels: labels } },
    });
    const name = 'night-29000000-x';
    cluster.put(`/api/v1/namespaces/shop/pods/${name}`, {
      metadata: { uid: `uid-${name}`, labels, ...controlled('Job', job) },
      spec: { containers: [{ name: 'main' }] },
    });
    const known = new Map(Object.entries(labels));
    return container(name, { labels: known, workload: workloadFromPod(name, known) });
  }

  it('are looked up first if they belong to a Job', async () => {
    putDeployment(cluster, { pods: others });
    await start();
    learnOthers();
    await until(
      'the burst of lookups',
      () => cluster.requests.filter((line) => line.includes('/pods/')).length >= 48,
    );
    learner.events([learned(putRun(), '/bin/backup')]);
    await until('its proposal', () => allowed(`${PROPOSALS}/cronjob-night`).length > 0);
    expect(learner.state().pending).toBeGreaterThan(0);
  });

  it('are looked up first once their container has ended', async () => {
    putDeployment(cluster, { pods: others });
    putDeployment(cluster, { name: 'brief', pods: ['brief-1'] });
    await start();
    learnOthers();
    learner.events([learned(container('brief-1'), '/bin/brief')]);
    await until(
      'the burst of lookups',
      () => cluster.requests.filter((line) => line.includes('/pods/')).length >= 48,
    );
    learner.counted(new Set(others.map((name) => `c-${name}`)));
    await until('its proposal', () => allowed(`${PROPOSALS}/deploy-brief`).length > 0);
    expect(learner.state().pending).toBeGreaterThan(0);
  });

  it('are counted, and logged with a rate limit, if they were deleted', async () => {
    await start();
    const lost = ['a', 'b', 'c'].map((name) => container(name));
    learner.events(lost.flatMap((each) => [learned(each, '/bin/a'), learned(each, '/bin/b')]));
    await until('the count', () => counter('learned_containers_lost') === 3);
    expect(counter('learned_paths_lost')).toBe(6);
    const logged = reporting.lines.filter(({ message }) => message.startsWith('pod was deleted before'));
    expect(logged).toMatchObject([{ level: 'warn', fields: { podName: 'a', executables: 2 } }]);
  });

  it('count as deleted, not forged, if their owner was deleted with them', async () => {
    const run = putRun();
    cluster.remove('/apis/batch/v1/namespaces/shop/jobs/night-29000000');
    const path = `/api/v1/namespaces/shop/pods/${run.podName}`;
    const pod = object(path);
    const deletionTimestamp = '2026-03-01T08:00:00Z';
    cluster.put(path, { ...pod, metadata: { ...pod.metadata, deletionTimestamp } });
    await start();
    learner.events([learned(run, '/bin/backup')]);
    await until('the count', () => counter('learned_containers_lost') === 1);
  });
});

describe('namespaces', () => {
  it('are selected as soon as their labels change', async () => {
    cluster.put('/api/v1/namespaces/shop', {});
    putDeployment(cluster);
    await start();
    const web = container('web-1');
    learner.events([learned(web, '/bin/before')]);
    await drained();
    expect(proposals()).toEqual([]);
    const program = { pid: 1, kind: 'file' as const, otherMountNamespace: false };
    programs.set(web.containerId, [{ ...program, path: new TextEncoder().encode('/bin/runs') }]);
    cluster.put('/api/v1/namespaces/shop', SELECTED);
    await until('what runs', has('/bin/runs'));
    learner.counts([fakeSeen(web, `${web.containerId} /bin/before`, 2n, { mode: undefined })]);
    await until('what is run again', has('/bin/before'));
    cluster.put('/api/v1/namespaces/shop', {});
    // The watch delivers events in order: once it knows this namespace, it has seen the change.
    cluster.put('/api/v1/namespaces/later', {});
    learner.events([learned(container('later-1', { namespace: 'later' }), '/bin/a')]);
    await drained();
    learner.events([learned(web, '/bin/after')]);
    await drained();
    expect(allowed()).toEqual(['/bin/runs', '/bin/before']);
    expect(learner.state().pending).toBe(0);
  });

  it('that the watch has not seen yet keep their paths pending', async () => {
    putDeployment(cluster, { namespace: 'new' });
    await start();
    learner.events([learned(container('web-1', { namespace: 'new' }), '/bin/server')]);
    putDeployment(cluster, { pods: ['web-2'] });
    learner.events([learned(container('web-2'), '/bin/later')]);
    await until('a later path', has('/bin/later'));
    cluster.put('/api/v1/namespaces/new', SELECTED);
    await until('a proposal', () => proposals().some((line) => line.includes('/namespaces/new/')));
  });
});

describe('promotion', () => {
  const mark = (labels: Record<string, string>): void => {
    const known = object(WEB);
    cluster.put(WEB, { ...known, metadata: { ...known.metadata, labels } });
  };

  it('stops learning while the label is set', async () => {
    putDeployment(cluster);
    await start();
    const web = container('web-1');
    learner.events([learned(web, '/bin/server')]);
    await until('a proposal', has('/bin/server'));
    await drained();
    promotionChecks = 0;
    mark({ [PROMOTE_LABEL]: 'monitor' });
    await until('the watch event', () => promotionChecks > 0);
    const before = cluster.requests.length;
    learner.events([learned(web, '/bin/more')]);
    await drained();
    expect(cluster.requests.length).toBe(before);
    promotionChecks = 0;
    mark({});
    await until('the watch event', () => promotionChecks > 0);
    learner.counts([fakeSeen(web, `${web.containerId} /bin/more`, 2n, { mode: undefined })]);
    await until('what is run again', has('/bin/more'));
    mark({ [PROMOTE_LABEL]: 'nonsense' });
    learner.events([learned(web, '/bin/third')]);
    await until('a label that asks for nothing changes nothing', has('/bin/third'));
  });

  it('is detected by a write before the watch sees the label', async () => {
    putDeployment(cluster);
    cluster.put(WEB, {
      apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
      kind: 'WorkloadPolicyProposal',
      metadata: {},
      spec: {},
    });
    await start();
    cluster.fault = (line) => (line.includes('watch=') ? { code: 500 } : undefined);
    mark({ [PROMOTE_LABEL]: 'protect' });
    learner.events([learned(container('web-1'), '/bin/server')]);
    await drained();
    expect(allowed()).toEqual([]);
  });

  it('stops learning while the policy exists', async () => {
    putDeployment(cluster);
    await start();
    const web = container('web-1');
    promoted.add('shop/deploy-web');
    learner.events([learned(web, '/bin/server')]);
    await drained();
    expect(proposals()).toEqual([]);
    promoted.clear();
    learner.counts([fakeSeen(web, `${web.containerId} /bin/server`, 2n, { mode: undefined })]);
    await until('what is run again', has('/bin/server'));
  });

  it('prevents a new proposal before the watch sees the policy', async () => {
    putDeployment(cluster);
    cluster.put(POLICY, {});
    await start();
    learner.events([learned(container('web-1'), '/bin/server')]);
    await drained();
    expect(proposals()).toEqual([]);
    expect(learner.state().pending).toBe(0);
  });
});

describe('the proposal writer', () => {
  it('loses nothing while the API server is unavailable', async () => {
    putDeployment(cluster);
    cluster.fault = () => ({ code: 500 });
    await start();
    const web = container('web-1');
    learner.events(Array.from({ length: 60 }, (_, index) => learned(web, `/bin/${index}`)));
    await until('retries', () => counter('learning_lookup_failures') >= 4);
    learner.counted(new Set());
    cluster.fault = undefined;
    await until('every path', () => allowed().length === 60);
    expect(counter('learned_paths_lost')).toBe(0);
    expect(counter('learning_lookup_failures')).toBeGreaterThan(0);
  });

  it.each([403, 404, 409, 410, 429, 500, 503])('loses nothing while writes fail with %i', async (code) => {
    putDeployment(cluster);
    let left = 3;
    cluster.fault = (line) =>
      /^(POST|PUT)/.test(line) && left-- > 0 ? { code, reason: 'Conflict' } : undefined;
    await start();
    const web = container('web-1');
    learner.events([learned(web, '/bin/a'), learned(web, '/bin/b')]);
    await until('both paths', () => allowed().length === 2);
    learner.events([learned(web, '/bin/c')]);
    await until('the third', has('/bin/c'));
    expect(counter('learned_paths_lost')).toBe(0);
  });

  it('honours Retry-After even if new paths arrive', async () => {
    putDeployment(cluster);
    cluster.fault = (line) =>
      /^(POST|PUT)/.test(line) ? { code: 429, headers: { 'retry-after': '1' } } : undefined;
    await start();
    const web = container('web-1');
    learner.events([learned(web, '/bin/a')]);
    const from = performance.now();
    await until('the first refusal', () => counter('proposal_failures') === 1);
    cluster.fault = undefined;
    for (let index = 0; index < 20; index++) {
      learner.events([learned(web, `/bin/${index}`)]);
      await sleep(20);
    }
    await until('every path', () => allowed().length === 21);
    expect(performance.now() - from).toBeGreaterThan(900);
  });

  it('drops and counts the paths of a deleted namespace', async () => {
    putDeployment(cluster);
    cluster.fault = (line) => (line.startsWith('POST') ? { code: 404, reason: 'NotFound' } : undefined);
    await start();
    learner.events([learned(container('web-1'), '/bin/a')]);
    await until('what waits to be given up', () => counter('learned_paths_lost') > 0);
    expect([learner.state().pending, counter('learned_paths_lost')]).toEqual([0, 1]);
  });

  it('drops and counts the paths of a deleted workload', async () => {
    putDeployment(cluster);
    cluster.fault = (line) => (line.startsWith('POST') ? { code: 410 } : undefined);
    await start();
    learner.events([learned(container('web-1'), '/bin/a')]);
    await until('what waits to be given up', () => counter('learned_paths_lost') === 1);
    expect(learner.state().pending).toBe(0);
  });

  it('keeps the paths of a new workload when it drops those of a deleted one of the same name', async () => {
    putDeployment(cluster);
    await start();
    cluster.fault = (line) => (line.startsWith('POST') ? { code: 500 } : undefined);
    const old = container('web-1');
    learner.events([learned(old, '/bin/old')]);
    await until('a failed write', () => counter('proposal_failures') > 0);
    cluster.remove('/apis/apps/v1/namespaces/shop/deployments/web');
    cluster.remove('/apis/apps/v1/namespaces/shop/replicasets/web-5d59d67564');
    putDeployment(cluster, { pods: ['web-2'] });
    learner.events([learned(container('web-2'), '/bin/new')]);
    await until('the lookup', () => cluster.requests.some((line) => line.includes('/pods/web-2')));
    const failures = counter('proposal_failures');
    await until('further writes', () => counter('proposal_failures') > failures + 2);
    // The deleted workload's container is the last to run a program, so the next writes name that workload.
    learner.events([learned(old, '/bin/last')]);
    cluster.fault = (line) =>
      line.startsWith('POST') && counter('learned_paths_lost') === 0 ? { code: 410 } : undefined;
    await drained();
    expect(allowed()).toEqual(['/bin/new']);
  });

  it('writes a proposal at most once per interval', async () => {
    putDeployment(cluster);
    await start();
    const web = container('web-1');
    const startMs = performance.now();
    for (let index = 0; index < 50; index++) {
      learner.events([learned(web, `/bin/${index}`)]);
      await sleep(5);
    }
    await until('every path', () => allowed().length === 50);
    const writes = cluster.requests.filter((line) => /^(POST|PUT)/.test(line)).length;
    expect(writes).toBeLessThanOrEqual(1 + (performance.now() - startMs) / FAST.writer.intervalMs);
  });

  it('flushes pending paths at shutdown', async () => {
    putDeployment(cluster);
    await start();
    const web = container('web-1');
    learner.events([learned(web, '/bin/a')]);
    await until('a proposal', has('/bin/a'));
    learner.events([learned(web, '/bin/b')]);
    await learner.stop();
    expect(allowed()).toEqual(['/bin/a', '/bin/b']);
    expect([...observations.values()]).toHaveLength(2);
  });
});

describe('a proposal', () => {
  const put = (given: object): void => {
    cluster.put(WEB, {
      apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
      kind: 'WorkloadPolicyProposal',
      ...given,
    });
  };

  it.each<[string, object, string]>([
    ['invalid rules', { spec: { rulesByContainer: 'everything' } }, 'rulesByContainer'],
    [
      'an invalid path',
      { spec: { rulesByContainer: { main: { executables: { allowed: ['bin'] } } } } },
      '"bin"',
    ],
    ['no spec', {}, 'spec'],
    [
      'another owner',
      { spec: {}, metadata: { ownerReferences: [{ kind: 'Deployment', name: 'db', uid: 'x' }] } },
      'belongs to Deployment db',
    ],
  ])('with %s is logged and left unchanged until it is corrected', async (_what, given, problem) => {
    putDeployment(cluster);
    put(given);
    const before = cluster.get(WEB);
    await start();
    learner.events([learned(container('web-1'), '/bin/server')]);
    await until('a report', () => reporting.lines.some(({ level }) => level === 'error'));
    await until('retries', () => counter('proposal_failures') >= 3);
    expect(cluster.get(WEB)).toEqual(before);
    const logged = reporting.lines.filter(({ level }) => level === 'error');
    expect(logged).toHaveLength(1);
    expect(String(logged[0]?.fields['err'])).toContain(problem);
    put({ spec: {} });
    await until('its path', has('/bin/server'));
  });

  it('keeps edits and unknown fields, and gets an owner if it has none', async () => {
    const { deployment } = putDeployment(cluster);
    put({
      metadata: { annotations: { note: 'mine' } },
      spec: {
        rulesByContainer: {
          main: { executables: { allowed: ['/opt/own'], otherMountNamespaces: 'unchecked' } },
        },
      },
      status: { observations: [] },
    });
    await start();
    learner.events([learned(container('web-1'), '/bin/server')]);
    await until('its path', has('/bin/server'));
    expect(cluster.get(WEB)).toMatchObject({
      metadata: { annotations: { note: 'mine' }, ownerReferences: [{ uid: deployment.metadata.uid }] },
      spec: {
        rulesByContainer: {
          main: { executables: { allowed: ['/opt/own', '/bin/server'], otherMountNamespaces: 'unchecked' } },
        },
      },
      status: { observations: [] },
    });
  });

  it('gets the execs of pods that were looked up before and after their workload was created again', async () => {
    putDeployment(cluster, { pods: ['web-1'] });
    await start();
    const earlier = container('web-1');
    learner.events([learned(earlier, '/bin/server')]);
    await drained();
    const proposal = object(WEB);
    for (const path of ['deployments/web', 'replicasets/web-5d59d67564'])
      cluster.remove(`/apis/apps/v1/namespaces/shop/${path}`);
    const { deployment } = putDeployment(cluster, { pods: ['web-2'] });
    put({ spec: proposal['spec'], metadata: { uid: proposal.metadata.uid, ownerReferences: [] } });
    learner.events([learned(container('web-2'), '/bin/new')]);
    await drained();
    learner.events([learned(earlier, '/bin/a'), learned(container('web-2'), '/bin/b')]);
    await drained();
    expect(allowed()).toEqual(['/bin/server', '/bin/new', '/bin/a', '/bin/b']);
    expect(object(WEB).metadata['ownerReferences']).toMatchObject([{ uid: deployment.metadata.uid }]);
  });

  it('of a previous workload of the same name delays learning until it is deleted', async () => {
    const { deployment } = putDeployment(cluster);
    put({ spec: {}, metadata: { ownerReferences: [{ kind: 'Deployment', name: 'web', uid: 'earlier' }] } });
    await start();
    learner.events([learned(container('web-1'), '/bin/server')]);
    await until('the warning', () => reporting.lines.some(({ level }) => level === 'warn'));
    expect(allowed()).toEqual([]);
    cluster.remove(WEB);
    await until('a new one', has('/bin/server'));
    expect(cluster.get(WEB)?.metadata['ownerReferences']).toMatchObject([{ uid: deployment.metadata.uid }]);
  });
});
