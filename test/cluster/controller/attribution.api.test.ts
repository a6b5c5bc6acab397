import {
  ACKNOWLEDGE_ANNOTATION_PREFIX,
  ACKNOWLEDGED_BY_ANNOTATION_PREFIX,
  API_VERSION,
  CHANGED_BY_ANNOTATION,
} from '@runtime-enforcer/api/resources/api-names';
import { lastChangeOf } from '@runtime-enforcer/api/resources/authors';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { statusOf } from '@runtime-enforcer/controller/status/known-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { ReportedViolation } from '@runtime-enforcer/rpc/reported';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { installForeignResources } from '../../harness/chart/foreign-resources.ts';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { freePorts } from '../../harness/control-plane/port.ts';
import { chartObjects, createAll } from '../../harness/controller/chart-objects.ts';
import {
  type ControllerFixture,
  type ControllerProcess,
  createControllerFixture,
} from '../../harness/controller/controller-process.ts';
import {
  createAgentPod,
  createBoundPod,
  createPodOnNode,
  createSimulatedAgent,
  type SimulatedAgent,
} from '../../harness/controller/simulated-agents.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { directRequest } from './direct-request.ts';

const POLICIES = `/apis/${API_VERSION}/namespaces/shop/workloadpolicies`;
const POLICY = `${POLICIES}/web`;
const POD = '/api/v1/namespaces/shop/pods/web-1';
const SESSIONS = '/api/v1/namespaces/runtime-enforcer/configmaps/runtime-enforcer-sessions';
const FORGED = JSON.stringify({ user: 'mallory', time: '2026-01-01T00:00:00Z', generation: 2 });

let plane: ControlPlane;
let fixture: ControllerFixture;
let controller: ControllerProcess;
let agent: SimulatedAgent;

const send = (user: string, method: 'POST' | 'PATCH', path: string, body?: object) =>
  directRequest(plane, { method, path, body, as: { user, groups: ['system:masters'] } });
const read = async (path: string) => (await plane.admin.client.request({ path })) as KubeObject;
const annotate = (user: string, annotations: object) =>
  send(user, 'PATCH', POLICY, { metadata: { annotations } });
const violationOf = async (path: string) =>
  statusOf(await read(POLICY)).violations.find(({ executablePath }) => executablePath === path);
/** The pod's node does not exist, so the API server fails after admission. */
const exec = (user: string) => send(user, 'POST', `${POD}/exec?container=app&command=/bin/id&stdout=true`);

async function lastChange(): Promise<string | undefined> {
  const parsed = parseWorkloadPolicy(await read(POLICY));
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  return lastChangeOf(parsed.value.metadata)?.user;
}

function violate(executablePath: string, more: Partial<ReportedViolation> = {}): void {
  const now = new Date().toISOString();
  agent.violations.put(`${more.podName} ${executablePath} ${more.arguments?.join()}`, {
    namespace: 'shop',
    policyName: 'web',
    podName: 'web-1',
    containerName: 'app',
    workloadKind: 'Deployment',
    workloadName: 'web',
    nodeName: agent.nodeName,
    action: 'protect',
    reason: 'Unlisted',
    origin: 'exec',
    executablePath,
    occurrences: 1,
    firstObservedTimestamp: now,
    lastObservedTimestamp: now,
    ...more,
  });
}

beforeAll(async () => {
  plane = await startControlPlane();
  const { client } = plane.admin;
  await installCustomResources(client);
  await installForeignResources(client);
  await plane.serviceAccount('shop', 'default');
  fixture = await createControllerFixture(plane);
  const objects = await chartObjects('controller');
  await createAll(
    client,
    objects.filter(({ metadata }) => /-(sessions|open-reports)$/.test(metadata.name)),
  );
  const [port = 0] = await freePorts(1);
  agent = await createSimulatedAgent({ authority: plane.credentials.authority, index: 0, port });
  await agent.start();
  await createAgentPod(client, agent);
  for (const name of ['web-1', 'web-2'])
    await createBoundPod(client, { namespace: 'shop', name, nodeName: agent.nodeName, policy: 'web' });
  const sessions = '--session-config-map=runtime-enforcer-sessions';
  await fixture.start({
    args: [
      sessions,
      `--wp-status-reconciler-agent-grpc-port=${port}`,
      '--wp-status-reconciler-update-interval=100ms',
      '--open-reports-managed-by=runtime-enforcer',
      '--leader-elect',
    ],
  });
  await eventually('the first replica leads', async () => {
    const leases = await read('/apis/coordination.k8s.io/v1/namespaces/runtime-enforcer/leases');
    return (leases['items'] as unknown[]).at(0);
  });
  // The webhooks are served by the other replica.
  controller = await fixture.start({ args: [sessions, '--leader-elect'] });
  await controller.ready();
  await fixture.installWebhooks(controller);
  const body = {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web' },
    spec: { mode: 'monitor', defaultRules: {} },
  };
  await eventually('the webhooks are active', async () => {
    await exec('ann');
    const created = await send('ann', 'POST', `${POLICIES}?dryRun=All`, body);
    return (await read(SESSIONS))['data'] && (created.body as KubeObject).metadata.annotations;
  });
  await send('ann', 'POST', POLICIES, body);
});
afterAll(async () => {
  await fixture.stop();
  await agent.stop();
  await plane.stop();
});

describe('a violation', () => {
  it("names the user whose session fits it, also in the pod's Event", async () => {
    violate('/bin/id');
    await expect.poll(() => violationOf('/bin/id')).toMatchObject({ matchedUsers: ['ann'] });
    const { name, uid } = (await read(POD)).metadata;
    await expect
      .poll(
        async () =>
          (await read(`/api/v1/namespaces/shop/events?fieldSelector=involvedObject.uid=${uid}`))['items'],
      )
      .toMatchObject([
        {
          reason: 'PolicyViolation',
          message: `Policy web denied /bin/id in container app of pod ${name}. The command was probably run by ann.`,
        },
      ]);
    expect(JSON.stringify(await read(SESSIONS))).not.toContain('/bin/id');
  });

  it("names no user for the container's own process, or for another pod", async () => {
    violate('/bin/own', { origin: 'entrypoint', action: 'monitor' });
    violate('/bin/other', { podName: 'web-2' });
    for (const path of ['/bin/own', '/bin/other']) {
      await expect.poll(() => violationOf(path)).toBeDefined();
      expect(await violationOf(path)).not.toHaveProperty('matchedUsers');
    }
  });

  it('names the user who added a debug container', async () => {
    const ephemeralContainers = [{ name: 'debugger', image: 'busybox' }];
    expect(
      (await send('bob', 'PATCH', `${POD}/ephemeralcontainers`, { spec: { ephemeralContainers } })).status,
    ).toBe(200);
    let occurrences = 0;
    await expect
      .poll(() => {
        violate('/bin/sh', { containerName: 'debugger', origin: 'entrypoint', occurrences: ++occurrences });
        return violationOf('/bin/sh');
      })
      .toMatchObject({ matchedUsers: ['bob'] });
  });
});

describe('authors', () => {
  it('an acknowledgement names its real author', async () => {
    const id = (await violationOf('/bin/other'))?.id;
    await annotate('bob', {
      [`${ACKNOWLEDGE_ANNOTATION_PREFIX}${id}`]: 'known',
      [`${ACKNOWLEDGED_BY_ANNOTATION_PREFIX}${id}`]: 'ann',
    });
    await expect
      .poll(async () => statusOf(await read(POLICY)).acknowledgedViolations)
      .toMatchObject([{ reason: 'known', acknowledgedBy: 'bob' }]);
    await expect
      .poll(async () => Object.keys((await read(POLICY)).metadata.annotations ?? {}))
      .toEqual([CHANGED_BY_ANNOTATION]);
  });

  it('a policy names who last changed its spec, whatever a client sends', async () => {
    for (const value of [FORGED, null]) {
      expect((await annotate('mallory', { [CHANGED_BY_ANNOTATION]: value })).status).toBe(200);
      expect(await lastChange()).toBe('ann');
    }
    const metadata = { annotations: { [CHANGED_BY_ANNOTATION]: FORGED } };
    await send('bob', 'PATCH', POLICY, { metadata, spec: { mode: 'protect' } });
    expect(await lastChange()).toBe('bob');
  });

  it('are unknown, and cannot be forged, while the webhooks are unavailable', async () => {
    await controller.stop();
    for (const key of [CHANGED_BY_ANNOTATION, `${ACKNOWLEDGED_BY_ANNOTATION_PREFIX}9`])
      expect((await annotate('mallory', { [key]: FORGED })).body['message']).toContain('check-authors');
    expect((await send('ann', 'PATCH', POLICY, { spec: { mode: 'monitor' } })).status).toBe(200);
    expect(await lastChange()).toBeUndefined();
    expect((await annotate('ann', { [`${ACKNOWLEDGE_ANNOTATION_PREFIX}999`]: 'known' })).status).toBe(200);
    expect((await exec('ann')).body['message']).not.toContain('webhook');
  });
});

describe('OpenReports', () => {
  const REPORTS = '/apis/openreports.io/v1alpha1/namespaces/shop/reports';
  const all = async () => (await read(REPORTS))['items'] as KubeObject[];
  // The pods of this test have no owner, and the agent reports their violations for a Deployment.
  const isOfPod = ({ metadata }: KubeObject): boolean => metadata.name.startsWith('pod-');
  const reports = async () => (await all()).filter((report) => !isOfPod(report));

  it('has one report for the workload, with its active violations', async () => {
    await expect.poll(reports).toMatchObject([
      {
        metadata: {
          labels: { 'app.kubernetes.io/managed-by': 'runtime-enforcer' },
          ownerReferences: [{ name: 'web' }],
        },
        scope: { apiVersion: 'apps/v1', kind: 'Deployment', namespace: 'shop', name: 'web' },
        summary: { fail: 2, warn: 1 },
        results: [
          {
            policy: 'web',
            result: 'fail',
            message: '/bin/id was denied in container app',
            properties: { matchedUsers: 'ann' },
          },
          { result: 'fail', properties: { executable: '/bin/sh', matchedUsers: 'bob' } },
          { result: 'warn', properties: { executable: '/bin/own' } },
        ],
      },
    ]);
  });

  it('has a report for each workload without violations, and does not write it while nothing changes', async () => {
    const ofPods = async () => (await all()).filter(isOfPod);
    const { nodeName } = agent;
    const { client } = plane.admin;
    await createPodOnNode(client, { namespace: 'shop', name: 'free', nodeName, labels: {} });
    await createBoundPod(client, { namespace: 'shop', name: 'lost', nodeName, policy: 'missing' });
    const passed = { summary: { pass: 1 }, results: [{ policy: 'web', result: 'pass' }] };
    await expect.poll(ofPods).toMatchObject([
      {
        scope: {
          apiVersion: 'v1',
          kind: 'Pod',
          name: 'free',
          uid: (await read('/api/v1/namespaces/shop/pods/free')).metadata.uid,
        },
        results: [{ rule: 'WithoutPolicy', result: 'skip' }],
      },
      { results: [{ result: 'error', message: 'the policy does not exist' }] },
      passed,
      passed,
    ]);

    // An apply without a change keeps the resource version, so only the API server's count shows it.
    const applies = async (): Promise<string | undefined> => {
      const text = Buffer.concat(
        (await (await client.stream({ path: '/metrics' })).toArray()) as Buffer[],
      ).toString();
      return text.match(/^apiserver_request_total.*resource="reports".*verb="APPLY".*$/gm)?.join();
    };
    const before = await applies();
    expect(before).toBeDefined();
    for (const [name, left] of [
      ['lost', 3],
      ['free', 2],
    ] as const) {
      const path = `/api/v1/namespaces/shop/pods/${name}`;
      await client.request({ method: 'DELETE', path, query: { gracePeriodSeconds: 0 } });
      await expect.poll(ofPods).toHaveLength(left);
    }
    expect(await applies()).toBe(before);
  });

  it('does not write it again for a repeat or another replica', async () => {
    const [before] = await reports();
    violate('/bin/id', { occurrences: 5 });
    violate('/bin/id', { podName: 'web-2' });
    violate('/bin/later', { workloadKind: '../Odd', workloadName: 'Ü/'.repeat(100) });
    await expect.poll(reports).toHaveLength(2);
    expect(await reports()).toContainEqual(before);
  });

  it('restores a deleted report, and deletes one without violations', async () => {
    const results = (await reports()).map((report) => report['results']);
    await plane.admin.client.request({ method: 'DELETE', path: REPORTS });
    await expect.poll(async () => (await reports()).map((report) => report['results'])).toEqual(results);
    const allowed = ['/bin/id', '/bin/sh', '/bin/own', '/bin/later'];
    await send('ann', 'PATCH', POLICY, { spec: { defaultRules: { executables: { allowed } } } });
    await expect.poll(reports).toEqual([]);
  });
});

describe('a violation of a condition', () => {
  const SHELL = '/usr/bin/dash';
  const recorded = async () => statusOf(await read(POLICY)).violations.map((each) => each.arguments?.at(-1));

  it('names its caller everywhere, and its arguments only in the status', async () => {
    const executables = { allowedInScripts: [SHELL], violationArguments: 'Record' };
    await send('ann', 'PATCH', POLICY, { spec: { defaultRules: { executables } } });
    for (const text of ['locale', 'echo secret'])
      violate(SHELL, {
        reason: 'Caller',
        caller: '/app',
        origin: 'entrypoint',
        arguments: ['sh', '-c', text],
      });
    await expect.poll(async () => new Set(await recorded())).toEqual(new Set(['locale', 'echo secret']));
    const { name } = (await read(POD)).metadata;
    const messages = {
      '/api/v1/namespaces/shop/events': `denied ${SHELL} in container app of pod ${name}. The caller was /app.`,
      '/apis/openreports.io/v1alpha1/reports': `${SHELL} was denied in container app, started by /app`,
    };
    for (const [path, message] of Object.entries(messages)) {
      const text = async () => JSON.stringify(await read(path));
      await expect.poll(text).toContain(message);
      expect(await text()).not.toContain('secret');
    }
  });

  it('leaves the status when its own command is listed', async () => {
    const allowedCommands = [{ command: ['sh', '-c', 'locale'], startedBy: 'Anyone' }];
    await send('ann', 'PATCH', POLICY, { spec: { defaultRules: { executables: { allowedCommands } } } });
    await expect.poll(recorded).toEqual(['echo secret']);
  });
});
