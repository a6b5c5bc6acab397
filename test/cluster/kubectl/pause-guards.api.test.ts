// Checks with a real API server that the chart's roles give no more together with `view`, `edit` and `admin` than they do
// alone, that honest writers keep working, and that other webhooks do not keep the person on call from pausing.
import { exceptionKey } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import {
  API_VERSION,
  GROUP,
  PAUSE_REQUEST_ANNOTATION,
  PAUSED_BY_ANNOTATION,
  TEMPORARY_EXCEPTIONS_KEY,
} from '@runtime-enforcer/api/resources/api-names';
import { formatPauseRequest } from '@runtime-enforcer/api/resources/pause-request';
import {
  readStoredExceptions,
  toStoredExceptions,
  withStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import type {
  AdmissionRequest,
  JsonPatchOperation,
} from '@runtime-enforcer/controller/admission/admission-review';
import type { ApiClient, ApiRequest } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { attempt, isForbiddenByRbac, type Outcome } from '../../harness/controller/attempt.ts';
import { startMutatingWebhook } from '../../harness/controller/mutating-webhook.ts';
import { createTeamMember, RULES, startOnCallCluster } from '../../harness/plugin/on-call-cluster.ts';
import type { SimulatedNode } from '../../harness/plugin/simulated-node.ts';
import type { User } from '../../harness/plugin/ui-process.ts';
import { eventually } from '../../harness/runner/eventually.ts';

const RBAC = 'rbac.authorization.k8s.io';
const NAMES = ['cluster-policy', 'own'];
/** Only the Role `marker` can read this. */
const MARKED_PATH = '/api/v1/namespaces/shop/podtemplates';
const PLUGIN_REQUEST = 'runtime-enforcer-pause';
const CHART_ROLES = [
  'on-call',
  'operator',
  'policy-writer',
  'cluster-policy-viewer',
  'cluster-policy-writer',
];
const PAUSE = 'unprotect deploy/web --for 1h --reason incident';
const FOREVER = toStoredExceptions([{ mode: 'monitor', until: '2099-01-01T00:00:00Z', temporary: true }]);
const GONE = { apiVersion: 'v1', kind: 'ConfigMap', name: 'gone', uid: 'gone' };
const CHANGES: Readonly<Record<string, { spec?: object; metadata?: Readonly<Record<string, unknown>> }>> = {
  mode: { spec: { mode: 'monitor' } },
  rule: { spec: { defaultRules: { executables: { allowed: ['/tmp/miner'] } } } },
  exception: { metadata: withStoredExceptions({}, FOREVER) },
  acknowledgement: { metadata: { annotations: { [`${GROUP}/acknowledge-1`]: 'known' } } },
  harmless: { metadata: { annotations: { [`${GROUP}/harmless-1`]: 'true' } } },
  label: { metadata: { labels: { team: 'shop' } } },
  owner: { metadata: { ownerReferences: [GONE] } },
  finalizer: { metadata: { finalizers: ['example.org/hold'] } },
  managers: { metadata: { managedFields: [{}] } },
};

interface Account {
  readonly user: string;
  readonly client: ApiClient;
}

let node: SimulatedNode;
let admin: ApiClient;
let olga: User;
let accounts = 0;

const collectionOf = (namespace = 'shop') => `/apis/${API_VERSION}/namespaces/${namespace}/workloadpolicies`;
const pathOf = (name: string) => `${collectionOf()}/${name}`;
const read = async (path: string) => (await admin.request({ path })) as KubeObject;
const countPauses = async () =>
  await Promise.all(
    NAMES.map(async (name) => readStoredExceptions((await read(pathOf(name))).metadata).exceptions.length),
  );
const policyOf = (name: string, metadata: object = {}) => ({
  apiVersion: API_VERSION,
  kind: 'WorkloadPolicy',
  metadata: { name, ...metadata },
  spec: { mode: 'protect', binding: { allPods: name === 'own' }, defaultRules: { executables: RULES } },
});
const rulesOf = (...verbs: string[]) => [{ apiGroups: [GROUP], resources: ['workloadpolicies'], verbs }];

async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  await eventually(what, async () => (await holds()) || undefined);
}

function dryPatch(name: string, body: object, fieldManager?: string): ApiRequest {
  const query = { dryRun: 'All', fieldManager };
  return { method: 'PATCH', path: pathOf(name), query, patchType: 'application/merge-patch+json', body };
}

function requestOf(user: string, hours = 1) {
  const [time, until] = [new Date(), new Date(Date.now() + hours * 3_600_000)];
  const request = { user, time: time.toISOString(), until: until.toISOString(), reason: 'by hand' };
  return { [PAUSE_REQUEST_ANNOTATION]: formatPauseRequest(request) };
}

async function createRole(client: ApiClient, verbs: readonly string[]): Promise<Outcome> {
  const body = { metadata: { name: verbs.join('-') }, rules: rulesOf(...verbs) };
  return await attempt(client, { method: 'POST', path: `/apis/${RBAC}/v1/namespaces/shop/roles`, body });
}

/** Creates a service account, to which `binder` gives roles in the namespace, such as `ClusterRole/view`. */
async function createAccount(binder: ApiClient, roles: readonly string[]): Promise<Account> {
  const name = `account-${accounts++}`;
  const { client } = await node.plane.serviceAccount('shop', name);
  // The API server learns of bindings in their order, so the account has all roles once it has the last one.
  for (const [index, role] of [...roles, 'Role/marker'].entries()) {
    const [kind, roleName] = role.split('/');
    const body = {
      metadata: { name: `${name}-${index}` },
      roleRef: { apiGroup: RBAC, kind, name: roleName },
      subjects: [{ kind: 'ServiceAccount', name, namespace: 'shop' }],
    };
    const path = `/apis/${RBAC}/v1/namespaces/shop/rolebindings`;
    await (index < roles.length ? binder : admin).request({ method: 'POST', path, body });
  }
  await until(`${name} has its roles`, async () => (await attempt(client, { path: MARKED_PATH })) === 'done');
  return { user: `system:serviceaccount:shop:${name}`, client };
}

/** Returns what an account can do to the two policies, apart from a pause within the limit. Nothing is stored. */
async function listPowers({ user, client }: Account): Promise<string[]> {
  const powers: string[] = [];
  for (const name of NAMES) {
    const requests: Record<string, ApiRequest> = {
      'long pause': dryPatch(name, { metadata: { annotations: requestOf(user, 5) } }),
      "another's pause": dryPatch(name, { metadata: { annotations: requestOf('kubernetes-admin') } }),
      status: { ...dryPatch(name, { status: { violationCount: 7 } }), path: `${pathOf(name)}/status` },
      deletion: { method: 'DELETE', path: pathOf(name), query: { dryRun: 'All' } },
    };
    for (const [title, body] of Object.entries(CHANGES)) requests[title] = dryPatch(name, body);
    for (const [title, request] of Object.entries(requests))
      if ((await attempt(client, request)) === 'done') powers.push(`${name}: ${title}`);
  }
  return powers;
}

async function plugin(args: string, expectedCode = 0): Promise<string> {
  const { code, stdout, stderr } = await node.shell.plugin(args, { env: olga });
  expect(code, `${args}\n${stdout}${stderr}`).toBe(expectedCode);
  return stdout + stderr;
}

async function pauseAndResume(): Promise<void> {
  await plugin(PAUSE);
  expect(await countPauses()).toEqual([1, 1]);
  await plugin('unprotect deploy/web --for 0');
  expect(await countPauses()).toEqual([0, 0]);
}

beforeAll(async () => {
  node = await startOnCallCluster();
  admin = node.plane.admin.client;
  await node.shell.kubectl(['apply', '--server-side', '-f', '-'], { input: JSON.stringify(policyOf('own')) });
  await node.shell.command('kubectl create role marker -n shop --verb list --resource podtemplates');
  olga = await createTeamMember(node, 'olga', 'on-call');
  await node.loaded('own');
  const { client } = await node.plane.serviceAccount('shop', 'olga');
  const edit = dryPatch('own', { spec: { mode: 'monitor' } });
  await until('the admission policy is active', async () => (await attempt(client, edit)) !== 'done');
});
afterAll(async () => await node.stop());

describe('a user with admin and the role on-call', () => {
  let tenant: Account;
  beforeAll(async () => {
    tenant = await createAccount(admin, ['ClusterRole/admin', 'ClusterRole/runtime-enforcer-on-call']);
  });

  it('can only pause, and cannot pass on a verb that edits', async () => {
    expect(await listPowers(tenant)).toEqual([]);
    const request = dryPatch('own', { metadata: { annotations: requestOf(tenant.user) } });
    expect(await attempt(tenant.client, request)).toBe('done');
    for (const verb of ['update', 'create', 'delete', 'deletecollection'])
      expect(await createRole(tenant.client, [verb])).toMatchObject({ code: 403 });
  });

  it.each([[['patch']], [['pause']], [['patch', 'pause']]])(
    'gains nothing through a role with %j',
    async (verbs) => {
      expect(await createRole(tenant.client, verbs)).toBe('done');
      const helper = await createAccount(tenant.client, ['ClusterRole/admin', `Role/${verbs.join('-')}`]);
      expect(await listPowers(helper)).toEqual([]);
      const outcome = await attempt(
        helper.client,
        dryPatch('own', { metadata: { annotations: requestOf(helper.user) } }),
      );
      expect(outcome === 'done').toBe(verbs.length === 2);
    },
  );

  it.each(NAMES)("changes nothing else in %s by posing as the plugin's request", async (name) => {
    for (const [title, { spec, metadata }] of Object.entries(CHANGES)) {
      const annotations = { ...(metadata?.['annotations'] as object), ...requestOf(tenant.user) };
      const request = dryPatch(name, { spec, metadata: { ...metadata, annotations } }, PLUGIN_REQUEST);
      const before = await read(pathOf(name));
      const after = (await tenant.client.request(request)) as KubeObject;
      const { [PAUSE_REQUEST_ANNOTATION]: text, ...others } = after.metadata.annotations ?? {};
      const { labels, finalizers, ownerReferences } = after.metadata;
      expect(text, title).toContain(tenant.user);
      expect([after['spec'], others, labels, finalizers, ownerReferences], title).toEqual([
        before['spec'],
        before.metadata.annotations ?? {},
        before.metadata.labels,
        undefined,
        undefined,
      ]);
      expect(JSON.stringify(after.metadata['managedFields']), title).toContain('f:spec');
    }
  });
});

// `admin` includes `edit` and `view`, and no guard grants anything for a missing permission. So every combination lies
// between a single role and the sets that are tried here.
it('gives no set of roles more than its parts, in a namespace', async () => {
  const powersOf = async (roles: readonly string[]) =>
    await listPowers(
      await createAccount(
        admin,
        roles.map((role) => `ClusterRole/${role}`),
      ),
    );
  for (const role of ['view', 'edit', 'admin']) expect(await powersOf([role]), role).toEqual([]);
  const alone = new Map<string, readonly string[]>();
  for (const role of CHART_ROLES) alone.set(role, await powersOf([`runtime-enforcer-${role}`]));
  expect(alone.get('on-call')).toEqual([]);
  expect(alone.get('operator')).toContain('own: mode');
  expect(alone.get('policy-writer')).not.toContain('cluster-policy: mode');

  const sets = CHART_ROLES.reduce<string[][]>(
    (all, role) => [...all, ...all.map((set) => [...set, role])],
    [[]],
  );
  for (const set of sets) {
    const together = await powersOf(['admin', ...set.map((role) => `runtime-enforcer-${role}`)]);
    expect(new Set(together), set.join()).toEqual(new Set(set.flatMap((role) => alone.get(role))));
  }
});

describe('honest writers', () => {
  it.each([
    ['create', 'patch'],
    ['update', 'patch'],
  ])('can edit with %s and %s, also when they are on call', async (...verbs) => {
    await createRole(admin, verbs);
    for (const more of [[], ['ClusterRole/runtime-enforcer-on-call']]) {
      const { client } = await createAccount(admin, [`Role/${verbs.join('-')}`, ...more]);
      expect(await attempt(client, dryPatch('own', { spec: { mode: 'monitor' } }))).toBe('done');
    }
  });

  it('include the garbage collector and the deletion of a namespace', async () => {
    await node.plane.serviceAccount('old', 'default');
    const maps = '/api/v1/namespaces/old/configmaps';
    const map = (await admin.request({
      method: 'POST',
      path: maps,
      body: { metadata: { name: 'owner' } },
    })) as KubeObject;
    const ownerReferences = [{ ...GONE, name: 'owner', uid: map.metadata.uid }];
    await admin.request({
      method: 'POST',
      path: collectionOf('old'),
      body: policyOf('owned', { ownerReferences }),
    });
    const path = `${collectionOf('old')}/owned`;
    // The garbage collector patches the policy to remove its finalizer. That also shows that it knows the policy.
    await admin.request({ method: 'POST', path: collectionOf('old'), body: policyOf('other') });
    const orphaning = { method: 'DELETE', body: { propagationPolicy: 'Orphan' } } as const;
    await admin.request({ ...orphaning, path: `${collectionOf('old')}/other` });
    await expect
      .poll(() => attempt(admin, { path: `${collectionOf('old')}/other` }))
      .toMatchObject({ code: 404 });
    await admin.request({ ...orphaning, path: `${maps}/owner` });
    await expect.poll(async () => (await read(path)).metadata).not.toHaveProperty('ownerReferences');

    await expect.poll(() => attempt(admin, { path: `${collectionOf('old')}/cluster-policy` })).toBe('done');
    await admin.request({ method: 'DELETE', path: '/api/v1/namespaces/old' });
    await expect.poll(() => attempt(admin, { path: '/api/v1/namespaces/old' })).toMatchObject({ code: 404 });
  });
});

describe('beside another mutating webhook', () => {
  /** Labels each policy, records the author of each change, and allows a program in the namespace's own policies. */
  function mutate({ object, user, name }: AdmissionRequest): JsonPatchOperation[] {
    const { labels, annotations } = object?.metadata ?? {};
    const patch: JsonPatchOperation[] = [
      { op: 'add', path: '/metadata/labels', value: { ...labels, 'cost-center': 'retail' } },
      { op: 'add', path: '/metadata/annotations', value: { ...annotations, author: user.username } },
    ];
    if (name === 'own')
      patch.push({ op: 'add', path: '/spec/defaultRules/executables/allowed', value: ['/vault/vault-env'] });
    return patch;
  }

  async function install(name: string, reinvocationPolicy: string): Promise<void> {
    const rules = [
      {
        apiGroups: [GROUP],
        apiVersions: ['v1alpha1'],
        operations: ['UPDATE'],
        resources: ['workloadpolicies'],
      },
    ];
    const mark = `${name}/${reinvocationPolicy}`;
    await startMutatingWebhook(node.plane, name, { rules, reinvocationPolicy }, (request) =>
      request.object?.metadata.annotations?.['probe'] === undefined
        ? mutate(request)
        : [{ op: 'add', path: '/metadata/annotations/probe', value: mark }],
    );
    const probe = async () =>
      (await admin.request(dryPatch('own', { metadata: { annotations: { probe: '' } } }))) as KubeObject;
    await expect.poll(async () => (await probe()).metadata.annotations?.['probe']).toBe(mark);
  }

  it.each([
    ['gatekeeper-mutating-webhook-configuration', 'Never'],
    ['kyverno-resource-mutating-webhook-cfg', 'IfNeeded'],
    ['webhook-that-is-called-last', 'Never'],
  ])('pauses and resumes with %s, %s', async (name, reinvocationPolicy) => {
    await install(name, reinvocationPolicy);
    await pauseAndResume();
    for (const each of NAMES)
      expect((await read(pathOf(each))).metadata.labels).toHaveProperty(['cost-center']);
  });

  it('names what a webhook adds that always has the last word', async () => {
    await install('webhook-that-is-called-last-twice', 'IfNeeded');
    const output = await plugin(PAUSE, 1);
    expect(output).toContain('also sets the annotation author');
    expect(output).not.toContain('with --for');
    const { user, client } = await createAccount(admin, ['ClusterRole/runtime-enforcer-on-call']);
    for (const name of NAMES) {
      const outcome = await attempt(
        client,
        dryPatch(name, { metadata: { annotations: requestOf(user) } }, PLUGIN_REQUEST),
      );
      expect(JSON.stringify(outcome), name).toContain('also sets the annotation author');
    }
  });
});

describe('without the webhook configurations', () => {
  let tenant: Account;
  beforeAll(async () => {
    await node.shell.command(
      'kubectl delete validatingwebhookconfiguration,mutatingwebhookconfiguration --all',
    );
    tenant = await createAccount(admin, ['ClusterRole/admin', 'ClusterRole/runtime-enforcer-on-call']);
    const forged = dryPatch('own', { metadata: { annotations: { [PAUSED_BY_ANNOTATION]: '{}' } } });
    await until(
      'no webhook discards a forged author',
      async () =>
        ((await admin.request(forged)) as KubeObject).metadata.annotations?.[PAUSED_BY_ANNOTATION] === '{}',
    );
  });

  it('still pauses and resumes', pauseAndResume);

  it('still allows nothing else', async () => {
    expect(await listPowers(tenant)).toEqual([]);
    const entries = (await read(pathOf('own'))).metadata['managedFields'] as object[];
    const fieldsV1 = { 'f:spec': { 'f:mode': {} } };
    const claim = {
      manager: PLUGIN_REQUEST,
      operation: 'Update',
      apiVersion: API_VERSION,
      fieldsType: 'FieldsV1',
      fieldsV1,
    };
    for (const managedFields of [[{}], [...entries, claim]]) {
      const body = { metadata: { annotations: requestOf(tenant.user), managedFields } };
      const outcome = await attempt(tenant.client, dryPatch('own', body, PLUGIN_REQUEST));
      expect([outcome, isForbiddenByRbac(outcome)]).toMatchObject([{ code: 403 }, false]);
    }
  });

  it("shortens a pause that an operator has written into the copy while the copy's guard was deleted", async () => {
    await node.shell.command(
      'kubectl delete validatingadmissionpolicybinding runtime-enforcer-managed-policy',
    );
    const { client } = await createAccount(admin, ['ClusterRole/runtime-enforcer-operator']);
    const { labels = {}, annotations } = withStoredExceptions<{
      labels?: Record<string, string>;
      annotations?: Record<string, string>;
    }>({}, FOREVER);
    const [forever = {}] = readStoredExceptions({ namespace: 'shop', labels, annotations }).exceptions;
    const pausedBy = JSON.stringify({ 'kubernetes-admin': [exceptionKey(forever)] });
    const body = { metadata: { labels, annotations: { ...annotations, [PAUSED_BY_ANNOTATION]: pausedBy } } };
    await expect.poll(() => attempt(client, { ...dryPatch('cluster-policy', body), query: {} })).toBe('done');
    const stored = async () => (await read(pathOf('cluster-policy'))).metadata.annotations;
    await expect.poll(async () => (await stored())?.[TEMPORARY_EXCEPTIONS_KEY]).not.toContain('2099');
    expect(await countPauses()).toEqual([1, 0]);
    expect((await stored())?.[PAUSED_BY_ANNOTATION]).toContain('kubernetes-admin');
    await expect
      .poll(async () => JSON.stringify(await read('/api/v1/namespaces/shop/events')))
      .toContain('PauseShortened');
  });
});
