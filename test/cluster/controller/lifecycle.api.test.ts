import { readFile } from 'node:fs/promises';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { leaseRecordOf } from '@runtime-enforcer/kube/lease-record';
import { LEASES } from '@runtime-enforcer/kube/resource-path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { type AuditLog, createAuditLog } from '../../harness/control-plane/audit-log.ts';
import { createAll } from '../../harness/controller/chart-objects.ts';
import {
  CONTROLLER_ACCOUNT,
  CONTROLLER_NAMESPACE,
  type ControllerFixture,
  createControllerFixture,
  type ControllerProcess,
  readMetrics,
} from '../../harness/controller/controller-process.ts';
import { objectOf, propose } from '../../harness/controller/proposals.ts';

const NAMESPACE = 'shop';
const LEASE = '4e873589.rancher.io';
const OTHER_ACCOUNT = 'other-controller';
const ELECTION = [
  '--leader-elect',
  '--leader-elect-lease-duration=4s',
  '--leader-elect-renew-deadline=3s',
  '--leader-elect-retry-period=500ms',
];
/** Outlasts the test: another controller can acquire this lease only if it is released. */
const LONG_LEASE = ['--leader-elect-lease-duration=10m', '--leader-elect-renew-deadline=5m'];
const WRITES = new Set(['create', 'update', 'patch', 'delete']);

let plane: ControlPlane;
let fixture: ControllerFixture;
let audit: AuditLog;
beforeAll(async () => {
  audit = await createAuditLog();
  plane = await startControlPlane({ apiServerArguments: audit.apiServerArguments });
  await installCustomResources(plane.admin.client);
  await plane.serviceAccount(NAMESPACE, 'default');
  fixture = await createControllerFixture(plane);
  await createAll(plane.admin.client, rightsOfOther());
});
afterAll(async () => {
  await fixture.stop();
  await plane.stop();
  await audit.remove();
});

/** A second account with the same permissions, to distinguish two controllers in the audit log. */
function rightsOfOther(): KubeObject[] {
  const subjects = [{ kind: 'ServiceAccount', name: OTHER_ACCOUNT, namespace: CONTROLLER_NAMESPACE }];
  const apiGroup = 'rbac.authorization.k8s.io';
  const apiVersion = `${apiGroup}/v1`;
  return [
    {
      apiVersion,
      kind: 'ClusterRoleBinding',
      metadata: { name: OTHER_ACCOUNT },
      roleRef: { apiGroup, kind: 'ClusterRole', name: CONTROLLER_ACCOUNT },
      subjects,
    },
    {
      apiVersion,
      kind: 'RoleBinding',
      metadata: { name: OTHER_ACCOUNT, namespace: CONTROLLER_NAMESPACE },
      roleRef: { apiGroup, kind: 'Role', name: 'runtime-enforcer-leader-election-role' },
      subjects,
    },
  ];
}

async function lease() {
  const object = await objectOf(plane.admin.client, LEASES, CONTROLLER_NAMESPACE, LEASE);
  return object === undefined ? undefined : leaseRecordOf(object);
}

const ledBy = async (pod: string): Promise<true> =>
  await eventually(`${pod} leads`, async () =>
    (await lease())?.holder.startsWith(`${pod}_`) === true ? true : undefined,
  );

const isPromoted = async (name: string): Promise<true> =>
  await eventually(`${name} is promoted`, async () =>
    (await objectOf(plane.admin.client, WORKLOAD_POLICIES, NAMESPACE, name)) === undefined ? undefined : true,
  );

describe('two controllers', () => {
  // The next test must not wait for this lease.
  afterEach(async () => await fixture.stopAll());

  it('a suspended leader writes nothing after it resumes', async () => {
    const { client } = plane.admin;
    const first = await fixture.start({ args: ELECTION });
    await ledBy('controller-0');
    const second = await fixture.start({ account: OTHER_ACCOUNT, args: [...ELECTION, ...LONG_LEASE] });
    await second.ready();
    // The first controller finds this work when it resumes.
    await propose(client, NAMESPACE, 'deploy-before', 'monitor');
    await isPromoted('deploy-before');
    first.pause();
    for (let index = 0; index < 20; index++) await propose(client, NAMESPACE, `deploy-${index}`, 'monitor');
    await ledBy('controller-1');
    const takenAt = new Date();
    for (let index = 0; index < 20; index++) await isPromoted(`deploy-${index}`);
    for (let index = 20; index < 40; index++) {
      await propose(client, NAMESPACE, `deploy-${index}`, 'monitor');
    }
    first.resume();
    for (let index = 20; index < 40; index++) await isPromoted(`deploy-${index}`);
    const later = await eventually('the first controller polls the lease as a candidate', async () => {
      const events = (await audit.read()).filter(
        ({ requestReceivedTimestamp }) => new Date(requestReceivedTimestamp) > takenAt,
      );
      const polls = events.filter(
        ({ user, objectRef }) =>
          user.username.endsWith(`:${CONTROLLER_ACCOUNT}`) && objectRef?.resource === 'leases',
      );
      return polls.length >= 4 ? events.filter(({ verb }) => WRITES.has(verb)) : undefined;
    });
    // A failed attempt to acquire the lease is not a write.
    const writesOf = (account: string) =>
      later.filter(
        ({ user, responseStatus: { code } }) => user.username.endsWith(`:${account}`) && code < 300,
      );
    expect(writesOf(OTHER_ACCOUNT).length).toBeGreaterThan(40);
    expect(writesOf(CONTROLLER_ACCOUNT).map(({ verb, requestURI }) => `${verb} ${requestURI}`)).toEqual([]);
    await first.stop();
    await second.stop();
  });

  it('release the lease on shutdown, and take it over after a kill', async () => {
    const { client } = plane.admin;
    const first = await fixture.start({ args: [...ELECTION, ...LONG_LEASE] });
    await ledBy('controller-2');
    const second = await fixture.start({ args: ELECTION });
    await second.ready();
    await first.stop('SIGTERM');
    await ledBy('controller-3');
    const third = await fixture.start({ args: ELECTION });
    await third.ready();
    await second.stop('SIGKILL');
    await propose(client, NAMESPACE, 'deploy-after-kill', 'protect');
    await ledBy('controller-4');
    await isPromoted('deploy-after-kill');
    await third.stop();
    expect((await lease())?.holder).toBe('');
  });
});

describe('metrics', () => {
  let controller: ControllerProcess;
  beforeAll(async () => {
    // An invalid setting of the export does not stop the controller.
    controller = await fixture.start({ args: ['--otlp-endpoint=no-port'] });
    await controller.ready();
  });
  afterAll(async () => await controller.stop());

  const scrape = async (token?: string) => await readMetrics(plane, controller, token);

  it('require authorization', async () => {
    const reader = await plane.serviceAccount('monitoring', 'prometheus');
    const token = await readFile(reader.tokenFile, 'utf8');
    expect((await scrape()).status).toBe(401);
    expect((await scrape('forged.token.x')).status).toBe(401);
    expect((await scrape(token)).status).toBe(403);
    await createAll(plane.admin.client, [
      {
        apiVersion: 'rbac.authorization.k8s.io/v1',
        kind: 'ClusterRoleBinding',
        metadata: { name: 'prometheus' },
        roleRef: {
          apiGroup: 'rbac.authorization.k8s.io',
          kind: 'ClusterRole',
          name: 'runtime-enforcer-metrics-reader',
        },
        subjects: [{ kind: 'ServiceAccount', name: 'prometheus', namespace: 'monitoring' }],
      },
    ]);
    const text = await eventually('it may read', async () => {
      const answer = await scrape(token);
      return answer.status === 200 ? answer.text : undefined;
    });
    expect(text).toContain('runtime_enforcer_export_misconfigured 1');
    expect(text).toContain('runtime_enforcer_controller_leader 1');
    expect(text).toMatch(/^runtime_enforcer_controller_build_info\{version="\d/m);
  });
});
