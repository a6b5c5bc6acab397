import { expect, it } from 'vitest';
import { podFromWire, podToWire } from './pod-codec.ts';
import type { ReportedContainer, ReportedContainerState } from './reported.ts';

const CONTAINER: ReportedContainer = {
  id: 'c1',
  name: 'app',
  cgroupId: 7n,
  state: 'enforced',
  policyName: 'shop/web',
  listed: true,
  image: 'i',
  pid: 1,
  slot: 2,
  generation: 3,
  mountNamespace: 4,
  policyId: 5,
  presentCgroupId: 7n,
  allPodsPolicies: [{ policyName: 'shop/all', slot: 6, generation: 1, policyId: 8 }],
};
const POD = {
  uid: 'u1',
  name: 'web-1',
  namespace: 'shop',
  workloadName: 'web',
  workloadKind: 'Deployment',
  labels: new Map<string, string>(),
  omitted: 0,
};

it('encodes container states with stable numbers', () => {
  const numbers: Readonly<Record<ReportedContainerState, number>> = {
    unknown: 0,
    enforced: 1,
    learning: 2,
    unbound: 3,
    waiting: 4,
    refused: 5,
    notEnforceable: 6,
  };
  for (const [state, number] of Object.entries(numbers) as [ReportedContainerState, number][]) {
    const pod = { ...POD, containers: [{ ...CONTAINER, state }] };
    const wire = podToWire(pod);
    expect(wire.containers['c1']?.state).toBe(number);
    expect(podFromWire(wire)).toEqual(pod);
  }
});

it('reads a state of a newer agent as unknown', () => {
  const wire = podToWire({ ...POD, containers: [CONTAINER] });
  const containers = Object.fromEntries(
    Object.entries(wire.containers).map(([id, container]) => [id, { ...container, state: 99 }]),
  );
  const newer = podFromWire({ ...wire, containers });
  expect(newer.containers[0]?.state).toBe('unknown');
});
