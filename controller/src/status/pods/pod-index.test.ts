import { createMemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { expect, it, onTestFinished, vi } from 'vitest';
import { eventually } from '../../testing/eventually.ts';
import { MADE, NOW, pod } from '../../testing/status-cluster.ts';
import { LATE_REPORT_MS, type OutstandingReports } from './deleted-pods.ts';
import { createPodIndex, DEPARTED_AFTER_MS } from './pod-index.ts';
import { SILENT_LOG } from '../../testing/silent.ts';
import { Watches } from '../../watches.ts';

const PODS = '/api/v1/namespaces/shop/pods';
const NOTHING_OUTSTANDING: OutstandingReports = { oldestPendingMs: Infinity, isUnread: () => false };

async function startIndex() {
  vi.useFakeTimers({ toFake: ['performance'] });
  const api = createMemoryApi();
  const fail = (error: unknown) => expect.unreachable(String(error));
  const log = { ...SILENT_LOG, warn: fail };
  const watches = new Watches({ client: api.client, log, timings: { silenceMs: 3_600_000 } });
  const index = createPodIndex({
    watches,
    client: api.client,
    productNamespace: 'runtime-enforcer',
    onChange: () => undefined,
    onOwnerRead: () => undefined,
    onOwnerError: fail,
  });
  watches.start();
  onTestFinished(async () => {
    await watches.stop();
    vi.useRealTimers();
  });
  await index.synced;
  return {
    api,
    index,
    create: async (name: string, object: Parameters<typeof api.put>[1]): Promise<void> => {
      api.put(`${PODS}/${name}`, object);
      await eventually('the pod is cached', () => index.uidOf(`shop/${name}`) !== undefined);
    },
    remove: async (name: string): Promise<void> => {
      api.remove(`${PODS}/${name}`);
      await eventually('the pod is deleted', () => index.uidOf(`shop/${name}`) === undefined);
    },
    pass: (ms: number, reports: Partial<OutstandingReports> = {}): void => {
      vi.advanceTimersByTime(ms);
      index.expire({ ...NOTHING_OUTSTANDING, ...reports });
    },
  };
}

it('knows the nodes of the earlier pods of a StatefulSet', async () => {
  const { index, create, remove } = await startIndex();
  for (const nodeName of ['n1', 'n2']) {
    await create('db-0', pod(nodeName));
    await remove('db-0');
  }
  await create('db-0', pod('n3'));
  const answers = ['n1', 'n2', 'n3', 'n4'].map((nodeName) => index.wasOn('shop/db-0', nodeName, NOW));
  expect(answers).toEqual(['yes', 'yes', 'yes', 'no']);
});

it('does not deny that a pod ran on a node before its successor was created', async () => {
  const { index, create } = await startIndex();
  await create('db-0', pod('n2', 'web', NOW));
  expect(index.wasOn('shop/db-0', 'n1', MADE)).toBe('unknown');
});

it('forgets a deleted pod when its last reports have arrived', async () => {
  const { index, create, remove, pass } = await startIndex();
  const names = ['running', 'deleted', 'unread'];
  const known = () => names.filter((name) => index.createdAt(`shop/${name}`) !== undefined);
  for (const name of names) await create(name, pod(`node-${name}`));
  for (const name of names.slice(1)) await remove(name);
  const oldestPendingMs = performance.now();
  pass(LATE_REPORT_MS - 1);
  pass(LATE_REPORT_MS, { oldestPendingMs });
  expect(known()).toEqual(names);
  pass(1, { isUnread: (nodeName) => nodeName === 'node-unread' });
  pass(LATE_REPORT_MS - 1);
  expect(known()).toEqual(['running', 'unread']);
  pass(1);
  expect(known()).toEqual(['running']);
});

it('forgets a Job with its last pod', async () => {
  const { api, create, remove, pass } = await startIndex();
  const job = { apiVersion: 'batch/v1', kind: 'Job', name: 'report', uid: 'job', controller: true };
  const ofJob = { ...pod('n1'), metadata: { ownerReferences: [job] } };
  const reads = () => api.requests.filter((request) => request.includes('/jobs/report')).length;
  await create('first', ofJob);
  await eventually('the Job is read', () => reads() === 1);
  await remove('first');
  pass(LATE_REPORT_MS - 1);
  await create('second', ofJob);
  await remove('second');
  expect(reads()).toBe(1);
  pass(LATE_REPORT_MS);
  await create('third', ofJob);
  await eventually('the Job is read again', () => reads() === 2);
});

it('takes a node as departed only after it has seen it without pods for a day', async () => {
  const { index, create, remove, pass } = await startIndex();
  for (const name of ['staying', 'early', 'late']) await create(name, pod(name));
  await remove('early');
  pass(DEPARTED_AFTER_MS);
  expect(index.recentNodes()).toBeUndefined();
  await remove('late');
  pass(1);
  expect([...(index.recentNodes()?.keys() ?? [])]).toEqual(['staying', 'late']);
});

it('may have missed only the pods from before its start, and only for the time of late reports', async () => {
  const { index } = await startIndex();
  const startMs = performance.now();
  const later = new Date(Date.now() + 1_000).toISOString();
  expect(index.mayHaveMissed(MADE, startMs + LATE_REPORT_MS - 1)).toBe(true);
  expect(index.mayHaveMissed(MADE, startMs + LATE_REPORT_MS)).toBe(false);
  expect(index.mayHaveMissed(later, startMs)).toBe(false);
});
