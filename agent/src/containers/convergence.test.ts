import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { expect, it, vi } from 'vitest';
import type { KernelMaps } from '../kernel/maps.ts';
import type { NativeMap } from '../kernel/native.ts';
import {
  createExampleAgent,
  defaultPolicy,
  exampleCgroupId,
  examplePolicies,
  startContainer,
  type ExampleAgent,
} from '../testing/agent-example.ts';
import type { ExampleContainer } from '../testing/container-example.ts';
import { createMemoryMaps } from '../testing/memory-maps.ts';
import { entryCount, examplePolicy, policyValueOf } from '../testing/policy-example.ts';

const { OWN, ALL, CLUSTER } = examplePolicies();

/** Maps whose writes fail from number `from` up to, but not including, `to`. */
function createFailingMaps() {
  const faults = { from: 0, to: 0, writes: 0 };
  const writable = (map: NativeMap): NativeMap => {
    const number = faults.writes++;
    if (number >= faults.from && number < faults.to) throw new Error('Cannot allocate memory');
    return map;
  };
  const failing = (map: NativeMap): NativeMap => ({
    ...map,
    update: (...args) => writable(map).update(...args),
    delete: (key) => writable(map).delete(key),
    updateMany: async (...args) => await writable(map).updateMany(...args),
  });
  const { allowed, ...others } = createMemoryMaps();
  const maps = {
    ...Object.fromEntries(Object.entries(others).map(([name, map]) => [name, failing(map)])),
    allowed: allowed.map(({ keyBytes, map }) => ({ keyBytes, map: failing(map) })),
  } as unknown as KernelMaps;
  return { maps, faults };
}

function start(): ExampleContainer {
  return startContainer('app', { [POLICY_LABEL]: 'web' });
}

interface Scenario {
  /** The container is bound under these policies before any write fails. */
  readonly before: readonly (typeof OWN)[];
  readonly isBound: boolean;
  readonly isReplaced?: true;
  readonly change: (agent: ExampleAgent, example: ExampleContainer) => Promise<unknown>;
  readonly expected: readonly string[];
}

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'a cluster policy arrives': {
    before: [OWN],
    isBound: true,
    change: (agent) => agent.apply(CLUSTER),
    expected: ['/web', '/cluster'],
  },
  'a policy for all pods is deleted': {
    before: [OWN, ALL, CLUSTER],
    isBound: true,
    change: (agent) => agent.applier.remove('shop/all'),
    expected: ['/web', '/cluster'],
  },
  'an allow-list changes': {
    before: [OWN],
    isBound: true,
    change: (agent) => agent.apply({ ...OWN, spec: { ...ALL.spec, binding: OWN.spec.binding } }),
    expected: ['/all'],
  },
  'a container starts with fail-open': {
    before: [OWN, CLUSTER],
    isBound: false,
    change: (agent, { pod, container }) =>
      agent.handlers.startContainer(pod, container, new AbortController().signal),
    expected: ['/web', '/cluster'],
  },
  'the next agent finds a new cluster policy': {
    before: [OWN],
    isBound: true,
    isReplaced: true,
    change: async (agent, example) => agent.handlers.report(await agent.reconcile(example)),
    expected: ['/web', '/cluster'],
  },
};

for (const [title, { before, isBound, isReplaced, change, expected }] of Object.entries(SCENARIOS)) {
  it.each([
    ['one write fails', 1],
    ['all writes fail for a while', Number.POSITIVE_INFINITY],
  ])(`${title}, and %s: it is reported, and the kernel agrees in the end`, async (_, failures) => {
    const { maps, faults } = createFailingMaps();
    const example = start();
    const createAgent = () => createExampleAgent({ maps, countFailure: () => undefined });
    let reported = 0;
    for (let from = 0, isReached = true; isReached; from++) {
      let agent = await createAgent();
      const { free } = agent.slots;
      for (const policy of before) await agent.apply(policy);
      if (isBound) await agent.bind(example);
      if (isReplaced) {
        agent = await createAgent();
        for (const policy of [OWN, CLUSTER]) await agent.apply(policy);
      }

      Object.assign(faults, { from, to: from + failures, writes: 0 });
      await change(agent, example);
      await agent.settled();
      isReached = faults.writes > from;
      if (failures > 1) await agent.binder.verify();
      if (agent.enforced(example).join() !== expected.join()) {
        const isPolicyFailed = agent.table
          .states()
          .values()
          .some(({ state }) => state === 'failed');
        const isNotEnforceable = agent.bound(example)?.state === 'notEnforceable' && agent.events.length > 0;
        expect(isPolicyFailed || isNotEnforceable, `write ${from}`).toBe(true);
        // What it had is never lifted.
        if (isBound) expect(agent.enforced(example), `write ${from}`).toContain('/web');
        reported++;
      }

      faults.to = 0;
      await agent.binder.verify();
      expect(agent.enforced(example), `write ${from}`).toEqual(expected);
      expect(agent.bound(example), `write ${from}`).toMatchObject({ state: 'enforced' });
      expect(agent.bound(example)?.isPending).toBeUndefined();
      expect([...agent.table.states().values()].map(({ state }) => state)).not.toContain('failed');

      await agent.binder.unbind(example.container.id);
      await agent.binder.verify();
      for (const key of Array.from(agent.table.states().keys())) await agent.table.remove(key);
      await agent.settled();
      expect([agent.inKernel(example), agent.slots.free, await entryCount(maps)], `write ${from}`).toEqual([
        undefined,
        free,
        0,
      ]);
    }
    // A change that concerns a container twice repairs a single failure at once.
    if (failures > 1) expect(reported).toBeGreaterThan(0);
  });
}

it('binds a running container to a new policy once its cgroup can be found', async () => {
  let isMissing = true;
  const cgroupId = (path: string): bigint => exampleCgroupId(isMissing ? '/none/such' : path);
  const agent = await createExampleAgent({ learning: false, cgroupId });
  const example = start();
  await agent.bind({ ...example, pod: { ...example.pod, labels: new Map() } });
  await agent.apply(CLUSTER);
  expect(agent.events).toEqual([expect.stringMatching(/^it could not be bound: /)]);
  isMissing = false;
  expect((await agent.binder.verify()).boundLate).toMatchObject([{ latePolicies: ['shop/cluster'] }]);
  expect(agent.enforced(example)).toEqual(['/cluster']);
});

it('releases a container whose cluster policy was deleted while no agent ran, once the policies are known', async () => {
  const first = await createExampleAgent({ learning: false });
  const started = start();
  const example = { ...started, pod: { ...started.pod, labels: new Map<string, string>() } };
  await first.apply(CLUSTER);
  await first.bind(example);
  const next = await createExampleAgent({ learning: false, maps: first.maps });
  await next.reconcile(example);
  await next.binder.verify();
  expect(next.enforced(example)).toEqual(['/cluster']);
  next.table.complete();
  await next.binder.verify();
  expect(next.inKernel(example)).toBeUndefined();
});

it('gives the slot of a policy to its successor only when that is written', async () => {
  const { maps, faults } = createFailingMaps();
  const agent = await createExampleAgent({ maps, countFailure: () => undefined });
  const example = start();
  for (const policy of [OWN, ALL]) await agent.apply(policy);
  await agent.bind(example);
  const older = defaultPolicy('base', 2020, { binding: { allPods: true } });
  await agent.table.apply(older);
  const answer = await agent.table.acquire('shop/base', 'app');
  Object.assign(faults, { from: 0, to: Number.POSITIVE_INFINITY });
  await agent.apply(older);
  faults.to = 0;
  const enforced = agent.bound(example)?.policies.filter(({ slot }) => slot !== 0);
  expect([answer.kind, ...(enforced ?? []).map(({ key }) => key)]).toEqual([
    'enforced',
    'shop/web',
    'shop/all',
  ]);
  expect((await agent.binder.verify()).boundLate).toMatchObject([{ latePolicies: ['shop/base'] }]);
  expect(agent.enforced(example)).toEqual(['/web', '/base']);
});

it('moves containers that share an inherited policy ID as soon as a failed version is loaded', async () => {
  const { maps, faults } = createFailingMaps();
  const first = await createExampleAgent({ maps });
  const examples = [start(), start()];
  first.binder.identifyBy(() => ({ workload: { kind: 'Deployment', name: 'web' }, image: '' }));
  await first.apply(OWN);
  for (const each of examples) await first.bind(each);
  const next = await createExampleAgent({ maps, countFailure: () => undefined });
  await next.apply(OWN);
  const slots = examples.map(first.inKernel);
  // Until a full comparison, an unknown container may have the ID too.
  for (const { pod, container } of examples) await next.binder.bindRunning([pod], [container]);
  expect(examples.map(next.inKernel)).toEqual(slots);
  faults.to = Number.POSITIVE_INFINITY;
  await next.apply({ ...OWN, spec: { ...ALL.spec, binding: OWN.spec.binding } });
  faults.to = 0;
  await next.table.retry();
  await expect.poll(() => examples.flatMap((each) => next.enforced(each))).toEqual(['/all', '/all']);
  expect(examples.map(next.inKernel)).not.toEqual(slots);
});

const WEB = { kind: 'Deployment', name: 'web' } as const;
const MONITORED = { exceptions: [{ container: 'app', mode: 'monitor' }] };

it.each([
  ['replicas', { mode: 'monitor' }, true],
  ['replicas', MONITORED, true],
  ['workloads', { mode: 'monitor' }, true],
  // The next agent would take a word with exceptions for that of one workload.
  ['workloads', MONITORED, false],
])('applies to %s with one inherited policy ID %j, in their slots: %s', async (kind, change, isInPlace) => {
  const first = await createExampleAgent();
  const { maps } = first;
  const examples = [start(), start()];
  first.binder.identifyBy(() => ({ workload: WEB, image: '' }));
  await first.apply(OWN);
  for (const each of examples) await first.bind(each);
  const slots = examples.map((each) => first.inKernel(each)?.slot);

  const next = await createExampleAgent({ maps });
  next.binder.identifyBy(({ containerId }) => ({
    workload: kind === 'replicas' ? WEB : { ...WEB, name: containerId },
    image: '',
  }));
  await next.apply(OWN);
  await next.reconcile(...examples);
  await next.apply(examplePolicy('web', { app: ['/all'] }, change));
  for (const [index, each] of examples.entries()) {
    const { slot, policy = 0 } = next.inKernel(each) ?? {};
    expect([policyValueOf(maps, policy)?.mode, slot === slots[index]]).toEqual(['monitor', isInPlace]);
  }
  await next.settled();
  expect(await entryCount(maps)).toBe(1);
});

it('refuses slots to the namespace that takes most, and keeps some for a cluster policy', async () => {
  const { maps } = createFailingMaps();
  let cgroups = 5_000n;
  const agent = await createExampleAgent({
    maps: { ...maps, containers: { ...maps.containers, maxEntries: 128 } },
    cgroupId: () => ++cgroups,
  });
  const { pod, container } = start();
  /** Starts containers until one fails, and returns their number. */
  const fill = async (namespace: string): Promise<number> => {
    for (let count = 0; ; count++) {
      const starting = agent.binder.bind(
        { ...pod, namespace, labels: new Map() },
        { ...container, id: `${namespace}-${count}` },
      );
      const error: unknown = await starting.then(
        () => undefined,
        (thrown: unknown) => thrown,
      );
      if (error === undefined) continue;
      expect(error).toHaveProperty('message', expect.stringContaining('its namespace would take'));
      return count;
    }
  };
  expect([await fill('greedy'), await fill('small'), await fill('last')]).toEqual([99, 11, 1]);
  await agent.apply(CLUSTER);
  expect(await fill('shop')).toBe(7);
});

it('remembers that maps of another layout had a container, also if its policy arrives late', async () => {
  const example = startContainer('app', { [POLICY_LABEL]: 'web' });
  const agent = await createExampleAgent({
    boundBefore: new Map([[exampleCgroupId(example.directory), 'bound']]),
  });
  expect((await agent.reconcile(example)).waiting).toHaveLength(1);
  await agent.table.apply(OWN);
  expect((await agent.binder.policyChanged('shop/web')).boundLate).toMatchObject([
    { wasLateOrInherited: true },
  ]);
});

it('distinguishes the first late binding from later ones, also after the container has changed its slot', async () => {
  const agent = await createExampleAgent({ learning: true });
  await agent.apply(ALL);
  await agent.bind(startContainer('app', {}));
  const bindAgain = async () => {
    await agent.applier.remove('shop/all');
    const changed = vi.spyOn(agent.binder, 'policyChanged').mockClear();
    await agent.apply(ALL);
    return changed.mock.settledResults;
  };
  expect(await bindAgain()).toMatchObject([{ value: { boundLate: [{ wasLateOrInherited: false }] } }]);
  expect(await bindAgain()).toMatchObject([{ value: { boundLate: [{ wasLateOrInherited: true }] } }]);
});
