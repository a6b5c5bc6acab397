import {
  API_VERSION,
  NAMESPACE_DEFAULT_ANNOTATION,
  POLICY_LABEL,
  REQUIRE_POLICY_LABEL,
  WORKLOAD_POLICY_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import { statusOf } from '@runtime-enforcer/controller/status/known-policy';
import type { ApiRequest } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { chartObjects, createAll } from '../../harness/controller/chart-objects.ts';
import {
  type ControllerFixture,
  type ControllerProcess,
  createControllerFixture,
} from '../../harness/controller/controller-process.ts';
import { directRequest } from './direct-request.ts';

const POLICIES = `/apis/${API_VERSION}/namespaces/shop/workloadpolicies`;
const REQUIRED = 'must name a WorkloadPolicy';
const FORGED = { [NAMESPACE_DEFAULT_ANNOTATION]: 'base' };
const WITHIN = { timeout: 60_000 };
const MERGE = { method: 'PATCH', patchType: 'application/merge-patch+json' } as const;

let plane: ControlPlane;
let fixture: ControllerFixture;
let controller: ControllerProcess;

/** Returns `ok` or the error. */
const send = (request: ApiRequest): Promise<string> =>
  plane.admin.client.request(request).then(() => 'ok', String);

function createPod(annotations = {}, query: ApiRequest['query'] = { dryRun: 'All' }): Promise<string> {
  const body = {
    metadata: { generateName: 'web-', annotations },
    spec: { containers: [{ name: 'app', image: 'app' }] },
  };
  return send({ method: 'POST', path: '/api/v1/namespaces/shop/pods', query, body });
}

function createDefault(
  name: string,
  executables: object = { imageFiles: 'All' },
  field = 'namespaceDefault',
): Promise<string> {
  const spec = { mode: 'protect', binding: { [field]: true }, defaultRules: { executables } };
  return send({
    method: 'POST',
    path: POLICIES,
    body: { apiVersion: API_VERSION, kind: WORKLOAD_POLICY_KIND, metadata: { name }, spec },
  });
}

beforeAll(async () => {
  plane = await startControlPlane();
  await installCustomResources(plane.admin.client);
  await plane.serviceAccount('shop', 'default');
  fixture = await createControllerFixture(plane);
  controller = await fixture.start({ args: [] });
  await controller.ready();
  await fixture.installWebhooks(controller);
  await createAll(plane.admin.client, await chartObjects('admission/require-policy.yaml'));
  await send({
    ...MERGE,
    path: '/api/v1/namespaces/shop',
    body: { metadata: { labels: { [REQUIRE_POLICY_LABEL]: 'deny' } } },
  });
});
afterAll(async () => {
  await fixture.stop();
  await plane.stop();
});

it('a default satisfies require-policy, and a forged annotation does not', async () => {
  await expect.poll(() => createPod(FORGED), WITHIN).toContain(REQUIRED);
  expect(await createDefault('base')).toBe('ok');
  await expect.poll(() => createPod({}, {}), WITHIN).toBe('ok');
});

it.each(['allowedPatterns', 'allowedLibraries', 'denied'])(
  'invalid %s of the default rules are refused',
  async (field) => {
    expect(await createDefault('invalid', { [field]: ['/tmp/**/x'] })).toContain(
      `spec.defaultRules.executables.${field}`,
    );
  },
);

it('a binding that leaves the default is warned about, and so is a weaker rule', async () => {
  const warningsOf = async (method: 'POST' | 'PATCH', path: string, body: object) =>
    (await directRequest(plane, { method, path, body })).warnings;
  const strict = { defaultRules: { executables: { drift: 'Deny' } } };
  expect(await warningsOf('PATCH', `${POLICIES}/base`, { spec: strict })).toEqual([]);
  const spec = { mode: 'monitor', rulesByContainer: { app: { executables: { allowed: ['/app'] } } } };
  const web = { apiVersion: API_VERSION, kind: WORKLOAD_POLICY_KIND, metadata: { name: 'web' }, spec };
  expect(await warningsOf('POST', POLICIES, web)).toEqual([]);
  const leaves: unknown = expect.stringMatching(
    /^binding pods to "web" lowers protection: in container app, .*no longer denied/,
  );
  expect(await warningsOf('PATCH', `${POLICIES}/web`, { spec: { binding: { autoBind: true } } })).toEqual([
    leaves,
  ]);

  const deployments = '/apis/apps/v1/namespaces/shop/deployments';
  const template = {
    metadata: { labels: { app: 'web' } },
    spec: { containers: [{ name: 'app', image: 'app' }] },
  };
  const deployment = {
    metadata: { name: 'web' },
    spec: { selector: { matchLabels: { app: 'web' } }, template },
  };
  const bind = (name: string | null) =>
    warningsOf('PATCH', `${deployments}/web`, {
      spec: { template: { metadata: { labels: { [POLICY_LABEL]: name } } } },
    });
  expect(await warningsOf('POST', deployments, deployment)).toEqual([]);
  expect(await bind('web')).toEqual([leaves]);
  expect(await warningsOf('PATCH', `${deployments}/web`, { spec: { replicas: 2 } })).toEqual([]);
  expect(await warningsOf('PATCH', `${POLICIES}/web`, { spec: { mode: 'protect' } })).toEqual([]);
  expect(await bind(null)).toEqual([
    expect.stringMatching(/^unbinding the pods lowers protection: .*imageFiles/),
  ]);

  const weaker = { defaultRules: { executables: { drift: 'Allow', denied: ['/usr/bin/apt'] } } };
  expect(await warningsOf('PATCH', `${POLICIES}/base`, { spec: weaker })).toEqual([
    expect.stringMatching(/^this change lowers protection: .*\(drift\)/),
    expect.stringContaining('to prevent that, set drift: Deny'),
  ]);
});

it('pods without a label keep the default from being deleted, but not a superseded one', async () => {
  const remove = (name: string): Promise<string> => send({ method: 'DELETE', path: `${POLICIES}/${name}` });
  expect([await createDefault('later'), await remove('later')]).toEqual(['ok', 'ok']);
  expect(await remove('base')).toContain('1 pod(s)');
  await send({ ...MERGE, path: `${POLICIES}/base`, body: { spec: { binding: null } } });
  expect(await remove('base')).toBe('ok');
});

it('the oldest policy for all pods satisfies require-policy, and can be deleted while it covers pods', async () => {
  await expect.poll(() => createPod(), WITHIN).toContain(REQUIRED);
  for (const name of ['all', 'later']) expect(await createDefault(name, undefined, 'allPods')).toBe('ok');
  await expect.poll(() => createPod(), WITHIN).toBe('ok');
  const conditionOf = async (name: string) =>
    statusOf(
      (await plane.admin.client.request({ path: `${POLICIES}/${name}` })) as KubeObject,
    ).conditions.find(({ type }) => type === 'AllPods')?.reason;
  await expect
    .poll(() => Promise.all(['all', 'later'].map(conditionOf)), WITHIN)
    .toEqual(['Selected', 'Superseded']);
  expect(await send({ method: 'DELETE', path: `${POLICIES}/later` })).toBe('ok');
  expect(await send({ method: 'DELETE', path: `${POLICIES}/all` })).toBe('ok');
});

it('the annotation cannot be forged while the controller is unavailable', async () => {
  await controller.stop();
  expect(await createPod(FORGED)).toContain('failed calling webhook');
  expect(await createPod()).toContain(REQUIRED);
});
