import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { describe, expect, it } from 'vitest';
import { policyOf } from '../cluster/objects.ts';
import { parseWorkload } from '../cluster/workloads.ts';
import { Namespace } from './namespace.ts';
import { toWorkloadObject } from './workload-object.ts';

const namespace = 'shop';
const SPEC = { containers: [{ name: 'app', image: 'shop/app:1' }] };

function metadataOf(name: string, owner?: string) {
  const [kind = '', ownerName = ''] = owner?.split('/') ?? [];
  const reference = { apiVersion: 'v1', kind, name: ownerName, uid: '', controller: true };
  return { name, namespace, ownerReferences: [reference] };
}

function pod(name: string, owner?: string, phase = 'Running'): KubeObject {
  return { metadata: metadataOf(name, owner), spec: SPEC, status: { phase } };
}

function object(operand: string, owner?: string) {
  const { resource, name } = parseWorkload(operand);
  return toWorkloadObject(
    { metadata: metadataOf(name, owner), spec: { template: { spec: SPEC } } },
    resource,
  );
}

function violation(id: number, workloadKind: string, workloadName: string, podName: string) {
  const time = '2026-01-01T00:00:00Z';
  return {
    id,
    firstObservedTimestamp: time,
    lastObservedTimestamp: time,
    occurrences: 1,
    nodeName: 'node-1',
    action: 'monitor',
    containerName: 'app',
    executablePath: '/bin/id',
    podName,
    workloadKind,
    workloadName,
  };
}

const policy = policyOf({
  apiVersion: API_VERSION,
  kind: 'WorkloadPolicy',
  metadata: { name: 'all', namespace },
  spec: { mode: 'monitor', binding: { allPods: true }, defaultRules: {} },
  status: { violations: [violation(1, 'Pod', 'db-0', 'db-0'), violation(2, 'Deployment', 'old', 'old-1')] },
});
const shop = new Namespace({
  name: namespace,
  objects: [
    object('deploy/idle'),
    object('sts/db'),
    object('job/migrate'),
    object('job/backup-1', 'CronJob/backup'),
    object('cronjob/backup'),
  ],
  pods: [
    pod('backup-1-a', 'Job/backup-1', 'Succeeded'),
    pod('db-0', 'StatefulSet/db'),
    pod('migrate-a', 'Job/migrate', 'Succeeded'),
  ],
  policies: [policy],
});

describe('the workloads of a namespace', () => {
  it('are active if they have unfinished pods or may get pods', () => {
    expect(shop.activeWorkloads.map(({ title }) => title)).toEqual([
      'StatefulSet shop/db',
      'Deployment shop/idle',
      'CronJob shop/backup',
    ]);
  });

  it('also include finished Jobs, and deleted workloads that have violations', () => {
    const ended = shop.workloads.filter(({ isActive }) => !isActive);
    expect(ended.map(({ key, naming, allPods }) => [key, naming, allPods.length])).toEqual([
      ['Job/migrate', 'run', 1],
      ['Deployment/old', 'lasting', 0],
    ]);
  });

  it('count the Jobs of a CronJob, and their pods, as part of the CronJob', () => {
    const { owned, pods, allPods } = shop.workload({ kind: 'CronJob', name: 'backup' });
    expect([owned.map(({ name }) => name), pods.length, allPods.length]).toEqual([['backup-1'], 0, 1]);
  });

  it('get a violation for which the agent has guessed another workload', () => {
    const db = shop.workload({ kind: 'StatefulSet', name: 'db' });
    expect(db.recordsOf(policy).map(({ id }) => id)).toEqual([1]);
    expect(shop.workloadOfRecord(violation(3, 'Pod', 'db-0', 'db-0'))).toBe(db);
  });
});
