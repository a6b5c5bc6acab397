// Changes of the policy label that Kubernetes' own controllers, or an operator, do not complete.
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { chartObjects, createAll } from '../../harness/controller/chart-objects.ts';
import { installCustomWorkloads } from '../../harness/controller/custom-workloads.ts';
import { createClusterContents } from '../../harness/plugin/cluster-contents.ts';
import type { CommandResult } from '../../harness/plugin/plugin-runner.ts';
import { startWorkloadCluster, type WorkloadCluster } from '../../harness/plugin/workload-cluster.ts';

const MISSING_POLICY = 'missing';
const CLUSTER = { apiVersion: 'postgresql.cnpg.io/v1', kind: 'Cluster', resource: 'clusters' };

let shop: WorkloadCluster;
beforeAll(async () => {
  shop = await startWorkloadCluster('shop', ['node-1']);
  shop.kubelets.isRefused = ({ metadata }) => metadata.labels?.[POLICY_LABEL] === MISSING_POLICY;
  const { client } = shop.plane.admin;
  await installCustomWorkloads(client, [CLUSTER]);
  await createAll(client, await chartObjects('admission/pod-policy-validation.yaml'));
});
afterAll(async () => await shop.stop());

const plugin = async (words: string): Promise<CommandResult> => await shop.shell.plugin(words);

async function kubectl(words: string, input?: object): Promise<string> {
  const options = input === undefined ? {} : { input: JSON.stringify(input) };
  const { code, stdout, stderr } = await shop.shell.kubectl(words.split(' '), options);
  expect(code, stderr).toBe(0);
  return stdout;
}

/** Runs the kubectl command in the output that begins with `verb`. */
async function runPrinted(output: string, verb: string): Promise<void> {
  const [, words = ''] = new RegExp(`kubectl (${verb} .*)`).exec(output) ?? expect.fail(output);
  await kubectl(words);
}

/** @param selected the labels that are in the selector and in the pod template */
function workload(kind: string, name: string, selected: object = {}, more: object = {}): KubeObject {
  const labels = { app: name, ...selected };
  const template = {
    metadata: { labels },
    spec: { containers: [{ name: 'app', image: 'example.org/app:1' }] },
  };
  const spec = { replicas: 2, selector: { matchLabels: labels }, template, ...more };
  return { apiVersion: 'apps/v1', kind, metadata: { name }, spec };
}

async function deploy(object: KubeObject, namespace = 'shop'): Promise<void> {
  await kubectl(`apply -n ${namespace} -f -`, object);
  await kubectl(`rollout status ${object.kind ?? ''}/${object.metadata.name} -n ${namespace}`);
}

/** The policy label of each pod of an application, in the order of the pods' names. */
async function policiesOf(app: string): Promise<(string | undefined)[]> {
  const { items } = JSON.parse(await kubectl(`get pods -l app=${app} -o json`)) as { items: KubeObject[] };
  return items.map(({ metadata }) => metadata.labels?.[POLICY_LABEL]);
}

it('names the refused pod that a StatefulSet does not replace, and its deletion ends the rollout', async () => {
  await deploy(workload('StatefulSet', 'db', {}, { replicas: 3 }));
  const patch = { spec: { template: { metadata: { labels: { [POLICY_LABEL]: MISSING_POLICY } } } } };
  await kubectl(`patch sts db --type merge -p ${JSON.stringify(patch)}`);
  await expect.poll(async () => await policiesOf('db')).toEqual([undefined, undefined, MISSING_POLICY]);

  const unbound = await plugin('unbind statefulset/db --yes');
  expect(unbound.code).toBe(0);
  expect(unbound.stderr).toContain('the pod db-2 is not ready, and StatefulSet "db" replaces no pod');
  expect(unbound.stderr).toContain('kubectl delete pod db-2 -n shop\n');
  expect(unbound.stderr).not.toContain('one after another');

  const waited = await plugin('unbind statefulset/db --wait --timeout 2s');
  const error = waited.stderr.slice(waited.stderr.indexOf('error:'));
  expect(waited.code).toBe(1);
  expect(error).toContain('because the pod db-2 is not ready');
  await runPrinted(error, 'delete');
  expect((await plugin('unbind statefulset/db --wait')).code).toBe(0);
  expect(await policiesOf('db')).toEqual([undefined, undefined, undefined]);
});

it('says how to unbind a Deployment whose selector has the label, and those steps work', async () => {
  await shop.cluster.policy('deploy-web', { app: ['/app'] }, { spec: { mode: 'protect' } });
  await shop.cluster.policy('other', { app: ['/app'] });
  await deploy(workload('Deployment', 'web', { [POLICY_LABEL]: 'deploy-web' }));

  const unprotected = await plugin('unprotect deploy/web --yes');
  expect(await kubectl('get workloadpolicy deploy-web -o jsonpath={.spec.mode}')).toBe('monitor');
  const rebound = await plugin('bind deploy/web other --yes');
  const unbound = await plugin('unbind deploy/web --yes');
  for (const { code, stderr } of [unprotected, rebound, unbound]) {
    expect(code).toBe(1);
    expect(stderr).toContain('because the label is also in spec.selector');
  }

  await runPrinted(unprotected.stderr, 'delete');
  expect(await policiesOf('web')).toEqual(['deploy-web', 'deploy-web']);
  await deploy(workload('Deployment', 'web'));
  await expect.poll(async () => await policiesOf('web')).toEqual([undefined, undefined]);
});

describe.each([
  // A Deployment creates a further pod first, and a StatefulSet deletes a pod first.
  ['Deployment', 2],
  ['StatefulSet', 1],
])('a %s in a namespace whose quota has no room', (kind, pods) => {
  const namespace = `full-${kind.toLowerCase()}`;

  it('gets an error that names the quota', async () => {
    const contents = await createClusterContents(shop.plane.admin.client, namespace);
    await contents.policy('cart', { app: ['/app'] });
    await deploy(workload(kind, 'cart'), namespace);
    await kubectl(`create quota few-pods --hard=pods=${pods} -n ${namespace}`);
    await kubectl(`wait quota/few-pods --for=jsonpath={.status.used.pods}=2 --timeout=60s -n ${namespace}`);

    const bind = async () => await plugin(`bind ${kind}/cart cart --yes --wait --timeout 2s -n ${namespace}`);
    await expect
      .poll(async () => (await bind()).stderr)
      .toMatch(/exceeded quota: few-pods.*\n.*describe resourcequota/);
  });
});

it('says that a rollout is paused, and how to resume it', async () => {
  await shop.cluster.policy('paused', { app: ['/app'] });
  await deploy(workload('Deployment', 'paused'));
  await kubectl('rollout pause deploy/paused');
  const { stderr } = await plugin('bind deploy/paused paused --yes --wait --timeout 2s');
  expect(stderr).toContain('because the rollout of the workload is paused');
  await runPrinted(stderr, 'rollout resume');
  expect((await plugin('bind deploy/paused paused --wait')).code).toBe(0);
});

it('warns that an operator must not label its running pods, which admission refuses', async () => {
  const { apiVersion, kind } = CLUSTER;
  await kubectl('apply -f -', { apiVersion, kind, metadata: { name: 'orders' }, spec: { instances: 3 } });
  await shop.cluster.policy('cluster-orders', { postgres: ['/usr/bin/postgres'] });
  await shop.cluster.pod('orders-2', { labels: { 'cnpg.io/instanceRole': 'replica' } });

  const { code, stderr } = await plugin('bind cluster/orders cluster-orders');
  expect(code).toBe(1);
  expect(stderr).toContain(`Do not change the label ${POLICY_LABEL} in the operator's resource`);
  expect(stderr).toContain('such as CloudNativePG');
  expect(stderr).toContain('set spec.binding.autoBind');
  expect(stderr).toContain('kubectl runtime-enforcer protect namespace shop');

  const labels = { 'cnpg.io/instanceRole': 'primary', [POLICY_LABEL]: 'cluster-orders' };
  const patch = ['patch', 'pod', 'orders-2', '--type=merge', '-p', JSON.stringify({ metadata: { labels } })];
  const refused = await shop.shell.kubectl(patch);
  expect(refused.code).toBe(1);
  expect(refused.stderr).toContain("undo the change of the label in the operator's resource");
});
