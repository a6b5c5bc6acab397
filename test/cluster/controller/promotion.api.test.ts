import { setTimeout as sleep } from 'node:timers/promises';
import {
  EVIDENCE_ANNOTATION,
  PROMOTED_FROM_LABEL,
  POLICY_NAME_ANNOTATION,
} from '@runtime-enforcer/api/resources/api-names';
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore } from '@runtime-enforcer/kube/object-store';
import { createReflector } from '@runtime-enforcer/kube/reflector';
import { collectionPath, EVENTS, objectPath } from '@runtime-enforcer/kube/resource-path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { createAll } from '../../harness/controller/chart-objects.ts';
import {
  type ControllerFixture,
  createControllerFixture,
  type ControllerProcess,
} from '../../harness/controller/controller-process.ts';
import { KILLING_BUDGET_MS, killControllers, KILLS, randomFrom, SEED } from './killing.ts';
import { markForPromotion, objectOf, propose, rulesFor } from '../../harness/controller/proposals.ts';

const NAMESPACE = 'shop';
/** Time limit for the promotions that remain after the kills. */
const PROMOTED_BUDGET_MS = 120_000;

let plane: ControlPlane;
let fixture: ControllerFixture;
beforeAll(async () => {
  plane = await startControlPlane();
  await installCustomResources(plane.admin.client);
  await plane.serviceAccount(NAMESPACE, 'default');
  fixture = await createControllerFixture(plane);
});
afterAll(async () => {
  await fixture.stop();
  await plane.stop();
});

const policyOf = async (name: string) =>
  await objectOf(plane.admin.client, WORKLOAD_POLICIES, NAMESPACE, name);
const proposalOf = async (name: string) =>
  await objectOf(plane.admin.client, WORKLOAD_POLICY_PROPOSALS, NAMESPACE, name);

/** A third-party admission policy. */
const REFUSING_POLICY = [
  {
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingAdmissionPolicy',
    metadata: { name: 'full' },
    spec: {
      matchConstraints: {
        resourceRules: [
          {
            apiGroups: ['runtimeenforcer.kubewarden.io'],
            apiVersions: ['v1alpha1'],
            operations: ['CREATE'],
            resources: ['workloadpolicies'],
          },
        ],
      },
      validations: [{ expression: "object.metadata.namespace != 'full'", message: 'not on a Friday' }],
    },
  },
  {
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingAdmissionPolicyBinding',
    metadata: { name: 'full' },
    spec: { policyName: 'full', validationActions: ['Deny'] },
  },
];

interface Conditions {
  readonly conditions?: readonly {
    readonly type: string;
    readonly reason: string;
    readonly message: string;
  }[];
}

async function promoted(name: string): Promise<KubeObject> {
  return await eventually(`${name} is promoted`, async () =>
    (await proposalOf(name)) === undefined ? await policyOf(name) : undefined,
  );
}

async function failure(name: string, reason: string) {
  return await eventually(`${name} fails by ${reason}`, async () => {
    const { conditions } = ((await proposalOf(name))?.['status'] ?? {}) as Conditions;
    return conditions?.find((each) => each.type === 'PromotionFailed' && each.reason === reason);
  });
}

async function reasonsOf(name: string): Promise<string[]> {
  const { items } = (await plane.admin.client.request({
    path: collectionPath(EVENTS, NAMESPACE),
    query: { fieldSelector: `involvedObject.name=${name}` },
  })) as { readonly items: readonly { readonly reason: string }[] };
  return items.map(({ reason }) => reason);
}

describe('one controller', () => {
  let controller: ControllerProcess;
  beforeAll(async () => {
    controller = await fixture.start();
    await controller.ready();
  });
  afterAll(async () => await controller.stop());

  it("creates the policy with only the chart's permissions, and records an Event", async () => {
    await propose(plane.admin.client, NAMESPACE, 'deploy-web');
    await markForPromotion(plane.admin.client, NAMESPACE, 'deploy-web', 'protect');
    const policy = await promoted('deploy-web');
    expect(policy).toMatchObject({
      metadata: { labels: { [PROMOTED_FROM_LABEL]: 'deploy-web' } },
      spec: { mode: 'protect', rulesByContainer: rulesFor('deploy-web') },
    });
    expect(JSON.parse(policy.metadata.annotations?.[EVIDENCE_ANNOTATION] ?? '')).toMatchObject({
      paths: 2,
      observedPaths: 0,
    });
    await eventually('there is an Event', async () =>
      (await reasonsOf('deploy-web')).includes('Promoted') ? true : undefined,
    );
  });

  it('reports a conflicting policy, and promotes after its deletion', async () => {
    const { client } = plane.admin;
    await client.request({
      method: 'POST',
      path: collectionPath(WORKLOAD_POLICIES, NAMESPACE),
      body: {
        apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
        kind: 'WorkloadPolicy',
        metadata: { name: 'deploy-taken' },
        spec: { mode: 'monitor' },
      },
    });
    await propose(client, NAMESPACE, 'deploy-taken', 'protect');
    expect((await failure('deploy-taken', 'PolicyExists')).message).toContain('Delete that policy to have');
    await eventually('there is an Event', async () =>
      (await reasonsOf('deploy-taken')).includes('PromotionFailed') ? true : undefined,
    );
    await client.request({
      method: 'DELETE',
      path: objectPath({ resource: WORKLOAD_POLICIES, namespace: NAMESPACE, name: 'deploy-taken' }),
    });
    expect(await promoted('deploy-taken')).toMatchObject({ spec: { mode: 'protect' } });
  });

  it('shortens a name that is too long for a label, and stores the workload', async () => {
    const workload = { kind: 'Deployment', name: 'w'.repeat(60) };
    const name = `deploy-${workload.name}`;
    // The second proposal is a leftover of an agent.
    for (const mode of ['monitor', undefined]) {
      await propose(plane.admin.client, NAMESPACE, name, mode);
      await eventually(
        'the proposal is deleted',
        async () => (await proposalOf(name)) === undefined || undefined,
      );
    }
    expect(await promoted(shortName(name))).toMatchObject({ spec: { binding: { workload } } });
  });

  it('reports a requested name that is too long for a label, and writes nothing more', async () => {
    const name = 'deploy-renamed';
    const { client } = plane.admin;
    await propose(client, NAMESPACE, name, 'monitor', { [POLICY_NAME_ANNOTATION]: 'w'.repeat(64) });
    expect((await failure(name, 'NameTooLong')).message).toContain(POLICY_NAME_ANNOTATION);
    const before = (await proposalOf(name))?.metadata.resourceVersion;
    await propose(client, NAMESPACE, 'deploy-later', 'monitor');
    await promoted('deploy-later');
    expect((await proposalOf(name))?.metadata.resourceVersion).toBe(before);
    await markForPromotion(client, NAMESPACE, name, null);
    await eventually('the condition is removed with the label', async () => {
      const { conditions } = ((await proposalOf(name))?.['status'] ?? {}) as Conditions;
      return (conditions ?? []).length === 0 ? true : undefined;
    });
  });

  it("reports the API server's reason for rejecting a policy", async () => {
    const { client } = plane.admin;
    await plane.serviceAccount('full', 'default');
    await createAll(client, REFUSING_POLICY);
    await eventually('it refuses', async () => {
      const body = {
        apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
        kind: 'WorkloadPolicy',
        metadata: { name: 'probe' },
        spec: { mode: 'monitor' },
      };
      const path = collectionPath(WORKLOAD_POLICIES, 'full');
      return await client.request({ method: 'POST', path, query: { dryRun: 'All' }, body }).then(
        () => undefined,
        () => true,
      );
    });
    await propose(client, 'full', 'deploy-web', 'monitor');
    const condition = await eventually('it is reported', async () => {
      const proposal = await objectOf(client, WORKLOAD_POLICY_PROPOSALS, 'full', 'deploy-web');
      return ((proposal?.['status'] ?? {}) as Conditions).conditions?.[0];
    });
    expect(condition).toMatchObject({
      reason: 'PolicyRefused',
      message: expect.stringContaining('not on a Friday') as string,
    });
  });

  it('deletes a proposal that is recreated after the promotion', async () => {
    await propose(plane.admin.client, NAMESPACE, 'deploy-again', 'monitor');
    const { metadata } = await promoted('deploy-again');
    await propose(plane.admin.client, NAMESPACE, 'deploy-again');
    expect((await promoted('deploy-again')).metadata.uid).toBe(metadata.uid);
  });

  it('promotes on a watch event, without a polling delay', async () => {
    const { client } = plane.admin;
    const times: number[] = [];
    for (let index = 0; index < 60; index++) {
      const name = `deploy-quick-${index}`;
      await propose(client, NAMESPACE, name);
      const start = performance.now();
      await markForPromotion(client, NAMESPACE, name, 'monitor');
      while ((await policyOf(name)) === undefined) await sleep(2);
      times.push(performance.now() - start);
    }
    times.sort((one, other) => one - other);
    const [median = 0, slowest = 0] = [times[30], times.at(-1)];
    console.log(`promotion: median ${median.toFixed(0)} ms, slowest of 60 ${slowest.toFixed(0)} ms`);
    // Each promotion starts right after the previous one, so polling would delay nearly all of them.
    // Load delays only some. The controller benchmark checks the 99th percentile.
    expect(times[5]).toBeLessThan(1_000);
  });
});

describe('controllers that are killed', () => {
  it(
    `lose and repeat no promotion, killed ${KILLS} times (seed ${SEED})`,
    async () => {
      const { client } = plane.admin;
      const chance = randomFrom(SEED);
      // How often each policy was created.
      const added = new Map<string, number>();
      const watch = createReflector({
        client,
        resource: WORKLOAD_POLICIES,
        namespace: NAMESPACE,
        store: createObjectStore<string>({ transform: ({ metadata }) => metadata.uid }),
        onChange: ({ type, key }) => {
          if (type === 'added') added.set(key, (added.get(key) ?? 0) + 1);
        },
      });
      watch.start();
      await watch.synced;

      const names: string[] = [];
      const load = { isOver: false };
      const loading = (async () => {
        while (!load.isOver) {
          const name = `deploy-load-${names.length}`;
          await propose(client, NAMESPACE, name, 'monitor');
          names.push(name);
          await sleep(chance() * 100);
        }
      })();
      await killControllers(async () => await fixture.start(), chance);
      load.isOver = true;
      await loading;
      console.log(`killed ${KILLS} times under ${names.length} promotions, seed ${SEED}`);
      const last = await fixture.start();
      await eventually(
        'all proposals are promoted',
        async () => {
          const { items } = (await client.request({
            path: collectionPath(WORKLOAD_POLICY_PROPOSALS, NAMESPACE),
          })) as { readonly items: readonly KubeObject[] };
          return items.every(({ metadata }) => !names.includes(metadata.name)) ? true : undefined;
        },
        PROMOTED_BUDGET_MS,
      );
      await last.stop();
      await watch.stop();
      const wrong = names.filter((name) => added.get(`${NAMESPACE}/${name}`) !== 1);
      expect(wrong).toEqual([]);
      expect(names.length).toBeGreaterThan(Math.min(100, 7 * KILLS));
    },
    KILLING_BUDGET_MS,
  );
});
