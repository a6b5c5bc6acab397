import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import { expect, it } from 'vitest';
import { healthy, known, withObjects } from '../testing/doctor-facts.ts';
import { checkAutoBinding } from './template-checks.ts';
import { toPrintedFinding } from './printed-finding.ts';

it('does not advise the label for the pods of an operator if automatic binding is unavailable', async () => {
  const workload = { kind: 'Cluster.postgresql.cnpg.io', name: 'orders' };
  const owner = { apiVersion: 'postgresql.cnpg.io/v1', kind: 'Cluster', name: 'orders', uid: 'u' };
  const metadata = { name: 'orders-1', namespace: 'shop', ownerReferences: [{ ...owner, controller: true }] };
  const findings = checkAutoBinding({
    ...(await healthy()),
    admissionPolicies: known([{ metadata: { name: 'runtime-enforcer-no-auto-bind' } }]),
    policies: known([policyWith({ executables: {} }, { binding: { autoBind: true, workload } })]),
    ...withObjects([], [{ metadata }]),
  });
  expect(findings.map((each) => toPrintedFinding(each))).toMatchObject([
    {
      message: expect.stringContaining('do not set the policy label through the operator') as string,
      repair: 'kubectl runtime-enforcer protect namespace shop',
    },
  ]);
});

it('suggests no restart if it is unknown what a new pod would be denied', async () => {
  const workload = { kind: 'Cluster.postgresql.cnpg.io', name: 'orders' };
  const owner = { apiVersion: 'postgresql.cnpg.io/v1', kind: 'Cluster', name: 'orders', uid: 'u' };
  const metadata = { name: 'orders-1', namespace: 'shop', ownerReferences: [{ ...owner, controller: true }] };
  const findings = checkAutoBinding({
    ...(await healthy()),
    policies: known([policyWith({ executables: {} }, { binding: { autoBind: true, workload } })]),
    ...withObjects([], [{ metadata }]),
    newPodDenials: { ok: false, why: 'the server is busy' },
  });
  expect(findings.map((each) => toPrintedFinding(each))).toMatchObject([
    {
      message: expect.stringContaining('the server is busy') as string,
      repair: 'kubectl runtime-enforcer workloads -o wide -n shop',
    },
  ]);
});
