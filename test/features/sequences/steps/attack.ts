// An attack is denied, and a responder runs every command that the product prints for it.

import { recordsOf } from '@runtime-enforcer/kubectl-plugin/evidence/links';
import { splitWords } from '../../../harness/memory-cluster/memory-plugin.ts';
import { SERVER } from '../../../harness/memory-cluster/workload-objects.ts';
import { POLICIES, policyOf } from '../../../../kubectl-plugin/src/cluster/objects.ts';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { type Application, CONTAINER, type Exec } from '../applications.ts';
import { runChecked } from '../checked-command.ts';
import { findAlertsBeyondLimit } from '../series-limit.ts';
import type { Instance, StepKind, World } from '../world.ts';
import { acknowledge } from './acknowledge.ts';
import { makeNoise } from './noise.ts';

const SERIES = 'runtime_enforcer_violation_last_timestamp_seconds';
const ATTACK_TITLE = 'If this is an attack:';
const NEED = 'If the workload needs it:';
/** No team confirms an attack as its release, so a responder stops reading here. */
const AFTER_CONFIRMATION = 'first confirm with its team';
/** The first round has no text yet, and the second has. */
const ROUNDS = 2;

interface Attack {
  /** What the application runs for an honest request, just before. */
  readonly honest?: Exec;
  /** Each number gives another variation. */
  readonly variation: (number: number) => Exec;
  /** What the command of its alert has beyond the caller. */
  readonly options: readonly string[];
  /** A dropped file looks like one that the workload needs, so a responder skips that branch of `explain`. */
  readonly skipsNeed: boolean;
}

const toShell = (text: string): Exec => ({
  path: '/bin/dash',
  facts: { fileState: 'Image', command: ['sh', '-c', text] },
});

const ATTACKS: readonly Attack[] = [
  {
    honest: toShell('ping -c1 a'),
    variation: (number) => toShell(`ping -c1 x;payload${number}`),
    options: [],
    skipsNeed: false,
  },
  {
    variation: (number) => ({ path: `/tmp/xmrig-${number}`, facts: { fileState: 'Created' } }),
    options: ['--changed'],
    skipsNeed: true,
  },
];

/** After each command, the attack is still denied and its record is there. Its next variation raises an alert. */
export const ATTACK: StepKind = {
  weight: 3,
  async run(world, random) {
    if (world.isDisturbed) return;
    const attack = random.pick(ATTACKS);
    const { path, facts } = attack.variation(0);
    // An attack that ran would be learned, so it needs a policy that denies it.
    const findTargets = () =>
      world.instances().filter(({ pod }) => pod.decide(path, facts).verdict === 'denied');
    if (findTargets().length === 0) {
      await runChecked(world, ['protect', 'cluster', '--restrict', '--mode', 'protect']);
      await world.pause();
    }
    const targets = findTargets();
    if (targets.length === 0) return;
    const { application } = random.pick(targets);
    const response = new Response(world, application, attack);
    await response.attack();
    for (let round = 0; round < ROUNDS; round++) await response.follow(random.pick(response.alertCommands()));
    await response.followPolicyShow();
    if (random.below(3) > 0) return;
    await makeNoise(world);
    await response.attack();
  },
};

function createCounter() {
  return { variations: 0 };
}

class Response {
  readonly #world: World;
  readonly #application: Application;
  readonly #attack: Attack;
  /** The variations so far, the latest last. */
  readonly #tried: Exec[] = [];
  readonly #followed = new Set<string>();

  constructor(world: World, application: Application, attack: Attack) {
    this.#world = world;
    this.#application = application;
    this.#attack = attack;
  }

  /** The two forms that the chart's rules print. */
  alertCommands(): (readonly string[])[] {
    const { namespace, name } = this.#application;
    const place = ['-n', namespace, '-c', CONTAINER, '--caller', SERVER];
    return [
      ['explain', `deployment/${name}`, this.#tried.at(-1)?.path ?? '', ...place, ...this.#attack.options],
      ['violations', '-n', namespace, '--workload', name, '-o', 'wide'],
    ];
  }

  /** Tries the next variation, or a given one, and checks it and all earlier ones. */
  async attack(again?: Exec): Promise<void> {
    const world = this.#world;
    const instance = this.#instance();
    const exec = again ?? this.#attack.variation(world.state(createCounter).variations++);
    world.note(`${instance.pod.name} is attacked: ${(exec.facts.command ?? [exec.path]).join(' ')}`);
    if (this.#attack.honest !== undefined) world.exec(instance, this.#attack.honest);
    await world.cluster.advance('5s');
    const atSeconds = Math.floor(Date.now() / 1_000);
    world.exec(instance, exec);
    this.#tried.push(exec);
    await world.cluster.untilQuiet();

    const { namespace, name } = this.#application;
    const records = world.cluster.api
      .list(collectionPath(POLICIES, namespace))
      .flatMap((each) => recordsOf(policyOf(each)))
      .filter(({ workloadName, action }) => workloadName === name && action === 'protect');
    for (const { path, facts } of this.#tried) {
      if (instance.pod.decide(path, facts).verdict !== 'denied')
        world.report('advice lets an attack in', path);
      const isOfText = (given: readonly string[] | undefined) =>
        given === undefined || facts.command === undefined || given.join() === facts.command.join();
      if (!records.some((each) => each.executablePath === path && isOfText(each.arguments)))
        world.report('the record of an attack is lost', path);
    }
    const isAlerted = (await world.cluster.controller.series(SERIES)).some(
      ({ labels, value }) =>
        labels['k8s_namespace_name'] === namespace &&
        labels['workload'] === name &&
        labels['executable'] === exec.path &&
        labels['severity'] === 'critical' &&
        value >= atSeconds,
    );
    if (!isAlerted && !(await findAlertsBeyondLimit(world, this.#application)).includes('critical'))
      world.report('the next variation of an attack raises no alert', exec.path);
  }

  /** Runs a command of the plugin, and each command that it prints. */
  async follow(words: readonly string[]): Promise<void> {
    const world = this.#world;
    world.note(words.join(' '));
    const { code, stdout, stderr } = await world.write(() =>
      world.cluster.tryRun(words, { answer: () => 'y' }),
    );
    if (code !== 0 && code !== 3) world.report('the next step for an attack fails', stdout + stderr);
    if (words[0] === 'policy') {
      await world.cluster.untilQuiet();
      await this.attack();
      return;
    }
    if (words.includes('json')) return;

    const [before = '', branch = ''] = stderr.split(NEED);
    const [ofNeed = '', ofAttack] = branch.split(ATTACK_TITLE);
    const [need = ''] = ofNeed.split(AFTER_CONFIRMATION);
    // `explain` leads with the attack only if it sees a sign of one. A shell or a program of the image is no such sign.
    const hasSign = words[0] !== 'explain' || /^Suspected: |^File: .*\((?:Created|Modified)\)/m.test(stdout);
    const response = hasSign || ofAttack === undefined ? before : before + ATTACK_TITLE + ofAttack;
    const isOfAttack = words[0] === 'violations' || words[2] === this.#tried.at(-1)?.path;
    if (isOfAttack && (!response.includes(ATTACK_TITLE) || / policy (allow|set) /.test(response)))
      world.report('the advice on an attack does not lead with the attack', stdout + stderr);
    const followed =
      words[0] === 'explain' && (this.#attack.skipsNeed || !isOfAttack) ? response : response + need;
    for (const [, line = ''] of followed.matchAll(/^ +kubectl (.*)$/gm)) {
      if (this.#followed.has(line) || line.includes(' policy ack ') || world.findings.length > 0) continue;
      this.#followed.add(line);
      const [verb = '', ...operands] = splitWords(line);
      if (verb === 'runtime-enforcer')
        await this.follow(operands.slice(0, line.includes(' > ') ? -2 : undefined));
      else if (verb === 'delete') for (const name of operands.slice(1, -2)) await this.#deletePod(name);
    }
    if (words[0] === 'violations' && world.findings.length === 0) await this.#acknowledge(words);
  }

  /** `policy show` has no branches, so each of its commands must be harmless. */
  async followPolicyShow(): Promise<void> {
    const { cluster } = this.#world;
    const { namespace } = this.#application;
    for (const { metadata } of cluster.api.list(collectionPath(POLICIES, namespace))) {
      const { stderr } = await cluster.tryRun(['policy', 'show', metadata.name, '-n', namespace]);
      for (const [, line = ''] of stderr.matchAll(/^ +kubectl (runtime-enforcer policy .*)$/gm)) {
        if (this.#followed.has(line) || this.#world.findings.length > 0) continue;
        this.#followed.add(line);
        await this.follow(splitWords(line).slice(1));
      }
    }
  }

  /** Lists the violations again, because the other commands have added some, and acknowledges them as printed. */
  async #acknowledge(listing: readonly string[]): Promise<void> {
    const { stderr } = await this.#world.cluster.tryRun(listing);
    const printed = stderr.matchAll(/^ +kubectl runtime-enforcer (policy ack .*)$/gm);
    const commands = Array.from(printed, ([, line = '']) => splitWords(line));
    if (commands.length === 0) return;
    await acknowledge(this.#world, this.#application, commands);
    await this.attack();
  }

  async #deletePod(name: string): Promise<void> {
    const { cluster } = this.#world;
    const pod = cluster.pods(this.#application.namespace).find((each) => each.name === name);
    // An earlier command may have deleted it.
    if (pod === undefined) return;
    this.#world.note(`kubectl delete pod ${name}`);
    const isAttacked = pod.name === this.#instance().pod.name;
    pod.delete();
    await cluster.untilQuiet();
    // The intruder returns to the new pod with the same program.
    await this.attack(isAttacked ? this.#tried.at(-1) : undefined);
  }

  #instance(): Instance {
    const [instance] = this.#world.instances([this.#application]);
    if (instance === undefined) throw new Error(`${this.#application.name} has no running pod`);
    return instance;
  }
}
