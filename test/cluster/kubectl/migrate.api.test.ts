import { POLICY_LABEL, PROMOTE_LABEL, PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { createObject } from '../../harness/control-plane/create-object.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { createClusterContents, DEPLOYMENTS } from '../../harness/plugin/cluster-contents.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';

const OLD = 'security.rancher.io';
const OLD_LABEL = `${OLD}/policy`;
const OLD_RESOURCES = {
  WorkloadPolicy: { ...WORKLOAD_POLICIES, group: OLD },
  WorkloadPolicyProposal: { ...WORKLOAD_POLICY_PROPOSALS, group: OLD },
};
const TEMPLATE_LABELS = 'spec.template.metadata.labels';
const TEMPLATE = {
  metadata: { labels: { [OLD_LABEL]: 'web' } },
  spec: { containers: [{ name: 'app', image: 'example.invalid/app' }] },
};
const JOB_SPEC = { template: { ...TEMPLATE, spec: { ...TEMPLATE.spec, restartPolicy: 'Never' } } };
const rules = (...allowed: string[]) => ({ rulesByContainer: { app: { executables: { allowed } } } });
const PROTECT = { mode: 'protect', ...rules('/app/server') };

let plane: ControlPlane;
let shell: PluginRunner;
beforeAll(async () => {
  plane = await startControlPlane();
  const { client } = plane.admin;
  for (const [kind, { plural, version }] of Object.entries(OLD_RESOURCES)) {
    const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
    await createObject(client, {
      apiVersion: 'apiextensions.k8s.io/v1',
      kind: 'CustomResourceDefinition',
      metadata: { name: `${plural}.${OLD}` },
      spec: {
        group: OLD,
        scope: 'Namespaced',
        names: { kind, plural },
        versions: [{ name: version, served: true, storage: true, schema }],
      },
    });
  }
  await installCustomResources(client);
  for (const resource of Object.values(OLD_RESOURCES)) {
    await eventually('the old CRD is served', () => client.request({ path: collectionPath(resource) }));
  }
  shell = await createPluginRunner(plane, 'default');
});
afterAll(async () => {
  await shell.stop();
  await plane.stop();
});

async function createNamespace(namespace: string) {
  const { client } = plane.admin;
  const create = async (apiVersion: string, kind: string, name: string, spec: object, metadata = {}) =>
    await createObject(client, { apiVersion, kind, metadata: { name, namespace, ...metadata }, spec });
  return {
    cluster: await createClusterContents(client, namespace),
    create,
    createOld: create.bind(undefined, `${OLD}/v1alpha1`),
    migrate: async (flags: string) => await shell.plugin(`migrate -n ${namespace} ${flags}`),
  };
}

it('previews, converts policies and labels, and has nothing to do the second time', async () => {
  const { cluster, create, createOld, migrate } = await createNamespace('shop');
  const old = await createOld('WorkloadPolicy', 'web', PROTECT, {
    labels: { team: 'a', [`workloadpolicy.${OLD}/promoted-from`]: 'deploy-web' },
    annotations: { note: 'kept', [`${OLD}/acknowledge-0`]: 'known' },
    finalizers: [`workloadpolicy.${OLD}/finalizer`],
  });
  const web = await cluster.deployment('web', { template: { [OLD_LABEL]: 'web' } });
  const selecting = { selector: { matchLabels: TEMPLATE.metadata.labels }, template: TEMPLATE };
  await create('apps/v1', 'Deployment', 'selecting', selecting);
  await create('batch/v1', 'CronJob', 'nightly', { schedule: '@daily', jobTemplate: { spec: JOB_SPEC } });
  const ownerReferences = [
    { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web', uid: web.metadata.uid, controller: true },
  ];
  await create('apps/v1', 'ReplicaSet', 'web-1', selecting, { ownerReferences });

  const preview = {
    code: 0,
    stdout: `Would create WorkloadPolicy "web" in namespace "shop".
Would relabel Deployment "selecting" in namespace "shop" for policy "web". The workload's pod is replaced (RollingUpdate).
Would relabel Deployment "web" in namespace "shop" for policy "web". The workload's 3 pods are replaced (RollingUpdate).
Would relabel CronJob "nightly" in namespace "shop" for policy "web". Running Jobs are unchanged; the change applies from the next run.
`,
    stderr: '',
  };
  expect(await shell.plugin('migrate -A --dry-run')).toEqual(preview);
  expect(await migrate('--dry-run=client')).toEqual(preview);
  expect((await shell.plugin('migrate -A')).stderr).toContain('confirmation requires a terminal');
  expect((await shell.plugin('migrate --yes')).stdout).toContain('Nothing to migrate');
  expect(await cluster.get(WORKLOAD_POLICIES, 'web')).toBeUndefined();
  expect(await cluster.get(DEPLOYMENTS, 'web')).toEqual(web);

  expect(await migrate('--yes')).toMatchObject({ code: 0, stderr: '' });
  const policy = await cluster.get(WORKLOAD_POLICIES, 'web');
  expect(policy).toMatchObject({ spec: PROTECT });
  expect(policy).toHaveProperty('metadata.labels', { team: 'a', [PROMOTED_FROM_LABEL]: 'deploy-web' });
  expect(policy).toHaveProperty('metadata.annotations', { note: 'kept' });
  expect(policy).not.toHaveProperty('metadata.finalizers');
  expect(await cluster.get(DEPLOYMENTS, 'web')).toHaveProperty(TEMPLATE_LABELS, {
    app: 'web',
    [POLICY_LABEL]: 'web',
  });
  expect(await cluster.get(DEPLOYMENTS, 'selecting')).toHaveProperty(TEMPLATE_LABELS, {
    [OLD_LABEL]: 'web',
    [POLICY_LABEL]: 'web',
  });
  expect(await cluster.get(OLD_RESOURCES.WorkloadPolicy, 'web')).toEqual(old);
  expect(await migrate('--yes')).toEqual({
    code: 0,
    stdout: `Nothing to migrate from ${OLD} in namespace "shop".\n`,
    stderr: '',
  });
});

it('copies proposals, and merges them into those that were learned again', async () => {
  const { cluster, createOld, migrate } = await createNamespace('learning');
  const { metadata } = await cluster.deployment('ready');
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'Deployment', name: 'ready', uid: metadata.uid }];
  const labels = { [`${OLD}/policy-ready`]: 'true' };
  await createOld(
    'WorkloadPolicyProposal',
    'deploy-ready',
    { selector: {}, ...rules('/a') },
    { labels, ownerReferences },
  );
  await createOld('WorkloadPolicyProposal', 'deploy-again', rules('/a', '/monthly'));
  await cluster.proposal('deploy-again', { app: ['/a', '/new'] });

  expect(await migrate('--yes')).toMatchObject({ code: 0, stderr: '' });
  expect(await cluster.get(WORKLOAD_POLICY_PROPOSALS, 'deploy-ready')).toMatchObject({
    metadata: { labels: { [PROMOTE_LABEL]: 'monitor' }, ownerReferences },
    spec: rules('/a'),
  });
  expect(await cluster.get(WORKLOAD_POLICY_PROPOSALS, 'deploy-again')).toMatchObject({
    spec: rules('/a', '/new', '/monthly'),
  });
  expect((await migrate('--yes')).stdout).toContain('Nothing to migrate');
});

it('names each object that needs a manual change, and leaves it alone', async () => {
  const { cluster, create, createOld, migrate } = await createNamespace('manual');
  await createOld('WorkloadPolicy', 'invalid', { mode: 'protect', ...rules('relative\u001B[2J') });
  await createOld('WorkloadPolicy', 'weaker', PROTECT);
  await cluster.policy('weaker', { app: ['/app/server'] }, { spec: { mode: 'monitor' } });
  for (const name of ['invalid', 'missing', 'weaker'])
    await cluster.deployment(name, { template: { [OLD_LABEL]: name } });
  await create('batch/v1', 'Job', 'once', JOB_SPEC);
  await cluster.pod('bare', TEMPLATE.metadata);

  const { code, stdout, stderr } = await migrate('--yes');
  expect({ code, stdout }).toEqual({ code: 3, stdout: '' });
  expect(stderr.match(/(?<=skipping )\w+ "\w+"/g)).toEqual([
    'WorkloadPolicy "invalid"',
    'WorkloadPolicy "weaker"',
    'Deployment "invalid"',
    'Deployment "missing"',
    'Deployment "weaker"',
    'Job "once"',
    'Pod "bare"',
  ]);
  expect(stderr).not.toContain('\u001B');
});

it('does not relabel a workload whose policy the server rejects', async () => {
  const { cluster, createOld, migrate } = await createNamespace('forbidden');
  await createOld('WorkloadPolicy', 'web', PROTECT);
  const web = await cluster.deployment('web', { template: { [OLD_LABEL]: 'web' } });
  await plane.serviceAccount('forbidden', 'editor', {
    rules: [{ apiGroups: ['*'], resources: ['*'], verbs: ['get', 'list', 'update'] }],
  });

  const { code, stderr } = await migrate('--yes --as system:serviceaccount:forbidden:editor');
  expect(stderr).toMatch(
    /cannot create WorkloadPolicy .* is forbidden.*\n.*its policy "web" could not be created/,
  );
  expect(code).toBe(1);
  expect(await cluster.get(DEPLOYMENTS, 'web')).toEqual(web);
});
