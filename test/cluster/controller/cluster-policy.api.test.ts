import { REQUIRED_PLUGINS_ANNOTATION } from '@runtime-enforcer/kubectl-plugin/doctor/required-plugins';
import { policyDigest } from '@runtime-enforcer/api/policy/policy-digest';
import {
  ACKNOWLEDGE_ANNOTATION_PREFIX,
  API_VERSION,
  CLUSTER_POLICY_LABEL,
  GROUP,
  HARMLESS_ANNOTATION_PREFIX,
  MANAGED_POLICY_ANNOTATION,
  POLICY_LABEL,
  REQUIRE_POLICY_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { readClusterPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import { listExceptions } from '@runtime-enforcer/api/policy/exceptions/exception-list';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { freePorts } from '../../harness/control-plane/port.ts';
import { chartObjects, createAll } from '../../harness/controller/chart-objects.ts';
import {
  CONTROLLER_ACCOUNT,
  CONTROLLER_NAMESPACE,
  type ControllerFixture,
  type ControllerProcess,
  createControllerFixture,
} from '../../harness/controller/controller-process.ts';
import {
  createAgentPod,
  createBoundPod,
  createSimulatedAgent,
  type SimulatedAgent,
} from '../../harness/controller/simulated-agents.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { violation } from '../../harness/plugin/cluster-contents.ts';
import { type DirectAnswer, directRequest, tableOf } from './direct-request.ts';

const CLUSTER_POLICIES = `/apis/${API_VERSION}/clusterworkloadpolicies`;
const COPY = `${policiesOf('shop')}/cluster-policy`;
const IMAGES = { imageFiles: 'All', drift: 'Deny' };
const MANAGED = 'managed by ClusterWorkloadPolicy "images"';
const TENANT = { user: 'system:serviceaccount:shop:tenant' };
const CONTROLLER = { user: 'system:serviceaccount:runtime-enforcer:runtime-enforcer-controller' };
const POD = { containers: [{ name: 'app', image: 'app' }] };

let plane: ControlPlane;
let fixture: ControllerFixture;
let controller: ControllerProcess;
let agent: SimulatedAgent;
let agentPort = 0;

type Method = Parameters<typeof directRequest>[1]['method'];
const send = (method: Method, path: string, body?: unknown) => directRequest(plane, { method, path, body });
const asTenant = (method: Method, path: string, body?: unknown) =>
  directRequest(plane, { method, path, body, as: TENANT });
/** `ok`, or the message of the error. */
const outcome = async (answer: Promise<DirectAnswer>): Promise<string> => {
  const { status, body } = await answer;
  return status < 300 ? 'ok' : String(body['message']);
};
const read = async (path: string) => (await send('GET', path)).body as KubeObject;
const statusOf = async (name: string) => (await read(`${CLUSTER_POLICIES}/${name}`))['status'];
const labelled = (name: string) => ({ [CLUSTER_POLICY_LABEL]: name });

function policiesOf(namespace: string): string {
  return `/apis/${API_VERSION}/namespaces/${namespace}/workloadpolicies`;
}

const policyBody = (metadata: object, spec: object = {}) => ({
  apiVersion: API_VERSION,
  kind: 'WorkloadPolicy',
  metadata,
  spec: { mode: 'monitor', ...spec },
});

function createClusterPolicy(name: string, spec: object = {}, query = ''): Promise<DirectAnswer> {
  return send('POST', `${CLUSTER_POLICIES}${query}`, {
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name },
    spec: { mode: 'protect', executables: IMAGES, ...spec },
  });
}

async function managedPolicies(): Promise<KubeObject[]> {
  const list = await read(`/apis/${API_VERSION}/workloadpolicies?labelSelector=${CLUSTER_POLICY_LABEL}`);
  return list['items'] as KubeObject[];
}

/** `NAMESPACE CLUSTER-POLICY` for each managed policy. */
const coverage = async () =>
  (await managedPolicies())
    .map(({ metadata }) => `${metadata.namespace} ${metadata.labels?.[CLUSTER_POLICY_LABEL]}`)
    .sort();
const everywhere = (name: string) =>
  ['default', 'kube-node-lease', 'kube-public', 'legacy', 'runtime-enforcer', 'shop'].map(
    (each) => `${each} ${name}`,
  );

/** Lets the agent report the managed policies as loaded. */
async function loadPolicies(): Promise<void> {
  for (const object of await managedPolicies()) {
    const parsed = parseWorkloadPolicy(object);
    if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
    const { metadata, spec } = parsed.value;
    const roles = [spec.binding.trial === true ? 'clusterTrial' : 'clusterWide'] as const;
    const state = { state: 'ready', mode: spec.mode, paths: 0, digest: policyDigest(spec), roles } as const;
    agent.policies.set(`${metadata.namespace}/${metadata.name}`, state);
  }
  agent.changed();
}

async function startController(...args: string[]): Promise<void> {
  controller = await fixture.start({
    args: [
      `--wp-status-reconciler-agent-grpc-port=${agentPort}`,
      '--wp-status-reconciler-update-interval=100ms',
      '--exempt-namespaces=cert-manager',
      ...args,
    ],
  });
  await controller.ready();
  for (const kind of ['mutating', 'validating'])
    await send('DELETE', `/apis/admissionregistration.k8s.io/v1/${kind}webhookconfigurations`);
  await fixture.installWebhooks(controller);
  const invalid = { executables: { denied: ['/usr/**/apt'] } };
  await eventually('the webhook refuses an invalid pattern', async () => {
    const message = await outcome(createClusterPolicy('invalid', invalid, '?dryRun=All'));
    return message.includes('denied the request: spec.executables.denied[0]') || undefined;
  });
}

function createPod(namespace: string, metadata: object = {}, query = ''): Promise<DirectAnswer> {
  const body = { metadata: { generateName: 'job-', ...metadata }, spec: POD };
  return send('POST', `/api/v1/namespaces/${namespace}/pods${query}`, body);
}

const annotationOf = async (answer: Promise<DirectAnswer>) =>
  ((await answer).body as KubeObject).metadata.annotations?.[MANAGED_POLICY_ANNOTATION];

beforeAll(async () => {
  plane = await startControlPlane();
  const { client } = plane.admin;
  await installCustomResources(client);
  for (const name of ['shop', 'legacy', 'cert-manager']) await plane.serviceAccount(name, 'default');
  await plane.serviceAccount('shop', 'tenant', {
    rules: [{ apiGroups: [GROUP, '', 'apps', 'batch'], resources: ['*'], verbs: ['*'] }],
  });
  fixture = await createControllerFixture(plane);
  [agentPort = 0] = await freePorts(1);
  agent = await createSimulatedAgent({ authority: plane.credentials.authority, index: 0, port: agentPort });
  await agent.start();
  await createAgentPod(client, agent);

  // What users could create before the chart had the admission policy.
  await send('POST', policiesOf('legacy'), policyBody({ name: 'cluster-policy' }));
  for (const name of ['first', 'second']) {
    const metadata = { name, labels: labelled('images'), finalizers: ['example.com/keep'] };
    await send('POST', policiesOf('default'), policyBody(metadata, { binding: { allPods: true } }));
  }
  await createClusterPolicy('images', {
    exceptions: [{ namespace: 'shop', container: 'api', executables: { memoryFiles: 'Allow' } }],
  });
  const exemptLabel = { users: ['ann'], groups: ['platform'] };
  const values = { admission: { exemptLabel, requireNriPlugin: true } };
  await createAll(client, await chartObjects('admission', values));
  await startController();
});
afterAll(async () => {
  await fixture.stop();
  await agent.stop();
  await plane.stop();
});

describe('a cluster policy', () => {
  it('has one managed policy in each namespace that is not exempt, with its exceptions', async () => {
    await expect.poll(coverage).toEqual(everywhere('images'));
    expect((await read(COPY))['spec']).toMatchObject({
      mode: 'protect',
      binding: { allPods: true },
      defaultRules: { executables: IMAGES },
      rulesByContainer: { api: { executables: { ...IMAGES, memoryFiles: 'Allow' } } },
    });
  });

  it("keeps a user's policy with the same name, and takes over one with the label", async () => {
    expect((await read(`${policiesOf('legacy')}/cluster-policy`))['spec']).toMatchObject({ mode: 'monitor' });
    const taken = await read(`${policiesOf('default')}/first`);
    expect(taken['spec']).toMatchObject({ mode: 'protect', defaultRules: { executables: IMAGES } });
    expect(taken.metadata['finalizers']).toBeUndefined();
  });

  it('excludes its managed policies from backups, also those of an earlier release', async () => {
    const label = ['metadata', 'labels', 'velero.io/exclude-from-backup'];
    expect(await read(COPY)).toHaveProperty(label, 'true');
    const body = { metadata: { labels: { 'velero.io/exclude-from-backup': null } } };
    const as = { user: `system:serviceaccount:${CONTROLLER_NAMESPACE}:${CONTROLLER_ACCOUNT}` };
    expect(await outcome(directRequest(plane, { method: 'PATCH', path: COPY, body, as }))).toBe('ok');
    await expect.poll(() => read(COPY)).toHaveProperty(label, 'true');
  });

  it('is ready when the nodes are, and counts the violations of pods that name another policy', async () => {
    await expect.poll(() => statusOf('images')).toMatchObject({ selectedNamespaces: 6, readyNamespaces: 0 });
    await loadPolicies();
    await expect.poll(() => statusOf('images')).toMatchObject({ phase: 'Ready', readyNamespaces: 6 });
    const list = () => tableOf(plane, `/apis/${API_VERSION}/clusterworkloadpolicies`);
    // The pod of the simulated agent lacks the product's label.
    await expect.poll(list).toMatchObject([{ Name: 'images', Status: 'Ready', Pods: 1 }]);
    const { nodeName } = agent;
    await createBoundPod(plane.admin.client, { namespace: 'shop', name: 'web', nodeName, policy: 'web' });
    await expect.poll(list).toMatchObject([{ Name: 'images', Status: 'Ready', Pods: 2 }]);
    const now = new Date().toISOString();
    agent.violations.put('copied', {
      namespace: 'shop',
      policyName: 'cluster-policy',
      podName: 'web',
      containerName: 'app',
      executablePath: '/tmp/copied',
      nodeName,
      action: 'protect',
      reason: 'Unlisted',
      occurrences: 3,
      firstObservedTimestamp: now,
      lastObservedTimestamp: now,
    });
    const counts = { violationCount: 3, activeViolationCount: 1 };
    await expect
      .poll(() => statusOf('images'))
      .toMatchObject({ ...counts, topNamespaces: [{ namespace: 'shop', ...counts }] });
  });

  it('lets a tenant acknowledge a violation', async () => {
    const { violations } = (await read(COPY))['status'] as { violations: { id: number }[] };
    const annotations = { [`${ACKNOWLEDGE_ANNOTATION_PREFIX}${violations[0]?.id}`]: 'a test' };
    expect(await outcome(asTenant('PATCH', COPY, { metadata: { annotations } }))).toBe('ok');
    await expect.poll(() => statusOf('images')).toMatchObject({ activeViolationCount: 0, topNamespaces: [] });
  });

  it('lets only a user who may change the cluster policy declare a violation harmless', async () => {
    const readAcknowledged = async () =>
      ((await read(COPY))['status'] as { acknowledgedViolations: { violation: { id: number } }[] })
        .acknowledgedViolations;
    const [entry] = await readAcknowledged();
    const harmless = { [`${HARMLESS_ANNOTATION_PREFIX}${entry?.violation.id}`]: 'true' };
    const both = {
      ...harmless,
      [`${ACKNOWLEDGE_ANNOTATION_PREFIX}${entry?.violation.id}`]: 'a health check',
    };
    for (const annotations of [harmless, both])
      expect(await outcome(asTenant('PATCH', COPY, { metadata: { annotations } }))).toContain(
        'only a user who may update ClusterWorkloadPolicy "images" can declare a violation harmless',
      );
    const status = { acknowledgedViolations: [{ ...entry, harmless: true }] };
    expect(await outcome(asTenant('PATCH', `${COPY}/status`, { status }))).toContain(MANAGED);

    await expect.poll(async () => (await read(COPY)).metadata.annotations ?? {}).toEqual({});
    expect(await outcome(send('PATCH', COPY, { metadata: { annotations: both } }))).toBe('ok');
    await expect
      .poll(readAcknowledged)
      .toMatchObject([{ ...entry, harmless: true, declaredHarmless: { reason: 'a health check' } }]);
    await expect.poll(async () => (await read(COPY)).metadata.annotations ?? {}).toEqual({});
  });

  it('hands a namespace over to another, and takes it back, without deleting the managed policy', async () => {
    const { uid } = (await read(COPY)).metadata;
    await send('PATCH', '/api/v1/namespaces/shop', { metadata: { labels: { team: 'a' } } });
    await createClusterPolicy('team', {
      priority: 1,
      mode: 'monitor',
      namespaceSelector: { matchLabels: { team: 'a' } },
    });
    await expect
      .poll(() => read(COPY))
      .toMatchObject({ metadata: { uid, labels: labelled('team') }, spec: { mode: 'monitor' } });
    await expect
      .poll(() => statusOf('images'))
      .toMatchObject({
        overriddenNamespaces: 1,
        namespacesWithIssues: [
          {
            namespace: 'shop',
            code: 'Overridden',
            message: 'ClusterWorkloadPolicy team applies to this namespace instead',
          },
        ],
      });
    await send('DELETE', `${CLUSTER_POLICIES}/team`);
    await expect
      .poll(() => read(COPY))
      .toMatchObject({ metadata: { uid, labels: labelled('images') }, spec: { mode: 'protect' } });
  });

  it('does not satisfy require-policy', async () => {
    const requirePolicy = (value: string | null) =>
      send('PATCH', '/api/v1/namespaces/shop', { metadata: { labels: { [REQUIRE_POLICY_LABEL]: value } } });
    await requirePolicy('deny');
    await expect
      .poll(() => outcome(createPod('shop', {}, '?dryRun=All')))
      .toContain('must name a WorkloadPolicy');
    await requirePolicy(null);
  });

  it('reports a namespace in which its policy is rejected, until the cause is removed', async () => {
    const quotas = '/api/v1/namespaces/legacy/resourcequotas';
    const hard = { [`count/workloadpolicies.${GROUP}`]: '0' };
    const select = (values: string[]) => {
      const matchExpressions = [{ key: 'kubernetes.io/metadata.name', operator: 'NotIn', values }];
      return send('PATCH', `${CLUSTER_POLICIES}/images`, {
        spec: { namespaceSelector: { matchExpressions } },
      });
    };
    await send('POST', quotas, { metadata: { name: 'none' }, spec: { hard } });
    await send('PATCH', `${quotas}/none/status`, { status: { hard, used: hard } });
    await select(['legacy']);
    await expect.poll(coverage).not.toContain('legacy images');
    await select(['other']);
    const issue = {
      namespace: 'legacy',
      code: 'Failed',
      message: expect.stringContaining('exceeded quota') as string,
    };
    await expect
      .poll(() => statusOf('images'))
      .toMatchObject({ phase: 'Failed', namespacesWithIssues: [issue] });
    await send('DELETE', `${quotas}/none`);
    await expect.poll(coverage).toEqual(everywhere('images'));
    await expect.poll(() => statusOf('images')).toMatchObject({ failedNamespaces: 0 });
  });

  it('is escaped by a tenant who changes a label that it selects by, but not the name', async () => {
    const name = 'kubernetes.io/metadata.name';
    const selectAllBut = (key: string) => {
      const matchExpressions = [{ key, operator: 'NotIn', values: ['other'] }];
      return send('PATCH', `${CLUSTER_POLICIES}/images`, {
        spec: { namespaceSelector: { matchExpressions } },
      });
    };
    await selectAllBut('team');
    const labels = { team: 'other', [name]: 'other' };
    expect(await outcome(asTenant('PATCH', '/api/v1/namespaces/shop', { metadata: { labels } }))).toBe('ok');
    await expect.poll(coverage).not.toContain('shop images');
    await selectAllBut(name);
    await expect.poll(coverage).toEqual(everywhere('images'));
  });

  it.each<[Method, string, object?]>([
    ['POST', CLUSTER_POLICIES, { metadata: { name: 'mine' } }],
    ['PATCH', `${CLUSTER_POLICIES}/images`, { spec: { mode: 'monitor' } }],
    ['DELETE', `${CLUSTER_POLICIES}/images`],
    ['DELETE', '/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings'],
  ])('is safe from a tenant with every right in a namespace: %s %s', async (method, path, body) => {
    expect((await asTenant(method, path, body)).status).toBe(403);
  });

  it('has a second managed policy during a trial, and records who granted each exception', async () => {
    const [images, trialCopy] = [`${CLUSTER_POLICIES}/images`, `${COPY}-trial`];
    const patch = (spec: object) => outcome(send('PATCH', images, { spec }));
    expect(await patch({ trial: { executables: { denied: ['/**/a'] } } })).toContain(
      'spec.trial.executables.denied[0]',
    );
    const exceptions = [{ image: 'node', executables: { shellCallers: ['/usr/bin/node'] } }];
    const { spec } = await read(COPY);
    expect(await patch({ trial: { executables: { shells: 'Deny' }, exceptions } })).toBe('ok');
    await expect
      .poll(async () => (await read(trialCopy))['spec'])
      .toMatchObject({
        mode: 'monitor',
        binding: { allPods: true, trial: true },
        defaultRules: { executables: { ...IMAGES, shells: 'Deny' } },
        exceptions,
      });
    expect((await read(COPY))['spec']).toEqual(spec);
    expect(await outcome(asTenant('PATCH', trialCopy, { spec: { mode: 'protect' } }))).toContain(MANAGED);
    const parsed = readClusterPolicy(await read(images));
    expect(parsed.ok && listExceptions(parsed.value, 0).at(-1)).toMatchObject({
      trial: true,
      grantedBy: 'admin',
    });
    await loadPolicies();
    await expect.poll(() => statusOf('images')).toMatchObject({ phase: 'Ready', readyNamespaces: 6 });
    expect(await patch({ trial: null })).toBe('ok');
    await expect.poll(coverage).toEqual(everywhere('images'));
  });

  it('warns if it allows nothing', async () => {
    const { warnings } = await createClusterPolicy('empty', { executables: {} }, '?dryRun=All');
    expect(warnings).toEqual([expect.stringContaining('allows no executable')]);
  });
});

describe('while no controller runs', () => {
  beforeAll(() => controller.stop());

  const owner = { apiVersion: 'v1', kind: 'ConfigMap', name: 'missing', uid: '1' };
  const acknowledgement = { annotations: { [`${ACKNOWLEDGE_ANNOTATION_PREFIX}0`]: 'known' } };
  it.each<[string, Method, string, object?]>([
    ['change the mode', 'PATCH', COPY, { spec: { mode: 'monitor' } }],
    [
      'change it with an acknowledgement',
      'PATCH',
      COPY,
      { metadata: acknowledgement, spec: { mode: 'monitor' } },
    ],
    ['remove the label', 'PATCH', COPY, { metadata: { labels: null } }],
    ['add an annotation', 'PATCH', COPY, { metadata: { annotations: { note: 'a' } } }],
    ['add a finalizer', 'PATCH', COPY, { metadata: { finalizers: ['example.com/keep'] } }],
    ['add an owner', 'PATCH', COPY, { metadata: { ownerReferences: [owner] } }],
    ['write the status', 'PATCH', `${COPY}/status`, { status: { violationCount: 99 } }],
    ['delete it', 'DELETE', COPY],
    ['delete all policies', 'DELETE', policiesOf('shop')],
  ])('neither a tenant nor an administrator can %s', async (_, method, path, body) => {
    expect(await outcome(asTenant(method, path, body))).toContain(MANAGED);
    expect(await outcome(send(method, path, body))).toContain(MANAGED);
  });

  it('only a user who may change the cluster policy can delete acknowledged violations, and nothing else', async () => {
    const path = `${COPY}/status`;
    const record = {
      violation: violation(0, '/bin/sh'),
      reason: 'rotated',
      acknowledgedAt: '2027-01-01T00:00:00Z',
    };
    const copy = await read(COPY);
    const body = { ...copy, status: { acknowledgedViolations: [record], phase: 'Ready' } };
    expect(await outcome(directRequest(plane, { method: 'PUT', path, body, as: CONTROLLER }))).toBe('ok');

    const cleared = { acknowledgedViolations: [] };
    expect(await outcome(asTenant('PATCH', path, { status: cleared }))).toContain(MANAGED);
    for (const status of [
      { ...cleared, violationCount: 99 },
      { ...cleared, phase: null },
      { acknowledgedViolations: [{ ...record, reason: 'forged' }] },
    ])
      expect(await outcome(send('PATCH', path, { status }))).toContain(MANAGED);
    expect(await outcome(send('PATCH', path, { status: cleared }))).toBe('ok');
    expect((await read(COPY))['status']).toMatchObject(cleared);
  });

  it('a tenant cannot set the label', async () => {
    const labels = labelled('images');
    const created = asTenant('POST', policiesOf('shop'), policyBody({ name: 'own', labels }));
    expect(await outcome(created)).toContain('only the controller sets the label');
    expect(await outcome(asTenant('POST', policiesOf('shop'), policyBody({ name: 'own' })))).toBe('ok');
    const patched = asTenant('PATCH', `${policiesOf('shop')}/own`, { metadata: { labels } });
    expect(await outcome(patched)).toContain('only the controller sets the label');
  });

  it('the mode of a cluster policy can change, and pods of a new namespace are admitted', async () => {
    expect(await outcome(send('PATCH', `${CLUSTER_POLICIES}/images`, { spec: { mode: 'monitor' } }))).toBe(
      'ok',
    );
    await plane.serviceAccount('late', 'default');
    expect(await outcome(createPod('late'))).toBe('ok');
  });

  it('only the namespace controller deletes the managed policy of a terminating namespace, even before its pods', async () => {
    await send('DELETE', '/api/v1/namespaces/shop');
    const rules = [
      { apiGroups: ['', GROUP], resources: ['namespaces/finalize', 'workloadpolicies'], verbs: ['*'] },
    ];
    await plane.serviceAccount('kube-system', 'finalizer', { clusterRules: rules });
    const as = { user: 'system:serviceaccount:kube-system:finalizer' };
    const path = `${COPY}?dryRun=All`;
    await expect.poll(() => outcome(directRequest(plane, { method: 'DELETE', path, as }))).toBe('ok');
    expect((await send('GET', '/api/v1/namespaces/shop/pods/web')).status).toBe(200);
    expect(await outcome(asTenant('DELETE', path))).toContain(MANAGED);
  });
});

describe('a replica that does not lead', () => {
  beforeAll(async () => {
    await send('POST', `/apis/coordination.k8s.io/v1/namespaces/${CONTROLLER_NAMESPACE}/leases`, {
      metadata: { name: '4e873589.rancher.io' },
      spec: { holderIdentity: 'other', leaseDurationSeconds: 3600 },
    });
    await startController('--leader-elect', '--leader-elect-lease-duration=1h');
    await eventually('pods are annotated', () => annotationOf(createPod('legacy', {}, '?dryRun=All')));
  });

  it('creates the managed policy before the first pod of a namespace, and names it in the pod', async () => {
    await plane.serviceAccount('new', 'default');
    expect(await annotationOf(createPod('new', {}, '?dryRun=All'))).toBeUndefined();
    expect(await coverage()).not.toContain('new images');
    const pods = [createPod('new'), createPod('new', { labels: { [POLICY_LABEL]: 'weak' } })];
    expect(await Promise.all(pods.map(annotationOf))).toEqual(['cluster-policy', 'cluster-policy']);
    expect((await coverage()).filter((each) => each.startsWith('new '))).toEqual(['new images']);
  });

  it('makes the first pod of a namespace require the agent', async () => {
    await plane.serviceAccount('newer', 'default');
    const { metadata } = (await createPod('newer')).body as KubeObject;
    expect(metadata.annotations?.[REQUIRED_PLUGINS_ANNOTATION]).toBe('["runtime-enforcer-agent"]');
  });

  it('removes the annotation where no policy applies', async () => {
    await plane.serviceAccount('other', 'default');
    const annotations = { [MANAGED_POLICY_ANNOTATION]: 'cluster-policy' };
    expect(await annotationOf(createPod('other', { annotations }))).toBeUndefined();
  });
});

describe('the label require-policy=exempt', () => {
  const REFUSED = 'may not create or edit pods with the label';
  const metadata = { name: 'tool', labels: { [REQUIRE_POLICY_LABEL]: 'exempt' } };
  const template = { metadata, spec: POD };
  const serving = { selector: { matchLabels: metadata.labels }, template };
  const job = { template: { metadata, spec: { ...POD, restartPolicy: 'Never' } } };
  const pathOf = (root: string, plural: string) => `${root}/namespaces/new/${plural}`;
  const as = (user: string, ...groups: string[]) => ({ user, groups: ['system:masters', ...groups] });

  it.each([
    ['/api/v1', 'pods', POD],
    ['/api/v1', 'replicationcontrollers', { template }],
    ['/apis/apps/v1', 'deployments', serving],
    ['/apis/apps/v1', 'daemonsets', serving],
    ['/apis/apps/v1', 'replicasets', serving],
    ['/apis/apps/v1', 'statefulsets', serving],
    ['/apis/batch/v1', 'jobs', job],
    ['/apis/batch/v1', 'cronjobs', { schedule: '@daily', jobTemplate: { spec: job } }],
  ])('in %s %s is limited to the listed users and the workload controllers', async (root, plural, spec) => {
    const request = {
      method: 'POST',
      path: `${pathOf(root, plural)}?dryRun=All`,
      body: { metadata, spec },
    } as const;
    const users = [
      as('bob'),
      as('ann'),
      as('bob', 'platform'),
      as('system:serviceaccount:kube-system:job-controller'),
    ];
    expect(
      await Promise.all(users.map((each) => outcome(directRequest(plane, { ...request, as: each })))),
    ).toEqual([expect.stringContaining(REFUSED), 'ok', 'ok', 'ok']);
  });

  it('lets others scale an exempt workload, but not edit its pods', async () => {
    const path = pathOf('/apis/apps/v1', 'deployments');
    await directRequest(plane, { method: 'POST', path, body: { metadata, spec: serving }, as: as('ann') });
    const patch = (spec: object) => outcome(send('PATCH', `${path}/tool`, { spec }));
    expect(await patch({ replicas: 0 })).toBe('ok');
    expect(await patch({ template: { spec: { containers: [{ name: 'app', image: 'other' }] } } })).toContain(
      REFUSED,
    );
  });
});

describe('the next leader', () => {
  beforeAll(async () => {
    await controller.stop();
    await startController();
  });

  it('applies the changes that it missed', async () => {
    await expect.poll(coverage).toContain('late images');
    await expect.poll(async () => (await read(COPY))['spec']).toMatchObject({ mode: 'monitor' });
  });

  if (IS_WHOLE_SUITE) {
    it('lets Kubernetes delete a namespace, and its pods before the managed policy', async () => {
      const pod = '/api/v1/namespaces/late/pods/slow';
      await createPod('late', { name: 'slow', finalizers: ['example.com/keep'] });
      await plane.startControllers();
      await send('DELETE', '/api/v1/namespaces/late');
      // The namespace controller writes its conditions at the end of a pass.
      await expect
        .poll(async () => (await read('/api/v1/namespaces/late'))['status'])
        .toHaveProperty('conditions');
      expect((await read(pod)).metadata).toHaveProperty('deletionTimestamp');
      expect(await coverage()).toContain('late images');
      await send('PATCH', pod, { metadata: { finalizers: null } });
      await expect.poll(async () => (await send('GET', '/api/v1/namespaces/late')).status).toBe(404);
    });
  }

  it('deletes the managed policies with their cluster policy, also one that a pod names', async () => {
    await createPod('new', { labels: { [POLICY_LABEL]: 'cluster-policy' } });
    await send('DELETE', `${CLUSTER_POLICIES}/images`);
    await expect.poll(coverage).toEqual([]);
  });
});
