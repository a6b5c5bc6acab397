// What a real API server lets a user do who has only `view` and the role `on-call` in one namespace.
import { join } from 'node:path';
import {
  API_VERSION,
  GROUP,
  PAUSE_REQUEST_ANNOTATION,
  PAUSED_BY_ANNOTATION,
  TEMPORARY_EXCEPTIONS_KEY,
} from '@runtime-enforcer/api/resources/api-names';
import { formatPauseRequest, type PauseRequest } from '@runtime-enforcer/api/resources/pause-request';
import { readStoredExceptions } from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { attempt, isForbiddenByRbac, type Outcome } from '../../harness/controller/attempt.ts';
import { controllerCommand, createControllerFixture } from '../../harness/controller/controller-process.ts';
import { createTeamMember, RULES, startOnCallCluster } from '../../harness/plugin/on-call-cluster.ts';
import type { SimulatedNode } from '../../harness/plugin/simulated-node.ts';
import type { User } from '../../harness/plugin/ui-process.ts';
import { releasedController } from '../../harness/released/released-programs.ts';
import { LAST_RELEASE } from '../../harness/released/releases.ts';
import { eventually } from '../../harness/runner/eventually.ts';

const OLGA = 'system:serviceaccount:shop:olga';
const NAMES = ['cluster-policy', 'own'];
const CLUSTER_PATH = `/apis/${API_VERSION}/clusterworkloadpolicies/base`;
const ONLY_REQUEST = 'you may pause this policy but not update it';
const HOUR_MS = 3_600_000;
const OWN_POLICY = {
  apiVersion: API_VERSION,
  kind: 'WorkloadPolicy',
  metadata: { name: 'own' },
  spec: { mode: 'protect', binding: { allPods: true }, defaultRules: { executables: RULES } },
};

let node: SimulatedNode;
let olga: User;
let olgaClient: ApiClient;

const pathOf = (name: string, namespace = 'shop') =>
  `/apis/${API_VERSION}/namespaces/${namespace}/workloadpolicies/${name}`;
const read = async (path: string) => (await node.plane.admin.client.request({ path })) as KubeObject;
const pausesIn = async (path: string) => readStoredExceptions((await read(path)).metadata).exceptions;
const countPauses = async () =>
  await Promise.all(NAMES.map(async (name) => (await pausesIn(pathOf(name))).length));

/** Runs the plugin as a user, or else as the administrator, and returns all that it prints. */
async function plugin(args: string, env: User = {}, expectedCode = 0): Promise<string> {
  const { code, stdout, stderr } = await node.shell.plugin(args, { env });
  expect(code, `${args}\n${stdout}${stderr}`).toBe(expectedCode);
  return stdout + stderr;
}

function requestOf(fields: Partial<PauseRequest> = {}, startMs = Date.now(), spanMs = HOUR_MS) {
  const [time, until] = [new Date(startMs).toISOString(), new Date(startMs + spanMs).toISOString()];
  const text = formatPauseRequest({ user: OLGA, time, until, reason: 'by hand', ...fields });
  return { [PAUSE_REQUEST_ANNOTATION]: text };
}

async function patch(path: string, body: object, client = olgaClient, dryRun?: 'All'): Promise<Outcome> {
  const patchType = 'application/merge-patch+json';
  return await attempt(client, { method: 'PATCH', path, query: { dryRun }, patchType, body });
}

const refusal = (text: string | RegExp) => ({ serverMessage: expect.stringMatching(text) as unknown });

beforeAll(async () => {
  node = await startOnCallCluster();
  await node.plane.serviceAccount('bank', 'default');
  await node.shell.kubectl(['apply', '--server-side', '-f', '-'], { input: JSON.stringify(OWN_POLICY) });
  olga = await createTeamMember(node, 'olga', 'on-call');
  olgaClient = (await node.plane.serviceAccount('shop', 'olga')).client;
  await node.loaded('own');
  await eventually('the admission policy is active', async () =>
    (await patch(pathOf('own'), { spec: { mode: 'monitor' } }, olgaClient, 'All')) === 'done'
      ? undefined
      : true,
  );
});
afterAll(async () => await node.stop());

it('pauses, renews and resumes in every policy of the namespace, and leaves the cluster policy alone', async () => {
  // The ended exception leaves its author's record behind, which the webhook would clean up in the user's write.
  await plugin('policy allow own app /data/tool --for 1s');
  await expect.poll(countPauses).toEqual([0, 0]);
  const output = await plugin('unprotect deploy/web --for 1h --reason incident', olga);
  expect(output.match(/^Switched |only reports until/gm), output).toHaveLength(4);
  expect(output).not.toMatch(/warning/i);
  await plugin('unprotect deploy/web --for 4h', olga);
  await plugin('unprotect namespace shop --for 1h --reason outage', olga);
  expect(await countPauses()).toEqual([2, 2]);
  expect(await plugin('policy exceptions', olga)).toMatch(/olga +in 4 hours +incident/);
  expect(await pausesIn(CLUSTER_PATH)).toEqual([]);

  const file = { input: JSON.stringify(OWN_POLICY) };
  expect(await node.shell.kubectl(['apply', '--server-side', '-f', '-'], file)).toMatchObject({ code: 0 });
  await plugin('unprotect namespace shop --for 0', olga);
  expect(await countPauses()).toEqual([1, 1]);
  await plugin('unprotect deploy/web --for 0');
  expect(await countPauses()).toEqual([0, 0]);
});

it('can neither read the cluster policy, nor pause or resume anything outside the namespace', async () => {
  expect(isForbiddenByRbac(await attempt(olgaClient, { path: CLUSTER_PATH }))).toBe(true);
  await plugin('unprotect namespace bank --for 1h --reason incident', olga, 1);
  await plugin('unprotect cluster --name base --for 1h --reason incident', olga, 1);
  expect(await pausesIn(pathOf('cluster-policy', 'bank'))).toEqual([]);

  await plugin('unprotect namespace bank --for 1h --reason maintenance');
  // The command pauses the cluster policy, and then fails because the policy `own` still denies.
  await plugin('unprotect cluster --name base --for 1h --reason maintenance', {}, 1);
  for (const operands of ['namespace bank', 'namespace shop', 'cluster --name base'])
    await plugin(`unprotect ${operands} --for 0`, olga, 1);
  const ending = { metadata: { annotations: requestOf({ until: '' }) } };
  for (const path of [CLUSTER_PATH, pathOf('cluster-policy', 'bank')])
    expect(isForbiddenByRbac(await patch(path, ending))).toBe(true);
  const copy = pathOf('cluster-policy');
  expect(await patch(copy, ending)).toBe('done');
  await expect
    .poll(async () => (await read(copy)).metadata.annotations)
    .not.toHaveProperty([PAUSE_REQUEST_ANNOTATION]);
  const removal = { [TEMPORARY_EXCEPTIONS_KEY]: null };
  expect(await patch(copy, { metadata: { labels: removal, annotations: removal } })).toMatchObject({
    code: 403,
  });
  expect([await pausesIn(CLUSTER_PATH), await pausesIn(copy)]).toMatchObject([{ length: 2 }, { length: 1 }]);

  await plugin('unprotect namespace bank --for 0');
  await plugin('unprotect cluster --name base --for 0');
});

describe.each(NAMES)('in the policy %s', (name) => {
  const path = pathOf(name);
  const annotate = (annotations: object, client = olgaClient) =>
    patch(path, { metadata: { annotations } }, client, 'All');

  it('cannot exceed the limit, name another author, or write junk', async () => {
    expect(await annotate(requestOf({}, Date.now(), 4 * HOUR_MS))).toBe('done');
    expect(await annotate(requestOf({}, Date.now(), 4 * HOUR_MS + 1_000))).toMatchObject(
      refusal('at most 4h'),
    );
    expect(await annotate(requestOf({ until: '9999-12-31T23:59:59Z' }))).toMatchObject(refusal('at most 4h'));
    expect(await annotate(requestOf({}, Date.now() + 24 * HOUR_MS))).toMatchObject(refusal('clock'));
    for (const user of ['admin', `${OLGA} and admin`])
      expect(await annotate(requestOf({ user }))).toMatchObject(refusal('must name the user who writes it'));
    for (const text of ['', 'junk', `user=${OLGA}`, '[{"mode":"monitor"}]'])
      expect(await annotate({ [PAUSE_REQUEST_ANNOTATION]: text })).toMatchObject({ code: 422 });
  });

  it('can change nothing else, with a request or without one', async () => {
    const owner = { apiVersion: 'v1', kind: 'ConfigMap', name: 'gone', uid: 'gone' };
    const changes: { spec?: object; metadata?: { annotations?: object; [field: string]: unknown } }[] = [
      { spec: { mode: 'monitor' } },
      { spec: { defaultRules: { executables: { allowed: ['/tmp/miner'] } } } },
      { metadata: { finalizers: ['example.org/hold'] } },
      { metadata: { ownerReferences: [owner] } },
      { metadata: { generateName: 'other-' } },
      { metadata: { labels: { team: 'shop' } } },
      { metadata: { annotations: { note: 'text' } } },
      { metadata: { annotations: { [`${GROUP}/acknowledge-1`]: 'known' } } },
    ];
    for (const { spec, metadata } of changes) {
      for (const request of [{}, requestOf()]) {
        const body = {
          spec,
          metadata: { ...metadata, annotations: { ...metadata?.annotations, ...request } },
        };
        expect(await patch(path, body), JSON.stringify(body)).toMatchObject({ code: 403 });
      }
    }
    expect(await patch(path, { metadata: { managedFields: [{}] } })).toMatchObject(refusal(ONLY_REQUEST));
    expect(isForbiddenByRbac(await patch(`${path}/status`, { status: { violationCount: 0 } }))).toBe(true);
    expect(isForbiddenByRbac(await attempt(olgaClient, { method: 'DELETE', path }))).toBe(true);
  });

  it('cannot forge the record of authors, or take fields away from their manager', async () => {
    const managersOf = async () =>
      ((await read(path)).metadata['managedFields'] as { manager: string; fieldsV1: object }[])
        .filter(({ fieldsV1 }) => 'f:spec' in fieldsV1)
        .map(({ manager }) => manager);
    const before = await managersOf();
    expect(before).not.toEqual([]);
    const annotations = requestOf({ until: '' });
    expect(await patch(path, { metadata: { annotations, managedFields: [{}] } })).toBe('done');
    await patch(path, { metadata: { annotations: { [PAUSED_BY_ANNOTATION]: '{"admin":[]}' } } });
    expect(await managersOf()).toEqual(before);
    expect(
      JSON.stringify((await read(path)).metadata.annotations?.[PAUSED_BY_ANNOTATION] ?? ''),
    ).not.toContain('admin');
  });

  it('gives the existing roles nothing, and checks the request of a wildcard role too', async () => {
    const operator = `operator-${name}`;
    await createTeamMember(node, operator, 'operator');
    const { client } = await node.plane.serviceAccount('shop', operator);
    const request = requestOf({ user: `system:serviceaccount:shop:${operator}` });
    expect(await annotate(request, client)).toMatchObject(refusal('needs the verb pause'));
    expect(await annotate({ [`${GROUP}/acknowledge-1`]: 'known' }, client)).toBe('done');

    const clusterRules = [{ apiGroups: ['*'], resources: ['*'], verbs: ['*'] }];
    const root = await node.plane.serviceAccount('shop', `root-${name}`, { clusterRules });
    expect(await annotate(requestOf(), root.client)).toMatchObject(refusal('must name the user'));
    expect(await annotate({ [`${GROUP}/acknowledge-1`]: 'known' }, root.client)).toBe('done');
  });
});

it('cannot change or create a policy with a server-side apply', async () => {
  const apply = async (object: object) => {
    const args = ['apply', '--server-side', '--force-conflicts', '--field-manager=olga', '-f', '-'];
    return (await node.shell.kubectl(args, { env: olga, input: JSON.stringify(object) })).stderr;
  };
  expect(await apply(OWN_POLICY)).toContain(ONLY_REQUEST);
  expect(await apply({ ...OWN_POLICY, metadata: { name: 'new', annotations: requestOf() } })).toMatch(
    /forbidden/i,
  );
});

it('cannot change a rule with a JSON patch, and neither can a role with patch alone', async () => {
  const body = [{ op: 'replace', path: '/spec/mode', value: 'monitor' }];
  const patchType = 'application/json-patch+json';
  const request = {
    method: 'PATCH',
    path: pathOf('own'),
    query: { dryRun: 'All' },
    patchType,
    body,
  } as const;
  expect(await attempt(olgaClient, request)).toMatchObject(refusal(ONLY_REQUEST));

  const clusterRules = [{ apiGroups: [GROUP], resources: ['workloadpolicies'], verbs: ['patch'] }];
  const { client } = await node.plane.serviceAccount('shop', 'pipeline', { clusterRules });
  expect(await attempt(client, request)).toMatchObject(refusal('You also need the verb update or create'));
});

it('pauses a policy whose managedFields an administrator has cleared', async () => {
  const cleared = { metadata: { managedFields: [{}] } };
  expect(await patch(pathOf('own'), cleared, node.plane.admin.client)).toBe('done');
  expect((await read(pathOf('own'))).metadata).not.toHaveProperty('managedFields');
  await plugin('unprotect deploy/web --for 1h --reason incident', olga);
  expect(await countPauses()).toEqual([1, 1]);
  await plugin('unprotect deploy/web --for 0', olga);
});

it('restores a policy from a backup that holds a request, and drops the request', async () => {
  for (const startMs of [Date.now(), Date.now() - 24 * HOUR_MS]) {
    const metadata = { name: 'restored', annotations: requestOf({}, startMs) };
    const args = ['create', '--dry-run=server', '-o', 'json', '-f', '-'];
    const input = JSON.stringify({ ...OWN_POLICY, metadata });
    const { code, stdout, stderr } = await node.shell.kubectl(args, { input });
    expect(code, stderr).toBe(0);
    expect(stdout).not.toContain(PAUSE_REQUEST_ANNOTATION);
  }
});

it('says how long a pause may last, and which command needs another role', async () => {
  expect(await plugin('unprotect deploy/web --for 5h --reason incident', olga, 1)).toContain('at most 4h');
  await plugin('unprotect namespace shop --mode monitor --yes', olga, 1);
  expect(await countPauses()).toEqual([0, 0]);
});

it("is refused a pause by the manual's admission rule, but can still end one", async () => {
  const rule = join(REPOSITORY, 'docs/examples/forbid-temporary-monitor-mode.yaml');
  await plugin('unprotect deploy/web --for 1h --reason incident', olga);
  await node.shell.kubectl(['apply', '-f', rule]);
  const request = () =>
    patch(pathOf('cluster-policy'), { metadata: { annotations: requestOf() } }, olgaClient, 'All');
  await expect.poll(request).toMatchObject(refusal('forbidden in this cluster'));
  expect(await plugin('unprotect deploy/web --for 2h', olga, 1)).toContain('forbidden in this cluster');
  await plugin('unprotect deploy/web --for 0', olga);
  expect(await countPauses()).toEqual([0, 0]);
  await node.shell.kubectl(['delete', '-f', rule]);
  await expect.poll(request).toBe('done');
});

it('fails without a controller, and the controller of the last release ends the pauses', async () => {
  const command = controllerCommand(await releasedController(LAST_RELEASE));
  await plugin('unprotect deploy/web --for 1h --reason incident', olga);
  await plugin('unprotect namespace shop --for 20s --reason incident --no-wait', olga);
  await node.controller.stop();
  expect(await plugin('unprotect deploy/web --for 2h', olga, 1)).toContain('because no controller');

  const fixture = await createControllerFixture(node.plane);
  onTestFinished(() => fixture.stop());
  await (await fixture.start({ command })).ready();
  // That controller removes the short pause from both policies at its end, and keeps the other one.
  await expect.poll(countPauses).toEqual([1, 1]);
});
