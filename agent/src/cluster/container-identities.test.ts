import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { createMemoryApi, type MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { IdentifiedContainer } from '../base/bound-container.ts';
import { PodCache } from '../pods/pod-cache.ts';
import { fakeReporting } from '../testing/fake-kernel.ts';
import { ContainerIdentities } from './container-identities.ts';

/** Allows for a busy machine. */
const LIMIT_MS = 60_000;
const POLL = { timeout: LIMIT_MS };
const POD = 'report-manual-x7x9z';
const POD_PATH = `/api/v1/namespaces/shop/pods/${POD}`;
const MANUAL_JOB = { kind: 'Job', name: 'report-manual' };
const CRON_JOB = { kind: 'CronJob', name: 'report', alias: MANUAL_JOB };
const [ORIGINAL, MIRROR] = ['example.org/report:1', 'mirror.example/report:1'];

let directory: string;
let api: MemoryApi;
let requests: string[];
let isUnavailable: boolean;
let changed: string[];
let withheld: Map<string, boolean>;
let failures: string[];
let started: { stop(): Promise<void> }[];
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'identities-'));
  [requests, changed, failures, started] = [[], [], [], []];
  withheld = new Map();
  isUnavailable = false;
  api = createMemoryApi();
  api.intercept = (moment, { path }) => {
    if (moment !== 'before') return;
    requests.push(path);
    if (isUnavailable) throw new ApiError(path, 503, { kind: 'Status', code: 503 });
  };
  api.put('/apis/batch/v1/namespaces/shop/jobs/report-manual', { metadata: ownedBy('CronJob', 'report') });
  putPod(ORIGINAL);
});
afterEach(async () => {
  for (const part of started) await part.stop();
  await rm(directory, { recursive: true });
});

function ownedBy(kind: string, name: string) {
  return { ownerReferences: [{ apiVersion: 'batch/v1', kind, name, uid: `uid-${name}`, controller: true }] };
}

function putPod(image: string, owners: object = ownedBy('Job', 'report-manual')): void {
  const metadata = { labels: { 'job-name': 'report-manual' }, ...owners };
  api.put(POD_PATH, { metadata, spec: { containers: [{ name: 'app', image }] } });
}

function container(containerId: string, image = ORIGINAL): IdentifiedContainer {
  const labels = new Map([['job-name', 'report-manual']]);
  const podUid = api.get(POD_PATH)?.metadata.uid ?? 'deleted';
  return { containerId, containerName: 'app', namespace: 'shop', podName: POD, podUid, labels, image };
}

function policyFor(name: string): WorkloadPolicy {
  return policyWith({}, { exceptions: [{ workload: { kind: 'Pod', name }, mode: 'monitor' }] });
}

async function start(pods = new PodCache(api.client)): Promise<ContainerIdentities> {
  const identities = new ContainerIdentities({
    pods,
    stateDirectory: directory,
    onChange(containerIds) {
      changed.push(...containerIds);
      return Promise.resolve();
    },
    withholdConfirmation: (key, isWithheld) => void withheld.set(key, isWithheld),
    isBound: () => true,
    log: fakeReporting().log,
    failures: (place) => void failures.push(place),
  });
  started.push(pods, identities);
  await identities.start();
  return identities;
}

async function identify(identities: ContainerIdentities, wanted: IdentifiedContainer) {
  identities.identify(wanted);
  await identities.awaitPods([wanted], LIMIT_MS);
  return identities.identify(wanted);
}

it('reads a pod and its Job once, for all its containers and their restarts', async () => {
  const identities = await start();
  identities.request(container('c1'));
  for (const id of ['c1', 'c2', 'c3'])
    expect(await identify(identities, container(id))).toEqual({ workload: CRON_JOB, image: ORIGINAL });
  expect(requests).toHaveLength(2);
});

it.each([ORIGINAL, ''])("takes the image from the spec if the runtime reports '%s'", async (reported) => {
  putPod(MIRROR);
  expect((await identify(await start(), container('c1', reported))).image).toBe(MIRROR);
});

it.each([
  ['report:1', 'docker.io/library/report:1'],
  ['report', 'docker.io/library/report:latest'],
  ['example.org/report:1@sha256:ab', 'example.org/report:1'],
  ['example.org/report:1@sha256:ab', 'example.org/report@sha256:ab'],
  ['example.org/report:1', 'example.org/report@sha256:ab'],
])("keeps the runtime's name for the image %s if that is %s", async (written, reported) => {
  putPod(written);
  expect((await identify(await start(), container('c1', reported))).image).toBe(reported);
});

it.each(['example.org/report:2', 'example.org/report', 'example.org/report@sha256:ab'])(
  'takes the image %s from the spec if the runtime reports another tag, also after a restart',
  async (written) => {
    putPod(written);
    const identities = await start();
    expect((await identify(identities, container('c1'))).image).toBe(written);
    isUnavailable = true;
    expect(identities.identify(container('c2')).image).toBe(written);
  },
);

it("keeps the runtime's name for an image whose tag was changed in the running pod", async () => {
  putPod('report:1');
  const identities = await start();
  await identify(identities, container('c1', 'docker.io/library/report:1'));
  putPod('report:2');
  const next = container('c2', 'docker.io/library/report:2');
  expect([identities.identify(next).image, (await identify(identities, next)).image]).toEqual([
    next.image,
    next.image,
  ]);
});

it('waits for the image of a container that is created while its pod is being read', async () => {
  putPod(MIRROR);
  const identities = await start();
  const held = api.hold(({ path }) => path === POD_PATH, 'after');
  identities.request(container('c1'));
  await held.arrived;
  const identity = identify(identities, container('c1'));
  held.release();
  expect((await identity).image).toBe(MIRROR);
});

it('gives a changed image only to the next container', async () => {
  const identities = await start();
  await identify(identities, container('c1'));
  putPod('example.org/other:1');
  expect((await identify(identities, container('c2', 'mirror.example/other:1'))).image).toBe(
    'example.org/other:1',
  );
  expect(identities.identify(container('c1')).image).toBe(ORIGINAL);
});

it('goes by the name while the API server is unavailable, withholds confirmation, and repairs both', async () => {
  isUnavailable = true;
  const identities = await start();
  identities.onPolicy(policyFor('other'));
  expect((await identify(identities, container('c1'))).workload).toEqual(MANUAL_JOB);
  await expect.poll(() => withheld.get('shop/web'), POLL).toBe(true);
  expect(failures).toContain('pod_identity');
  expect(changed).toEqual([]);

  isUnavailable = false;
  await expect.poll(() => withheld.get('shop/web'), POLL).toBe(false);
  expect(changed).toEqual(['c1']);
  expect(identities.identify(container('c1')).workload).toEqual(CRON_JOB);
});

it('withholds the confirmation of a policy with initFiles while a pod cannot be read', async () => {
  isUnavailable = true;
  const identities = await start();
  identities.onPolicy(policyWith({ executables: { initFiles: 'Allow' } }));
  await identify(identities, container('c1'));
  await expect.poll(() => withheld.get('shop/web'), POLL).toBe(true);
  isUnavailable = false;
  await expect.poll(() => withheld.get('shop/web'), POLL).toBe(false);
});

it('stops waiting for a request that hangs', async () => {
  const request = ({ signal }: { signal?: AbortSignal | undefined }) =>
    new Promise((_resolve, reject) => signal?.addEventListener('abort', () => reject(new Error('aborted'))));
  const identities = await start(new PodCache({ request }));
  identities.identify(container('c1'));
  await identities.awaitPods([container('c1')], 10);
  expect(identities.identify(container('c1')).workload).toEqual(MANUAL_JOB);
});

it('reads a pod again when an exception names another workload', async () => {
  const identities = await start();
  await identify(identities, container('c1'));
  putPod(ORIGINAL, {});
  identities.onPolicy(policyFor(POD));
  expect(withheld.get('shop/web')).toBe(true);
  await expect.poll(() => withheld.get('shop/web'), POLL).toBe(false);
  expect(identities.identify(container('c1')).workload).toMatchObject({ kind: 'Pod', name: POD });
  identities.onPolicy(policyFor(POD));
  expect(withheld.get('shop/web')).toBe(false);
});

it('does not confirm an exception by an answer that is older than the exception', async () => {
  const identities = await start();
  const held = api.hold(({ path }) => path === POD_PATH, 'after');
  identities.identify(container('c1'));
  await held.arrived;
  putPod(ORIGINAL, {});
  identities.onPolicy(policyFor(POD));
  held.release();
  await expect.poll(() => withheld.get('shop/web'), POLL).toBe(false);
  expect(identities.identify(container('c1')).workload).toMatchObject({ kind: 'Pod', name: POD });
});

it('opens the file of release 0.4.0', async () => {
  const { namespace, podName, podUid } = container('c1');
  const containers = [{ id: 'c1', name: 'app', reported: ORIGINAL, image: MIRROR }];
  const pods = [{ namespace, podName, podUid, workload: CRON_JOB, containers }];
  await writeFile(join(directory, 'pod-identities.json'), JSON.stringify({ pods }));
  expect(await identify(await start(), container('c1'))).toEqual({ workload: CRON_JOB, image: MIRROR });
  expect(requests).toEqual([]);
});

it('starts with what the previous agent knew, without the API server', async () => {
  putPod(MIRROR);
  const previous = await start();
  await identify(previous, container('c1'));
  await previous.stop();
  isUnavailable = true;
  const next = await start();
  for (const id of ['c1', 'restarted'])
    expect(next.identify(container(id))).toEqual({ workload: CRON_JOB, image: MIRROR });
});

it('stores a container whose image is as reported when it stops, so that the next agent needs no request', async () => {
  const previous = await start();
  previous.request(container('c1'));
  await expect.poll(() => readdir(directory), POLL).toEqual(['pod-identities.json']);
  previous.identify(container('c1'));
  await previous.stop();
  requests = [];
  expect(await identify(await start(), container('c1'))).toEqual({ workload: CRON_JOB, image: ORIGINAL });
  expect(requests).toEqual([]);
});

it('reads the pods again if the stored file is invalid', async () => {
  await writeFile(join(directory, 'pod-identities.json'), '{"pods": [1]}');
  expect((await identify(await start(), container('c1'))).workload).toEqual(CRON_JOB);
  expect(failures).toEqual(['pod_identity']);
});

it('keeps the name of a pod that the API server does not have', async () => {
  api.remove(POD_PATH);
  expect(await identify(await start(), container('c1'))).toEqual({ workload: MANUAL_JOB, image: ORIGINAL });
  expect(requests).toHaveLength(1);
});
