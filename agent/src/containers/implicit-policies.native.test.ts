import { CLUSTER_POLICY_LABEL, MODE_LABEL, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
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
import { isListed, wordOf } from '../testing/policy-example.ts';
import { openCgroupTree } from './cgroup-tree.ts';
import { PolicyNotReadyError } from './container-binder.ts';
import { createContainerSlots } from './container-slots.ts';
import { readSlot, REFUSED_POLICY_ID, slotsOf } from './slot-entry.ts';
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

const PATHS = ['/web', '/base', '/all', '/cluster'];
const OWN = defaultPolicy('web', 2026, { binding: {} });
const ALL = defaultPolicy('all', 2026, { binding: { allPods: true } });
const UNMANAGED = defaultPolicy('cluster', 2026, { binding: { allPods: true } });
const CLUSTER = {
  ...UNMANAGED,
  metadata: { ...UNMANAGED.metadata, labels: new Map([[CLUSTER_POLICY_LABEL, 'only-images']]) },
};

function openMaps() {
  const opened = openExampleMaps(native);
  onTestFinished(() => opened.close());
  return opened.maps;
}

/** Its slots have no probe, so no root file system counts as an overlay. */
async function createAgent({
  learning = true,
  maps = openMaps(),
  countFailure = (place: string): void => expect.fail(place),
} = {}) {
  const { log, counters } = fakeReporting();
  const common = { native, maps, log, countFailure };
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
  const checked: string[] = [];
  const applier = createPolicyApplier({
    table,
    binder,
    log,
    counters,
    onBoundLate({ containerName, latePolicies = [] }) {
      late.push(containerName);
      checked.push(...latePolicies);
    },
  });
  onTestFinished(async () => {
    for (const { containerId } of binder.containers()) await binder.unbind(containerId);
    await slots.settled();
    await table.settled();
  });
  return {
    maps,
    table,
    binder,
    late,
    checked,
    applier,
    apply: (policy: WorkloadPolicy) => applier.apply(policy, {}),
    bind: ({ pod, container }: ExampleContainer) => binder.bind(pod, container),
    bound: ({ container }: ExampleContainer) => binder.container(container.id),
    inKernel: ({ directory }: ExampleContainer) => containerOf(maps, native.cgroupId(directory)),
    /** The path that each policy of the container allows, in the order in which the kernel follows the slots. */
    enforced(example: ExampleContainer): string[] {
      const first = readSlot(maps, containerOf(maps, native.cgroupId(example.directory))?.slot ?? 0);
      return (first ? slotsOf(first) : []).flatMap(({ policyId, canary }) => {
        const list = wordOf(maps, policyId)?.list ?? 0;
        const listed = PATHS.filter((path) => isListed(maps, list, Buffer.from(path)));
        return listed.map((path) => (canary === true ? `${path} canary` : path));
      });
    },
    reconcile: (...examples: ExampleContainer[]) =>
      binder.reconcile(
        examples.map(({ pod }) => pod),
        examples.map(({ container }) => container),
      ),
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

describe('policies for all pods', () => {
  it('are added to running containers and taken away again, each in its own slot', async () => {
    const agent = await createAgent();
    const [plain, own] = [await start('plain'), await start('own', { ...WEB, [MODE_LABEL]: 'monitor' })];
    await agent.apply(OWN);
    for (const each of [plain, own]) await agent.bind(each);
    const replaced: string[] = [];
    agent.binder.onReplaced(({ containerName }) => void replaced.push(containerName));
    await agent.apply(CLUSTER);
    expect(replaced).toEqual(['plain', 'own']);
    await agent.apply(ALL);
    expect(agent.enforced(plain)).toEqual(['/all', '/cluster']);
    expect(agent.enforced(own)).toEqual(['/web canary', '/all', '/cluster']);
    expect(agent.checked).toEqual(['shop/cluster', 'shop/cluster', 'shop/all', 'shop/all']);
    expect([agent.bound(plain)?.alsoLearned, agent.bound(own)?.alsoLearned]).toEqual([true, undefined]);
    const { slot, generation, allPodsPolicies = [] } = agent.bound(own) ?? expect.fail();
    expect(
      [{ slot, generation }, ...allPodsPolicies].map(
        (each) => agent.binder.lookup(each.slot, each.generation)?.policy,
      ),
    ).toEqual(['shop/web', 'shop/all', 'shop/cluster']);
    await agent.applier.remove('shop/all');
    expect(agent.enforced(own)).toEqual(['/web canary', '/cluster']);
    await agent.applier.remove('shop/cluster');
    expect(agent.enforced(own)).toEqual(['/web canary']);
    expect(agent.bound(plain)?.state).toBe('learning');
    await expect.poll(() => [...agent.table.states().keys()]).toEqual(['shop/web']);
  });

  it.each(['missing', 'Not A Name'])('hold for a pod whose label is %j', async (label) => {
    const agent = await createAgent();
    const example = await start('app', { [POLICY_LABEL]: label });
    await agent.apply(ALL);
    await expect(agent.bind(example)).rejects.toThrow(PolicyNotReadyError);
    expect(agent.bound(example)?.state).toBe('waiting');
    expect(agent.enforced(example)).toEqual(['/all']);
    const next = await createAgent({ maps: agent.maps });
    await next.apply(ALL);
    expect((await next.reconcile(example)).waiting).toHaveLength(1);
    expect(next.inKernel(example)).toEqual(agent.inKernel(example));
    expect(next.enforced(example)).toEqual(['/all']);
  });

  it('report a running container as bound late although its own policy is missing', async () => {
    const agent = await createAgent();
    await agent.apply(ALL);
    const one = [{}];
    expect(await agent.reconcile(await start('app', WEB))).toMatchObject({ boundLate: one, waiting: one });
  });

  it('apply once, beside the default and without the mode label, to a pod that names one', async () => {
    const agent = await createAgent();
    const example = await start('app', { [POLICY_LABEL]: 'all', [MODE_LABEL]: 'monitor' });
    for (const policy of [defaultPolicy('base', 2026), ALL]) await agent.apply(policy);
    await agent.bind(example);
    expect(agent.enforced(example)).toEqual(['/base canary', '/all']);
  });

  it('keep their slots under the next agent, which adds and removes what has changed meanwhile', async () => {
    const first = await createAgent();
    const examples = [await start('plain'), await start('own', WEB)];
    for (const policy of [OWN, ALL]) await first.apply(policy);
    for (const each of examples) await first.bind(each);
    const before = examples.map(first.inKernel);
    const second = await createAgent({ maps: first.maps });
    await second.apply(ALL);
    expect(await second.reconcile(...examples)).toMatchObject({ kept: 2, boundLate: [], repaired: [] });
    expect(examples.map(second.inKernel)).toEqual(before);
    expect(examples.map((each) => second.enforced(each))).toEqual([['/all'], ['/web', '/all']]);
    const third = await createAgent({ maps: first.maps });
    await third.apply(CLUSTER);
    const boundLate = [{ containerName: 'plain' }, { containerName: 'own', latePolicies: ['shop/cluster'] }];
    expect(await third.reconcile(...examples)).toMatchObject({ boundLate, failed: [] });
    expect(examples.map((each) => third.enforced(each))).toEqual([['/cluster'], ['/web', '/cluster']]);
  });

  it('name each policy that cannot be enforced at the start', async () => {
    const agent = await createAgent();
    const defaultRules = { executables: { drift: 'Deny' } };
    await agent.apply(defaultPolicy('all', 2026, { binding: { allPods: true }, defaultRules }));
    await expect(agent.bind(await start('app', WEB))).rejects.toMatchObject({
      errors: [{ policy: 'shop/web' }, { policy: 'shop/all', name: 'NotEnforceableError' }],
    });
  });
});

it('calls a container not enforceable under conditions if its first process is unknown', async () => {
  const failures: string[] = [];
  const agent = await createAgent({ countFailure: (place) => void failures.push(place) });
  const [known, example] = [await start('app', WEB), await start('app', WEB)];
  await agent.apply(policyWith({ executables: { allowedInScripts: ['/bin/sh'] } }));
  await agent.reconcile(known, { ...example, container: { ...example.container, pid: 0 } });
  expect(failures).toEqual(['container_process_unknown']);
  expect(agent.bound(known)?.state).toBe('enforced');
  expect(agent.bound(example)?.state).toBe('notEnforceable');
  expect(agent.bound(example)?.problem).toContain('did not report its first process');
  expect(agent.inKernel(example)?.policy).toBeGreaterThan(0);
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
