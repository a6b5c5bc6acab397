import * as fc from 'fast-check';
import type { Parsed } from '@runtime-enforcer/api/schema/field-error';
import { damaged, policyObject, proposalObject } from '@runtime-enforcer/api/testing/resource-arbitrary';
import {
  API_VERSION,
  WORKLOAD_POLICY_KIND,
  WORKLOAD_POLICY_PROPOSAL_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { parseWorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { collectionPath, type Resource } from '@runtime-enforcer/kube/resource-path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';

const OBJECTS = 400;
const JUDGED_AT_ONCE = 8;
const SEED = 20_260_131;
const NAMESPACE = 'shop';

let plane: ControlPlane;
beforeAll(async () => {
  plane = await startControlPlane();
  await installCustomResources(plane.admin.client);
  await plane.serviceAccount(NAMESPACE, 'anyone');
  await hold(WORKLOAD_POLICIES, WORKLOAD_POLICY_KIND, { mode: 'monitor' });
  await hold(WORKLOAD_POLICY_PROPOSALS, WORKLOAD_POLICY_PROPOSAL_KIND, {});
});
afterAll(async () => await plane.stop());

type JsonObject = Record<string, unknown>;

/** Returns the error of the API server under strict validation; undefined if it accepts the object. */
async function admit(resource: Resource, object: JsonObject): Promise<string | undefined> {
  const { status, ...withoutStatus } = object;
  const metadata = { ...(object['metadata'] as JsonObject), namespace: NAMESPACE };
  const path = collectionPath(resource, NAMESPACE);
  const rejection = await dryRun('POST', path, { ...withoutStatus, metadata });
  // Create ignores the status, so it is validated through its subresource.
  if (rejection !== undefined || status === undefined) return rejection;
  return await dryRun('PUT', `${path}/${HOLDER}/status`, { ...holders.get(resource), status });
}

const HOLDER = 'holder';
const holders = new Map<Resource, JsonObject>();

/** Stores an object, so that there is one whose status can be written. */
async function hold(resource: Resource, kind: string, spec: JsonObject): Promise<void> {
  const body = { apiVersion: API_VERSION, kind, metadata: { name: HOLDER }, spec };
  const path = collectionPath(resource, NAMESPACE);
  holders.set(resource, (await plane.admin.client.request({ method: 'POST', path, body })) as JsonObject);
}

async function dryRun(method: 'POST' | 'PUT', path: string, body: JsonObject): Promise<string | undefined> {
  try {
    const query = { dryRun: 'All', fieldValidation: 'Strict' };
    await plane.admin.client.request({ method, path, query, body });
    return undefined;
  } catch (error) {
    if (error instanceof ApiError && (error.code === 422 || error.code === 400)) return error.message;
    throw error;
  }
}

/** The API server treats null as a missing field; `lib/api` rejects it. */
function hasNull(value: unknown): boolean {
  if (value === null) return true;
  return typeof value === 'object' && Object.values(value as JsonObject).some(hasNull);
}

const TIME_FIELD =
  /^(since|allowPodMonitorUntil|acknowledgedAt|firstSeen|lastSeen|lastTransitionTime|.*Timestamp)$/;

/** The API server accepts an array for a string with a format. */
function hasListForTime(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return Object.entries(value).some(
    ([name, field]) => (TIME_FIELD.test(name) && Array.isArray(field)) || hasListForTime(field),
  );
}

describe.each<[Resource, fc.Arbitrary<JsonObject>, (input: unknown) => Parsed<unknown>]>([
  [WORKLOAD_POLICIES, policyObject, parseWorkloadPolicy],
  [WORKLOAD_POLICY_PROPOSALS, proposalObject, parseWorkloadPolicyProposal],
])('the API server and lib/api validate alike: $plural', (resource, objects, parse) => {
  it.each([
    ['whole', objects],
    ['damaged', damaged(objects)],
  ])('%s objects', async (_, candidates) => {
    const samples = (await fc.sample(candidates, { numRuns: OBJECTS, seed: SEED }))
      .map((object) => JSON.parse(JSON.stringify(object)) as JsonObject)
      .filter((object) => !hasNull(object) && !hasListForTime(object));
    const answers = { accepted: 0, refused: 0 };
    const differences: unknown[] = [];
    const judge = async (object: JsonObject): Promise<void> => {
      const rejection = await admit(resource, object);
      const parsed = parse(object);
      if (parsed.ok !== (rejection === undefined)) differences.push({ object, rejection, parsed });
      answers[parsed.ok ? 'accepted' : 'refused']++;
    };
    // Nothing is stored, so the order does not matter.
    const waiting = samples.values();
    await Promise.all(
      Array.from({ length: JUDGED_AT_ONCE }, async () => {
        for (const object of waiting) await judge(object);
      }),
    );
    expect(answers.accepted + answers.refused).toBe(samples.length);
    expect(differences).toEqual([]);
    // Objects that are all accepted, or all refused, would prove nothing.
    expect(answers.accepted).toBeGreaterThan(OBJECTS / 20);
    expect(answers.refused).toBeGreaterThan(OBJECTS / 20);
  });
});

describe('the CRDs', () => {
  it.each([
    ['usr/bin/ls', 'must start with "/"'],
    ['/usr/', 'must not end with "/"'],
    ['/memfd:x', 'must not start with "/memfd:"'],
    ['/x (deleted)', 'must not end with " (deleted)"'],
  ])('explain why the path %j is invalid', async (path, message) => {
    const object = {
      apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
      kind: 'WorkloadPolicy',
      metadata: { name: 'web' },
      spec: { mode: 'monitor', rulesByContainer: { app: { executables: { allowed: [path] } } } },
    };
    expect(await admit(WORKLOAD_POLICIES, object)).toContain(message);
  });

  it('accept the largest policy within the limits', async () => {
    const allowed = Array.from({ length: 1_000 }, (_, index) => `/usr/bin/program-${index}`);
    const object = {
      apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
      kind: 'WorkloadPolicy',
      metadata: { name: 'large' },
      spec: {
        mode: 'protect',
        rulesByContainer: Object.fromEntries(
          Array.from({ length: 30 }, (_, index) => [`c${index}`, { executables: { allowed } }]),
        ),
      },
    };
    expect(await admit(WORKLOAD_POLICIES, object)).toBeUndefined();
    expect(parseWorkloadPolicy(object).ok).toBe(true);
  });

  it('accept an array as a timestamp, which lib/api rejects', async () => {
    const object = {
      apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
      kind: 'WorkloadPolicy',
      metadata: { name: 'web' },
      spec: { mode: 'monitor' },
      status: { nodesWithIssues: { node: { code: 'Missing', message: '', since: [] } } },
    };
    expect(await admit(WORKLOAD_POLICIES, object)).toBeUndefined();
    expect(parseWorkloadPolicy(object).ok).toBe(false);
    const since = { code: 'Missing', message: '', since: 5 };
    expect(
      await admit(WORKLOAD_POLICIES, { ...object, status: { nodesWithIssues: { node: since } } }),
    ).toContain('must be of type');
  });

  it('keep rules that are null, so that the admission policy and api/ can refuse them', async () => {
    const body = {
      apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
      kind: 'WorkloadPolicy',
      metadata: { name: 'web' },
      spec: { mode: 'protect', rulesByContainer: { app: null, side: { executables: { allowed: ['/a'] } } } },
    };
    const made = (await plane.admin.client.request({
      method: 'POST',
      path: collectionPath(WORKLOAD_POLICIES, NAMESPACE),
      body,
      query: { dryRun: 'All', fieldValidation: 'Strict' },
    })) as { spec: { rulesByContainer: JsonObject } };
    expect(Object.keys(made.spec.rulesByContainer)).toEqual(['app', 'side']);
    expect(parseWorkloadPolicy(body).ok).toBe(false);
  });

  it('fill in the defaults', async () => {
    const made = await plane.admin.client.request({
      method: 'POST',
      path: collectionPath(WORKLOAD_POLICIES, NAMESPACE),
      query: { dryRun: 'All' },
      body: {
        apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
        kind: 'WorkloadPolicy',
        metadata: { name: 'web' },
        spec: { mode: 'monitor', rulesByContainer: { app: { executables: {} } } },
      },
    });
    expect(made).toMatchObject({
      spec: {
        unlistedContainers: 'allow',
        rulesByContainer: { app: { executables: { otherMountNamespaces: 'deny' } } },
      },
    });
  });
});
