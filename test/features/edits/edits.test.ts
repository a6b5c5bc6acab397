// While a node applies an edit, no exec is denied that both versions let run, and none runs that both deny. Each seed draws
// two versions and some containers, of which three start during the edit. `SEED` is the first seed, `EDITS` their number.

import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  createExampleAgent,
  type ExampleAgent,
  exampleCgroupId,
  startContainer,
} from '@runtime-enforcer/agent/testing/agent-example';
import type { ExampleContainer } from '@runtime-enforcer/agent/testing/container-example';
import { entryCount } from '@runtime-enforcer/agent/testing/policy-example';
import { isImplicit, type SelectedContainer } from '@runtime-enforcer/api/policy/applied-policies';
import { policyDigest } from '@runtime-enforcer/api/policy/policy-digest';
import { MODE_LABEL, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { expect, it } from 'vitest';
import { SeededRandom } from '../../harness/memory-cluster/seeded-random.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import {
  BINDINGS,
  CONTAINERS,
  denialsOf,
  drawVersion,
  IMAGES,
  rulesFor,
  toManaged,
  toTrial,
  type VersionKind,
  WORKLOADS,
} from './versions.ts';
import { WatchedKernel } from './watched-kernel.ts';

const FIRST_SEED = Number(process.env['SEED'] ?? 1);
const EDITS = Number(process.env['EDITS'] ?? (IS_WHOLE_SUITE ? 40 : 12));
const RUNNING = 5;
const STARTING = 3;

interface Story {
  readonly edit?: 'adopts a trial' | 'changes the binding' | 'does not fit';
  /** Another agent applies the edit. Up to 0.7.0, the previous one gave one policy ID to all workloads without exceptions. */
  readonly inherits?: 'own IDs' | 'shared IDs';
}

const STORIES: Readonly<Record<string, Story>> = {
  'an edit of mode, rules and exceptions': {},
  'the adoption of a trial': { edit: 'adopts a trial' },
  'an edit that also changes the binding': { edit: 'changes the binding' },
  'an edit that does not fit': { edit: 'does not fit' },
  'an edit that the next agent finds': { inherits: 'own IDs' },
  'an edit that the next agent finds after an upgrade': { inherits: 'shared IDs' },
  'an edit that the next agent finds, and that does not fit': {
    edit: 'does not fit',
    inherits: 'shared IDs',
  },
};

interface DrawnContainer extends ExampleContainer {
  readonly name: string;
  readonly cgroupId: bigint;
  readonly subject: SelectedContainer;
}

interface Edit extends Pick<VersionKind, 'tooLarge'> {
  readonly story: Story;
  readonly random: SeededRandom;
  readonly kernel: WatchedKernel;
  readonly previous: WorkloadPolicy;
  readonly next: WorkloadPolicy;
  readonly running: readonly DrawnContainer[];
  readonly started: DrawnContainer[];
  readonly starting: readonly DrawnContainer[];
}

function drawContainer(random: SeededRandom, example: ExampleContainer): DrawnContainer {
  const [name, container, image] = [random.pick(WORKLOADS), random.pick(CONTAINERS), random.pick(IMAGES)];
  const labels = new Map<string, string>();
  if (random.fraction() < 0.8) labels.set(POLICY_LABEL, 'web');
  if (random.fraction() < 0.3) labels.set(MODE_LABEL, 'monitor');
  return {
    ...example,
    pod: { ...example.pod, name, labels },
    container: { ...example.container, name: container, image },
    name: `${name}/${container} of ${image} [${[...labels.values()].join()}]`,
    cgroupId: exampleCgroupId(example.directory),
    subject: { container, image, labels, workload: { kind: 'Pod', name } },
  };
}

function drawEdit(story: Story, seed: number, examples: readonly ExampleContainer[]): Edit {
  const random = new SeededRandom(seed);
  const bindings = story.edit === 'adopts a trial' ? [BINDINGS.all] : Object.values(BINDINGS);
  const binding = random.pick(bindings);
  const tooLarge = story.edit === 'does not fit' ? random.pick(['rule', 'exception'] as const) : undefined;
  let previous = drawVersion(random, { binding });
  let next = drawVersion(random, {
    binding:
      story.edit === 'changes the binding'
        ? random.pick(bindings.filter((each) => each !== binding))
        : binding,
    tooLarge,
  });
  if (story.edit === 'adopts a trial') [previous, next] = [toManaged(previous), toManaged(next)];
  const running = examples.map((example) => drawContainer(random, example));
  let starting = running.splice(RUNNING);
  // A container cannot start under a version that does not fit, unless the agent knows its previous rule.
  if (story.edit === 'does not fit')
    starting = starting.filter(
      ({ subject }) => story.inherits === undefined && rulesFor(previous, subject) !== undefined,
    );
  return {
    story,
    random,
    kernel: new WatchedKernel(),
    previous,
    next,
    tooLarge,
    running,
    starting,
    started: [],
  };
}

function startAgent({ kernel, random }: Edit): Promise<ExampleAgent> {
  const { maps, waitForReaders } = kernel;
  return createExampleAgent({ maps, readers: { waitForReaders }, learning: random.below(2) === 0 });
}

function watch({ kernel, previous, next }: Edit, container: DrawnContainer): void {
  const after = denialsOf(next, container.subject);
  const expected = denialsOf(previous, container.subject).map((isDenied, index) =>
    isDenied === after[index] ? isDenied : undefined,
  );
  kernel.watch({ ...container, expected });
}

async function soon({ random }: Edit, action: () => Promise<unknown>): Promise<void> {
  for (let turns = random.below(5); turns > 0; turns--) await nextTurn();
  await action();
}

async function bindPrevious(edit: Edit): Promise<ExampleAgent> {
  const { story, previous, next, running } = edit;
  const agent = await startAgent(edit);
  await agent.apply(previous);
  if (story.edit === 'adopts a trial') await agent.apply(toTrial(next));
  for (const each of running) {
    const { pod, container, subject } = each;
    if (story.inherits === 'shared IDs' && rulesFor(previous, subject)?.exceptions.length === 0)
      await agent.binder.bind({ ...pod, name: 'any' }, { ...container, image: 'any' });
    else await agent.bind(each);
  }
  for (const each of running) watch(edit, each);
  return agent;
}

async function startContainers(edit: Edit, agent: ExampleAgent): Promise<void> {
  const start = async (container: DrawnContainer): Promise<void> => {
    try {
      await agent.bind(container);
    } catch (error) {
      // It is the first container with the exception that does not fit, and the previous version is no longer in force.
      if (edit.tooLarge === 'exception' && container.pod.name === 'cart') return;
      throw error;
    }
    edit.started.push(container);
    watch(edit, container);
  };
  await Promise.all(edit.starting.map((container) => soon(edit, () => start(container))));
}

async function applyNext(edit: Edit, agent: ExampleAgent): Promise<void> {
  const work = [agent.apply(edit.next), startContainers(edit, agent)];
  if (edit.story.edit === 'adopts a trial') work.push(soon(edit, () => agent.applier.remove('shop/trial')));
  await Promise.all(work);
}

/** The policy and the containers reach the agent in any order. A new container waits for its policy to be fetched. */
async function takeOver(edit: Edit, agent: ExampleAgent): Promise<void> {
  const { random, previous, next, running } = edit;
  // A policy that pods do not name is stored on the node, in the last version that the previous agent received.
  if (isImplicit(previous)) await agent.apply(random.pick([previous, next]));
  const load = () => agent.apply(next).then(() => startContainers(edit, agent));
  const find = () => agent.reconcile(...running);
  await random.pick<() => Promise<unknown>>([
    () => load().then(find),
    () => find().then(load),
    () => Promise.all([soon(edit, load), soon(edit, find)]),
  ])();
}

/** The next version is in force. If it has failed, only the containers that it does not protect have changed. */
function expectOutcome(edit: Edit, agent: ExampleAgent, title: string): void {
  const { story, kernel, previous, next } = edit;
  const { state, digest } = agent.table.state('shop/web') ?? {};
  if (story.edit !== 'does not fit')
    expect([state, digest], title).toEqual(['ready', policyDigest(next.spec)]);
  for (const container of [...edit.running, ...edit.started]) {
    const { name, subject, cgroupId } = container;
    const hasFailed =
      state === 'failed' || (edit.tooLarge === 'exception' && agent.bound(container)?.state === 'waiting');
    const withoutCanary = new Map(subject.labels.entries().filter(([key]) => key !== MODE_LABEL));
    const isProtected = rulesFor(next, { ...subject, labels: withoutCanary })?.mode === 'protect';
    const versions = [hasFailed && isProtected ? previous : next];
    // The agent may have loaded the version before it found the workload whose exception does not fit.
    if (edit.tooLarge === 'exception') versions.push(next);
    expect(
      versions.map((each) => denialsOf(each, subject)),
      `${title}, ${name}`,
    ).toContainEqual(kernel.denialsOf(cgroupId));
  }
}

async function expectWayBack(edit: Edit, agent: ExampleAgent, title: string): Promise<void> {
  await agent.apply(edit.previous);
  await agent.settled();
  expect(Object.fromEntries(edit.kernel.faults), title).toEqual({});
  expectOutcome({ ...edit, story: {}, tooLarge: undefined, next: edit.previous }, agent, title);
}

async function expectNoLeak(agent: ExampleAgent, title: string): Promise<void> {
  for (const { containerId } of agent.binder.containers()) await agent.binder.unbind(containerId);
  await agent.applier.remove('shop/web');
  await agent.binder.verify();
  await agent.settled();
  const { values } = await agent.maps.policies.entries();
  const left = [agent.table.states().size, await entryCount(agent.maps), values.some((byte) => byte !== 0)];
  expect(left, title).toEqual([0, 0, false]);
}

it.each(Object.entries(STORIES))('every verdict is that of a version during %s', async (_, story) => {
  const examples = Array.from({ length: RUNNING + STARTING }, () => startContainer('app'));
  for (let seed = FIRST_SEED; seed < FIRST_SEED + EDITS; seed++) {
    const title = `SEED=${seed}`;
    const edit = drawEdit(story, seed, examples);
    let agent = await bindPrevious(edit);
    if (story.inherits === undefined) {
      await applyNext(edit, agent);
    } else {
      agent.table.stop();
      agent = await startAgent(edit);
      await takeOver(edit, agent);
    }
    await agent.settled();
    expect(Object.fromEntries(edit.kernel.faults), title).toEqual({});
    expectOutcome(edit, agent, title);
    await expectWayBack(edit, agent, `${title}, the way back`);
    edit.kernel.stop();
    await expectNoLeak(agent, title);
  }
});
