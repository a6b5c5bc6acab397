// How the real gate installs itself, survives failures, and passes the runtime's connection to the next gate.

import { existsSync } from 'node:fs';
import { readdir, readFile, readlink, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { GATE_LOG_LINK, type GateNode, HOST_FILE, type PodGate } from '../../harness/gate/gate-node.ts';
import { NRI_MODULES, type NriVersion } from '../../harness/nri-runtime/nri-runtime-binary.ts';
import {
  countRegistrations,
  createNode,
  GATE_PROGRAM,
  startGatedNode,
  startRuntime,
  untilRegistered,
  WEB,
} from './gate-fixture.ts';

const LAUNCHED = '/run/runtime-enforcer/gate/launched';
const FIRST_POD = '/run/runtime-enforcer/gate/first-pod';
const FIRST_REFUSAL = '/run/runtime-enforcer/gate/first-refusal';
const POD_GONE = '/var/lib/runtime-enforcer/gate/pod-gone';

const REMOVALS: [string, (node: GateNode) => Promise<void>][] = [
  ['an uninstallation', (node) => node.files.removeList()],
  ['installOnHost=false', (node) => node.writeList([WEB], { isOnHost: false })],
];

const MESH = { name: 'mesh-1', labels: { [POLICY_LABEL]: 'web', 'pod-template-generation': '1' } };

/** Moves the beginning of one of the gate's timers into the past. */
async function backdate(node: GateNode, timer: string, seconds: number): Promise<void> {
  await node.write(timer, `${Number(await readFile(node.path(timer), 'utf8')) - seconds}\n`);
}

describe('the gate of a pod', () => {
  it('starts again after a crash, and connects again after a restart of the runtime', async () => {
    const { node, runtime, gate } = await startGatedNode();
    process.kill(await gate.worker(), 'SIGKILL');
    await untilRegistered(runtime, 2);
    expect(await runtime.run()).toBe('creation refused');

    await runtime.stop('SIGKILL');
    const restarted = await startRuntime(node);
    await untilRegistered(restarted);
    expect(await restarted.run()).toBe('creation refused');
  });

  it('keeps DaemonSets waiting after two minutes, because its own pod has started', async () => {
    const { node, runtime } = await startGatedNode();
    expect(await runtime.run(MESH)).toBe('creation refused');
    await backdate(node, FIRST_REFUSAL, 121);
    expect(await runtime.run(MESH)).toBe('creation refused');
  });

  it('does not stop containers when it hangs', async () => {
    const { runtime, gate } = await startGatedNode({ requestTimeoutMs: 2_000 });
    process.kill(await gate.worker(), 'SIGSTOP');
    expect(await runtime.run({ labels: {} })).toBe('started');
  });

  it('passes its connection to the next pod without a gap, and without a second registration', async () => {
    const { node, runtime, gate } = await startGatedNode();
    let hasLeft = false;
    const leaving = gate.leave().then(() => gate.stop());
    void leaving.then(() => (hasLeft = true));
    node.startPodGate('second');
    do expect(await runtime.run()).toBe('creation refused');
    while (!(hasLeft as boolean));
    expect(await runtime.run()).toBe('creation refused');
    expect(countRegistrations(runtime)).toBe(1);
  });

  it('keeps a third gate from registering while the second one is slow to take the connection', async () => {
    const { node, runtime, gate } = await startGatedNode();
    const second = node.startPodGate('second');
    await untilQueued(second);
    await untilQueued(node.startPodGate('third'));
    process.kill(await second.worker(), 'SIGSTOP');
    const left = gate.leave();
    // The first gate passes the connection on within a second.
    await delay(2_000);
    process.kill(await second.worker(), 'SIGCONT');
    await left;
    expect(await runtime.run()).toBe('creation refused');
    expect(countRegistrations(runtime)).toBe(1);

    await second.leave();
    expect(await runtime.run()).toBe('creation refused');
    expect(countRegistrations(runtime)).toBe(1);
  });

  it('lets its pod end sooner if no next pod can come before that', async () => {
    const [withSurge, withoutSurge] = [await startGatedNode(), await startGatedNode()];
    const left = withSurge.gate.leave();
    await withoutSurge.gate.leave('--leave-soon');

    // The other gate began to leave first, and still waits for a successor.
    expect(existsSync(withSurge.node.path('/run/runtime-enforcer/gate/leaving-first'))).toBe(true);
    withSurge.node.startPodGate('second');
    await left;
  });

  // A registration would hold up the node's pods while the new agent waits for a pod that is slow to stop.
  it('does not register before an agent has written a list', async () => {
    const node = await createNode();
    await node.files.removeList();
    const runtime = await startRuntime(node);
    node.startPodGate('first');
    // The gate removes this file each time before it decides whether to connect.
    for (let decision = 0; decision < 3; decision++) {
      await node.write(HOST_FILE, '');
      await expect.poll(() => existsSync(node.path(HOST_FILE))).toBe(false);
    }
    expect(countRegistrations(runtime)).toBe(0);

    await node.writeList([WEB]);
    await untilRegistered(runtime);
    expect(await runtime.run()).toBe('creation refused');
  });

  it("installs itself only while its pod's agent owns the node, and replaces a damaged file", async () => {
    const { node } = await startGatedNode();
    await node.write(HOST_FILE, 'damaged', 0o700);
    await expect.poll(() => node.read('state')).toEqual({ version: 1, role: 'pod', open: '' });
    expect(await readFile(node.path(HOST_FILE), 'utf8')).toBe('damaged');

    await node.setOwner('first');
    await expect.poll(() => node.read('host-file')).toEqual({ version: 1, state: 'installed', error: '' });
    expect((await readFile(node.path(HOST_FILE))).equals(await readFile(GATE_PROGRAM))).toBe(true);
    expect(await readdir(node.path(dirname(HOST_FILE)))).toEqual(['99-runtime-enforcer-gate']);
  });

  it('keeps working if it cannot install itself', async () => {
    const { node, runtime } = await startGatedNode();
    await node.write('/opt/nri', '');
    await node.setOwner('first');
    await expect
      .poll(() => node.read('host-file'))
      .toMatchObject({ state: 'failed', error: 'Not a directory' });
    expect(await runtime.run()).toBe('creation refused');
  });

  it.each(REMOVALS)('leaves the file on the host at SIGTERM, and removes it after %s', async (_, remove) => {
    const { node, gate } = await startGatedNode();
    await node.setOwner('first');
    await expect.poll(() => node.read('host-file')).toMatchObject({ state: 'installed' });
    await gate.stop();
    expect(existsSync(node.path(HOST_FILE))).toBe(true);

    node.startPodGate('first');
    await remove(node);
    await expect.poll(() => readdir(node.path(dirname(HOST_FILE)))).toEqual([]);
  });
});

describe('the gate that the runtime launches', () => {
  async function boot(version: NriVersion = '0.12.5', prepare?: (node: GateNode) => Promise<void>) {
    const node = await createNode();
    await node.installLauncher();
    await rm(node.path('/run/runtime-enforcer'), { recursive: true });
    await prepare?.(node);
    return { node, runtime: await startRuntime(node, { version, launches: true }) };
  }

  it.each(Object.keys(NRI_MODULES) as NriVersion[])(
    'refuses the first container with NRI %s',
    async (version) => {
      const { node, runtime } = await boot(version);
      expect(await runtime.run()).toBe('creation refused');
      expect(await runtime.run({ hostNetwork: true })).toBe('started');
      expect(await node.read('state')).toEqual({ version: 1, role: 'host', open: '' });
      expect(existsSync(node.path(LAUNCHED))).toBe(true);
    },
  );

  it("waits for the agent's pod if a loss of power has taken its link, and opens if the pod does not come", async () => {
    const { node, runtime } = await boot('0.12.5', (booting) => rm(booting.path(GATE_LOG_LINK)));
    expect(await runtime.run({ isStatic: true, labels: {} })).toBe('started');
    expect(existsSync(node.path(FIRST_POD))).toBe(false);
    expect(await runtime.run()).toBe('creation refused');

    await backdate(node, FIRST_POD, 121);
    await expect.poll(() => runtime.run()).toBe('started');
    expect(existsSync(node.path(POD_GONE))).toBe(true);
  });

  it('is open if the node has had no pod of the agent since before the boot, until such a pod comes', async () => {
    const { node, runtime } = await boot('0.12.5', async (booting) => {
      await rm(booting.path(GATE_LOG_LINK));
      await booting.write(POD_GONE, '');
    });
    expect(await runtime.run()).toBe('started');
    expect(await node.passed()).toMatchObject([{ reason: 'no-agent-pod' }]);
    await node.write(GATE_LOG_LINK, '');
    await expect.poll(() => runtime.run()).toBe('creation refused');
    expect(existsSync(node.path(LAUNCHED))).toBe(false);
    expect(existsSync(node.path(POD_GONE))).toBe(false);
  });

  it("is open after a restart of the runtime if the agent's pod has gone since the boot", async () => {
    const { runtime } = await boot('0.12.5', async (booting) => {
      await rm(booting.path(GATE_LOG_LINK));
      booting.files.mark('connected');
    });
    expect(await runtime.run()).toBe('started');
  });

  it("lets only DaemonSets start if the agent's pod is two minutes late, until a container of that pod starts", async () => {
    const { node, runtime } = await boot();
    expect(await runtime.run(MESH)).toBe('creation refused');
    await backdate(node, FIRST_REFUSAL, 60);
    expect(await runtime.run(MESH)).toBe('creation refused');
    await backdate(node, FIRST_REFUSAL, 61);
    expect(await runtime.run(MESH)).toBe('started');
    expect(await runtime.run()).toBe('creation refused');
    expect(await node.passed()).toMatchObject([{ reason: 'daemon-set', pod: 'mesh-1' }]);

    await runtime.run({ namespace: 'product', name: 'controller-bbbbb', labels: {} });
    await runtime.run({ namespace: 'shop', name: 'agent-bbbbb', labels: {} });
    expect(await runtime.run(MESH)).toBe('started');
    await runtime.run({ namespace: 'product', name: 'agent-bbbbb', container: 'mount-bpf-fs', labels: {} });
    expect(await runtime.run(MESH)).toBe('creation refused');
  });

  it.each<[string, (node: GateNode) => unknown]>([
    ['there is no time limit', (node) => node.writeList([WEB], { maxWaitMs: Infinity })],
    ['an agent has answered since the boot', (node) => node.files.mark('connected')],
  ])('keeps DaemonSets waiting after two minutes if %s', async (_, prepare) => {
    const { node, runtime } = await boot();
    await prepare(node);
    expect(await runtime.run(MESH)).toBe('creation refused');
    await backdate(node, FIRST_REFUSAL, 121);
    expect(await runtime.run(MESH)).toBe('creation refused');
  });

  it("is replaced by the pod's gate when it dies", async () => {
    const { node, runtime } = await boot();
    const gate = node.startPodGate('first');
    await expect.poll(() => gate.worker()).toBeGreaterThan(0);
    expect(await runtime.run()).toBe('creation refused');
    expect(countRegistrations(runtime)).toBe(0);

    process.kill(await findLaunchedGate(runtime.pid), 'SIGKILL');
    await untilRegistered(runtime);
    expect(await runtime.run()).toBe('creation refused');
  });

  it.each(REMOVALS)('removes its own file after %s', async (_, remove) => {
    const { node, runtime } = await boot();
    await remove(node);
    await expect.poll(() => existsSync(node.path(HOST_FILE))).toBe(false);
    await expect.poll(() => runtime.run()).toBe('started');
  });
});

/** Waits until a gate has a socket. While another gate is connected, that socket is its place in the queue. */
async function untilQueued(gate: PodGate): Promise<void> {
  await expect.poll(async () => readlink(`/proc/${await gate.worker()}/fd/3`)).toMatch(/^socket:/);
}

/** The kernel lists a child under the thread that started it. */
async function findLaunchedGate(runtimePid: number): Promise<number> {
  const tasks = `/proc/${runtimePid}/task`;
  const lists = await Promise.all(
    (await readdir(tasks)).map((task) => readFile(`${tasks}/${task}/children`, 'utf8')),
  );
  return Number(/\d+/.exec(lists.join(''))?.[0]);
}
