import { describe, expect, it } from 'vitest';
import { compareBindings } from './compare-bindings.ts';
import { reportedBinding, reportedContainer, reportedPod } from './testing/comparison-example.ts';
import { differenceText } from './difference.ts';
import type { ReportedBinding, ReportedContainer } from '@runtime-enforcer/rpc/reported';

const CONTAINER = 'pod shop/web-1 (uid-1): container app (c1): ';

function found(
  container: Partial<ReportedContainer>,
  bindings: readonly ReportedBinding[],
  running: readonly string[] = ['c1'],
): string[] {
  const pod = reportedPod({ containers: [reportedContainer(container)] });
  return compareBindings([pod], bindings, new Set(running)).map(differenceText);
}

describe('compareBindings', () => {
  it('finds no difference if the kernel matches the agent', () => {
    expect(found({}, [reportedBinding()])).toEqual([]);
    const learning = { state: 'learning', policyId: 0 } as const;
    expect(found(learning, [reportedBinding({ learning: true, policyId: 0, mode: 'unknown' })])).toEqual([]);
    for (const state of ['unbound', 'waiting'] as const)
      expect(found({ state, slot: 0, generation: 0, policyId: 0 }, [])).toEqual([]);
  });

  it('compares the slots of further policies', () => {
    const further = { slot: 8, generation: 1, policyId: 6 };
    const container = { allPodsPolicies: [{ ...further, policyName: 'shop/all' }] };
    expect(found(container, [reportedBinding({ further: [{ ...further, mode: 'protect' }] })])).toEqual([]);
    expect(found(container, [reportedBinding()])).toEqual([
      `${CONTAINER}"further policies" mismatch: agent="policy id 6 in slot 8.1", kernel="none"`,
    ]);
    expect(found(container, [reportedBinding({ further: [{ ...further, mode: 'unknown' }] })])).toEqual([
      `${CONTAINER}the kernel has no allow-list for the container, so no program is allowed there`,
    ]);
    const inFirstSlot = [{ policyName: 'shop/all', slot: 3, generation: 2, policyId: 5 }];
    expect(found({ policyName: '', allPodsPolicies: inFirstSlot }, [reportedBinding()])).toEqual([]);
  });

  it('finds a container without a binding', () => {
    const text = `${CONTAINER}the container is not bound in the kernel, so its execs are neither checked nor learned`;
    expect(found({}, [])).toEqual([text]);
    expect(found({}, [reportedBinding({ indexed: false })])).toEqual([text]);
    expect(found({ slot: 0 }, [])).toEqual([text]);
  });

  it('finds a binding of a container that is neither enforced nor learned', () => {
    expect(found({ state: 'unbound', slot: 0 }, [reportedBinding()])).toEqual([
      `${CONTAINER}the container is bound in the kernel, although the agent neither enforces a policy for it nor learns its programs`,
    ]);
  });

  it.each([
    [{ slot: 9 }, '"slot" mismatch: agent="3", kernel="9"'],
    [{ generation: 9 }, '"generation" mismatch: agent="2", kernel="9"'],
    [{ slotCgroupId: 9n }, '"cgroup id" mismatch: agent="7", kernel="9"'],
    [{ mountNamespace: 9 }, '"mount namespace" mismatch: agent="4026532000", kernel="9"'],
    [{ policyId: 9 }, '"policy id" mismatch: agent="5", kernel="9"'],
    [{ learning: true }, '"learning" mismatch: agent="false", kernel="true"'],
    [{ mode: 'unknown' }, 'the kernel has no allow-list for the container, so no program is allowed there'],
    [
      { namespaceIndexed: false },
      'the kernel cannot identify the container by its mount namespace, so a process that leaves the cgroup of the container is not checked',
    ],
  ] as const)('finds %o', (changed, text) => {
    expect(found({}, [reportedBinding(changed)])).toEqual([`${CONTAINER}${text}`]);
  });

  it('finds a second slot for the same cgroup', () => {
    expect(found({}, [reportedBinding(), reportedBinding({ slot: 8, indexed: false })])).toEqual([
      `${CONTAINER}"second place" mismatch: agent="none", kernel="8"`,
    ]);
  });

  it('finds a slot for an unknown cgroup', () => {
    expect(found({}, [reportedBinding(), reportedBinding({ cgroupId: 99n, slot: 8 })])).toEqual([
      'the kernel holds slot 8 for cgroup 99, which belongs to no container that the agent knows',
    ]);
  });

  it('finds a running container whose cgroup changed or was deleted', () => {
    expect(found({ presentCgroupId: 9n }, [reportedBinding()])).toEqual([
      `${CONTAINER}"cgroup id" mismatch: agent="7", node="9"`,
    ]);
    expect(found({ presentCgroupId: 0n }, [reportedBinding()])).toEqual([
      `${CONTAINER}"cgroup id" mismatch: agent="7", node="none"`,
    ]);
    expect(found({ presentCgroupId: 0n }, [reportedBinding()], [])).toEqual([]);
    const alone = { state: 'unbound', slot: 0, cgroupId: 0n, presentCgroupId: 0n } as const;
    expect(found(alone, [])).toEqual([]);
  });

  it('accepts the binding of the previous agent for a waiting container', () => {
    expect(
      found({ state: 'waiting', policyId: 0 }, [reportedBinding({ policyId: 0, learning: true })]),
    ).toEqual([]);
  });
});
