import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { createObject } from '../../harness/control-plane/create-object.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { ownedBy, selecting } from '../../harness/control-plane/synthetic-workloads.ts';
import {
  DATABASE,
  installCustomWorkloads,
  KRUISE_SET,
  ROLLOUT,
} from '../../harness/controller/custom-workloads.ts';
import { createPolicyObject } from '../../harness/whole-cluster/policy-object.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';

let plane: ControlPlane;
let user: PluginRunner;
beforeAll(async () => {
  plane = await startControlPlane();
  const { client } = plane.admin;
  await installCustomWorkloads(client);
  await installCustomResources(client);
  user = await createPluginRunner(plane, 'default');
  await user.kubectl(['apply', '-f', '-'], {
    input: JSON.stringify(createPolicyObject('web', { main: [] })),
  });
  const create = async (
    { apiVersion, kind }: { apiVersion: string; kind: string },
    spec: object,
    more = {},
  ) => await createObject(client, { apiVersion, kind, metadata: { name: 'web', ...more }, spec });
  for (const type of [ROLLOUT, KRUISE_SET]) await create(type, selecting('web'));
  const owner = ownedBy(DATABASE.apiVersion, DATABASE.kind, await create(DATABASE, {}));
  await create({ apiVersion: 'apps/v1', kind: 'StatefulSet' }, selecting('web'), owner);
});
afterAll(async () => {
  await user.stop();
  await plane.stop();
});

it.each(['rollout/web', 'statefulsets.apps.kruise.io/web'])(
  'bind and unbind change the template of %s',
  async (workload) => {
    const template = async () =>
      (await user.kubectl(['get', workload, '-o=jsonpath={.spec.template}'])).stdout;
    const { code, stderr } = await user.plugin(`bind ${workload} web --yes`);
    expect([code, stderr.match(/^warning: .*/gm)]).toEqual([
      0,
      [expect.stringContaining('copy labels to pods that are already running')],
    ]);
    expect(await template()).toContain(`"${POLICY_LABEL}":"web"`);
    await user.plugin(`unbind ${workload} --yes`);
    expect(await template()).not.toContain(POLICY_LABEL);
  },
);

it('warns of operators that label running pods before the advice to commit the label', async () => {
  const { client } = plane.admin;
  const { apiVersion, kind } = DATABASE;
  const annotations = { 'argocd.argoproj.io/tracking-id': 'shop' };
  const database = await createObject(client, {
    apiVersion,
    kind,
    metadata: { name: 'orders', annotations },
  });
  await createObject(client, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicyProposal',
    metadata: { name: 'db-orders', ...ownedBy(apiVersion, kind, database) },
    spec: { rulesByContainer: { main: { executables: { allowed: ['/usr/bin/postgres'] } } } },
  });
  const { stderr } = await user.plugin('export db-orders --proposals --deny-drift');
  expect(stderr).toMatch(/such as CloudNativePG.*Argo CD manages the workload/s);
});

it.each([
  ['statefulset/web', 0, 'warning: Database/web owns this workload and may remove the label again'],
  ['database/web', 1, 'has no pod template'],
  ['rollout/web --wait', 1, '--wait does not support Rollout.argoproj.io'],
])('bind %s exits with %d and prints: %s', async (workload, expected, text) => {
  const { code, stderr } = await user.plugin(`bind ${workload} web --yes`);
  expect([code, stderr]).toEqual([expected, expect.stringContaining(text)]);
});
