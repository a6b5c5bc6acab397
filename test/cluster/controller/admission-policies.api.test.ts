import { setTimeout as delay } from 'node:timers/promises';
import { POLICY_LABEL, PROMOTE_LABEL, REQUIRE_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { pluginRequirement } from '@runtime-enforcer/kubectl-plugin/doctor/required-plugins';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { mutatingPolicyVersion } from '../../harness/control-plane/kubernetes-binary.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { chartObjects, createAll } from '../../harness/controller/chart-objects.ts';
import { type DirectAnswer, directRequest } from './direct-request.ts';

const NAMESPACE = 'shop';
const REQUIRED_PLUGIN_PATH = `/apis/${mutatingPolicyVersion() ?? ''}/mutatingadmissionpolicies/runtime-enforcer-required-plugin`;
/** The API server reorders admission policies randomly within a second of any change. */
const REORDERED_MS = 1_100;
/** Enough repetitions to cover both orders with high probability. */
const ORDERS = 10;
const OWN_LABELS = { 'app.kubernetes.io/part-of': 'runtime-enforcer' };
const GROUP_PATH = '/apis/runtimeenforcer.kubewarden.io/v1alpha1/namespaces';

let plane: ControlPlane;
beforeAll(async () => {
  plane = await startControlPlane();
  const { client } = plane.admin;
  await installCustomResources(client);
  for (const [name, value] of [
    [NAMESPACE, undefined],
    ['strict', 'deny'],
    ['lax', 'warn'],
    ['runtime-enforcer', 'deny'],
    ['kube-system', 'deny'],
    ['cert-manager', 'deny'],
  ] as const) {
    await plane.serviceAccount(name, 'default');
    if (value !== undefined) await label(`/api/v1/namespaces/${name}`, { [REQUIRE_POLICY_LABEL]: value });
  }
  await createAll(client, await chartObjects('admission'));
  // Policies take effect a moment after they were written.
  await eventually('all policies are in force', async () => {
    const [immutable, required, promoted, bound, plugin] = await Promise.all([
      isImmutable(),
      createPod('strict', {}, { dryRun: true }).then(({ status }) => status === 403),
      propose({ [PROMOTE_LABEL]: 'x' }, { dryRun: true }).then(({ status }) => status === 422),
      isAutoBound(),
      createPod(NAMESPACE, { labels: { [POLICY_LABEL]: 'x' } }, { dryRun: true }).then(
        ({ body }) => annotationsOf(body)[PLUGIN_ANNOTATION] !== undefined,
      ),
    ]);
    return immutable && required && promoted && bound && plugin ? true : undefined;
  });
});
afterAll(async () => await plane.stop());

const PLUGIN_ANNOTATION = 'required-plugins.noderesource.dev';

interface Metadata {
  readonly name?: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
  readonly ownerReferences?: readonly object[];
}

const metadataOf = (body: Record<string, unknown>): Metadata => body['metadata'] ?? {};
const annotationsOf = (body: Record<string, unknown>) => metadataOf(body).annotations ?? {};
const policyOf = ({ body }: DirectAnswer) => metadataOf(body).labels?.[POLICY_LABEL];

let pods = 0;
async function createPod(
  namespace: string,
  metadata: Metadata,
  options: { dryRun?: boolean; as?: { user: string; groups: string[] }; spec?: object } = {},
): Promise<DirectAnswer> {
  const { dryRun = false, as, spec } = options;
  return await directRequest(plane, {
    method: 'POST',
    path: `/api/v1/namespaces/${namespace}/pods${dryRun ? '?dryRun=All' : ''}`,
    body: {
      metadata: { name: `pod-${++pods}`, ...metadata },
      spec: { containers: [{ name: 'app', image: 'app' }], ...spec },
    },
    ...(as && { as }),
  });
}

async function label(path: string, labels: Record<string, string | null>): Promise<DirectAnswer> {
  return await directRequest(plane, { method: 'PATCH', path, body: { metadata: { labels } } });
}

async function policy(name: string, autoBind: boolean, namespace = NAMESPACE): Promise<DirectAnswer> {
  return await directRequest(plane, {
    method: 'POST',
    path: `${GROUP_PATH}/${namespace}/workloadpolicies`,
    body: {
      apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
      kind: 'WorkloadPolicy',
      metadata: { name },
      spec: { mode: 'monitor', binding: { autoBind } },
    },
  });
}

async function propose(labels: Record<string, string>, options: { dryRun?: boolean } = {}) {
  return await directRequest(plane, {
    method: 'POST',
    path: `${GROUP_PATH}/${NAMESPACE}/workloadpolicyproposals${options.dryRun ? '?dryRun=All' : ''}`,
    body: {
      apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
      kind: 'WorkloadPolicyProposal',
      metadata: { name: `deploy-${++pods}`, labels },
      spec: {},
    },
  });
}

async function isImmutable(): Promise<boolean> {
  await createPod(NAMESPACE, { name: 'probe' });
  const { status } = await label(`/api/v1/namespaces/${NAMESPACE}/pods/probe?dryRun=All`, {
    [POLICY_LABEL]: 'x',
  });
  return status === 403;
}

const owner = (kind: string, name: string, apiVersion = kind.includes('Job') ? 'batch/v1' : 'apps/v1') => ({
  ownerReferences: [{ apiVersion, kind, name, uid: 'u', controller: true }],
});

async function isAutoBound(): Promise<boolean> {
  await policy('ds-probe', true);
  return policyOf(await createPod(NAMESPACE, owner('DaemonSet', 'probe'), { dryRun: true })) === 'ds-probe';
}

describe('the policy label of a pod', () => {
  it.each([
    ['added', {}, { [POLICY_LABEL]: 'web' }, 403],
    ['changed', { [POLICY_LABEL]: 'web' }, { [POLICY_LABEL]: 'db' }, 403],
    ['emptied', { [POLICY_LABEL]: 'web' }, { [POLICY_LABEL]: '' }, 403],
    ['removed', { [POLICY_LABEL]: 'web' }, { [POLICY_LABEL]: null }, 403],
    ['left as it is', { [POLICY_LABEL]: 'web' }, { [POLICY_LABEL]: 'web', other: 'x' }, 200],
    ['not there', {}, { other: 'x' }, 200],
  ])('cannot change after creation: %s', async (_, before, change, status) => {
    const name = `label-${++pods}`;
    await createPod(NAMESPACE, { name, labels: before });
    for (const subresource of ['', '/status']) {
      const answer = await label(`/api/v1/namespaces/${NAMESPACE}/pods/${name}${subresource}`, change);
      expect([subresource, answer.status]).toEqual([subresource, status]);
      if (status === 403) expect(answer.body['message']).toContain('is immutable');
    }
  });
});

describe('a namespace that requires policies', () => {
  it('refuses, or warns of, pods without one', async () => {
    const refused = await createPod('strict', {});
    expect([refused.status, refused.body['message']]).toEqual([
      403,
      expect.stringContaining('must name a WorkloadPolicy in the label'),
    ]);
    expect((await createPod('strict', { labels: { [POLICY_LABEL]: '' } })).status).toBe(403);
    expect((await createPod('strict', { labels: { [POLICY_LABEL]: 'web' } })).status).toBe(201);
    expect((await createPod('strict', { labels: { [REQUIRE_POLICY_LABEL]: 'exempt' } })).status).toBe(201);
    const warned = await createPod('lax', {});
    expect([warned.status, warned.warnings]).toEqual([
      201,
      [expect.stringContaining('must name a WorkloadPolicy')],
    ]);
    expect((await createPod(NAMESPACE, {})).warnings).toEqual([]);
  });

  it.each([
    ['kube-system', {}, 201],
    ['cert-manager', {}, 201],
    ['runtime-enforcer', OWN_LABELS, 201],
    ['runtime-enforcer', {}, 403],
    ['strict', OWN_LABELS, 403],
  ])('exempts only what a new node needs: %s, %j', async (namespace, labels, status) => {
    expect((await createPod(namespace, { labels })).status).toBe(status);
  });

  it('admits mirror pods only from the kubelet', async () => {
    const mirror = { annotations: { 'kubernetes.io/config.mirror': 'x' } };
    const options = { spec: { nodeName: 'n1' }, dryRun: true };
    expect((await createPod('strict', mirror, options)).status).toBe(403);
    const as = { user: 'somebody', groups: ['system:nodes', 'system:masters'] };
    expect((await createPod('strict', mirror, { ...options, as })).status).toBe(201);
  });

  it('counts what was bound automatically', async () => {
    await policy('sts-strict', true, 'strict');
    const bound = await createPod('strict', owner('StatefulSet', 'strict'));
    expect([bound.status, policyOf(bound)]).toEqual([201, 'sts-strict']);
  });

  it('rejects other values of the label', async () => {
    const { status, body } = await label('/api/v1/namespaces/lax', { [REQUIRE_POLICY_LABEL]: 'denny' });
    expect([status, body['message']]).toEqual([422, expect.stringContaining('must be "warn" or "deny"')]);
    expect((await label('/api/v1/namespaces/lax', { [REQUIRE_POLICY_LABEL]: null })).status).toBe(200);
    expect((await label('/api/v1/namespaces/lax', { [REQUIRE_POLICY_LABEL]: 'warn' })).status).toBe(200);
  });
});

describe('auto-bind', () => {
  beforeAll(async () => {
    const bound = [
      'deploy-web',
      'rs-lone',
      'ds-logs',
      'sts-db',
      'job-once',
      'cronjob-nightly',
      'job-nightly-29000001',
    ];
    for (const name of bound) await policy(name, true);
    await policy('deploy-off', false);
    await policy('ds-logs', true, 'runtime-enforcer');
    // A policy is known to the API server's admission a moment after it was written.
    await eventually('the last policy is known', async () =>
      policyOf(await createPod(NAMESPACE, owner('Job', 'nightly-29000001'), { dryRun: true })),
    );
  });

  const replicaSet = (name: string, hash: string, labels: Record<string, string> = {}) => ({
    ...owner('ReplicaSet', name),
    labels: { 'pod-template-hash': hash, ...labels },
  });

  it.each<[string, Metadata, string | undefined]>([
    ["a Deployment's", replicaSet('web-abc12', 'abc12'), 'deploy-web'],
    ["a ReplicaSet's", owner('ReplicaSet', 'lone'), 'rs-lone'],
    ["a DaemonSet's", owner('DaemonSet', 'logs'), 'ds-logs'],
    ["a StatefulSet's", owner('StatefulSet', 'db'), 'sts-db'],
    ["a Job's", owner('Job', 'once'), 'job-once'],
    ["another Deployment's", replicaSet('shop-abc12', 'abc12'), undefined],
    ['a policy that does not ask for it', replicaSet('off-abc12', 'abc12'), undefined],
    ['another hash', replicaSet('web-abc12', 'c12'), undefined],
    ['unknown', {}, undefined],
    ['a kind of the same name in another group', owner('DaemonSet', 'logs', 'evil/v1'), undefined],
    ['a Pod with a hostile hash', replicaSet('-', ''), undefined],
    ['its own label', replicaSet('web-abc12', 'abc12', { [POLICY_LABEL]: 'mine' }), 'mine'],
    ['an empty label', replicaSet('web-abc12', 'abc12', { [POLICY_LABEL]: '' }), ''],
  ])('labels a pod by its workload: %s', async (_, metadata, expected) => {
    const created = await createPod(NAMESPACE, metadata);
    expect([created.status, policyOf(created)]).toEqual([201, expected]);
    const others = Object.entries(metadata.labels ?? {});
    for (const [name, value] of others) expect(metadataOf(created.body).labels?.[name]).toBe(value);
  });

  it('does not take a Job for a CronJob by its name', async () => {
    for (const name of ['nightly-20260115', 'nightly-29000000'])
      expect(policyOf(await createPod(NAMESPACE, owner('Job', name)))).toBeUndefined();
  });

  it("skips the product's own namespace", async () => {
    const created = await createPod('runtime-enforcer', {
      ...owner('DaemonSet', 'logs'),
      labels: OWN_LABELS,
    });
    expect([created.status, policyOf(created)]).toEqual([201, undefined]);
  });
});

it('warns if automatic binding is requested but not available', async () => {
  const rendered = await renderChart({ kubeVersion: '1.31.0' });
  const inPlace = rendered.filter(({ template }) => template.endsWith('/auto-bind.yaml'));
  await createAll(
    plane.admin.client,
    inPlace.map(({ object }) => object),
  );
  let tried = 0;
  const [warning] = await eventually('there is a warning', async () => {
    const { status, warnings } = await policy(`deploy-asking-${++tried}`, true);
    expect(status).toBe(201);
    return warnings.length > 0 ? warnings : undefined;
  });
  expect(warning).toContain(
    `write the label runtimeenforcer.kubewarden.io/policy: deploy-asking-${tried} into the template`,
  );
  expect((await policy('deploy-not-asking', false)).warnings).toEqual([]);
});

describe('the required plugin', () => {
  const AGENT = 'runtime-enforcer-agent';
  const annotate = async (annotations: Readonly<Record<string, string>>, bound = true) => {
    const labels = bound ? { [POLICY_LABEL]: 'web' } : {};
    const { status, body } = await createPod(NAMESPACE, { labels, annotations }, { dryRun: true });
    expect(status).toBe(201);
    return new Map(Object.entries(annotationsOf(body)));
  };
  const required = (annotations: ReadonlyMap<string, string>, container = 'app') =>
    pluginRequirement(annotations, container)?.plugins;

  it.each([
    ['["other"]', ['other']],
    [' [ "other" , "x" ] ', ['other', 'x']],
    ["['other', x] # for the shop", ['other', 'x']],
    [`[other] # not "${AGENT}"`, ['other']],
    [`["${AGENT}', "]`, [`${AGENT}', `]],
    ['[other, # one\n x,\n]', ['other', 'x']],
    ['- other\n- "x" # for the shop\n', ['other', 'x']],
    ['# for the shop\r\n  - other\r\n  - x\r\n', ['other', 'x']],
    ['---\n- other\n-\n  x', ['other', 'x']],
    [`- other\n  - ${AGENT}`, [`other - ${AGENT}`]],
    ['', []],
    ['# none', []],
    ['null', []],
    ['[]', []],
    ['[ # none\n]', []],
  ])('is added to the required plugins of bound pods: %j', async (before, others) => {
    const after = await annotate({ [PLUGIN_ANNOTATION]: before });
    expect(required(after)).toEqual([AGENT, ...others]);
    // As on reinvocation, or when a pod is copied.
    expect(await annotate(Object.fromEntries(after))).toEqual(after);
    expect((await annotate({ [PLUGIN_ANNOTATION]: before }, false)).get(PLUGIN_ANNOTATION)).toBe(before);
  });

  it.each([
    `["${AGENT}"]`,
    `["other", "${AGENT}"]`,
    `[other, ${AGENT}, x]`,
    `- ${AGENT}`,
    `- other # one\n- '${AGENT}' # two\n- x`,
    'nonsense',
    'a: b',
    '!!seq [other]',
  ])('is not added to a list that contains it or is malformed: %j', async (value) => {
    expect((await annotate({ [PLUGIN_ANNOTATION]: value })).get(PLUGIN_ANNOTATION)).toBe(value);
  });

  it('is added to each annotation that applies to a container', async () => {
    expect(await annotate({})).toEqual(new Map([[PLUGIN_ANNOTATION, `["${AGENT}"]`]]));
    const pod = await annotate({ [`${PLUGIN_ANNOTATION}/pod`]: '- other' });
    expect(pod.size).toBe(1);
    expect(required(pod)).toEqual([AGENT, 'other']);
    const container = await annotate({ [`${PLUGIN_ANNOTATION}/container.app`]: '[other]', x: 'y' });
    expect([required(container), required(container, 'init')]).toEqual([[AGENT, 'other'], [AGENT]]);
    expect(container.get('x')).toBe('y');
  });

  describe('of a pod without the label', () => {
    const defaultRules = { executables: { drift: 'Deny', imageFiles: 'All' } };
    const requires = async (namespace: string, metadata: Metadata = {}, spec: object = {}) => {
      const labels = { [REQUIRE_POLICY_LABEL]: 'exempt', ...metadata.labels };
      const { status, body } = await createPod(namespace, { ...metadata, labels }, { dryRun: true, spec });
      expect(status, JSON.stringify(body)).toBe(201);
      return required(new Map(Object.entries(annotationsOf(body))));
    };
    async function cover(namespace: string, name: string, spec: object): Promise<void> {
      await plane.serviceAccount(namespace, 'default');
      const kind = { apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1', kind: 'WorkloadPolicy' };
      const body = { ...kind, metadata: { name }, spec: { mode: 'monitor', ...spec } };
      await plane.admin.client.request({
        method: 'POST',
        path: `${GROUP_PATH}/${namespace}/workloadpolicies`,
        body,
      });
    }
    const ALL_PODS = { binding: { allPods: true }, defaultRules };

    it('is added once under the policies of a namespace, without a controller', async () => {
      await cover('covered', 'by-label', { defaultRules });
      await cover('covered', 'init', {
        binding: { allPods: true },
        rulesByContainer: { init: defaultRules },
      });
      const initContainers = [{ name: 'init', image: 'init' }];
      await expect.poll(async () => await requires('covered', {}, { initContainers })).toEqual([AGENT]);
      expect(await requires('covered')).toBeUndefined();
      await cover('covered', 'default', { binding: { namespaceDefault: true }, defaultRules });
      await expect.poll(async () => await requires('covered')).toEqual([AGENT]);
      const named = {
        labels: { [POLICY_LABEL]: 'by-label' },
        annotations: { [PLUGIN_ANNOTATION]: '- other' },
      };
      expect(await requires('covered', { labels: { [POLICY_LABEL]: '' } })).toEqual([AGENT]);
      expect(await requires('covered', named, { initContainers })).toEqual([AGENT, 'other']);
      expect(await requires(NAMESPACE)).toBeUndefined();
    });

    it('is not added to the pods that a cold cluster needs first', async () => {
      for (const namespace of ['kube-system', 'cert-manager', 'runtime-enforcer', 'tenant'])
        await cover(namespace, 'all', ALL_PODS);
      await expect.poll(async () => await requires('tenant', { labels: OWN_LABELS })).toEqual([AGENT]);
      const mirror = { annotations: { 'kubernetes.io/config.mirror': 'hash' } };
      expect([
        await requires('kube-system'),
        await requires('cert-manager'),
        await requires('runtime-enforcer', { labels: OWN_LABELS }),
        await requires('tenant', {}, { hostNetwork: true }),
        await requires('tenant', mirror, { nodeName: 'n1' }),
      ]).toEqual(Array.from({ length: 5 }));
      expect(await requires('runtime-enforcer')).toEqual([AGENT]);
    });
  });

  it('is added to automatically bound pods, in either order of the admission policies', async () => {
    for (let order = 0; order < ORDERS; order++) {
      expect((await label(REQUIRED_PLUGIN_PATH, { order: String(order) })).status).toBe(200);
      await delay(REORDERED_MS);
      const bound = await createPod(NAMESPACE, owner('DaemonSet', 'probe'), { dryRun: true });
      expect([policyOf(bound), annotationsOf(bound.body)[PLUGIN_ANNOTATION]]).toEqual([
        'ds-probe',
        '["runtime-enforcer-agent"]',
      ]);
    }
  });
});
