import { readFileSync, writeFileSync } from 'node:fs';
import { copyFile, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PRODUCT, PRODUCT_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { loadNative } from '../kernel/addon.ts';
import { carryOverBindings } from '../kernel/load/carry-over.ts';
import { createGracePeriod } from '../kernel/grace-period.ts';
import { EXAMPLE_FACTS, exampleLog, openExampleMaps } from '../testing/kernel-maps-example.ts';
import type { PreviousCgroupState } from '../kernel/bound-cgroups.ts';
import { CONTAINER_LAYOUT, ContainerFlag } from '../kernel/gen/abi.ts';
import { createNodeSettings } from '../kernel/node-settings.ts';
import { examplePolicy, isListed, policyValueOf } from '../testing/policy-example.ts';
import { createPolicyTable, type PolicyTable } from '../policies/policy-table.ts';
import { cgroupIn, openCgroupTree } from './cgroup-tree.ts';
import { createReport, PolicyNotReadyError, type ContainerBinder } from './container-binder.ts';
import { startExampleContainer, type ExampleContainer } from '../testing/container-example.ts';
import { ContainerSlots } from './container-slots.ts';
import { REFUSED_POLICY_ID } from './slot-entry.ts';
import { containerOf, slotOfNamespace } from '../testing/kernel-answer-example.ts';
import { KernelBinder } from './kernel-binder.ts';
import type { AgentPodIdentity } from './own-pods.ts';

const native = loadNative();
const tree = openCgroupTree(native);
const WEB = { 'runtimeenforcer.kubewarden.io/policy': 'web' };

describe('kernel binder', () => {
  let opened: ReturnType<typeof openExampleMaps>;
  let table: PolicyTable;
  let binder: ContainerBinder;
  let started: ExampleContainer[];
  let failures: string[];
  const allSlots: ContainerSlots[] = [];
  let logged: ReturnType<typeof exampleLog>['lines'];

  const makeAgent = async (
    change: {
      learning?: boolean;
      learnCommands?: boolean;
      own?: Partial<AgentPodIdentity>;
      boundBefore?: ReadonlyMap<bigint, PreviousCgroupState>;
    } = {},
  ) => {
    const { learning = true, own = {}, boundBefore = new Map() } = change;
    const countFailure = (place: string): void => void failures.push(place);
    const { log, lines } = exampleLog();
    logged = lines;
    const newTable = await createPolicyTable({ native, maps: opened.maps, log, countFailure });
    const slots = new ContainerSlots({
      maps: opened.maps,
      grace: createGracePeriod(native),
      hostMountNamespace: EXAMPLE_FACTS.hostMountNamespace,
      countFailure,
    });
    allSlots.push(slots);
    const newBinder = new KernelBinder({
      native,
      tree,
      slots,
      settings: createNodeSettings(opened.maps.settings),
      table: newTable,
      learning,
      learnCommands: change.learnCommands,
      boundBefore,
      own: { podUid: undefined, namespace: undefined, ...own },
      log,
      countFailure,
    });
    return { table: newTable, binder: newBinder };
  };
  const start = async (
    ...change: Parameters<typeof startExampleContainer> extends [unknown, ...infer R] ? R : never
  ) => {
    const example = await startExampleContainer(tree, ...change);
    started.push(example);
    return example;
  };
  const inKernel = (example: ExampleContainer) =>
    containerOf(opened.maps, native.cgroupId(example.directory));
  const allows = (example: ExampleContainer, path: string): boolean => {
    const word = policyValueOf(opened.maps, inKernel(example)?.policy ?? 0);
    return word !== undefined && isListed(opened.maps, word.list, Buffer.from(path));
  };
  const reconcile = (agent: { binder: ContainerBinder }, ...examples: readonly ExampleContainer[]) =>
    agent.binder.reconcile(
      examples.map(({ pod }) => pod),
      examples.map(({ container }) => container),
    );

  beforeEach(async () => {
    started = [];
    failures = [];
    opened = openExampleMaps(native);
    createNodeSettings(opened.maps.settings).reset();
    ({ table, binder } = await makeAgent());
  });
  afterEach(async () => {
    for (const example of started) await example.remove();
    for (const slots of allSlots.splice(0)) await slots.settled();
    await table.settled();
    opened.close();
  });

  it('binds a container to its policy by cgroup, namespace and first process', async () => {
    await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    const example = await start({ labels: WEB });
    const { state, container } = await binder.bind(example.pod, example.container);
    expect(state).toBe('enforced');
    expect(container).toMatchObject({
      policies: [{ role: 'named', key: 'shop/web', listed: true, slot: container.slot }],
      cgroupPath: example.cgroupPath,
      mountNamespace: example.mountNamespace,
      pid: example.pid,
    });
    expect(inKernel(example)).toMatchObject({ mountNamespace: example.mountNamespace, initPid: example.pid });
    expect(slotOfNamespace(opened.maps, example.mountNamespace)).toBe(container.slot);
    expect(allows(example, '/bin/a')).toBe(true);
    expect(createNodeSettings(opened.maps.settings).levels()).toMatchObject({ shallowest: 1 });
    expect(binder.lookup(container.slot, container.generation)).toBe(container);
    expect(binder.container(example.container.id)).toBe(container);
  });

  it('binds a container without a policy only when learning', async () => {
    const example = await start();
    expect((await binder.bind(example.pod, example.container)).state).toBe('learning');
    expect(inKernel(example)).toMatchObject({ policy: 0, flags: 1 });
    const quiet = await makeAgent({ learning: false });
    const other = await start();
    expect((await quiet.binder.bind(other.pod, other.container)).state).toBe('unbound');
    expect(inKernel(other)).toBeUndefined();
  });

  it('asks for shell texts only while an agent records them, also in running containers', async () => {
    const example = await start();
    const { CONTAINER_LEARN, CONTAINER_LEARN_COMMANDS } = ContainerFlag;
    await (await makeAgent({ learnCommands: true })).binder.bind(example.pod, example.container);
    expect(inKernel(example)).toMatchObject({ flags: CONTAINER_LEARN | CONTAINER_LEARN_COMMANDS });
    await reconcile(await makeAgent(), example);
    expect(inKernel(example)).toMatchObject({ flags: CONTAINER_LEARN });
  });

  it('does not locate a container that needs no binding', async () => {
    const quiet = await makeAgent({ learning: false });
    const example = await start();
    const nowhere = { ...example.container, cgroupsPath: '/none/such', pid: 4_194_303 };
    expect((await quiet.binder.bind(example.pod, nowhere)).state).toBe('unbound');
  });

  it('never binds the container that the agent runs in', async () => {
    const example = await start({ labels: WEB });
    await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    const home = cgroupIn(readFileSync('/proc/self/cgroup', 'utf8'), tree) ?? '/';
    writeFileSync(`${example.directory}/cgroup.procs`, String(process.pid));
    try {
      await reconcile({ binder }, example);
    } finally {
      writeFileSync(`${tree.root}${home}/cgroup.procs`, String(process.pid));
    }
    await binder.policyChanged('shop/web');
    expect(binder.container(example.container.id)?.state).toBe('unbound');
    expect(inKernel(example)).toBeUndefined();
  });

  it('repairs changed map entries and removes stale ones when it reconciles', async () => {
    await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    const example = await start({ labels: WEB });
    const agent = await makeAgent();
    await agent.table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    await agent.binder.bind(example.pod, example.container);
    await reconcile(agent, example);
    const policy = inKernel(example)?.policy;
    const { slot = 0, cgroupId = 0n } = agent.binder.container(example.container.id) ?? {};
    const key = Buffer.alloc(8);
    key.writeBigUInt64LE(cgroupId);
    opened.maps.cgroups.delete(key);
    const number = Buffer.alloc(4);
    number.writeUInt32LE(slot);
    opened.maps.containers.update(number, new Uint8Array(CONTAINER_LAYOUT.size));
    expect(inKernel(example)).toBeUndefined();
    const stray = Buffer.alloc(8);
    stray.writeBigUInt64LE(999_999_999n);
    // A slot that is not in use: the container's follows from its cgroup id, and the repair takes 1 or 2.
    number.writeUInt32LE(slot === 3 ? 4 : 3);
    opened.maps.cgroups.update(stray, number);
    const report = await reconcile(agent, example);
    expect(failures).toEqual([]);
    expect(report.repaired.map(({ state }) => state)).toEqual(['enforced']);
    expect(report.strays).toBe(1);
    expect(inKernel(example)?.policy).toBe(policy);
    expect(await reconcile(agent, example)).toMatchObject({ repaired: [], strays: 0, kept: 1 });
  });

  it('never binds the pod of the agent, regardless of its labels', async () => {
    await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    const example = await start({ labels: WEB });
    const own = await makeAgent({ own: { podUid: example.pod.uid } });
    await own.table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    expect((await own.binder.bind(example.pod, example.container)).state).toBe('unbound');
    expect(await own.binder.policyChanged('shop/web')).toEqual(createReport());
    expect(inKernel(example)).toBeUndefined();
  });

  it('skips the pods of the product, but not tenant pods with their label', async () => {
    const claimed = { ...WEB, [PRODUCT_LABEL]: PRODUCT };
    const [product, tenant] = [await start({ labels: claimed }), await start({ labels: claimed })];
    const own = await makeAgent({ own: { namespace: 'enforcer-system' } });
    await own.table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    const pod = { ...product.pod, namespace: 'enforcer-system' };
    expect((await own.binder.bind(pod, product.container)).state).toBe('unbound');
    expect(inKernel(product)).toBeUndefined();
    expect((await own.binder.bind(tenant.pod, tenant.container)).state).toBe('enforced');
    expect(await reconcile(own, { ...product, pod }, tenant)).toMatchObject({ failed: [], waiting: [] });
    expect(inKernel(product)).toBeUndefined();
  });

  it('binds a container whose first process is in a cgroup below its own, as crun with systemd has it', async () => {
    await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    const example = await start({ labels: WEB, nested: 'container' });
    const { state, container } = await binder.bind(example.pod, example.container);
    expect(state).toBe('enforced');
    expect(container).toMatchObject({ pid: example.pid, mountNamespace: example.mountNamespace });
    expect(inKernel(example)).toMatchObject({ initPid: example.pid });
    const unidentifiable = await start({ labels: WEB, nested: 'container' });
    const bound = await binder.bind(unidentifiable.pod, { ...unidentifiable.container, pid: 0 });
    expect(bound.container.pid).toBe(unidentifiable.pid);
  });

  it('refuses a process that is neither in the cgroup nor below it', async () => {
    await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    const example = await start({ labels: WEB });
    await expect(binder.bind(example.pod, { ...example.container, pid: process.pid })).rejects.toThrow(
      `the container's first process (pid ${process.pid}) is neither in its cgroup`,
    );
    await expect(
      binder.bind(example.pod, { ...example.container, cgroupsPath: '/none/such' }),
    ).rejects.toThrow('/none/such');
    expect(inKernel(example)).toBeUndefined();
  });

  it('finds the first process by the cgroup if the runtime does not report it', async () => {
    const example = await start();
    const { container } = await binder.bind(example.pod, { ...example.container, pid: 0 });
    expect(container).toMatchObject({ pid: example.pid, mountNamespace: example.mountNamespace });
  });

  it('resolves a relative cgroup path by the process', async () => {
    const example = await start();
    const { container } = await binder.bind(example.pod, { ...example.container, cgroupsPath: 'relative' });
    expect(container.cgroupPath).toBe(example.cgroupPath);
  });

  it('binds a static pod by the cgroup that the runtime names, which has the hash of its file and not its uid', async () => {
    await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    const configHash = '7c0f6ba1b5e0d4d0e3a8a1f2c3d4e5f6';
    const example = await start({ labels: WEB, nested: `pod${configHash}` });
    const annotations = new Map([['kubernetes.io/config.hash', configHash]]);
    const pod = { ...example.pod, uid: '9d2c1c1e-0000-4f43-9a53-0c1b2f7a9d10', annotations };
    const cgroupsPath = `${example.cgroupPath}/pod${configHash}`;
    const { container } = await binder.bind(pod, { ...example.container, cgroupsPath });
    expect(container).toMatchObject({ state: 'enforced', cgroupPath: cgroupsPath, podUid: pod.uid });
    expect(containerOf(opened.maps, native.cgroupId(`${example.directory}/pod${configHash}`))).toMatchObject({
      initPid: example.pid,
    });
  });

  it('binds a waiting container when its policy is loaded', async () => {
    const example = await start({ labels: WEB });
    await expect(binder.bind(example.pod, example.container)).rejects.toThrow(PolicyNotReadyError);
    await expect(binder.bind(example.pod, example.container)).rejects.toMatchObject({
      problem: 'unknown',
      policy: 'shop/web',
    });
    expect(binder.container(example.container.id)?.state).toBe('waiting');
    expect(inKernel(example)).toBeUndefined();
    await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    expect((await binder.policyChanged('shop/web')).boundLate).toMatchObject([{ state: 'enforced' }]);
    expect(allows(example, '/bin/a')).toBe(true);
  });

  describe('a container with a kernel of its own', () => {
    let directory: string;
    beforeEach(async () => {
      directory = await mkdtemp(join(tmpdir(), 'own-kernel-'));
      await copyFile('/bin/sleep', join(directory, 'runsc'));
    });
    afterEach(async () => await rm(directory, { recursive: true }));

    /** For gVisor, containerd reports the sandbox process for every container of the pod. */
    const startSandboxed = async (labels: Readonly<Record<string, string>> = WEB) => {
      const sandbox = await start({ labels, command: [join(directory, 'runsc'), '1000'] });
      const cgroupsPath = `${sandbox.cgroupPath}/none`;
      return {
        ...sandbox,
        pod: { ...sandbox.pod, runtimeHandler: 'sandboxed', pid: sandbox.pid },
        container: { ...sandbox.container, cgroupsPath },
      };
    };

    it('is refused where its policy protects, and the message names handler and reason', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }, { mode: 'protect' }));
      const { pod, container } = await startSandboxed();
      const reason = 'runtime handler "sandboxed" runs its programs on a kernel of their own (runsc)';
      expect(binder.sandboxError(pod)?.message).toContain(reason);
      await expect(binder.bind(pod, container)).rejects.toThrow(reason);
      expect(binder.container(container.id)).toMatchObject({ state: 'notEnforceable', slot: 0 });
      expect(await binder.refuse(pod, container)).toBe(false);
      expect(binder.container(container.id)?.state).toBe('notEnforceable');
    });

    it('is never shown as enforced where its policy monitors', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }, { mode: 'monitor' }));
      const { pod, container } = await startSandboxed();
      expect(await binder.bind(pod, container)).toMatchObject({ state: 'notEnforceable' });
      await binder.policyChanged('shop/web');
      expect(binder.container(container.id)?.state).toBe('notEnforceable');
      const next = await makeAgent();
      const report = await next.binder.reconcile([pod], [container]);
      expect(report.notEnforceable).toMatchObject([{ containerId: container.id }]);
      expect(report).toMatchObject({ boundLate: [], waiting: [], failed: [] });
      expect((await next.binder.reconcile([pod], [container])).notEnforceable).toEqual([]);
    });

    it('is not learned without a policy, and its handler is logged once', async () => {
      for (let i = 0; i < 2; i++) {
        const { pod, container } = await startSandboxed({});
        expect(await binder.bind(pod, container)).toMatchObject({ state: 'unbound' });
      }
      expect(logged.filter(({ message }) => message.includes('neither learned nor enforced'))).toHaveLength(
        1,
      );
    });

    it('is recognized by its runtime handler if it has no process', async () => {
      const { pod, container } = await startSandboxed();
      const unseen = { ...pod, pid: 0 };
      expect(binder.sandboxError(unseen)).toBeUndefined();
      await expect(binder.bind(pod, container)).rejects.toThrow(PolicyNotReadyError);
      expect(binder.sandboxError(unseen)?.message).toContain('no process of it is on this node');
      expect(binder.sandboxError({ ...unseen, runtimeHandler: 'other' })).toBeUndefined();
      expect(binder.sandboxError({ ...unseen, pid: process.pid })).toBeUndefined();
    });

    it('is not assumed for later containers because one lost its process before the start', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }, { mode: 'protect' }));
      const example = await start({ labels: WEB });
      const pod = { ...example.pod, pid: 0 };
      const killed = { ...example.container, id: 'killed', pid: 0, cgroupsPath: '/none/such' };
      await expect(binder.bind(pod, killed)).rejects.toThrow('no process of it');
      expect(binder.sandboxError(pod)).toBeUndefined();
      expect((await binder.bindRunning([pod], [example.container])).boundLate).toMatchObject([
        { state: 'enforced' },
      ]);
    });

    it('has ended when its sandbox has', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }, { mode: 'monitor' }));
      const { pod, container, pid } = await startSandboxed();
      await binder.bind(pod, container);
      expect(await binder.hasEnded(container.id)).toBe(false);
      process.kill(pid, 'SIGKILL');
      await expect.poll(() => binder.hasEnded(container.id), { timeout: 30_000 }).toBe(true);
    });

    it('is not assumed from the name of a tenant process', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      const example = await start({ labels: WEB, command: [join(directory, 'runsc'), '1000'] });
      const pod = { ...example.pod, pid: process.pid };
      const report = await binder.reconcile([pod], [example.container]);
      expect(report.boundLate).toMatchObject([{ state: 'enforced' }]);
    });
  });

  describe('a container that is refused', () => {
    const REFUSED = { policy: REFUSED_POLICY_ID, flags: ContainerFlag.CONTAINER_REFUSED };

    it('has all execs denied until its policy is loaded', async () => {
      const example = await start({ labels: WEB });
      await expect(binder.bind(example.pod, example.container)).rejects.toThrow(PolicyNotReadyError);
      expect(await binder.refuse(example.pod, example.container)).toBe(true);
      expect(binder.container(example.container.id)?.state).toBe('refused');
      expect(inKernel(example)).toMatchObject({ ...REFUSED, initPid: example.pid });
      expect(policyValueOf(opened.maps, REFUSED_POLICY_ID)).toBeUndefined();
      await expect(binder.bind(example.pod, example.container)).rejects.toThrow(PolicyNotReadyError);
      await binder.policyChanged('shop/web');
      expect(inKernel(example)).toMatchObject(REFUSED);
      expect(await binder.verify()).toMatchObject({ repaired: [], strays: 0 });
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      expect(await binder.policyChanged('shop/web')).toMatchObject({ boundLate: [] });
      expect(binder.container(example.container.id)?.state).toBe('enforced');
      expect(allows(example, '/bin/a')).toBe(true);
      expect(inKernel(example)?.flags).toBe(0);
    });

    it('is denied by its mount namespace where its cgroup is not known', async () => {
      const example = await start({ labels: WEB });
      const container = { ...example.container, cgroupsPath: '/none/such' };
      expect(await binder.refuse(example.pod, container)).toBe(true);
      const { slot } = binder.container(container.id) ?? {};
      expect(slotOfNamespace(opened.maps, example.mountNamespace)).toBe(slot);
      expect(inKernel(example)).toBeUndefined();
      expect(await binder.verify()).toMatchObject({ repaired: [], strays: 0 });
      const next = await makeAgent();
      expect(await reconcile(next, { ...example, container })).toMatchObject({ failed: [], waiting: [] });
      expect(next.binder.container(container.id)?.state).toBe('refused');
      await next.table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      await next.binder.policyChanged('shop/web');
      expect(next.binder.container(container.id)?.state).toBe('enforced');
      expect(await next.binder.hasEnded(container.id)).toBe(false);
      await next.binder.unbind(container.id);
      expect(slotOfNamespace(opened.maps, example.mountNamespace)).toBeUndefined();
    });

    it('is denied as long as its process lives, also in another cgroup than the runtime names', async () => {
      const [example, other] = [await start({ labels: WEB }), await start()];
      process.kill(other.pid, 'SIGKILL');
      const container = { ...example.container, cgroupsPath: other.cgroupPath };
      await expect(binder.bind(example.pod, container)).rejects.toThrow('neither in its cgroup');
      expect(await binder.refuse(example.pod, container)).toBe(true);
      expect(await binder.hasEnded(container.id)).toBe(false);
      const next = await makeAgent();
      await next.binder.verify();
      await reconcile(next, { ...example, container });
      const { slot, state } = next.binder.container(container.id) ?? {};
      expect(state).toBe('refused');
      expect(await next.binder.hasEnded(container.id)).toBe(false);
      expect(slotOfNamespace(opened.maps, example.mountNamespace)).toBe(slot);
      const third = await makeAgent();
      await third.table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      await reconcile(third, { ...example, container });
      const bound = third.binder.container(container.id);
      expect(bound).toMatchObject({ state: 'enforced', mountNamespace: example.mountNamespace });
      process.kill(example.pid, 'SIGKILL');
      await expect.poll(async () => await next.binder.hasEnded(container.id)).toBe(true);
    });

    it('is reported if neither its cgroup nor its mount namespace is known', async () => {
      const example = await start({ labels: WEB });
      const container = { ...example.container, cgroupsPath: '/none/such', pid: 1 };
      expect(await binder.refuse(example.pod, container)).toBe(false);
      expect(binder.container(container.id)?.state).toBe('notEnforceable');
      expect(await binder.hasEnded(container.id)).toBe(false);
      expect(failures).toContain('container_refusal');
    });

    it('stays refused when the agent is replaced, and no other pod takes that over', async () => {
      const [refused, other] = [await start({ labels: WEB }), await start({ labels: WEB })];
      await binder.refuse(refused.pod, refused.container);
      const next = await makeAgent();
      const report = await reconcile(next, refused, other);
      expect(report.waiting).toMatchObject([{ container: { containerId: other.container.id } }]);
      expect(next.binder.container(refused.container.id)?.state).toBe('refused');
      expect(inKernel(refused)).toMatchObject(REFUSED);
      expect(inKernel(other)).toBeUndefined();
      process.kill(refused.pid, 'SIGKILL');
      await expect.poll(async () => await next.binder.hasEnded(refused.container.id)).toBe(true);
      expect(await reconcile(next, other)).toMatchObject({ removed: 1 });
      expect(inKernel(refused)).toBeUndefined();
    });

    it('stays refused when the maps are replaced', async () => {
      const example = await start({ labels: WEB });
      const boundBefore = new Map([[native.cgroupId(example.directory), 'refused']] as const);
      const next = await makeAgent({ boundBefore });
      expect(await reconcile(next, example)).toMatchObject({ waiting: [], failed: [] });
      expect(inKernel(example)).toMatchObject(REFUSED);
    });

    it('stays bound to its policy where it is already', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      const example = await start({ labels: WEB });
      const binding = binder.bind(example.pod, example.container);
      await Promise.all([binding, binder.refuse(example.pod, example.container)]);
      expect(binder.container(example.container.id)?.state).toBe('enforced');
      expect(await binder.refuse(example.pod, example.container)).toBe(true);
      expect(allows(example, '/bin/a')).toBe(true);
    });
  });

  it('rejects a label that is not a valid policy name', async () => {
    const example = await start({
      labels: { ...WEB, 'runtimeenforcer.kubewarden.io/policy': 'No Such/../Name' },
    });
    await expect(binder.bind(example.pod, example.container)).rejects.toMatchObject({ problem: 'invalid' });
  });

  it('follows a policy that adds and removes the container', async () => {
    await table.apply(examplePolicy('web', { other: ['/bin/a'] }));
    const example = await start({ labels: WEB });
    expect((await binder.bind(example.pod, example.container)).state).toBe('unbound');
    await table.apply(examplePolicy('web', { app: ['/bin/b'] }));
    await binder.policyChanged('shop/web');
    expect(allows(example, '/bin/b')).toBe(true);
    await table.apply(examplePolicy('web', { other: ['/bin/a'] }, { unlistedContainers: 'deny' }));
    await binder.policyChanged('shop/web');
    expect(binder.container(example.container.id)).toMatchObject({
      state: 'enforced',
      policies: [{ listed: false }],
    });
    expect(allows(example, '/bin/b')).toBe(false);
    await table.apply(examplePolicy('web', { other: ['/bin/a'] }));
    await binder.policyChanged('shop/web');
    expect(binder.container(example.container.id)?.state).toBe('unbound');
    await expect.poll(() => inKernel(example)).toBeUndefined();
  });

  it('keeps a container to the last list of a policy that was removed, until it ends', async () => {
    await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
    const example = await start({ labels: WEB });
    await binder.bind(example.pod, example.container);
    await table.remove('shop/web');
    await binder.policyChanged('shop/web');
    expect(allows(example, '/bin/a')).toBe(true);
    expect(table.state('shop/web')?.state).toBe('retained');
    await binder.unbind(example.container.id);
    expect(inKernel(example)).toBeUndefined();
    await expect.poll(() => table.state('shop/web')).toBeUndefined();
  });

  it('attributes records to a container after it is unbound', async () => {
    const example = await start();
    const { container } = await binder.bind(example.pod, example.container);
    await binder.unbind(example.container.id);
    await binder.unbind('never-seen');
    expect(binder.container(example.container.id)).toBeUndefined();
    expect(inKernel(example)).toBeUndefined();
    expect(binder.lookup(container.slot, container.generation)).toBe(container);
  });

  it('reports when the last process of a container has ended', async () => {
    const example = await start();
    await binder.bind(example.pod, example.container);
    expect(await binder.hasEnded(example.container.id)).toBe(false);
    process.kill(example.pid, 'SIGKILL');
    await expect.poll(async () => await binder.hasEnded(example.container.id)).toBe(true);
    expect(await binder.hasEnded('never-seen')).toBe(true);
  });

  it('runs the calls for one container in order', async () => {
    const example = await start();
    const calls = Array.from({ length: 6 }, (_, i) =>
      i % 2 === 0 ? binder.bind(example.pod, example.container) : binder.unbind(example.container.id),
    );
    await Promise.all(calls);
    expect(inKernel(example)).toBeUndefined();
    expect([...binder.containers()]).toEqual([]);
  });

  describe('reconcile', () => {
    it('binds running containers, unbinds ended ones, and reports both', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      const [removed, late, unknown, missing] = [
        await start(),
        await start({ labels: WEB }),
        await start({ labels: { 'runtimeenforcer.kubewarden.io/policy': 'none' } }),
        await start({ labels: WEB }),
      ];
      await binder.bind(removed.pod, removed.container);
      const nowhere = { ...missing, container: { ...missing.container, cgroupsPath: '/none/such' } };
      const stopped = { ...removed, container: { ...removed.container, state: 'stopped' as const } };
      const report = await reconcile({ binder }, late, unknown, nowhere, stopped);
      expect(report.boundLate.map(({ containerId }) => containerId)).toEqual([late.container.id]);
      expect(report.waiting).toMatchObject([
        { container: { state: 'waiting' }, error: { problem: 'unknown' } },
      ]);
      expect(report.failed).toMatchObject([{ containerId: missing.container.id, podName: missing.pod.name }]);
      expect(report).toMatchObject({ kept: 0, removed: 1 });
      expect(inKernel(removed)).toBeUndefined();
      expect(await reconcile({ binder }, late)).toMatchObject({
        kept: 1,
        boundLate: [],
        failed: [],
        removed: 0,
      });
    });

    it('keeps a container that the runtime leaves out, until no process of it is left', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      const example = await start({ labels: WEB });
      await binder.bind(example.pod, example.container);
      expect(await reconcile({ binder })).toMatchObject({ removed: 0 });
      expect(allows(example, '/bin/a')).toBe(true);
      process.kill(example.pid, 'SIGKILL');
      await expect.poll(async () => await binder.hasEnded(example.container.id)).toBe(true);
      expect(await reconcile({ binder })).toMatchObject({ removed: 1 });
      expect(inKernel(example)).toBeUndefined();
    });

    it('keeps a container whose processes have left its cgroup', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      const [example, other] = [await start({ labels: WEB }), await start()];
      await binder.bind(example.pod, example.container);
      writeFileSync(`${other.directory}/cgroup.procs`, String(example.pid));
      expect(await binder.hasEnded(example.container.id)).toBe(false);
      const next = await makeAgent();
      expect(await reconcile(next)).toMatchObject({ removed: 0 });
      expect(allows(example, '/bin/a')).toBe(true);
    });

    it('leaves other containers alone when it binds some that run', async () => {
      const [known, late] = [await start(), await start()];
      await binder.bind(known.pod, known.container);
      const report = await binder.bindRunning([late.pod], [late.container]);
      expect(report.boundLate.map(({ containerId }) => containerId)).toEqual([late.container.id]);
      expect([inKernel(known), inKernel(late)]).not.toContain(undefined);
    });

    it('keeps a container that was found without the runtime, and learns its image from there', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      const example = await start({ labels: WEB });
      await binder.bindRunning([example.pod], [{ ...example.container, image: '' }]);
      const before = binder.container(example.container.id);
      expect(await reconcile({ binder }, example)).toMatchObject({ kept: 1, boundLate: [], repaired: [] });
      expect(binder.container(example.container.id)).toEqual({ ...before, image: 'example:1' });
    });

    it('does not report containers bound under another ABI as bound late', async () => {
      const [bound, free] = [await start(), await start()];
      const next = await makeAgent({ boundBefore: new Map([[native.cgroupId(bound.directory), 'bound']]) });
      const report = await reconcile(next, bound, free);
      expect(report.boundLate.map(({ containerId }) => containerId)).toEqual([free.container.id]);
      expect(inKernel(bound)).toBeDefined();
    });

    it('skips a container that is created but not started', async () => {
      const example = await start({ labels: WEB });
      const made = { ...example, container: { ...example.container, state: 'created' as const, pid: 0 } };
      expect(await reconcile({ binder }, made)).toMatchObject({ failed: [], waiting: [], boundLate: [] });
    });

    it('binds a container whose first process moved into a cgroup below', async () => {
      const example = await start({ nested: 'init.scope' });
      const report = await reconcile({ binder }, example);
      expect(report.boundLate).toMatchObject([{ pid: example.pid, mountNamespace: example.mountNamespace }]);
    });

    it('binds a container whose first process has ended, without its namespace', async () => {
      const example = await start();
      const other = { ...example, container: { ...example.container, pid: process.ppid } };
      const report = await reconcile({ binder }, other);
      expect(report.boundLate).toMatchObject([{ pid: 0, mountNamespace: 0 }]);
      expect(failures).toEqual(['container_process_unknown']);
    });

    it('survives names of every kind', async () => {
      const example = await start();
      const names = ['', '\0', '../..', '\ud800', '*', 'x'.repeat(100_000), '__proto__', '\u202e'];
      for (const name of names) {
        const odd = {
          ...example,
          pod: {
            ...example.pod,
            name,
            namespace: name,
            labels: new Map([['runtimeenforcer.kubewarden.io/policy', name]]),
          },
          container: { ...example.container, id: `odd-${names.indexOf(name)}`, name },
        };
        const report = await reconcile({ binder }, odd);
        expect(report.failed).toEqual([]);
      }
      expect((await binder.reconcile([], [example.container])).failed).toHaveLength(1);
    });
  });

  describe('after another agent', () => {
    it('keeps slots, policies and learning as they are', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      const [bound, learned] = [await start({ labels: WEB }), await start()];
      await binder.bind(bound.pod, bound.container);
      await binder.bind(learned.pod, learned.container);
      const before = [inKernel(bound), inKernel(learned)];
      const next = await makeAgent();
      await next.table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      expect(await reconcile(next, bound, learned)).toMatchObject({ kept: 2, boundLate: [], removed: 0 });
      expect([inKernel(bound), inKernel(learned)]).toEqual(before);
      await next.table.apply(examplePolicy('web', { app: ['/bin/b'] }));
      expect([allows(bound, '/bin/a'), allows(bound, '/bin/b')]).toEqual([false, true]);
    });

    it('drops containers once they have ended, with their policies', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      const example = await start({ labels: WEB });
      await binder.bind(example.pod, example.container);
      const next = await makeAgent();
      expect(await reconcile(next)).toMatchObject({ removed: 0 });
      expect(allows(example, '/bin/a')).toBe(true);
      process.kill(example.pid, 'SIGKILL');
      await expect.poll(async () => await binder.hasEnded(example.container.id)).toBe(true);
      expect(await next.binder.verify()).toMatchObject({ removed: 1 });
      expect(inKernel(example)).toBeUndefined();
      await next.table.settled();
      expect((await opened.maps.cgroups.entries()).count).toBe(0);
      expect((await opened.maps.policies.entries()).values.every((byte) => byte === 0)).toBe(true);
    });

    it('keeps the binding of a container that cannot be inspected', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      const example = await start({ labels: WEB });
      await binder.bind(example.pod, example.container);
      const next = await makeAgent();
      const unreadable = { ...example, container: { ...example.container, cgroupsPath: '/none/such' } };
      expect(await reconcile(next, unreadable)).toMatchObject({ removed: 0, failed: [{}] });
      expect(allows(example, '/bin/a')).toBe(true);
      expect(await reconcile(next, example)).toMatchObject({ kept: 1, failed: [] });
      expect(allows(example, '/bin/a')).toBe(true);
    });

    it('keeps the list of a policy that was removed meanwhile', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      const example = await start({ labels: WEB });
      await binder.bind(example.pod, example.container);
      const next = await makeAgent();
      expect(await reconcile(next, example)).toMatchObject({ kept: 1, waiting: [] });
      expect(next.table.state('shop/web')?.state).toBe('retained');
      expect(allows(example, '/bin/a')).toBe(true);
    });

    it('keeps what a removed policy allows through a change of capacity, until the container ends', async () => {
      await table.apply(examplePolicy('other', { app: ['/bin/b'] }));
      await table.apply(examplePolicy('web', { app: ['/bin/a', `/long/${'x'.repeat(300)}`] }));
      const example = await start({ labels: WEB });
      await binder.bind(example.pod, example.container);
      await table.remove('shop/web');
      const before = opened;
      opened = openExampleMaps(native, { capacity: 2_048 });
      try {
        expect(await carryOverBindings(before.maps, opened.maps)).toEqual({ carried: 1, left: 0 });
        expect(allows(example, '/bin/a')).toBe(true);
        expect(allows(example, '/bin/b')).toBe(false);
        const next = await makeAgent();
        next.table.complete();
        expect(await reconcile(next, example)).toMatchObject({ kept: 1, failed: [], waiting: [] });
        expect(next.table.state('shop/web')).toMatchObject({ state: 'retained', paths: 2 });
        expect(allows(example, `/long/${'x'.repeat(300)}`)).toBe(true);
        expect(slotOfNamespace(opened.maps, example.mountNamespace)).toBe(
          next.binder.container(example.container.id)?.slot,
        );
        await next.binder.unbind(example.container.id);
        expect(inKernel(example)).toBeUndefined();
        await next.table.settled();
        expect(next.table.state('shop/web')).toBeUndefined();
      } finally {
        opened.close();
        opened = before;
      }
    });

    it('rebinds containers whose state has to change', async () => {
      await table.apply(examplePolicy('web', { app: ['/bin/a'] }));
      const example = await start({ labels: WEB });
      await binder.bind(example.pod, example.container);
      const next = await makeAgent();
      await next.table.apply(examplePolicy('web', { other: ['/bin/a'] }));
      await reconcile(next, example);
      expect(next.binder.container(example.container.id)?.state).toBe('unbound');
      await expect.poll(() => inKernel(example)).toBeUndefined();
      await next.table.settled();
    });
  });
});
