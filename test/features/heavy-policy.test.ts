// A policy that takes many slices to read. Each look at the clock advances it by a millisecond.
import { setImmediate as nextTurn } from 'node:timers/promises';
import { policyDigest } from '@runtime-enforcer/api/policy/policy-digest';
import { createPolicyChangeAdmission } from '@runtime-enforcer/controller/admission/policy-changes';
import { parseReview } from '@runtime-enforcer/controller/admission/admission-review';
import { createPolicyTable } from '@runtime-enforcer/agent/policies/policy-table';
import { exampleLog } from '@runtime-enforcer/agent/testing/kernel-maps-example';
import { createMemoryMaps, NO_READERS } from '@runtime-enforcer/agent/testing/memory-maps';
import { examplePolicy } from '@runtime-enforcer/agent/testing/policy-example';
import {
  API_VERSION,
  CLUSTER_WORKLOAD_POLICY_KIND,
  WORKLOAD_POLICY_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';

const SPEC = {
  mode: 'protect',
  rulesByContainer: Object.fromEntries(
    Array.from({ length: 20 }, (_, index) => [
      `c${index}`,
      { executables: { allowedShellCommands: [`cat${index} {}`] } },
    ]),
  ),
};

const CLUSTER_SPEC = {
  mode: 'protect',
  executables: { imageFiles: 'All' },
  exceptions: Object.values(SPEC.rulesByContainer).map((rules, index) => ({
    namespace: `team-${index}`,
    ...rules,
  })),
};

beforeEach(() => {
  let nowMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs++);
  onTestFinished(() => clock.mockRestore());
});

it.each([
  [WORKLOAD_POLICY_KIND, SPEC],
  [CLUSTER_WORKLOAD_POLICY_KIND, CLUSTER_SPEC],
])('admits a small policy while it reviews a large %s', async (largeKind, largeSpec) => {
  const admit = createPolicyChangeAdmission({ implicitIn: () => [] });
  const answered: string[] = [];
  const review = async (name: string, kind: string, spec: object): Promise<void> => {
    const object = {
      apiVersion: API_VERSION,
      kind,
      metadata: { name, namespace: 'shop' },
      spec,
    };
    const request = {
      uid: name,
      operation: 'CREATE',
      kind: { kind },
      namespace: 'shop',
      userInfo: { username: 'ann' },
      object,
    };
    const text = JSON.stringify({ apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', request });
    expect(await admit(parseReview(text), new AbortController().signal)).toMatchObject({ allowed: true });
    answered.push(name);
  };
  await Promise.all([
    review('large', largeKind, largeSpec),
    nextTurn().then(() => review('small', WORKLOAD_POLICY_KIND, { mode: 'protect' })),
  ]);
  expect(answered).toEqual(['small', 'large']);
});

it('binds the container of a small policy while it loads a large one', async () => {
  const table = await createPolicyTable({
    native: NO_READERS,
    maps: createMemoryMaps({ capacity: 16_384 }),
    log: exampleLog().log,
    countFailure: (place) => expect.fail(place),
  });
  const large = examplePolicy('large', {}, SPEC);
  const loading = table.apply(large);
  await nextTurn();
  await table.apply(examplePolicy('small', { app: ['/app/server'] }));
  expect(await table.acquire('shop/small', 'app')).toMatchObject({ kind: 'enforced' });
  expect(table.state('shop/large')).toBeUndefined();
  expect(await loading).toMatchObject({ state: 'ready', digest: policyDigest(large.spec) });
});
