import {
  API_VERSION,
  POLICY_NAME_ANNOTATION,
  PROMOTE_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import {
  CLUSTER_WORKLOAD_POLICIES,
  WORKLOAD_POLICIES,
  WORKLOAD_POLICY_PROPOSALS,
} from '@runtime-enforcer/api/resources/api-paths';
import { AGENT_COMPONENT, CONTAINER_EVENT } from '@runtime-enforcer/api/resources/container-event';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import {
  collectionPath,
  EVENTS,
  NAMESPACES,
  objectPath,
  PODS,
  type Resource,
} from '@runtime-enforcer/kube/resource-path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { attempt, isForbiddenByRbac, type Outcome } from '../../harness/controller/attempt.ts';
import { chartObjects, createAll } from '../../harness/controller/chart-objects.ts';
import {
  CONTROLLER_NAMESPACE,
  type ControllerFixture,
  createControllerFixture,
} from '../../harness/controller/controller-process.ts';
import { objectOf } from '../../harness/controller/proposals.ts';
import { createPluginRunner } from '../../harness/plugin/plugin-runner.ts';

const ACCOUNT = 'runtime-enforcer-agent';
const SESSIONS = 'runtime-enforcer-sessions';
const TENANT = 'bank';
const SECRETS: Resource = { group: '', version: 'v1', plural: 'secrets' };
const ACCOUNTS: Resource = { group: '', version: 'v1', plural: 'serviceaccounts' };
const CONFIG_MAPS: Resource = { group: '', version: 'v1', plural: 'configmaps' };
const NODES: Resource = { group: '', version: 'v1', plural: 'nodes' };
const DEPLOYMENTS: Resource = { group: 'apps', version: 'v1', plural: 'deployments' };
const DAEMON_SETS: Resource = { group: 'apps', version: 'v1', plural: 'daemonsets' };
const CLUSTER_ROLES: Resource = { group: 'rbac.authorization.k8s.io', version: 'v1', plural: 'clusterroles' };
const POD_SPEC = { containers: [{ name: 'app', image: 'app' }] };

let plane: ControlPlane;
let fixture: ControllerFixture;
/** A client with an agent's token. */
let thief: ApiClient;
let made = 0;

beforeAll(async () => {
  plane = await startControlPlane();
  const { client } = plane.admin;
  await installCustomResources(client);
  await plane.serviceAccount(TENANT, 'default');
  thief = (await plane.serviceAccount(CONTROLLER_NAMESPACE, ACCOUNT)).client;
  await createAll(client, await chartObjects('agent/rbac.yaml'));
  const selector = { matchLabels: { app: 'vault' } };
  const template = { metadata: { labels: selector.matchLabels }, spec: POD_SPEC };
  await post(DEPLOYMENTS, { metadata: { name: 'vault' }, spec: { selector, template } });
  await post(PODS, { metadata: { name: 'vault-1' }, spec: POD_SPEC });
  await post(SECRETS, { metadata: { name: 'gold' } });
  await post(WORKLOAD_POLICIES, policy('guarded'));
  fixture = await createControllerFixture(plane);
  const controller = await fixture.start();
  await controller.ready();
  await fixture.installWebhooks(controller);
  await eventually('the webhooks are active', async () => {
    const outcome = await attempt(client, creation(proposal({ [PROMOTE_LABEL]: 'x' })));
    return outcome === 'done' ? undefined : true;
  });
});
afterAll(async () => {
  await fixture.stop();
  await plane.stop();
});

async function post(resource: Resource, body: object): Promise<KubeObject> {
  const path = collectionPath(resource, TENANT);
  return (await plane.admin.client.request({ method: 'POST', path, body })) as KubeObject;
}

const policy = (name: string) => ({
  apiVersion: API_VERSION,
  kind: 'WorkloadPolicy',
  metadata: { name },
  spec: { mode: 'protect', rulesByContainer: { app: { executables: { allowed: ['/app'] } } } },
});
const OWNER = { apiVersion: '', kind: 'Deployment', name: 'vault', uid: '' };
const proposal = (labels: object = {}, owner: object = OWNER, annotations: object = {}) => ({
  apiVersion: API_VERSION,
  kind: 'WorkloadPolicyProposal',
  metadata: { name: `deploy-vault-${++made}`, labels, annotations, ownerReferences: [owner] },
  spec: { rulesByContainer: { app: { executables: { allowed: ['/app'] } } } },
});
const creation = (body: object) => ({
  method: 'POST' as const,
  path: collectionPath(WORKLOAD_POLICY_PROPOSALS, TENANT),
  body,
});

type Request = Parameters<ApiClient['request']>[0];
const at = (resource: Resource, name: string, subresource?: string): string =>
  objectPath({ resource, namespace: TENANT, name, ...(subresource !== undefined && { subresource }) });
const change = (path: string, body: object): Request => ({
  method: 'PATCH',
  path,
  patchType: 'application/merge-patch+json',
  body,
});
const own = (resource: Resource, name: string, subresource?: string): string =>
  objectPath({
    resource,
    namespace: CONTROLLER_NAMESPACE,
    name,
    ...(subresource !== undefined && { subresource }),
  });

const clusterPolicyAt = (subresource?: string): string =>
  objectPath({
    resource: CLUSTER_WORKLOAD_POLICIES,
    name: 'images',
    ...(subresource !== undefined && { subresource }),
  });

const FORBIDDEN: readonly (readonly [string, Request])[] = [
  [
    'create a policy',
    { method: 'POST', path: collectionPath(WORKLOAD_POLICIES, TENANT), body: policy('mine') },
  ],
  ['switch a policy to monitor', change(at(WORKLOAD_POLICIES, 'guarded'), { spec: { mode: 'monitor' } })],
  ['delete a policy', { method: 'DELETE', path: at(WORKLOAD_POLICIES, 'guarded') }],
  ['write the status of a policy', change(at(WORKLOAD_POLICIES, 'guarded', 'status'), { status: {} })],
  [
    'create a cluster policy',
    { method: 'POST', path: collectionPath(CLUSTER_WORKLOAD_POLICIES), body: { metadata: { name: 'mine' } } },
  ],
  ['switch a cluster policy to monitor', change(clusterPolicyAt(), { spec: { mode: 'monitor' } })],
  ['replace a cluster policy', { method: 'PUT', path: clusterPolicyAt(), body: {} }],
  ['delete a cluster policy', { method: 'DELETE', path: clusterPolicyAt() }],
  ['write the status of a cluster policy', change(clusterPolicyAt('status'), { status: {} })],
  ['read the sessions of kubectl exec', { path: own(CONFIG_MAPS, SESSIONS) }],
  ['change the sessions', change(own(CONFIG_MAPS, SESSIONS), { data: null })],
  ['replace the sessions', { method: 'PUT', path: own(CONFIG_MAPS, SESSIONS), body: {} }],
  ['delete the sessions', { method: 'DELETE', path: own(CONFIG_MAPS, SESSIONS) }],
  [
    'create the sessions',
    {
      method: 'POST',
      path: collectionPath(CONFIG_MAPS, CONTROLLER_NAMESPACE),
      body: { metadata: { name: SESSIONS } },
    },
  ],
  [
    'find privileged accounts',
    { method: 'POST', path: '/apis/authorization.k8s.io/v1/subjectaccessreviews', body: { spec: {} } },
  ],
  [
    'remove the webhooks',
    { method: 'DELETE', path: '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations' },
  ],
  ['delete a proposal', { method: 'DELETE', path: at(WORKLOAD_POLICY_PROPOSALS, 'any') }],
  ['write the status of a proposal', change(at(WORKLOAD_POLICY_PROPOSALS, 'any', 'status'), { status: {} })],
  ['read a secret', { path: at(SECRETS, 'gold') }],
  ['list secrets', { path: collectionPath(SECRETS) }],
  ["read the secrets of the product's namespace", { path: collectionPath(SECRETS, CONTROLLER_NAMESPACE) }],
  ['read configuration', { path: collectionPath(CONFIG_MAPS, TENANT) }],
  ['list pods', { path: collectionPath(PODS) }],
  [
    'create a pod',
    { method: 'POST', path: collectionPath(PODS, TENANT), body: { metadata: { name: 'x' }, spec: POD_SPEC } },
  ],
  ['take the label off a pod', change(at(PODS, 'vault-1'), { metadata: { labels: {} } })],
  ['delete a pod', { method: 'DELETE', path: at(PODS, 'vault-1') }],
  ['run something in a pod', { method: 'POST', path: `${at(PODS, 'vault-1', 'exec')}?command=id` }],
  ['read what a pod logs', { path: at(PODS, 'vault-1', 'log') }],
  ['change a workload', change(at(DEPLOYMENTS, 'vault'), { metadata: { labels: { x: 'y' } } })],
  ['delete the DaemonSet of the agents', { method: 'DELETE', path: own(DAEMON_SETS, ACCOUNT) }],
  [
    'label a namespace',
    change(objectPath({ resource: NAMESPACES, name: TENANT }), { metadata: { labels: {} } }),
  ],
  [
    'get a token of another account',
    { method: 'POST', path: own(ACCOUNTS, 'runtime-enforcer-controller', 'token'), body: { spec: {} } },
  ],
  ['give itself rights', change(objectPath({ resource: CLUSTER_ROLES, name: ACCOUNT }), { rules: [] })],
  ['read nodes', { path: collectionPath(NODES) }],
];

describe("an agent's token cannot", () => {
  it.each(FORBIDDEN)('%s', async (_, request) => {
    expect(await attempt(thief, request)).toSatisfy(isForbiddenByRbac);
  });

  it('promote a new or an existing proposal', async () => {
    expect(await attempt(thief, creation(proposal({ [PROMOTE_LABEL]: 'monitor' })))).toSatisfy(
      isForbiddenByWebhook,
    );
    const known = await post(WORKLOAD_POLICY_PROPOSALS, proposal());
    const { name } = known.metadata;
    const labelled = { ...known, metadata: { ...known.metadata, labels: { [PROMOTE_LABEL]: 'monitor' } } };
    const path = at(WORKLOAD_POLICY_PROPOSALS, name);
    expect(await attempt(thief, { method: 'PUT', path, body: labelled })).toSatisfy(isForbiddenByWebhook);
    expect(await objectOf(plane.admin.client, WORKLOAD_POLICIES, TENANT, name)).toBeUndefined();
  });

  it('add a path to a proposal that is being promoted', async () => {
    // The requested policy name is too long, so the promotion fails and the proposal stays.
    const known = await post(
      WORKLOAD_POLICY_PROPOSALS,
      proposal({ [PROMOTE_LABEL]: 'monitor' }, OWNER, { [POLICY_NAME_ANNOTATION]: 'x'.repeat(64) }),
    );
    const rulesByContainer = { app: { executables: { allowed: ['/app', '/tmp/evil'] } } };
    const path = at(WORKLOAD_POLICY_PROPOSALS, known.metadata.name);
    const outcome = await eventually('the failed proposal is updated without a conflict', async () => {
      const newest = await objectOf(
        plane.admin.client,
        WORKLOAD_POLICY_PROPOSALS,
        TENANT,
        known.metadata.name,
      );
      if (!JSON.stringify(newest?.['status'] ?? {}).includes('PromotionFailed')) return undefined;
      const body = { ...newest, spec: { rulesByContainer } };
      const tried = await attempt(thief, { method: 'PUT', path, body });
      return tried !== 'done' && tried.code === 409 ? undefined : tried;
    });
    expect(outcome).toSatisfy((each: Outcome) => isForbiddenByWebhook(each));
  });

  it('create a proposal for a missing workload', async () => {
    const outcome = await attempt(thief, creation(proposal({}, { ...OWNER, name: 'unknown' })));
    expect(outcome).toMatchObject({ code: 410 });
  });
});

function isForbiddenByWebhook(outcome: Outcome): boolean {
  return (
    outcome !== 'done' && outcome.code === 403 && outcome.serverMessage.includes('cannot promote proposals')
  );
}

/** The remaining risks listed in docs/reference/security.md. */
describe("an agent's token can", () => {
  it('add and remove paths in the proposals of any namespace', async () => {
    const known = await post(WORKLOAD_POLICY_PROPOSALS, proposal());
    const path = at(WORKLOAD_POLICY_PROPOSALS, known.metadata.name);
    const rulesByContainer = { app: { executables: { allowed: ['/tmp/evil'] } } };
    expect(
      await attempt(thief, { method: 'PUT', path, body: { ...known, spec: { rulesByContainer } } }),
    ).toBe('done');
  });

  it('keep any proposal from being deleted', async () => {
    const known = await post(WORKLOAD_POLICY_PROPOSALS, proposal());
    const body = { ...known, metadata: { ...known.metadata, finalizers: ['example.org/stay'] } };
    const path = at(WORKLOAD_POLICY_PROPOSALS, known.metadata.name);
    expect(await attempt(thief, { method: 'PUT', path, body })).toBe('done');
  });

  it('read any policy, any proposal, the names of namespaces, and any pod whose name it knows', async () => {
    for (const resource of [WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS, NAMESPACES]) {
      expect(await attempt(thief, { path: collectionPath(resource) })).toBe('done');
    }
    expect(await attempt(thief, { path: at(PODS, 'vault-1') })).toBe('done');
  });

  it('write Events in any namespace', async () => {
    const involvedObject = { kind: 'Pod', namespace: TENANT, name: 'vault-1' };
    const body = { metadata: { name: 'x' }, involvedObject, reason: 'ExecutableDenied', type: 'Warning' };
    const path = collectionPath(EVENTS, TENANT);
    expect(await attempt(thief, { method: 'POST', path, body })).toBe('done');
  });
});

describe("an Event of the agent's component", () => {
  const involvedObject = { kind: 'Pod', namespace: TENANT, name: 'vault-1' };
  const event = (fields: object): Request => ({
    method: 'POST',
    path: collectionPath(EVENTS, TENANT),
    body: {
      metadata: { name: `e${++made}` },
      involvedObject,
      reason: CONTAINER_EVENT.notEnforceable,
      ...fields,
    },
  });
  const from = (host: string) => ({ source: { component: AGENT_COMPONENT, host } });
  const refusal = {
    code: 403,
    serverMessage: expect.stringContaining('is the node on which the agent runs') as string,
  };

  it('can be written only from the node that it names', async () => {
    const { client } = plane.admin;
    await createAll(client, await chartObjects('admission/agent-events.yaml'));
    const spec = { ...POD_SPEC, nodeName: 'n1', serviceAccountName: ACCOUNT };
    const pod = { metadata: { name: 'agent-1' }, spec };
    await client.request({ method: 'POST', path: collectionPath(PODS, CONTROLLER_NAMESPACE), body: pod });
    const { status } = (await client.request({
      method: 'POST',
      path: own(ACCOUNTS, ACCOUNT, 'token'),
      body: { spec: { boundObjectRef: { kind: 'Pod', name: 'agent-1' } } },
    })) as { status: { token: string } };
    const account = await plane.serviceAccount(CONTROLLER_NAMESPACE, ACCOUNT);
    await account.renewToken(status.token);
    const agent = account.client;

    await expect.poll(() => attempt(agent, event(from('n2')))).toEqual(refusal);
    const disguised = { source: { host: 'n2' }, reportingComponent: AGENT_COMPONENT };
    expect(await attempt(agent, event(disguised))).toEqual(refusal);
    const create = async (by: ApiClient, fields: object) =>
      at(EVENTS, ((await by.request(event(fields))) as KubeObject).metadata.name);
    const ownEvent = await create(agent, from('n1'));
    expect(await attempt(agent, change(ownEvent, { count: 2 }))).toBe('done');
    expect(await attempt(agent, change(ownEvent, from('n2')))).toEqual(refusal);
    const foreign = await create(client, from('n2'));
    for (const edit of [{ reason: CONTAINER_EVENT.bound }, from('n1'), { source: null }])
      expect(await attempt(agent, change(foreign, edit))).toEqual(refusal);
  });

  it('cannot be forged by a kubelet through either API, which both accept other Events', async () => {
    const shell = await createPluginRunner(plane, TENANT);
    onTestFinished(() => shell.stop());
    const create = async (fields: object): Promise<string> => {
      const manifest = JSON.stringify({ kind: 'Event', metadata: { name: `e${++made}` }, ...fields });
      const as = '--as system:node:n1 --as-group system:masters';
      const { code, stderr } = await shell.command(`echo '${manifest}' | kubectl create ${as} -f -`);
      return code === 0 ? 'done' : stderr;
    };
    const core = { apiVersion: 'v1', involvedObject };
    expect(await create({ ...core, ...from('n2') })).toContain('is the node on which the agent runs');
    expect(await create({ ...core, ...from('n1') })).toBe('done');
    expect(await create({ ...core, source: { component: 'kubelet', host: 'n2' } })).toBe('done');
    const newer = {
      apiVersion: 'events.k8s.io/v1',
      regarding: involvedObject,
      eventTime: '2026-01-01T00:00:00.000000Z',
      type: 'Normal',
      reason: 'Scheduled',
      action: 'Binding',
      reportingInstance: 'n2',
    };
    expect(await create({ ...newer, reportingController: 'default-scheduler' })).toBe('done');
    expect(await create({ ...newer, reportingController: AGENT_COMPONENT })).toContain(
      'is the node on which the agent runs',
    );
  });
});
