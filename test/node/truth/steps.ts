import { setTimeout as sleep } from 'node:timers/promises';
import { pick } from '../kernel/draw.ts';
import {
  changePods,
  deleteClusterPolicy,
  drawRules,
  editBinding,
  editExceptions,
  editRules,
  switchMode,
  toggleClusterPolicy,
  toggleTrial,
  writePolicy,
} from './changes.ts';
import { followExplain, followViolations, openWorkloads, runWaitingCommand } from './commands.ts';
import { LOADER, SHELL } from './node-protocol.ts';
import { restoreEtcd } from './restore.ts';
import { checkStep, noteStep, awaitChanges } from './round.ts';
import { attemptAll, type Fault, listPolicies, type Scene, startPod } from './scene.ts';

/** Begins and ends without a fault. It calls `checkStep` after each thing that it does. */
type Step = (scene: Scene) => Promise<void>;

const OPEN_MS = 8_000;
/** The clock of the guest starts from whole seconds. */
const CLOCK_SKEW_MS = 3_000;

/** The changes that also happen during faults. */
const CHANGES = [
  editRules,
  switchMode,
  editBinding,
  toggleClusterPolicy,
  changePods,
  toggleTrial,
  editExceptions,
];

/** How each fault begins and ends. Both return their description. */
const FAULTS: Readonly<Record<Fault, readonly [begin: Action, end: Action]>> = {
  agent: [
    async ({ cluster, draw }) => {
      const signal = pick(draw, ['SIGKILL', 'SIGTERM'] as const);
      await cluster.signalAgent(signal);
      return `end the agent with ${signal}`;
    },
    async ({ cluster }) => await cluster.startAgent().then(() => 'start the agent'),
  ],
  watch: [
    async (scene) => {
      scene.policiesAtStall = await listPolicies(scene);
      scene.cluster.setWatch('stalled');
      return "stall the agent's watch";
    },
    ({ cluster }) => {
      cluster.setWatch('open');
      return Promise.resolve("restore the agent's watch");
    },
  ],
  runtime: [
    async ({ cluster }) => {
      await cluster.node.call('setRuntimeConnection', 'cut');
      await cluster.awaitAgent('not ready');
      return 'cut the agent from the runtime';
    },
    async ({ cluster }) => {
      await cluster.node.call('setRuntimeConnection', 'open');
      await cluster.awaitAgent('ready');
      return 'connect the agent to the runtime';
    },
  ],
  controller: [
    async ({ cluster }) => await cluster.stopController().then(() => 'stop the controller'),
    async ({ cluster }) => await cluster.startController().then(() => 'start the controller'),
  ],
  override: [
    async ({ cluster, draw }) => {
      const mode = pick(draw, ['monitor', 'monitor', 'off'] as const);
      await cluster.node.call('override', mode);
      return `agent override --mode ${mode}`;
    },
    async ({ cluster }) =>
      await cluster.node.call('override', 'clear').then(() => 'agent override --mode clear'),
  ],
};

type Action = (scene: Scene) => Promise<string>;

/** Every step, by the name that selects it. A seed takes them in random order, and each once before any repeats. */
export const STEPS: Readonly<Record<string, Step>> = {
  rules: checked(editRules),
  mode: checked(switchMode),
  binding: checked(editBinding),
  'cluster-policy': checked(toggleClusterPolicy),
  pods: checked(changePods),
  trial: checked(toggleTrial),
  exceptions: checked(editExceptions),
  ending: endException,
  wait: runWaitingCommand,
  opening: openWorkloads,
  'explain-remedy': followExplain,
  'violations-remedy': followViolations,
  agent: during('agent'),
  watch: during('watch'),
  runtime: during('runtime'),
  controller: during('controller'),
  override: during('override'),
  'two-faults': async (scene) =>
    await during(
      pick(scene.draw, ['controller', 'override'] as const),
      pick(scene.draw, ['agent', 'watch', 'runtime'] as const),
    )(scene),
  restore: restoreEtcd,
  handover: replaceAgent,
  'starved-handover': replaceStarvedAgent,
};

/** The first step of every seed. */
export async function setUp(scene: Scene): Promise<void> {
  for (const scope of ['workload', 'namespace'] as const)
    noteStep(scene, await writePolicy(scene, scope, 'protect', drawRules(scene.draw)));
  await awaitChanges(scene);
  await checkStep(scene, `start ${await startPod(scene, 'own')} and ${await startPod(scene, undefined)}`);
}

function checked(action: Action): Step {
  return async (scene) => await checkStep(scene, await action(scene));
}

/** Begins faults, makes two changes, and ends the faults. */
function during(...faults: readonly Fault[]): Step {
  return async (scene) => {
    for (const fault of faults) await begin(scene, fault);
    const first = pick(scene.draw, CHANGES);
    const others = CHANGES.filter((each) => each !== first);
    for (const change of [first, pick(scene.draw, others)]) await checked(change)(scene);
    for (const fault of faults) await end(scene, fault);
  };
}

async function begin(scene: Scene, fault: Fault): Promise<void> {
  scene.faults.add(fault);
  await checked(FAULTS[fault][0])(scene);
}

async function end(scene: Scene, fault: Fault): Promise<void> {
  scene.faults.delete(fault);
  await checked(FAULTS[fault][1])(scene);
}

/** No object changes when an exception ends, yet the kernel and every tool must follow. */
async function endException(scene: Scene): Promise<void> {
  const endMs = Date.now() + OPEN_MS;
  noteStep(scene, await editExceptions(scene, new Date(endMs).toISOString()));
  await awaitChanges(scene);
  await scene.cluster.controllerMetrics();
  await sleep(endMs + CLOCK_SKEW_MS - Date.now());
  await checkStep(scene, 'wait until the exception has ended');
}

/** A rolling update, with attempts before, during and after the handover. */
async function replaceAgent(scene: Scene): Promise<void> {
  await attemptAll(scene);
  const removePrevious = await scene.cluster.startNextAgent();
  await attemptAll(scene);
  await removePrevious();
  await checkStep(scene, 'replace the agent');
}

/**
 * An upgrade on an overloaded node. A container has denials of a condition, and reports from an override. Its cluster
 * policy is deleted, and the agent stops working long before the next one takes over.
 */
async function replaceStarvedAgent(scene: Scene): Promise<void> {
  const { cluster } = scene;
  const rules = { allowed: [SHELL, LOADER], drift: 'Deny' };
  noteStep(scene, await writePolicy(scene, 'cluster', 'protect', { ...rules, imageFiles: 'All' }));
  const restricted = { ...rules, allowedInScripts: ['/usr/bin/uname'] };
  await checkStep(scene, await writePolicy(scene, 'workload', 'protect', restricted));
  scene.faults.add('override');
  await cluster.node.call('override', 'monitor');
  await checkStep(scene, 'agent override --mode monitor');
  await end(scene, 'override');
  noteStep(scene, await deleteClusterPolicy(scene));
  await awaitChanges(scene);
  // The agent reads these denials, and has no time to store them.
  await attemptAll(scene);
  await cluster.signalAgent('SIGSTOP');
  await attemptAll(scene);
  await cluster.signalAgent('SIGKILL');
  await attemptAll(scene);
  const removePrevious = await cluster.startNextAgent();
  await removePrevious();
  await checkStep(scene, 'freeze the agent, kill it, and start one in a new pod');
  await checkStep(scene, 'repeat the attempts');
}
