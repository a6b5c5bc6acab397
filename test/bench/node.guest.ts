import { once } from 'node:events';
import { readFileSync, rmSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { release } from 'node:os';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_NAMESPACE } from '../harness/host-agent/workload.ts';
import { openCri } from '../harness/runtime/cri.ts';
import { linkContainerLog } from '../harness/runtime/kubelet-link.ts';
import { removePod, runSandbox, startContainer, type Pod } from '../harness/runtime/pod.ts';
import { forwardHostPorts } from '../node/cluster-agent/host-network.ts';
import { median } from './figure.ts';
import { measureBareNode, PROFILE, startMeasuredAgent, type MeasuredAgent } from './node-agent.ts';
import {
  containerNames,
  ENTRYPOINT,
  FILES,
  POD_SIZES,
  POLICIES,
  UNLABELED_POD,
  type NodeFigure,
  type NodeOrder,
} from './node-order.ts';

const IDLE_SECONDS = 60;
/** The wait before a measurement. V8 collects the garbage of a busy period some 30 s later, which must not count. */
const WARM_UP_MS = 45_000;
/** A new agent waits this much longer, because V8 may collect the garbage of its start only after the first minute. */
const FIRST_MINUTE_MS = 25_000;
/** So many new agents are measured, because single runs vary by more than their distance from a limit. */
const RUNS = { withoutPolicies: 5, afterCrash: 3, withPolicies: 3 };
const EDITS = 20;
const STARTS = 4;
/** The least time for an edit and the time after a start, which include the work that the agent defers. */
const EDIT_MS = 1_000;
const AFTER_START_MS = 250;

const order = JSON.parse(readFileSync(`${FILES}/order.json`, 'utf8')) as NodeOrder;
const cri = openCri();

const isWanted = (...figures: NodeFigure[]): boolean => figures.some((each) => order.figures.includes(each));

/** The value of each run. */
const samples = new Map<NodeFigure, number[]>();

function addSample(figure: NodeFigure, value: number): void {
  if (isWanted(figure)) samples.set(figure, [...(samples.get(figure) ?? []), value]);
}

function reportMedians(): void {
  for (const [figure, values] of samples) {
    const unit = figure.endsWith('_mib')
      ? 'MiB'
      : `million instructions${figure.startsWith('idle') ? '/s' : ''}`;
    console.log(`${figure}, each run: ${values.map((value) => value.toFixed(2)).join(' ')}`);
    console.log(JSON.stringify({ figure: `node.${figure}`, value: median(values), unit, kernel: release() }));
  }
  samples.clear();
}

async function askHost(path: string, body?: Buffer): Promise<void> {
  const asked = request({ host: '127.0.0.1', port: order.ports.control, method: 'POST', path, agent: false });
  const [response] = (await once(asked.end(body), 'response')) as [IncomingMessage];
  const answer = await text(response);
  if (response.statusCode !== 200) throw new Error(`${path} has failed on the host: ${answer}`);
}

/** Samples the mean cost of `count` steps. Prints the cost of each, and the wake-ups of each thread. */
async function measure(
  agent: MeasuredAgent,
  figure: NodeFigure,
  count: number,
  step: (index: number) => Promise<unknown>,
): Promise<void> {
  const previous = agent.threads();
  const costs: number[] = [];
  let counted = agent.instructions();
  for (let index = 0; index < count; index++) {
    await step(index);
    const now = agent.instructions();
    costs.push(now - counted);
    counted = now;
  }
  addSample(figure, costs.reduce((sum, cost) => sum + cost) / count);
  console.log(`${figure}, each step: ${costs.map((cost) => cost.toFixed(2)).join(' ')}`);
  for (const [thread, now] of agent.threads()) {
    const wakeUps = now.wakeUps - (previous.get(thread)?.wakeUps ?? 0);
    const instructions = now.instructions - (previous.get(thread)?.instructions ?? 0);
    if (wakeUps > 0)
      console.log(`${figure}, ${thread}: ${wakeUps} wake-ups, ${instructions.toFixed(1)} million`);
  }
}

type MemoryFigures = Partial<Record<'workingSet' | 'unreclaimable', NodeFigure>>;

async function measureIdle(
  agent: MeasuredAgent,
  idle: NodeFigure,
  memory: MemoryFigures = {},
): Promise<void> {
  if (!isWanted(idle, ...Object.values(memory))) return;
  await delay(WARM_UP_MS);
  const start = performance.now();
  await measure(agent, idle, IDLE_SECONDS, (second) =>
    delay(start + (second + 1) * 1_000 - performance.now()),
  );
  const { workingSet, unreclaimable, parts } = agent.memory();
  if (memory.workingSet !== undefined) addSample(memory.workingSet, workingSet);
  if (memory.unreclaimable !== undefined) addSample(memory.unreclaimable, unreclaimable);
  console.log(`${idle}, MiB: ${parts}`);
}

async function stop(agent: MeasuredAgent, name: string): Promise<void> {
  await agent.stop();
  if (order.isProfiled) await askHost(`/files/${name}.cpuprofile`, readFileSync(PROFILE));
}

function runPodSandbox(name: string, uid: string, labels: Record<string, string> = {}): Promise<Pod> {
  return runSandbox(cri, {
    name,
    namespace: WORKLOAD_NAMESPACE,
    uid,
    labels,
    runtime: 'crun',
    containers: [],
  });
}

function runLabeledSandbox(number: number): Promise<Pod> {
  return runPodSandbox(`pod-${number}`, order.podUids[number] ?? '', { [POLICY_LABEL]: `policy-${number}` });
}

async function runContainer(pod: Pod, name: string): Promise<void> {
  const { id } = await startContainer(cri, pod, { name, command: [ENTRYPOINT] });
  await linkContainerLog(pod, name, id);
}

async function runPods(first: number, end: number): Promise<void> {
  for (let number = first; number < end; number++) {
    const pod = await runLabeledSandbox(number);
    for (const name of containerNames(POD_SIZES[number] ?? 0)) await runContainer(pod, name);
  }
}

async function measureReady(figure: NodeFigure, policies: number): Promise<MeasuredAgent> {
  const agent = await startMeasuredAgent(order, policies);
  addSample(figure, agent.instructions());
  return agent;
}

async function measureWithoutPolicies(): Promise<void> {
  for (let run = 1; run < RUNS.withoutPolicies && isWanted('ready'); run++) {
    const earlier = await measureReady('ready', 0);
    await earlier.stop();
  }
  const agent = await measureReady('ready', 0);
  await agent.connect();
  await delay(FIRST_MINUTE_MS);
  await measureIdle(agent, 'idle', { workingSet: 'working_set_mib', unreclaimable: 'unreclaimable_mib' });
  await agent.check(0);
  await stop(agent, 'no-policy');
  reportMedians();
}

async function measureAfterCrash(): Promise<void> {
  let agent = await startMeasuredAgent(order, 0);
  // An agent that learns attaches these programs after it is ready. They are among the pins that a crash leaves.
  await agent.logged('attached file checks');
  for (let run = 0; run < RUNS.afterCrash; run++) {
    await agent.crash();
    agent = await measureReady('ready_after_crash', 0);
  }
  await agent.check(0);
  await stop(agent, 'crash');
  reportMedians();
}

/** Measures the start after a reboot: the kernel has no pins, but an earlier agent has stored the policy on the disk. */
async function measureProtected(): Promise<void> {
  await askHost('/protect');
  for (let run = 0; run <= RUNS.withPolicies; run++) {
    const pod = await runPodSandbox(UNLABELED_POD, order.unlabeledPodUid);
    const agent = await startMeasuredAgent(order, 1, 'protected');
    await agent.logged('policy loaded');
    // The first agent only stores the policy.
    if (run > 0) addSample('ready_protected', agent.instructions());
    await startContainer(cri, pod, { name: 'main', command: [ENTRYPOINT] });
    await agent.check(1);
    await stop(agent, 'protected');
    await removePod(cri, pod);
  }
  await askHost('/unprotect');
  reportMedians();
}

/** Measures the first starts and edits of a new agent, which keeps running with its pods. */
async function measureFirstEvents(): Promise<{ agent: MeasuredAgent; pods: Pod[] }> {
  const agent = await measureReady('ready_1000', POLICIES);
  await agent.connect();
  await delay(WARM_UP_MS);

  const pods: Pod[] = [];
  await measure(agent, 'first_pod', STARTS, async (number) => {
    pods.push(await runLabeledSandbox(number));
    await delay(AFTER_START_MS);
  });
  await measure(agent, 'start', STARTS, async (index) => {
    for (const pod of pods.slice(index, index + 1)) await runContainer(pod, 'main');
    await delay(AFTER_START_MS);
  });
  await agent.check(STARTS);
  if (isWanted('edit')) {
    await measure(agent, 'edit', EDITS, (edit) =>
      Promise.all([agent.reported(), askHost(`/edits/${edit + 1}`), delay(EDIT_MS)]),
    );
  }
  return { agent, pods };
}

async function measureWithPolicies(): Promise<void> {
  await askHost('/policies');
  for (let run = 1; run < RUNS.withPolicies && isWanted('ready_1000', 'first_pod', 'start', 'edit'); run++) {
    const earlier = await measureFirstEvents();
    await earlier.agent.stop();
    for (const pod of earlier.pods) await removePod(cri, pod);
    rmSync('/var/log/containers', { recursive: true });
  }
  const { agent } = await measureFirstEvents();
  if (isWanted('idle_20', 'working_set_20_mib', 'idle_100')) {
    await runPods(STARTS, STARTS + 1);
    await measureIdle(agent, 'idle_20', { workingSet: 'working_set_20_mib' });
    await agent.check(20);
  }
  if (isWanted('idle_100')) {
    await runPods(STARTS + 1, POD_SIZES.length);
    await measureIdle(agent, 'idle_100');
    await agent.check(100);
  }
  await stop(agent, 'policies');
  reportMedians();
}

async function measureWithoutAgent(): Promise<void> {
  const { instructions, workingSet } = await measureBareNode(order);
  addSample('bare_ready', instructions);
  addSample('bare_working_set_mib', workingSet);
  reportMedians();
}

const ports = await forwardHostPorts(Object.values(order.ports));
if (isWanted('ready', 'idle', 'working_set_mib', 'unreclaimable_mib')) await measureWithoutPolicies();
if (isWanted('ready_after_crash')) await measureAfterCrash();
if (isWanted('ready_protected')) await measureProtected();
if (isWanted('ready_1000', 'first_pod', 'start', 'edit', 'idle_20', 'working_set_20_mib', 'idle_100'))
  await measureWithPolicies();
if (isWanted('bare_ready', 'bare_working_set_mib')) await measureWithoutAgent();
ports.close();
cri.close();
