// A policy is compiled in slices, and a container can end between any two of them.
import type { Steps } from '@runtime-enforcer/api/base/steps';
import { runInSlices } from '@runtime-enforcer/kube/slices';
import { expect, it, vi } from 'vitest';
import { exampleLog } from '../testing/kernel-maps-example.ts';
import { createMemoryMaps, NO_READERS } from '../testing/memory-maps.ts';
import { entryCount, examplePolicy, isListed, policyValueOf } from '../testing/policy-example.ts';
import { createPolicyTable } from './policy-table.ts';

vi.mock('@runtime-enforcer/kube/slices', { spy: true });

const WORKLOADS = ['first', 'ending', 'last'].map((name) => ({ kind: 'Deployment', name }));

function toPolicy(version: string) {
  const exceptions = WORKLOADS.map((workload) => ({
    workload,
    executables: { allowed: [`/${version}/${workload.name}`] },
  }));
  return examplePolicy('web', { app: ['/bin/a'] }, { exceptions });
}

/** Edits the policy of three containers, and ends the second container at this step. */
async function editWithEnd(change: 'edited' | 'created again', endingStep: number) {
  const maps = createMemoryMaps();
  const table = await createPolicyTable({
    native: NO_READERS,
    maps,
    log: exampleLog().log,
    countFailure: (place) => expect.fail(place),
  });
  await table.apply(toPolicy('old'));
  const [, ending, last] = await Promise.all(
    WORKLOADS.map(async (workload) => {
      const answer = await table.acquire('shop/web', 'app', { workload });
      return answer.kind === 'enforced' ? answer.rule : expect.fail(answer.kind);
    }),
  );
  if (change === 'created again') await table.remove('shop/web');
  let stepCount = 0;
  vi.mocked(runInSlices).mockImplementationOnce((steps: Steps<unknown>) => {
    for (;;) {
      if (stepCount++ === endingStep) ending?.release();
      const { done, value } = steps.next();
      if (done === true) return Promise.resolve(value);
    }
  });
  const { state } = await table.apply(toPolicy('new'));
  await table.settled();
  const list = policyValueOf(maps, last?.policyId ?? 0)?.list ?? 0;
  const allowed = ['/old/last', '/new/last'].filter((path) => isListed(maps, list, Buffer.from(path)));
  return { stepCount, outcome: { state, allowed, entries: await entryCount(maps) } };
}

it.each(['edited', 'created again'] as const)(
  'keeps no allow-list for a container that ends while its policy is %s',
  async (change) => {
    const { stepCount } = await editWithEnd(change, Infinity);
    const { outcome: endedBefore } = await editWithEnd(change, 0);
    expect(endedBefore).toMatchObject({ state: 'ready', allowed: ['/new/last'] });
    expect(stepCount).toBeGreaterThan(WORKLOADS.length);
    for (let step = 1; step < stepCount; step++)
      expect((await editWithEnd(change, step)).outcome, `step ${step}`).toEqual(endedBefore);
  },
);
