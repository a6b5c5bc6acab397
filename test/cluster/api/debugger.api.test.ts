import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CONTAINER_LAYOUT } from '@runtime-enforcer/agent/kernel/gen/abi';
import type { ExampleContainer } from '@runtime-enforcer/agent/testing/container-example';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { isKubeObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { freePorts } from '../../harness/control-plane/port.ts';
import {
  createAgentPod,
  createPodOnNode,
  type SimulatedAgent,
  createSimulatedAgent,
} from '../../harness/controller/simulated-agents.ts';
import {
  type DebuggerRun,
  debuggerRunner,
  type DebuggerRunner,
} from '../../harness/controller/debugger-process.ts';
import { type KernelNode, kernelNode, POLICY_NAME } from './kernel-node.ts';

const NAMESPACE = 'shop';
const POD = 'web-1';
const AGENT_NAMESPACE = 'runtime-enforcer';

let plane: ControlPlane;
let directory = '';
let node: KernelNode;
let agents: readonly SimulatedAgent[] = [];
let runner: DebuggerRunner;
let example: ExampleContainer;
let uid = '';
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-debugger-'));
  plane = await startControlPlane();
  const { client } = plane.admin;
  for (const namespace of [NAMESPACE, AGENT_NAMESPACE]) await plane.serviceAccount(namespace, 'default');
  const [port = 0] = await freePorts(1);
  runner = await debuggerRunner(plane, directory, port);
  node = await kernelNode();
  const { authority } = plane.credentials;
  agents = [
    await createSimulatedAgent({ authority, port, index: 1, sources: node.sources }),
    await createSimulatedAgent({ authority, port, index: 2 }),
  ];
  for (const agent of agents) {
    await agent.start();
    await createAgentPod(client, agent);
  }
  example = await node.startContainer();
  uid = await podOf(POD, example);
  await node.bind(example, { name: POD, uid });
});
afterAll(async () => {
  for (const agent of agents) await agent.stop();
  await node.stop();
  await plane.stop();
  await rm(directory, { recursive: true, force: true });
});

/** Creates a pod with one running container in the API server. @returns its uid */
async function podOf(name: string, { container }: ExampleContainer): Promise<string> {
  const { client } = plane.admin;
  const labels = { [POLICY_LABEL]: POLICY_NAME };
  await createPodOnNode(client, { namespace: NAMESPACE, name, nodeName: 'node-1', labels });
  await patchPod(name, { status: { containerStatuses: [statusOf(container.id)] } }, 'status');
  return (await pod(name)).metadata.uid ?? '';
}

function statusOf(containerId: string) {
  return {
    name: 'app',
    image: 'app',
    imageID: '',
    ready: true,
    restartCount: 0,
    started: true,
    containerID: `containerd://${containerId}`,
    state: { running: { startedAt: '2026-01-31T12:00:00Z' } },
  };
}

async function pod(name: string): Promise<KubeObject> {
  const object = await plane.admin.client.request({
    path: objectPath({ resource: PODS, namespace: NAMESPACE, name }),
  });
  if (!isKubeObject(object)) throw new Error(`the API server has no pod ${name}`);
  return object;
}

async function patchPod(name: string, body: object, subresource?: 'status'): Promise<void> {
  await plane.admin.client.request({
    method: 'PATCH',
    path: objectPath({ resource: PODS, namespace: NAMESPACE, name, ...(subresource && { subresource }) }),
    patchType: 'application/merge-patch+json',
    body,
  });
}

async function deletePod(name: string): Promise<void> {
  await plane.admin.client.request({
    method: 'DELETE',
    path: objectPath({ resource: PODS, namespace: NAMESPACE, name }),
    query: { gracePeriodSeconds: 0 },
  });
}

const setContainer = async (id: string): Promise<void> =>
  await patchPod(POD, { status: { containerStatuses: [statusOf(id)] } }, 'status');
const relabel = async (labels: object): Promise<void> => await patchPod(POD, { metadata: { labels } });

function key(bytes: 4 | 8, value: number | bigint): Buffer {
  const buffer = Buffer.alloc(bytes);
  if (bytes === 4) buffer.writeUInt32LE(Number(value));
  else buffer.writeBigUInt64LE(BigInt(value));
  return buffer;
}

const once = async (...args: readonly string[]): Promise<DebuggerRun> =>
  await runner.run(['--once', ...args]);
/** The lines of differences that a run has found. */
const linesOf = ({ stdout }: DebuggerRun): string[] =>
  stdout.split('\n').filter((line) => line.startsWith('- '));
const subject = (): string => `pod ${NAMESPACE}/${POD} (${uid}): container app (${example.container.id})`;

describe('debugger --once', () => {
  it('exits with 0 and lists each node if all caches are aligned', async () => {
    const run = await once();
    expect(run).toMatchObject({ code: 0, stderr: '' });
    expect(run.stdout.split('\n').slice(1)).toEqual([
      '=== Nodes in the cluster: 2, agent caches: 2.',
      '=== Node "node-1": caches are aligned',
      '=== Node "node-2": caches are aligned',
      '',
    ]);
  });

  it('prints the same report as JSON', async () => {
    const { code, stdout } = await once('-o', 'json');
    expect(code).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({
      nodes: 2,
      agentCaches: 2,
      aligned: true,
      reports: [
        { node: 'node-1', state: 'aligned' },
        { node: 'node-2', state: 'aligned' },
      ],
    });
  });
});

describe('the comparison with the kernel', () => {
  const { offsets } = CONTAINER_LAYOUT;

  /** Changes a BPF map directly, runs the comparison, and restores the map. */
  async function withEntry(
    map: 'cgroups' | 'mountNamespaces' | 'containers' | 'policies',
    at: Buffer,
    change: (value: Buffer) => Buffer | undefined,
  ): Promise<DebuggerRun> {
    const kept = node.maps[map].lookup(at);
    const changed = change(Buffer.from(kept ?? []));
    if (changed === undefined) node.maps[map].delete(at);
    else node.maps[map].update(at, changed);
    try {
      return await once();
    } finally {
      if (kept === undefined) node.maps[map].delete(at);
      else node.maps[map].update(at, kept);
    }
  }
  const cgroup = (): Buffer => key(8, node.container(example).cgroupId);
  const slot = (): Buffer => key(4, node.container(example).slot);

  it('finds a missing binding', async () => {
    const run = await withEntry('cgroups', cgroup(), () => undefined);
    expect(run.code).toBe(3);
    expect(linesOf(run)).toEqual([
      `- ${subject()}: the container is not bound in the kernel, so its execs are neither checked nor learned`,
    ]);
    expect(run.stdout).toContain('=== Node "node-1": found differences\n');
    expect(run.stdout).toContain('==== Agent cache dump (1 pods)\n');
    expect(run.stdout).toContain('=== Node "node-2": caches are aligned\n');
  });

  it('finds a different policy', async () => {
    const run = await withEntry('containers', slot(), (value) => {
      value.writeUInt32LE(77, offsets.policy);
      return value;
    });
    const { policyId } = node.container(example);
    expect(linesOf(run)).toEqual([`- ${subject()}: "policy id" mismatch: agent="${policyId}", kernel="77"`]);
  });

  it('finds a container that is learned instead of enforced', async () => {
    const run = await withEntry('containers', slot(), (value) => {
      value.writeUInt32LE(1, offsets.flags);
      return value;
    });
    expect(linesOf(run)).toEqual([`- ${subject()}: "learning" mismatch: agent="false", kernel="true"`]);
  });

  it('finds a different mount namespace', async () => {
    const run = await withEntry('containers', slot(), (value) => {
      value.writeUInt32LE(5, offsets.mount_namespace);
      return value;
    });
    expect(linesOf(run)).toEqual([
      `- ${subject()}: "mount namespace" mismatch: agent="${example.mountNamespace}", kernel="5"`,
    ]);
  });

  it('finds a mount namespace that maps to another container', async () => {
    const run = await withEntry('mountNamespaces', key(4, example.mountNamespace), () => key(4, 5));
    expect(linesOf(run)).toEqual([
      `- ${subject()}: the kernel cannot identify the container by its mount namespace, so a process that leaves the cgroup of the container is not checked`,
    ]);
  });

  it('finds a policy without an allow-list', async () => {
    const run = await withEntry('policies', key(4, node.container(example).policyId), () => Buffer.alloc(8));
    expect(linesOf(run)).toEqual([
      `- ${subject()}: the kernel has no allow-list for the container, so no program is allowed there`,
    ]);
  });

  it('finds a slot for an unknown cgroup', async () => {
    const run = await withEntry('cgroups', key(8, 4_000_000_000n), () => key(4, 9));
    expect(linesOf(run)).toEqual([
      '- the kernel holds slot 9 for cgroup 4000000000, which belongs to no container that the agent knows',
    ]);
  });

  it('finds a deleted cgroup of a running container', async () => {
    const second = await node.startContainer();
    await node.bind(second, { name: 'web-2', uid: await podOf('web-2', second) });
    expect((await once()).code).toBe(0);
    const { cgroupId } = node.container(second);
    await node.end(second);
    const [line] = linesOf(await once());
    expect(line).toContain(`"cgroup id" mismatch: agent="${cgroupId}", node="none"`);
    await node.unbind(second);
    await deletePod('web-2');
    expect((await once()).code).toBe(0);
  });
});

describe('the comparison with the cluster', () => {
  afterEach(async () => {
    node.edit = (containers) => containers;
    await relabel({ [POLICY_LABEL]: POLICY_NAME, role: null });
    await setContainer(example.container.id);
    expect((await once()).stdout).toContain('=== Node "node-1": caches are aligned\n');
  });

  it('finds a pod that the agent does not know', async () => {
    node.edit = () => [];
    expect(linesOf(await once())[0]).toBe(
      `- pod ${NAMESPACE}/${POD} (${uid}) is missing from the agent cache`,
    );
  });

  it('finds a pod that the cluster does not know', async () => {
    const other = await node.startContainer();
    await node.bind(other, { name: 'web-3', uid: await podOf('web-3', other) });
    await deletePod('web-3');
    try {
      expect(linesOf(await once())).toEqual([
        expect.stringMatching(/^- unexpected pod shop\/web-3 \(.*\) found in the agent cache$/),
      ]);
    } finally {
      await node.unbind(other);
    }
  });

  it('finds a restarted container', async () => {
    await setContainer('newer');
    expect(linesOf(await once())).toEqual([
      `- pod ${NAMESPACE}/${POD} (${uid}): missing container app (newer) in the agent cache`,
      `- pod ${NAMESPACE}/${POD} (${uid}): container app (${example.container.id}) is only in the agent cache`,
    ]);
  });

  it('finds a different policy label', async () => {
    await relabel({ [POLICY_LABEL]: 'other' });
    expect(linesOf(await once())).toEqual([
      `- pod ${NAMESPACE}/${POD} (${uid}): "label ${POLICY_LABEL}" mismatch: cluster="other", agent="web"`,
      `- ${subject()}: "policy" mismatch: cluster="shop/other", agent="shop/web"`,
    ]);
  });

  it('finds different names and workloads', async () => {
    node.edit = (containers) =>
      containers.map((container) => ({
        ...container,
        podName: 'other',
        containerName: 'side',
        workload: { kind: 'Deployment', name: 'web', truncated: false },
      }));
    expect(linesOf(await once())).toEqual([
      `- pod ${NAMESPACE}/${POD} (${uid}): "name" mismatch: cluster="web-1", agent="other"`,
      `- pod ${NAMESPACE}/${POD} (${uid}): "workload" mismatch: cluster="Pod/web-1", agent="Deployment/web"`,
      `- ${subject()}: "container name" mismatch: cluster="app", agent="side"`,
    ]);
  });

  it('reports changed labels as remarks', async () => {
    await relabel({ role: 'leader' });
    const run = await once();
    expect(run.code).toBe(0);
    expect(run.stdout).toContain(
      `* pod ${NAMESPACE}/${POD} (${uid}): label "role" was changed after the pod was created: cluster="leader", agent="none"`,
    );
  });

  it('escapes control characters', async () => {
    const hostile = '\u001b]52;c;eA==\u0007\u009b31m\u202e';
    node.edit = (containers) =>
      containers.map((container) => ({ ...container, podName: hostile, containerName: hostile }));
    for (const output of ['text', 'json']) {
      const { code, stdout } = await once('-o', output);
      expect(code).toBe(3);
      expect(stdout).not.toMatch(/[^\P{Cc}\n]|\p{Cf}/u);
      expect(stdout).toContain(output === 'json' ? '\\u001b]52;c' : '\\u{1b}]52;c');
    }
  });
});

describe('an unavailable agent', () => {
  it('is reported if it is not running', async () => {
    const [, second] = agents;
    await second?.stop();
    const run = await once();
    expect(run.code).toBe(3);
    expect(run.stdout).toContain('=== Nodes in the cluster: 2, agent caches: 1.\n');
    expect(run.stdout).toMatch(
      /^=== Node "node-2": no agent cache available: agent agent-2\.runtime-enforcer /m,
    );
    await second?.start();
  });

  it('is reported if it rejects the client', async () => {
    const run = await runner.run(['--once'], { dnsName: 'controller' });
    expect(run.code).toBe(3);
    expect(run.stdout).toContain('=== Nodes in the cluster: 2, agent caches: 0.\n');
    expect(run.stdout).toContain('expected a certificate with the DNS name debugger');
  });
});

describe('the debugger', () => {
  it("finds no difference on a node that the chart's agents do not select", async () => {
    const { client } = plane.admin;
    const metadata = { name: 'windows', labels: { 'kubernetes.io/os': 'windows' } };
    await client.request({ method: 'POST', path: '/api/v1/nodes', body: { metadata } });
    await createPodOnNode(client, { namespace: NAMESPACE, name: 'iis', nodeName: 'windows', labels: {} });
    onTestFinished(async () => await deletePod('iis'));
    const run = await once();
    expect(run).toMatchObject({ code: 0, stderr: '' });
    expect(run.stdout).toContain('=== Node "windows": not compared: no agent can run on Windows');
  });

  it('reports missing permissions', async () => {
    const run = await runner.run(['--once'], { account: 'unprivileged' });
    expect(run).toMatchObject({ code: 1, stdout: '' });
    expect(run.stderr).toContain('pods is forbidden');
  });

  it('keeps comparing until SIGTERM', async () => {
    const run = await runner.run(['--interval=200ms'], {
      untilOutput: { text: '== Caches diff with cluster state: ', times: 3 },
    });
    expect(run).toMatchObject({ code: 0, stderr: '' });
  });

  it('rejects an invalid command line', async () => {
    expect(await runner.run(['--once', '--interval=soon'])).toMatchObject({
      code: 1,
      stdout: '',
      stderr: expect.stringContaining('--interval "soon"') as unknown,
    });
  });
});
