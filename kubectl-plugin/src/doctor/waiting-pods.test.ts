// Tests what `workloads`, `status` and `doctor` say while a node has no agent, and after the agent is back.
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { AGENT_COMPONENT, DAEMON_SET_CAUSE } from '@runtime-enforcer/api/resources/container-event';
import { EVENTS } from '@runtime-enforcer/kube/resource-path';
import { describe, expect, it } from 'vitest';
import { toPlainText } from '../base/line.ts';
import { joinProse } from '../base/prose.ts';
import { NODES, PODS, POLICIES } from '../cluster/objects.ts';
import type { PodAndState } from '../model/pod-protection.ts';
import { componentPod } from '../testing/component-pod.ts';
import { findings, healthy, known, METRICS, pod } from '../testing/doctor-facts.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import type { ClusterFacts } from './facts.ts';
import type { PrintedFinding } from './printed-finding.ts';
import { rebootLines, startupLines } from './startup-checks.ts';

const REFUSAL =
  'the container was prevented from starting by runtime-enforcer: it has a policy in protect mode, and waits for the agent of Runtime Enforcer, which is not answering on this node';
const TIMED = `${REFUSAL}; the gate opens at 2999-01-01T10:10:00Z at the latest`;
const WAITS = 'the pod waits for the agent on node node-1';
const REFUSED = { state: { waiting: { reason: 'CreateContainerError', message: TIMED } } };
const backingOff = (startedAt: string) => ({
  state: { waiting: { reason: 'CrashLoopBackOff', message: 'back-off 40s restarting failed container' } },
  lastState: { terminated: { exitCode: 255, startedAt } },
});
const NO_IMAGE = { waiting: { reason: 'ImagePullBackOff', message: 'not found' } };

/** Creates a cluster whose only node has two protected pods with this container status. */
function createNode(
  container: object,
  { isReady = false, agentState = NO_IMAGE }: { isReady?: boolean; agentState?: object } = {},
) {
  const cluster = createFakeCluster();
  cluster.put(NODES, { metadata: { name: 'node-1' } });
  cluster.put(PODS, componentPod('controller'));
  const agent = componentPod('agent', { isReady });
  const containerStatuses = [{ name: 'agent', image: 'example.org/agent', state: agentState }];
  cluster.put(PODS, { ...agent, status: { ...agent.status, containerStatuses } });
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web' },
    spec: { mode: 'protect', defaultRules: {} },
    status: { phase: 'Ready', observedGeneration: 1 },
  });
  const putPod = (name: string, status: object, nodeName?: string) =>
    cluster.put(PODS, {
      metadata: { name, labels: { [POLICY_LABEL]: 'web' } },
      spec: { nodeName, containers: [{ name: 'app' }] },
      status,
    });
  for (const name of ['db', 'web'])
    putPod(name, { containerStatuses: [{ name: 'app', ...container }] }, 'node-1');
  const record = (component: string, reason: string, message: string) =>
    cluster.put(EVENTS, {
      metadata: { name: `web.${component}` },
      involvedObject: { kind: 'Pod', namespace: 'shop', name: 'web', fieldPath: 'spec.containers{app}' },
      source: { component, host: 'node-1' },
      lastTimestamp: '2026-01-01T10:00:00Z',
      reason,
      message,
    });
  async function rowOf(name: string) {
    const rows = JSON.parse((await cluster.run('workloads -o json')).stdout) as { name: string }[];
    return rows.find((row) => row.name === name);
  }
  async function diagnose() {
    const all = JSON.parse((await cluster.run('doctor -o json')).stdout) as PrintedFinding[];
    return all.filter(({ check }) => ['agents', 'unbound-pods'].includes(check));
  }
  return { cluster, putPod, record, rowOf, diagnose };
}

describe('a pod that the gate refuses', () => {
  it("is shown as waiting, also if the agent's Event about an earlier refusal remains", async () => {
    const { cluster, record, rowOf } = createNode(REFUSED);
    record(AGENT_COMPONENT, 'ContainerRefused', 'the policy does not exist');
    expect(await rowOf('web')).toMatchObject({ state: 'unknown', note: WAITS });
    expect((await cluster.run('workloads')).stderr).toContain(`Pod shop/web: ${WAITS}`);
    expect((await cluster.run('status --pods')).stdout).toContain(`not confirmed: ${WAITS}`);
  });

  it("is shown as waiting during the kubelet's back-off, unless it has run since the refusal", async () => {
    for (const [lastStart, note] of [
      ['2026-01-01T09:00:00Z', WAITS],
      ['2026-01-01T10:11:00Z', 'no agent is ready on the node'],
    ] as const) {
      const { cluster, record, rowOf, diagnose } = createNode(backingOff(lastStart));
      record('kubelet', 'Failed', `Error: ${TIMED}`);
      expect(await rowOf('web')).toMatchObject({ state: 'unknown', note });
      expect((await cluster.run('status --pods')).stdout).toContain(note);
      const [finding] = await diagnose();
      expect(finding?.message.includes('the gate opens at 2999-01-01T10:10:00Z')).toBe(note === WAITS);
    }
  });

  it('causes one finding for its node, with the cause, the time limit and the way to open the gate', async () => {
    const { cluster, diagnose } = createNode(REFUSED);
    const [finding, ...others] = await diagnose();
    expect(others).toEqual([]);
    expect(finding).toMatchObject({
      severity: 'error',
      subject: expect.stringContaining('node node-1') as unknown,
    });
    expect(finding?.message).toMatch(
      /2 protected pods .*shop\/db, shop\/web.* opens at 2999-01-01T10:10:00Z .*"touch \/run\/runtime-enforcer\/released".*ImagePullBackOff: not found/,
    );
    expect((await cluster.run('doctor')).stdout).not.toMatch(/is not enforced|does not cover/);
  });

  it("suggests agent release if the agent's container runs, and invents no time limit", async () => {
    const container = { state: { waiting: { message: REFUSAL } } };
    const [finding] = await createNode(container, { agentState: { running: {} } }).diagnose();
    expect(finding?.message).toMatch(/names no time.*exec -n runtime-enforcer agent-node-1 -- agent release/);
  });

  it('is protected again as soon as the agent is ready, so a tenant cannot fake an outage', async () => {
    const { rowOf, diagnose } = createNode(REFUSED, { isReady: true });
    expect(await rowOf('web')).toMatchObject({ state: 'protected', note: '' });
    expect(await diagnose()).toEqual([]);
  });

  it("is not confused with a container that writes the gate's words as its termination message", async () => {
    const { rowOf } = createNode({ state: { terminated: { reason: 'Error', exitCode: 1, message: TIMED } } });
    expect(await rowOf('web')).toMatchObject({ note: 'no agent is ready on the node' });
  });
});

it('does not call a bare pod without a node protected, and names the new node that it waits for', async () => {
  const { putPod, rowOf } = createNode({ state: { running: {} } }, { isReady: true });
  const message =
    'this pod waits for the agent of Runtime Enforcer, which must enforce the pod\'s policy and is not ready yet on the new node "node-2". The scheduler tries again by itself.';
  putPod('task', { conditions: [{ type: 'PodScheduled', status: 'False', message }] });
  expect(await rowOf('task')).toMatchObject({
    state: 'unknown',
    note: 'the pod is not scheduled; the pod waits for the agent on the new node node-2',
  });
  expect(await rowOf('web')).toMatchObject({ state: 'protected' });
});

describe("after a reboot, an agent's pod without a network", () => {
  const ENDED = { terminated: { reason: 'Unknown', exitCode: 255 } };

  /** The healthy facts are from 2026-06-01T00:00:00Z, and the gate opens ten minutes after its first refusal. */
  async function diagnose(opensAt: string, workloadKind = 'DaemonSet', gateState: object = ENDED) {
    const agent = pod('agent-1', 'n1', {
      phase: 'Running',
      conditions: ['Ready', 'PodReadyToStartContainers'].map((type) => ({ type, status: 'False' })),
      containerStatuses: [
        { name: 'agent', state: ENDED },
        { name: 'gate', state: gateState },
      ],
    });
    const containers = [{ name: 'agent', args: ['--gate-max-wait=10m'] }];
    const waiting = {
      namespace: 'mesh',
      podName: 'cni-1',
      nodeName: 'n1',
      workloadKind,
      policies: [],
      enforcement: { state: 'enforced' },
      gateRefusal: { opensAtMs: Date.parse(`2026-06-01T${opensAt}Z`) },
    };
    const all = await findings({
      agents: known([{ ...agent, spec: { nodeName: 'n1', containers } }]),
      agentMetrics: new Map(),
      pods: known([waiting as unknown as PodAndState]),
    });
    return all.find(({ check }) => check === 'agents') ?? expect.fail('no finding');
  }

  it('is said to wait for a DaemonSet that will soon pass, and the checks are not offered for release', async () => {
    const { message, repair } = await diagnose('00:09:00');
    expect(message).toMatch(/DaemonSet \(mesh\/cni-1\).* start by 2026-06-01T00:01:15Z .*pod's network/);
    expect(message).not.toMatch(/release|00:09:00/);
    expect(repair).toBe('kubectl describe pod agent-1 -n runtime-enforcer');
  });

  it('gets the time limit and the way to open the gate if no DaemonSet is about to pass', async () => {
    for (const { message } of [
      await diagnose('00:05:00'),
      await diagnose('00:09:00', 'Deployment'),
      await diagnose('00:09:00', 'DaemonSet', { running: {} }),
    ])
      expect(message).toMatch(/the gate opens at .* To open the gate now/);
  });
});

describe('an upgrade', () => {
  function upgrading(state: object): Partial<ClusterFacts> {
    const createdAt = (creationTimestamp: string, agent: ReturnType<typeof pod>) => ({
      ...agent,
      metadata: { ...agent.metadata, creationTimestamp },
    });
    const pending = { phase: 'Pending', containerStatuses: [{ name: 'agent', restartCount: 0, state }] };
    const metrics = `${METRICS}\nruntime_enforcer_gate_reboot_info{coverage="covered"} 1`;
    return {
      agents: known([
        createdAt('2026-01-01T00:00:00Z', pod('agent-1', 'n1')),
        createdAt('2026-05-31T23:59:30Z', pod('agent-2', 'n1', pending)),
      ]),
      agentMetrics: new Map([['runtime-enforcer/agent-1', known(metrics)]]),
      boundPods: known([{ metadata: { name: 'web' }, spec: { containers: [{ name: 'app' }] } }]),
    };
  }

  it('that is stuck gets a warning of a reboot, and no promise about it', async () => {
    const change = upgrading(NO_IMAGE);
    expect(await findings(change)).toMatchObject([
      {
        check: 'upgrade',
        subject: 'node n1',
        message: expect.stringContaining('A reboot would remove that agent') as unknown,
        repair: 'helm rollback runtime-enforcer -n runtime-enforcer',
      },
    ]);
    const facts = { ...(await healthy()), ...change };
    expect(toPlainText(joinProse([...rebootLines(facts), ...startupLines(facts)], '\n'))).not.toMatch(
      /reboot/i,
    );
  });

  it('that is making progress gets none', async () => {
    const change = upgrading({ waiting: { reason: 'ContainerCreating' } });
    expect(await findings(change)).toEqual([]);
    expect(rebootLines({ ...(await healthy()), ...change })).toHaveLength(1);
  });
});

describe('a DaemonSet that the gate has let start', () => {
  const runningSince = (name: string, time: string) => ({
    conditions: [{ type: 'Ready', status: 'True' }],
    containerStatuses: [{ name, state: { running: { startedAt: `2026-05-31T${time}Z` } } }],
  });
  const PODS_OF_NODE = [
    ['mesh', 'cni', 'DaemonSet', '10:02:00'],
    ['kube-system', 'proxy', 'DaemonSet', '10:00:00'],
    ['logs', 'shipper', 'DaemonSet', '10:04:00'],
    ['shop', 'web', 'Deployment', '10:02:00'],
  ] as const;

  async function diagnose(count: number, more: Partial<ClusterFacts> = {}) {
    const counter = `runtime_enforcer_gate_passed_containers_total{reason="daemon-set"} ${count}`;
    const states = PODS_OF_NODE.map(([namespace, workloadName, workloadKind]) => ({
      namespace,
      podName: `${workloadName}-1`,
      workloadKind,
      workloadName,
      mode: 'protect',
      policies: [],
      enforcement: { state: 'enforced' },
    }));
    const objects = PODS_OF_NODE.map(([namespace, name, , time]) => ({
      ...pod('', 'n1', runningSince('app', time)),
      metadata: { namespace, name: `${name}-1` },
    }));
    const all = await findings({
      agents: known([pod('agent-1', 'n1', runningSince('agent', '10:03:00'))]),
      agentMetrics: new Map([['runtime-enforcer/agent-1', known(`${METRICS}\n${counter}`)]]),
      pods: known(states as unknown as PodAndState[]),
      boundPods: known(objects),
      ...more,
    });
    return all.filter(({ check }) => check === 'gate');
  }
  const NAMED = [
    {
      subject: 'DaemonSet mesh/cni',
      message: expect.stringContaining('admission.exemptNamespaces') as unknown,
    },
  ];

  it('is named because of its Event', async () => {
    const event = {
      metadata: { name: 'cni-1.1' },
      involvedObject: { namespace: 'mesh', name: 'cni-1' },
      reason: 'ContainerStartedUnchecked',
      message: `container app started unchecked, because ${DAEMON_SET_CAUSE}`,
    };
    expect(await diagnose(0, { uncheckedStarts: [event] })).toMatchObject(NAMED);
  });

  it('is still named after its Event has expired, until its namespace is exempt', async () => {
    expect(await diagnose(1)).toMatchObject(NAMED);
    const spec = { containers: [{ name: 'controller', args: ['--exempt-namespaces=mesh'] }] };
    expect(await diagnose(1, { controllers: known([{ ...pod('controller-1', 'n1'), spec }]) })).toEqual([]);
  });

  it('is named as the likely cause if it started before the others', async () => {
    const uncheckedStarts = ['logs/shipper-1', 'mesh/cni-1'].map((key) => {
      const [namespace = '', name = ''] = key.split('/');
      const [reason, message] = ['ContainerStartedUnchecked', DAEMON_SET_CAUSE];
      return { metadata: { name }, involvedObject: { namespace, name }, reason, message };
    });
    expect(await diagnose(0, { uncheckedStarts })).toMatchObject([
      {
        subject: 'DaemonSets logs/shipper, mesh/cni',
        message: expect.stringContaining('waited for mesh/cni, whose pod started first') as unknown,
      },
    ]);
    expect((await diagnose(1))[0]?.message).not.toContain('started first');
  });

  it('is not confused with a DaemonSet that is only older than the agent', async () => {
    expect(await diagnose(0)).toEqual([]);
  });
});
