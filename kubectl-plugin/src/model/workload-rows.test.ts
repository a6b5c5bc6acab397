import { API_VERSION, POLICY_LABEL, PRODUCT, PRODUCT_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { describe, expect, it } from 'vitest';
import { policyOf } from '../cluster/objects.ts';
import { parseWorkload } from '../cluster/workloads.ts';
import { toWorkloadObject } from './workload-object.ts';
import { describeWorkloads } from './workload-rows.ts';
import { Namespace, type NamespaceContents } from './namespace.ts';

const namespace = 'shop';
const BOUND = { [POLICY_LABEL]: 'deploy-web' };
const PROTECTING = policy('deploy-web', { mode: 'protect', rulesByContainer: { app: {} } });
const DEFAULT = policy('default', { mode: 'monitor', binding: { namespaceDefault: true }, defaultRules: {} });
const ALL_PODS = policy('all', { mode: 'protect', binding: { allPods: true }, defaultRules: {} });

function policy(name: string, spec: object) {
  return policyOf({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name, namespace },
    spec,
    status: { phase: 'Ready' },
  });
}

function ownedBy(kind: string, name: string) {
  return { namespace, ownerReferences: [{ kind, name, controller: true }] };
}

function pod(name: string, labels = {}, containers = ['app']): KubeObject {
  return {
    metadata: {
      name,
      labels: { ...labels, 'pod-template-hash': 'abc' },
      ...ownedBy('ReplicaSet', 'web-abc'),
    },
    spec: { nodeName: 'node-1', containers: containers.map((each) => ({ name: each })) },
  };
}

function workload(operand: string, labels = {}, metadata = {}) {
  const { resource, name } = parseWorkload(operand);
  return toWorkloadObject(
    { metadata: { name, namespace, ...metadata }, spec: { template: pod('', labels) } },
    resource,
  );
}

function rowsOf(facts: Partial<NamespaceContents>) {
  return describeWorkloads(
    new Namespace({
      name: namespace,
      policies: [PROTECTING],
      proposals: [],
      objects: [],
      pods: [],
      agents: { agentNodes: new Set(['node-1']) },
      containerEvents: [],
      ...facts,
    }),
  ).map(({ row }) => row);
}

describe('the state of a workload', () => {
  const withSidecar = [pod('a', BOUND, ['app', 'proxy'])];

  it.each<[string, Partial<NamespaceContents>, object]>([
    ['bound pods', { pods: [pod('a', BOUND), pod('b', BOUND)] }, { state: 'protected', pods: 2, note: '' }],
    [
      'an unfinished rollout',
      { pods: [pod('a', BOUND), pod('b')] },
      { state: 'withoutPolicy', note: 'some pods have no policy' },
    ],
    [
      'an unlisted sidecar',
      { pods: withSidecar },
      { state: 'withoutPolicy', note: 'unrestricted containers: proxy' },
    ],
    [
      'a sidecar under the default',
      { pods: withSidecar, policies: [PROTECTING, DEFAULT] },
      { state: 'monitored' },
    ],
    [
      'only the default',
      { pods: [pod('a')], policies: [DEFAULT] },
      { state: 'monitored', policies: [{ name: 'default', role: 'default' }] },
    ],
    ['a missing policy', { pods: [pod('a', BOUND)], policies: [] }, { state: 'notEnforceable' }],
    ['no agent', { pods: [pod('a', BOUND)], agents: { agentNodes: new Set() } }, { state: 'unknown' }],
    [
      'its own policy in monitor mode, under one for all pods',
      {
        pods: withSidecar,
        policies: [policy('deploy-web', { mode: 'monitor', defaultRules: {} }), ALL_PODS],
      },
      {
        state: 'protected',
        policies: [
          { name: 'deploy-web', role: 'named', mode: 'monitor' },
          { name: 'all', role: 'namespace', mode: 'protect' },
        ],
      },
    ],
    [
      'a pod of the product',
      {
        pods: [pod('a', { [PRODUCT_LABEL]: PRODUCT })],
        policies: [ALL_PODS],
        agents: { agentNodes: new Set(['node-1']), productNamespaces: new Set([namespace]) },
      },
      { state: 'exempt', policies: [] },
    ],
    [
      "a tenant's pod with the label of the product",
      { pods: [pod('a', { [PRODUCT_LABEL]: PRODUCT })] },
      { state: 'withoutPolicy' },
    ],
    ['no pods', { objects: [workload('deploy/web', BOUND)] }, { state: 'protected', pods: 0 }],
    [
      'an unused policy',
      { objects: [workload('deploy/web')] },
      { state: 'withoutPolicy', unboundPolicy: 'deploy-web' },
    ],
  ])('with %s', (_, facts, expected) => {
    expect(rowsOf(facts)).toMatchObject([{ kind: 'Deployment', name: 'web', ...expected }]);
  });

  it.each([
    ['running', 'withoutPolicy'],
    ['terminated', 'protected'],
  ])('with a %s debug container is %s', (phase, state) => {
    const { metadata } = pod('a', BOUND);
    const status = { ephemeralContainerStatuses: [{ name: 'debug', state: { [phase]: {} } }] };
    const spec = {
      nodeName: 'node-1',
      containers: [{ name: 'app' }],
      ephemeralContainers: [{ name: 'debug' }],
    };
    const pods: KubeObject[] = [{ metadata, spec, status }];
    expect(rowsOf({ pods })).toMatchObject([{ state }]);
  });

  it('counts the ReplicaSets of a custom resource for their owner', () => {
    const workloads = ['rs/a', 'rs/b'].map((each) => workload(each, {}, ownedBy('Rollout', 'web')));
    const pods: KubeObject[] = [{ metadata: { name: 'a', ...ownedBy('ReplicaSet', 'a') } }];
    expect(rowsOf({ objects: workloads, pods })).toMatchObject([{ kind: 'Rollout', name: 'web', pods: 1 }]);
  });

  it('counts the pods of a Job for its CronJob, and omits finished Jobs', () => {
    const workloads = [
      workload('cj/backup'),
      workload('job/backup-1', {}, ownedBy('CronJob', 'backup')),
      workload('job/done'),
    ];
    const pods: KubeObject[] = [{ metadata: { name: 'a', ...ownedBy('Job', 'backup-1') } }];
    expect(rowsOf({ objects: workloads, pods })).toMatchObject([
      { kind: 'CronJob', name: 'backup', pods: 1 },
    ]);
  });
});
