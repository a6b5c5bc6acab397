import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { chartObjects, createAll } from '../../harness/controller/chart-objects.ts';
import { startMutatingWebhook } from '../../harness/controller/mutating-webhook.ts';
import { DATABASE } from '../../harness/controller/custom-workloads.ts';

const NAMESPACE = 'shop';
const LONG_NAME = `long-${'x'.repeat(60)}`;
/** Creating pods is left to Kubernetes' own controllers, which take some seconds. */
const BUDGET_MS = 120_000;

let plane: ControlPlane;
let client: ApiClient;
beforeAll(async () => {
  plane = await startControlPlane();
  ({ client } = plane.admin);
  await installCustomResources(client);
  await plane.serviceAccount(NAMESPACE, 'default');
  await plane.startControllers();
});
afterAll(async () => await plane.stop());

/** A chart's default and the value that overrides it. A mutation of the type ApplyConfiguration fails for them. */
const env = ['info', 'debug'].map((value) => ({ name: 'LEVEL', value }));
const template = (restartPolicy: string) => ({
  metadata: { labels: { app: 'x' } },
  spec: { containers: [{ name: 'app', image: 'app', env }], restartPolicy },
});
const selector = { matchLabels: { app: 'x' } };
const always = template('Always');

/** Each kind of workload, and its policy. */
const WORKLOADS: readonly (readonly [string, string, object])[] = [
  ['apps', 'deployments', { metadata: { name: 'web' }, spec: { replicas: 2, selector, template: always } }],
  ['apps', 'deployments', { metadata: { name: LONG_NAME }, spec: { selector, template: always } }],
  ['apps', 'replicasets', { metadata: { name: 'lone' }, spec: { replicas: 1, selector, template: always } }],
  [
    'apps',
    'statefulsets',
    { metadata: { name: 'db' }, spec: { serviceName: 'db', replicas: 1, selector, template: always } },
  ],
  ['batch', 'jobs', { metadata: { name: 'once' }, spec: { template: template('Never') } }],
  [
    'batch',
    'cronjobs',
    {
      metadata: { name: 'nightly' },
      spec: { schedule: '* * * * *', jobTemplate: { spec: { template: template('Never') } } },
    },
  ],
];

const post = async (path: string, body: object) => await client.request({ method: 'POST', path, body });

async function labels(): Promise<Map<string, string | undefined>> {
  const { items } = (await client.request({ path: collectionPath(PODS, NAMESPACE) })) as {
    readonly items: readonly KubeObject[];
  };
  return new Map(items.map(({ metadata }) => [metadata.name, metadata.labels?.[POLICY_LABEL]]));
}

async function policy(name: string, binding: object = {}): Promise<void> {
  await post(collectionPath(WORKLOAD_POLICIES, NAMESPACE), {
    apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
    kind: 'WorkloadPolicy',
    metadata: { name },
    spec: { mode: 'monitor', binding: { autoBind: true, ...binding } },
  });
}

/** Installs a webhook that makes `owner` the only owner of each new pod or Job with the label `adopt`, until the test ends. */
async function startOwnerWebhook(owner: object): Promise<void> {
  const patch = [
    { op: 'add', path: '/metadata/ownerReferences', value: [{ ...owner, uid: 'u', controller: true }] },
  ] as const;
  const fields = {
    objectSelector: { matchLabels: { adopt: 'true' } },
    rules: [
      { apiGroups: ['', 'batch'], apiVersions: ['v1'], operations: ['CREATE'], resources: ['pods', 'jobs'] },
    ],
  };
  await startMutatingWebhook(plane, 'owner', fields, () => patch);
}

/** Returns an object as admission has changed it, once the webhook has given it this owner. Nothing is stored. */
async function admitWithOwner(owner: object, path: string, body: object): Promise<KubeObject> {
  await startOwnerWebhook(owner);
  const admit = async () =>
    (await client.request({ method: 'POST', path, query: { dryRun: 'All' }, body })) as KubeObject;
  await expect.poll(admit).toMatchObject({ metadata: { ownerReferences: [owner] } });
  return await admit();
}

describe('auto-bind with the real controllers', () => {
  it('binds new pods of every kind of workload, and leaves those that run alone', async () => {
    await post(`/apis/apps/v1/namespaces/${NAMESPACE}/deployments`, WORKLOADS[0]?.[2] ?? {});
    const before = await eventually(
      'the pods of the Deployment are there',
      async () => {
        const found = await labels();
        return found.size === 2 ? found : undefined;
      },
      BUDGET_MS,
    );
    expect([...before.values()]).toEqual([undefined, undefined]);

    for (const name of ['db-orders', 'deploy-web', 'rs-lone', 'sts-db', 'job-once', 'cronjob-nightly'])
      await policy(name);
    await policy('short', { workload: { kind: 'Deployment', name: LONG_NAME } });
    await createAll(client, await chartObjects('admission/auto-bind.yaml', { workloadKinds: [DATABASE] }));
    await eventually('it is in force', async () => {
      const body = {
        metadata: {
          name: 'probe',
          ownerReferences: [
            { apiVersion: 'apps/v1', kind: 'StatefulSet', name: 'db', uid: 'u', controller: true },
          ],
        },
        spec: always.spec,
      };
      const query = { dryRun: 'All' };
      const made = await client.request({
        method: 'POST',
        path: collectionPath(PODS, NAMESPACE),
        query,
        body,
      });
      return (made as KubeObject).metadata.labels?.[POLICY_LABEL];
    });
    for (const [group, plural, body] of WORKLOADS.slice(1)) {
      await post(`/apis/${group}/v1/namespaces/${NAMESPACE}/${plural}`, body);
    }
    await client.request({
      method: 'PATCH',
      path: `/apis/apps/v1/namespaces/${NAMESPACE}/deployments/web`,
      patchType: 'application/merge-patch+json',
      body: { spec: { replicas: 4 } },
    });
    const expected = {
      'web-': 'deploy-web',
      'lone-': 'rs-lone',
      'long-': 'short',
      'db-': 'sts-db',
      'once-': 'job-once',
      // The next full minute.
      'nightly-': 'cronjob-nightly',
    };
    const after = await eventually(
      'a pod of each workload is there',
      async () => {
        const found = await labels();
        const fresh = [...found.keys()].filter((name) => !before.has(name));
        const isComplete = Object.keys(expected).every((prefix) =>
          fresh.some((name) => name.startsWith(prefix)),
        );
        return isComplete && found.size >= 9 ? found : undefined;
      },
      90_000,
    );
    for (const [name, label] of after) {
      const wanted = Object.entries(expected).find(([prefix]) => name.startsWith(prefix))?.[1];
      expect([name, label]).toEqual([name, before.has(name) ? undefined : wanted]);
    }
  });

  it('binds a Job whose template has no labels', async () => {
    const owner = { apiVersion: 'batch/v1', kind: 'CronJob', name: 'nightly', uid: 'u', controller: true };
    const job = await client.request({
      method: 'POST',
      path: `/apis/batch/v1/namespaces/${NAMESPACE}/jobs`,
      query: { dryRun: 'All' },
      body: {
        metadata: { name: 'bare', ownerReferences: [owner] },
        spec: { template: { spec: template('Never').spec } },
      },
    });
    expect(job).toMatchObject({
      spec: { template: { metadata: { labels: { [POLICY_LABEL]: 'cronjob-nightly' } } } },
    });
  });

  describe('with a webhook that sets the owner', () => {
    const PODS_PATH = collectionPath(PODS, NAMESPACE);
    const DB = { apiVersion: 'apps/v1', kind: 'StatefulSet', name: 'db' };
    const OTHER = { apiVersion: 'apps/v1', kind: 'StatefulSet', name: 'other', uid: 'o' };
    const metadata = { name: 'adopted', labels: { adopt: 'true', 'pod-template-hash': '5d59d' } };

    it.each([
      [DB, 'sts-db'],
      [{ apiVersion: 'apps/v1', kind: 'ReplicaSet', name: 'web-5d59d' }, 'deploy-web'],
      [{ apiVersion: 'apps/v1', kind: 'ReplicaSet', name: `${LONG_NAME}-5d59d` }, 'short'],
      [{ apiVersion: DATABASE.apiVersion, kind: DATABASE.kind, name: 'orders' }, 'db-orders'],
      [{ ...DB, name: 'without-policy' }, undefined],
    ])('gives a pod that is adopted by %j the policy %s', async (owner, expected) => {
      const pod = await admitWithOwner(owner, PODS_PATH, { metadata, spec: always.spec });
      expect(pod.metadata.labels?.[POLICY_LABEL]).toBe(expected);
    });

    it('binds a Job that is adopted by a CronJob', async () => {
      const owner = { apiVersion: 'batch/v1', kind: 'CronJob', name: 'nightly' };
      const body = { metadata, spec: { template: template('Never') } };
      const job = await admitWithOwner(owner, `/apis/batch/v1/namespaces/${NAMESPACE}/jobs`, body);
      expect(job).toMatchObject({
        spec: { template: { metadata: { labels: { [POLICY_LABEL]: 'cronjob-nightly' } } } },
      });
    });

    it.each([
      ['binds a pod whose first owner was not its controller', false, 'sts-db'],
      ['does not bind a pod whose controller is replaced, as the manual says', true, undefined],
    ])('%s', async (_, controller, expected) => {
      const owned = { ...metadata, ownerReferences: [{ ...OTHER, controller }] };
      const pod = await admitWithOwner(DB, PODS_PATH, { metadata: owned, spec: always.spec });
      expect(pod.metadata.labels?.[POLICY_LABEL]).toBe(expected);
    });
  });
});
