// Which containers the real gate refuses, and what opens it.

import { spawn } from 'node:child_process';
import { readFile, rm, stat, truncate } from 'node:fs/promises';
import { GateMarks } from '@runtime-enforcer/agent/gate/gate-marks';
import { ContainerRefusedError, type NriHandlers } from '@runtime-enforcer/agent/nri/handlers';
import { createNriPlugin } from '@runtime-enforcer/agent/nri/plugin';
import { selectAmong, summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { isExemptFromGate } from '@runtime-enforcer/api/policy/gate-exemptions';
import type { GatedPolicy } from '@runtime-enforcer/agent/gate/gate-list';
import {
  CLUSTER_POLICY_LABEL,
  MANAGED_POLICY_ANNOTATION,
  MODE_LABEL,
  POLICY_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import { parseGateRefusal } from '@runtime-enforcer/api/resources/container-event';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import {
  DRAWN_CONTAINERS,
  DRAWN_IMAGES,
  DRAWN_TIMES,
  DRAWN_WORKLOADS,
  PolicyDraw,
} from '@runtime-enforcer/api/testing/drawn-policies';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { GateNode } from '../../harness/gate/gate-node.ts';
import { NRI_MODULES, type NriVersion } from '../../harness/nri-runtime/nri-runtime-binary.ts';
import type { NriRuntime } from '../../harness/nri-runtime/nri-runtime.ts';
import {
  containerOf,
  countRegistrations,
  NRI_SOCKET,
  startGatedNode,
  untilRegistered,
  WEB,
} from './gate-fixture.ts';

const LIST = '/var/lib/runtime-enforcer/gate/list';
const CLUSTER: GatedPolicy = { ...WEB, name: 'base', roles: ['clusterWide'] };
const ignore = (): void => undefined;

/** Connects the agent's NRI plugin and its marks. Only the decision about each container is the test's. */
async function connectAgent(node: GateNode, runtime: NriRuntime, overrides: Partial<NriHandlers> = {}) {
  const log = { debug: ignore, info: ignore, warn: ignore, error: ignore };
  const marks = new GateMarks({ files: node.files, isEnforced: () => true, log, failures: ignore });
  const handlers = marks.observe({
    synchronize: () => Promise.resolve(),
    createContainer: ignore,
    startContainer: () => Promise.resolve(),
    stopContainer: ignore,
    removeContainer: () => Promise.resolve(),
    ...overrides,
  });
  const plugin = createNriPlugin({
    socketPath: node.path(NRI_SOCKET),
    pluginName: 'runtime-enforcer-agent',
    pluginIndex: '00',
    failOpen: false,
    handlers,
    log,
    counters: { increment: ignore },
  });
  const stop = async (): Promise<void> => {
    marks.stop();
    await plugin.stop();
  };
  onTestFinished(stop);
  const registrations = countRegistrations(runtime);
  await plugin.start();
  await untilRegistered(runtime, registrations + 1);
  return {
    async stop() {
      await stop();
      // The runtime may not have noticed the closed socket yet. Then its next request fails, and drops the plugin.
      await runtime.send('remove', containerOf());
    },
  };
}

describe.each(Object.keys(NRI_MODULES) as NriVersion[])('with NRI %s', (version) => {
  it('a protected container waits until an agent answers for it, and again when the agent has gone', async () => {
    const { node, runtime } = await startGatedNode({ version });
    expect(await runtime.run()).toBe('creation refused');
    expect(await runtime.run({ labels: {} })).toBe('started');

    const agent = await connectAgent(node, runtime);
    // This is more than the ring of marks holds.
    for (let count = 0; count < 40; count++) expect(await runtime.run()).toBe('started');
    const created = containerOf();
    expect((await runtime.send('create', created)).error).toBeUndefined();

    await agent.stop();
    expect((await runtime.send('start', created)).error).toContain('waits for the agent of Runtime Enforcer');
    expect(await runtime.run()).toBe('creation refused');
    expect(await node.passed()).toEqual([]);
  });

  it('the gate accepts a list of containers that needs several messages, and frees the memory', async () => {
    const { runtime, gate } = await startGatedNode({ version, pods: 50, containers: 100, padding: 100_000 });
    expect(await runtime.run()).toBe('creation refused');
    const status = await readFile(`/proc/${await gate.worker()}/status`, 'utf8');
    expect(Number(/^VmRSS:\s+(\d+) kB/m.exec(status)?.[1])).toBeLessThan(1_536);
    expect(status).toMatch(/^Seccomp:\s+2$/m);
  });
});

it('a container waits if the agent answers late and the runtime takes that for approval', async () => {
  const { node, runtime } = await startGatedNode({ version: '0.11.0', requestTimeoutMs: 10_000 });
  await connectAgent(node, runtime, { createContainer: () => new Promise(ignore) });
  expect(await runtime.run()).toBe('creation refused');
});

it('a start that the agent refuses leaves no mark', async () => {
  const { node, runtime } = await startGatedNode();
  const agent = await connectAgent(node, runtime, {
    startContainer: () => Promise.reject(new ContainerRefusedError('no')),
  });
  const given = containerOf();
  await runtime.send('create', given);
  expect((await runtime.send('start', given)).error).toMatch(/no$/);
  await agent.stop();
  expect((await runtime.send('start', given)).error).toContain('waits for the agent');
});

it('the gate exempts the same pods as lib/api, and records their starts', async () => {
  const { node, runtime } = await startGatedNode();
  const exemptNamespaces = ['kube-system', 'cert-manager'];
  const namespaces = ['shop', ...exemptNamespaces];
  const policies = namespaces.flatMap((namespace) => [WEB, CLUSTER].map((each) => ({ ...each, namespace })));
  await node.writeList(policies, { exemptNamespaces });
  let exempted = 0;
  for (const hasAgentAnswered of [false, true]) {
    if (hasAgentAnswered) node.files.mark('connected');
    for (const namespace of namespaces) {
      for (const labels of [{}, { [POLICY_LABEL]: '' }, { [POLICY_LABEL]: 'web' }]) {
        for (const kind of ['ordinary', 'static', 'host network']) {
          const pod = { namespace, isStatic: kind === 'static', hostNetwork: kind === 'host network' };
          const facts = { ...pod, labels: new Map<string, string>(Object.entries(labels)) };
          const isExempt = isExemptFromGate(facts, { exemptNamespaces, hasAgentAnswered });
          if (isExempt) exempted++;
          const outcome = await runtime.run({ ...pod, labels });
          expect({ ...facts, outcome }).toEqual({
            ...facts,
            outcome: isExempt ? 'started' : 'creation refused',
          });
        }
      }
    }
  }
  expect((await node.passed()).map(({ reason }) => reason)).toEqual(Array(exempted).fill('exempt'));
});

function drawPolicy(draw: PolicyDraw, name: string, binding: object, labels = {}): WorkloadPolicy {
  const { metadata, spec, ...rest } = draw.policy();
  const parsed = parseWorkloadPolicy({
    ...rest,
    metadata: { ...metadata, name, labels },
    spec: { ...spec, binding },
  });
  return parsed.ok ? parsed.value : expect.fail(JSON.stringify(parsed.errors));
}

it('with random policies, only protected containers wait, and each protected one that starts is recorded', async () => {
  const { node, runtime } = await startGatedNode();
  const counts = { waited: 0, recorded: 0, monitored: 0 };
  for (let seed = 0; seed < 60; seed++) {
    const draw = new PolicyDraw(seed);
    const policies = [
      drawPolicy(draw, 'default', { namespaceDefault: true }),
      drawPolicy(draw, 'wide', { allPods: true, namespaceDefault: draw.pick([false, false, true]) }),
      drawPolicy(draw, 'copy', { allPods: true }, { [CLUSTER_POLICY_LABEL]: 'base' }),
    ].filter(() => draw.pick([true, false]));
    policies.push(drawPolicy(draw, 'web', {}));
    const implicit = summarizePolicies(policies);
    const gated = policies.map((policy) => ({
      ...policy.metadata,
      mode: policy.spec.mode,
      spec: policy.spec,
      roles: (['namespaceDefault', 'namespaceWide', 'clusterWide'] as const).filter(
        (role) => implicit[role] === policy,
      ),
    }));
    await node.writeList(gated, {}, Date.parse(DRAWN_TIMES[0]));

    for (let count = 0; count < 10; count++) {
      const workload = draw.pick([...DRAWN_WORKLOADS, { kind: 'Deployment', name: 'other' }]);
      const container = draw.pick(DRAWN_CONTAINERS);
      const label = draw.pick(['', 'web', ...policies.map(({ metadata }) => metadata.name)]);
      const labels = { [POLICY_LABEL]: label, [MODE_LABEL]: draw.pick(['', '', 'monitor']) };
      const nowMs = Date.parse(draw.pick(DRAWN_TIMES));
      const subject = { container, workload, image: draw.pick(DRAWN_IMAGES), nowMs };
      const { applied } = selectAmong({ ...subject, labels: new Map(Object.entries(labels)) }, policies);
      const isProtected = applied.some(({ mode }) => mode === 'protect');

      const before = (await node.passed()).length;
      const waits = (await runtime.run({ name: `${workload.name}-0`, container, labels })) !== 'started';
      const isRecorded = (await node.passed()).length > before;
      expect(isProtected ? waits || isRecorded : !waits, `seed ${seed}, container ${count}`).toBe(true);
      if (!isProtected) counts.monitored++;
      else counts[waits ? 'waited' : 'recorded']++;
    }
  }
  expect(counts.monitored).toBeGreaterThan(50);
  expect(counts.recorded).toBeGreaterThan(0);
  expect(counts.waited).toBeGreaterThan(5 * counts.recorded);
});

it('an exception for one workload leaves the others waiting, and its text cannot corrupt the list', async () => {
  const { node, runtime } = await startGatedNode();
  const exceptions = ['batch', 'x y\nend'].map((name) => ({
    workload: { kind: 'Job', name },
    mode: 'monitor',
  }));
  await node.writeList([{ ...WEB, spec: policyWith({}, { exceptions }).spec }]);
  expect(await runtime.run({ name: 'batches-1' })).toBe('creation refused');
  expect(await runtime.run({ name: 'batch-1' })).toBe('started');
  expect(await runtime.run({ container: 'unlisted' })).toBe('started');
  expect(await runtime.run({ name: 'a"\n\\é', labels: { [POLICY_LABEL]: 'newer' } })).toBe('started');
  expect(await node.passed()).toMatchObject([
    { version: 1, reason: 'undecided', namespace: 'shop', pod: 'batch-1', container: 'app', policy: 'web' },
    { reason: 'undecided', pod: 'a?????', podUid: 'uid', policy: 'newer' },
  ]);
});

it('records a start under a cluster policy in a namespace that is newer than the list', async () => {
  const { node, runtime } = await startGatedNode();
  await node.writeList([{ ...CLUSTER, spec: policyWith({}, { mode: 'monitor' }).spec }]);
  const annotations = { [MANAGED_POLICY_ANNOTATION]: 'base' };
  for (const facts of [{ annotations }, { namespace: 'unselected' }, { namespace: 'new', annotations }])
    expect(await runtime.run({ ...facts, labels: {} })).toBe('started');
  expect(await node.passed()).toMatchObject([{ reason: 'undecided', namespace: 'new' }]);
});

it('records a start under a cluster policy although the list is missing', async () => {
  const { node, runtime } = await startGatedNode();
  await node.files.removeList();
  for (const facts of [{ annotations: { [MANAGED_POLICY_ANNOTATION]: 'base' } }, { namespace: 'unselected' }])
    expect(await runtime.run({ ...facts, labels: {} })).toBe('started');
  expect(await node.passed()).toMatchObject([{ reason: 'no-list', namespace: 'shop' }]);
});

it('records a start under a policy that the agent has not fetched, if its mode may differ', async () => {
  const { node, runtime } = await startGatedNode();
  await node.writeList([
    WEB,
    { ...WEB, name: 'monitored', mode: 'monitor' },
    { ...WEB, name: 'paused', hasTemporaryExceptions: true },
    { ...WEB, name: 'trial', mode: 'monitor', roles: ['clusterTrial'] },
  ]);
  expect(await runtime.run()).toBe('creation refused');
  for (const policy of ['', 'monitored', 'paused'])
    expect(await runtime.run({ labels: { [POLICY_LABEL]: policy } })).toBe('started');
  expect(await node.passed()).toMatchObject([
    { reason: 'undecided', policy: 'monitored' },
    { reason: 'undecided', policy: 'paused' },
  ]);
});

it('if the list would be too long, the containers of the longest policies start and are recorded', async () => {
  const { node, runtime } = await startGatedNode();
  const long = (index: number): string => String(index).padStart(63, 'a');
  const rulesByContainer = Object.fromEntries(Array.from({ length: 60 }, (_, index) => [long(index), {}]));
  const { spec } = policyWith({}, { rulesByContainer });
  const others = Array.from({ length: 1_500 }, (_, index) => ({ name: long(0), namespace: long(index) }));
  await node.writeList([WEB, ...others.map((names) => ({ ...WEB, ...names, spec }))]);
  expect(await runtime.run()).toBe('creation refused');
  expect(await runtime.run({ labels: {} })).toBe('started');
  const labels = { [POLICY_LABEL]: long(0) };
  expect(await runtime.run({ namespace: long(1), labels, container: long(2) })).toBe('started');
  expect(await node.passed()).toMatchObject([{ reason: 'undecided', namespace: long(1) }]);
});

describe('the gate opens, and records the start,', () => {
  const edit = (change: (text: string) => string) => async (node: GateNode) =>
    node.write(LIST, change(await readFile(node.path(LIST), 'utf8')));

  it.each<[string, string, (node: GateNode) => Promise<unknown>]>([
    ['after agent release', 'released', (node) => node.write('/run/runtime-enforcer/released', '')],
    ['after agent override', 'overridden', (node) => node.files.setOverridden(true)],
    ['with nriFailopen', 'fail-open', (node) => node.writeList([WEB], { isFailOpen: true })],
    [
      'if the owner has no file for marks',
      'cannot-mark',
      (node) => rm(node.path('/run/runtime-enforcer/gate/marks')),
    ],
    ['without a list', 'no-list', (node) => node.files.removeList()],
    ['with an empty list', 'no-list', edit(() => '')],
    ['with a list of a later version', 'no-list', edit((text) => text.replace('list 1', 'list 2'))],
    ['with a list that is cut off', 'no-list', edit((text) => text.replace('end\n', ''))],
    ['with an unknown verdict', 'no-list', edit((text) => text.replace('end\n', 'own a b c d maybe\nend\n'))],
    [
      'with a very long line',
      'no-list',
      edit((text) => text.replace('end\n', `${'x'.repeat(5_000)}\nend\n`)),
    ],
    ['with a huge list', 'no-list', (node) => truncate(node.path(LIST), 2 ** 25)],
  ])('%s', async (_, reason, open) => {
    const { node, runtime } = await startGatedNode();
    expect(await runtime.run()).toBe('creation refused');
    await open(node);
    expect(await runtime.run()).toBe('started');
    expect(await node.passed()).toMatchObject([{ reason }]);
  });
});

it('each refusal names the end of the time limit, if there is one', async () => {
  const { node, runtime } = await startGatedNode();
  const refuse = async () => parseGateRefusal((await runtime.send('create', containerOf())).error ?? '');
  const first = await refuse();
  const { mtimeMs } = await stat(node.path('/run/runtime-enforcer/gate/first-refusal'));
  expect(first).toEqual({ opensAtMs: (Math.floor(mtimeMs / 1_000) + 602) * 1_000 });
  expect(await refuse()).toEqual(first);
  await node.writeList([WEB], { maxWaitMs: Infinity });
  expect(await refuse()).toEqual({ opensAtMs: undefined });
});

it('a pod with nriFailopen opens the gate although its agent never starts', async () => {
  const { node, runtime } = await startGatedNode();
  const second = node.startPodGate('second', '--fail-open');
  await expect.poll(() => runtime.run()).toBe('started');
  await second.stop();
  await expect.poll(() => runtime.run()).toBe('creation refused');
});

it('the time limit survives a restart of the agent, and ends when the agent binds a container', async () => {
  const { node, runtime } = await startGatedNode();
  await node.writeList([WEB], { maxWaitMs: 1_000 });
  expect(await runtime.run()).toBe('creation refused');
  await expect.poll(() => node.read('state')).toMatchObject({ open: 'limit' });
  await (await connectAgent(node, runtime)).stop();
  expect(await runtime.run()).toBe('started');
  expect(await node.passed()).toMatchObject([{ reason: 'limit' }]);

  await node.writeList([WEB], { maxWaitMs: Infinity });
  expect(await runtime.run()).toBe('creation refused');
  await node.writeList([WEB], { maxWaitMs: 1_000 });
  const agent = await connectAgent(node, runtime);
  expect(await runtime.run()).toBe('started');
  await agent.stop();
  expect(await runtime.run()).toBe('creation refused');
});

it('the gate counts the records that do not fit', async () => {
  const { node, runtime } = await startGatedNode();
  await node.files.setOverridden(true);
  await node.write('/var/lib/runtime-enforcer/gate/passed', '\n'.repeat(2 ** 20));
  for (let count = 0; count < 3; count++) await runtime.run();
  expect((await stat(node.path('/var/lib/runtime-enforcer/gate/passed'))).size).toBe(2 ** 20);
  expect((await stat(node.path('/var/lib/runtime-enforcer/gate/passed-lost'))).size).toBe(3);
});

it("under CRI-O, the gate records a start instead of killing a process outside the container's cgroup", async () => {
  const { node, runtime } = await startGatedNode({ name: 'cri-o' });
  const bystander = spawn('sleep', ['600']);
  onTestFinished(() => void bystander.kill());
  for (const pid of [0, bystander.pid ?? 0]) await runtime.send('start', containerOf({ pid }));
  expect(await node.passed()).toMatchObject([{ reason: 'not-stopped' }, { reason: 'not-stopped' }]);
  expect(bystander.signalCode).toBeNull();
});
