import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { describe, expect, it, onTestFinished } from 'vitest';
import { loadNative } from '../kernel/addon.ts';
import { createGracePeriod } from '../kernel/grace-period.ts';
import { createNodeSettings } from '../kernel/node-settings.ts';
import { createPolicyApplier } from '../node/policy-applier.ts';
import { createPolicyTable } from '../policies/policy-table.ts';
import { startExampleContainer, type ExampleContainer } from '../testing/container-example.ts';
import { fakeReporting } from '../testing/fake-kernel.ts';
import { containerOf } from '../testing/kernel-answer-example.ts';
import { EXAMPLE_FACTS, openExampleMaps } from '../testing/kernel-maps-example.ts';
import { openCgroupTree } from './cgroup-tree.ts';
import { createContainerSlots } from './container-slots.ts';
import { REFUSED_POLICY_ID } from './slot-entry.ts';
import { createKernelBinder } from './kernel-binder.ts';

const native = loadNative();
const tree = openCgroupTree(native);
const WEB = { [POLICY_LABEL]: 'web' };

function defaultPolicy(name: string, year: number, spec: object = {}): WorkloadPolicy {
  const policy = policyWith(
    {},
    {
      rulesByContainer: {},
      defaultRules: { executables: { allowed: [`/${name}`] } },
      binding: { namespaceDefault: true },
      ...spec,
    },
  );
  return { ...policy, metadata: { ...policy.metadata, name, creationTimestamp: `${year}-01-01T00:00:00Z` } };
}

function openMaps() {
  const opened = openExampleMaps(native);
  onTestFinished(() => opened.close());
  return opened.maps;
}

/** Its slots have no probe, so no root file system counts as an overlay. */
async function createAgent({ learning = true, maps = openMaps() } = {}) {
  const { log, counters } = fakeReporting();
  const common = { native, maps, log, countFailure: (place: string) => expect.fail(place) };
  const table = await createPolicyTable(common);
  const slots = createContainerSlots({ ...common, ...EXAMPLE_FACTS, grace: createGracePeriod(native) });
  const own = { podUid: 'own', namespace: undefined };
  const binder = createKernelBinder({
    ...common,
    tree,
    slots,
    table,
    learning,
    own,
    settings: createNodeSettings(maps.settings),
  });
  const late: string[] = [];
  const applier = createPolicyApplier({
    table,
    binder,
    log,
    counters,
    onBoundLate: ({ containerName }) => void late.push(containerName),
  });
  onTestFinished(async () => {
    for (const { containerId } of binder.containers()) await binder.unbind(containerId);
    await slots.settled();
    await table.settled();
  });
  return {
    maps,
    binder,
    late,
    applier,
    apply: (policy: WorkloadPolicy) => applier.apply(policy, {}),
    bind: ({ pod, container }: ExampleContainer) => binder.bind(pod, container),
    bound: ({ container }: ExampleContainer) => binder.container(container.id),
    inKernel: ({ directory }: ExampleContainer) => containerOf(maps, native.cgroupId(directory)),
  };
}

async function start(name: string, labels: Record<string, string> = {}): Promise<ExampleContainer> {
  const example = await startExampleContainer(tree, { name, labels });
  onTestFinished(() => example.remove());
  return example;
}

describe("a namespace's default", () => {
  it.each([true, false])('binds and releases running containers (learning: %s)', async (learning) => {
    const agent = await createAgent({ learning });
    const [plain, empty, own] = [
      await start('plain'),
      await start('empty', { [POLICY_LABEL]: '' }),
      await start('own'),
    ];
    own.pod.uid = 'own';
    for (const each of [plain, empty, own]) await agent.bind(each);
    await agent.apply(defaultPolicy('base', 2026));
    expect(agent.late).toEqual(['plain', 'empty']);
    expect(agent.bound(plain)).toMatchObject({ state: 'enforced', policy: 'shop/base' });
    expect(agent.bound(plain)?.alsoLearned ?? false).toBe(learning);
    expect(agent.inKernel(own)).toBeUndefined();
    await agent.applier.remove('shop/base');
    expect(agent.bound(plain)?.state).toBe(learning ? 'learning' : 'unbound');
    expect(agent.inKernel(plain)?.policy ?? 0).toBe(0);
  });

  it('is the oldest candidate', async () => {
    const agent = await createAgent();
    const example = await start('app');
    await agent.bind(example);
    for (const [name, year] of [
      ['a', 2025],
      ['z', 2024],
      ['b', 2026],
    ] as const)
      await agent.apply(defaultPolicy(name, year));
    expect(agent.bound(example)?.policy).toBe('shop/z');
    await agent.apply(defaultPolicy('z', 2024, { binding: {} }));
    expect(agent.bound(example)?.policy).toBe('shop/a');
    expect(agent.late).toEqual(['app']);
  });

  it("takes only the containers that the pod's own policy leaves unrestricted", async () => {
    const agent = await createAgent();
    const [app, debug] = [await start('app', WEB), await start('debug', WEB)];
    await agent.apply(defaultPolicy('base', 2026));
    await expect(agent.bind(debug)).rejects.toThrow('the policy does not exist');
    await agent.apply(policyWith({}));
    await agent.bind(app);
    expect([agent.bound(app)?.policy, agent.bound(debug)?.policy]).toEqual(['shop/web', 'shop/base']);
    await agent.apply(policyWith({}, { unlistedContainers: 'deny' }));
    expect(agent.bound(debug)?.policy).toBe('shop/web');
  });

  it('keeps its slots under the next agent, as do default rules whose policy is not known yet', async () => {
    const first = await createAgent();
    const examples = [await start('plain'), await start('one', WEB), await start('two', WEB)];
    await first.apply(defaultPolicy('base', 2026));
    await first.apply(policyWith({}, { defaultRules: {} }));
    for (const each of examples) await first.bind(each);
    const before = examples.map(first.inKernel);
    const next = await createAgent({ maps: first.maps });
    await next.apply(defaultPolicy('base', 2026));
    const report = await next.binder.reconcile(
      examples.map(({ pod }) => pod),
      examples.map(({ container }) => container),
    );
    expect(report).toMatchObject({ kept: 3, boundLate: [], waiting: [] });
    expect(examples.map(next.inKernel)).toEqual(before);
  });
});

describe('a container whose root is no overlay', () => {
  const DRIFT = { executables: { drift: 'Deny' } };

  it('is not enforceable while its rules compare files with the image, and keeps its allow-list', async () => {
    const agent = await createAgent();
    const example = await start('app', WEB);
    await agent.apply(policyWith(DRIFT, { mode: 'monitor' }));
    expect((await agent.bind(example)).container.problem).toContain('not an overlay');
    await agent.apply(policyWith({}));
    expect(agent.bound(example)?.state).toBe('enforced');
    await agent.apply(policyWith(DRIFT));
    expect(agent.bound(example)?.state).toBe('notEnforceable');
    expect(agent.inKernel(example)?.policy).toBeGreaterThan(0);
  });

  it('is refused in protect mode, also if the runtime starts it anyway', async () => {
    const agent = await createAgent();
    const example = await start('app', WEB);
    await agent.apply(policyWith(DRIFT));
    await expect(agent.bind(example)).rejects.toThrow('not an overlay');
    await agent.binder.refuse(example.pod, example.container);
    expect(agent.inKernel(example)?.policy).toBe(REFUSED_POLICY_ID);
  });
});
