// One random sequence of commands and events, with the checks after each step. docs/development/testing.md lists them.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { vi } from 'vitest';
import { type Meaning, meaningOf } from './command-meaning.ts';
import { APPLICATIONS, CONTAINER, describeRight, EXECS, isViolation, type Right } from './rights.ts';
import { CLUSTER_POLICY, SimulatedCluster } from './simulated-cluster.ts';

const STEPS = 12;
const START_MS = Date.parse('2026-03-01T08:00:00Z');
const MINUTE_MS = 60_000;

/** Most faults need a policy that denies, and many a trial. */
const BEGINNINGS = [
  ['protect namespace shop --mode protect'],
  ['protect cluster --mode protect'],
  ['protect cluster --mode protect', 'protect cluster --restrict'],
  ['sync', 'protect cluster --restrict'],
  ['protect deploy/web -n shop', 'protect deploy/web -n shop --mode protect'],
];

/** How the output says that a policy stops denying. */
const STOPS_DENYING = /"monitor" mode|monitor mode|only reports|unbound|deleted|no longer applies/;
/** How a preview says that it cannot name what will be denied. */
const UNTRIED = 'it is not known wh';
/** The printed commands that restore what the command has changed. */
const UNDOES = /To deny again|To close it now|To withdraw/;
const PRINTED_COMMAND = /kubectl runtime-enforcer (.*?)(?=[;.] |$)/g;

/** A trial as a person writes it, who wants to spare one namespace. */
const SPARING_TRIAL = {
  executables: { shells: 'Deny' },
  exceptions: [{ namespace: 'shop', mode: 'monitor' }],
};

export interface Finding {
  /** The same for all findings of one fault. */
  readonly kind: string;
  /** The seed, the steps and the output. */
  readonly report: string;
}

interface Result {
  readonly code: number;
  readonly output: string;
}

export class Sequence {
  readonly findings: Finding[] = [];
  readonly #seed: number;
  readonly #cluster: SimulatedCluster;
  #state: number;
  #history: string[] = [];

  /** Sets the system time. The caller restores it. */
  constructor(seed: number) {
    vi.setSystemTime(START_MS);
    this.#seed = seed;
    this.#state = Math.imul(seed, 0x9e3779b1);
    this.#cluster = new SimulatedCluster();
  }

  async run(): Promise<void> {
    for (const line of this.#pick(BEGINNINGS)) {
      if (line === 'sync') this.#sync('protect');
      else await this.#step(line.split(' '));
    }
    while (this.#history.length < STEPS) {
      const kind = this.#random(20);
      if (!this.#cluster.isControllerRunning && kind < 8) this.#setController('running');
      else if (kind < 16) await this.#step(this.#chooseCommand().split(' ').filter(Boolean));
      else this.#chooseEvent()();
    }
  }

  #chooseCommand(): string {
    const { namespace, name } = this.#pick(APPLICATIONS);
    const workload = `deploy/${name} -n ${namespace}`;
    const mode = this.#pick(['', '', '--mode protect', '--mode protect', '--mode monitor']);
    const restrict = this.#pick(['', '', '--restrict', '--restrict --allow-learned']);
    const end = this.#pick(['--for 10m --reason test', '--for 1h --reason test']);
    const policy = this.#pick([
      'cluster-policy',
      'cluster-policy',
      'cluster-policy-trial',
      'only-images',
      `deploy-${name}`,
    ]);
    const entry = `${policy} ${CONTAINER} ${EXECS.tool.path} --workload ${workload}`;
    return this.#pick([
      'protect cluster --mode monitor',
      'protect cluster --mode protect',
      `protect cluster ${mode} ${restrict}`,
      `protect cluster ${mode} --deny ${EXECS.apt.path}`,
      `protect namespace ${namespace} ${mode} ${restrict}`,
      `protect ${workload}`,
      `protect ${workload} ${mode}`,
      `protect ${workload} ${mode} --restrict`,
      `unprotect cluster ${this.#pick(['--mode monitor', '--trial', '--restrict', ''])}`,
      `unprotect ${this.#pick([`namespace ${namespace}`, workload])} ${this.#pick(['--mode monitor', '--for 0', ''])}`,
      `unprotect namespace ${namespace} ${end}`,
      `unprotect ${workload} ${end}`,
      `unprotect ${workload} ${end}`,
      `policy allow ${entry}`,
      `policy allow ${entry} ${end}`,
      `policy ${this.#pick([`allow ${entry} ${end}`, `deny ${entry}`])}`,
    ]);
  }

  #chooseEvent(): () => void {
    if (!this.#cluster.isControllerRunning) return () => this.#wait(20);
    return this.#pick([
      () => this.#wait(this.#pick([5, 20, 90])),
      () => this.#sync(this.#pick(['protect', 'protect', 'monitor'])),
      () => this.#sync('protect'),
      () => this.#setController('stopped'),
      () => {
        this.#history.push(`kubectl patch: trial ${JSON.stringify(SPARING_TRIAL)}`);
        this.#cluster.patch({ trial: SPARING_TRIAL });
      },
    ]);
  }

  #setController(state: 'running' | 'stopped'): void {
    this.#history.push(`the controller is ${state}`);
    this.#cluster.setController(state);
  }

  #wait(minutes: number): void {
    this.#history.push(`${minutes} minutes pass`);
    const before = this.#cluster.rights();
    vi.setSystemTime(Date.now() + minutes * MINUTE_MS);
    this.#cluster.reportViolations();
    for (const right of findGained(before, this.#cluster.rights()))
      this.#report('time has granted a right', right);
  }

  /** A sync takes no right that the file gives, and none that has an end. */
  #sync(mode: string): void {
    this.#history.push(`a sync applies the cluster policy in ${mode} mode`);
    const cluster = this.#cluster;
    const file = createFile(mode);
    const [before, lasting] = [cluster.rights(), cluster.lastingRights()];
    const restore = cluster.save();
    cluster.deleteClusterPolicy();
    cluster.apply(file);
    const ofFile = cluster.rights();
    restore();
    cluster.apply(file);
    for (const [index, right] of cluster.rights().entries()) {
      const [previous, final, wanted] = [before[index], lasting[index], ofFile[index]];
      if (previous === undefined || final === undefined || wanted === undefined) continue;
      const wasAllowed = previous.verdicts.get('cluster') === 'allowed';
      if (wasAllowed && isViolation(right, 'cluster') && !isViolation(wanted, 'cluster'))
        this.#report('a sync has kept rules without their exceptions', right);
      const denies = (each: Right) => each.verdicts.get('cluster') === 'denied';
      if (denies(final) && !denies(previous) && denies(right))
        this.#report('a sync has ended a grant early', right);
    }
  }

  /** Runs a command, and tries in a copy of the cluster one command that it prints, and the one that takes it back. */
  async #step(words: readonly string[]): Promise<void> {
    const before = this.#cluster.rights();
    const { code, output } = await this.#runChecked(words);
    if (!this.#cluster.isControllerRunning) return;
    const lines = output.split('\n');
    const printed = lines.flatMap((line) =>
      Array.from(line.matchAll(PRINTED_COMMAND), ([, text = '']) => ({ line, text })),
    );
    if (printed.length > 0) {
      const { line, text } = this.#pick(printed);
      await this.#inCopy(
        async () => await this.#tryPrinted(toWords(text), UNDOES.test(line) ? before : undefined),
      );
    }
    const takeBack = meaningOf(words)?.takeBack;
    if (code === 0 && takeBack !== undefined && findGained(before, this.#cluster.rights()).length > 0) {
      await this.#inCopy(async () => {
        const result = await this.#runChecked(takeBack);
        for (const right of findGained(before, this.#cluster.rights()))
          this.#report(`no command takes back what ${nameOf(words)} has granted`, right, result);
      });
    }
  }

  /** @param restored the rights that the command was printed to restore */
  async #tryPrinted(words: readonly string[], restored: readonly Right[] | undefined): Promise<void> {
    const result = await this.#runChecked(words.filter((word) => word !== '-w'));
    // 3 is a finding, such as a violation, or a workload that is left out because of one.
    if (result.code === 3) return;
    // No command can adopt SPARING_TRIAL, and the error says how to repair it.
    if (result.output.includes('the trial cannot be adopted')) return;
    if (result.code !== 0) this.#report(`the printed command ${nameOf(words)} fails`, undefined, result);
    else if (restored !== undefined)
      for (const right of findGained(restored, this.#cluster.rights()))
        this.#report(`the printed command ${nameOf(words)} does not deny again`, right, result);
  }

  async #runChecked(words: readonly string[]): Promise<Result> {
    this.#history.push(words.join(' '));
    const cluster = this.#cluster;
    const meaning = meaningOf(words);
    const before = cluster.rights();
    const restore = cluster.save();
    const result = await this.#execute(words, 'y');
    if (meaning === undefined) return result;
    const after = cluster.rights();
    if (result.code === 0) this.#checkOptions(words, meaning, before, result);
    if (result.code === 2) this.#report(`${nameOf(words)} rejects its options`, undefined, result);
    if (/failed calling webhook.*\n$/.test(result.output))
      this.#report('a webhook error names no way', undefined, result);
    for (const right of findGained(before, after))
      if (!isGainNamed(right, meaning, result.output))
        this.#report(`${nameOf(words)} grants a right that its output does not name`, right, result);
    const lost = findGained(after, before);
    for (const right of lost)
      if (!isLossNamed(right, meaning, result.output))
        this.#report(`${nameOf(words)} takes a right that its preview does not name`, right, result);
    if (lost.length > 0 && meaning.tightens === 'afterQuestion') {
      await this.#inCopy(async () => {
        restore();
        const declined = await this.#execute(words, 'n');
        for (const right of findGained(cluster.rights(), before))
          this.#report(`${nameOf(words)} begins to deny without a question`, right, declined);
      });
    }
    return result;
  }

  #checkOptions(words: readonly string[], meaning: Meaning, rights: readonly Right[], result: Result): void {
    // Without a controller, a command that does not wait has written what it can.
    if (!this.#cluster.isControllerRunning && words[0] === 'policy') return;
    const lastingRights = this.#cluster.lastingRights();
    for (const [index, after] of this.#cluster.rights().entries()) {
      const [before, lasting] = [rights[index], lastingRights[index]];
      if (before === undefined || lasting === undefined || !meaning.covers(after.application)) continue;
      const unmet = meaning.findUnmet({ before, after, lasting });
      if (unmet !== undefined) this.#report(`${nameOf(words)} succeeds, and ignores ${unmet}`, after, result);
    }
  }

  /** Everything that can react has reacted when a write returns, so no command waits. */
  async #execute(words: readonly string[], answer: 'y' | 'n'): Promise<Result> {
    const waits = words[0] === 'protect' || words[0] === 'unprotect';
    const { code, stdout, stderr } = await this.#cluster.run(
      waits ? [...words, '--timeout', '0s'] : words,
      answer,
    );
    return { code, output: stdout + stderr };
  }

  async #inCopy(work: () => Promise<void>): Promise<void> {
    const restore = this.#cluster.save();
    const history = [...this.#history];
    await work();
    restore();
    this.#history = history;
  }

  #report(kind: string, right: Right | undefined, result?: Result): void {
    const title = `SEED=${this.#seed}: ${kind}${right === undefined ? '' : `: ${describeRight(right)}`}`;
    const lines = [title, ...this.#history.map((step) => `  $ ${step}`), result?.output ?? ''];
    this.findings.push({ kind, report: lines.join('\n') });
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random(choices.length)] as T;
  }

  /** A linear congruential generator, of which only the high bits are used. */
  #random(limit: number): number {
    this.#state = (Math.imul(this.#state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.#state / 2 ** 32) * limit);
  }
}

/** The rights that were denied, and are not any more. With swapped arguments, those that were lost. */
function findGained(before: readonly Right[], after: readonly Right[]): Right[] {
  return after.filter((right, index) => !right.isDenied && before[index]?.isDenied === true);
}

function isGainNamed({ application, exec }: Right, meaning: Meaning, output: string): boolean {
  if (!meaning.covers(application)) return false;
  if (meaning.stopsDenying) return STOPS_DENYING.test(output);
  const { path, facts } = EXECS[exec];
  // The operands of a command that can be taken back name the right.
  return meaning.takeBack?.includes(path) === true || output.includes('command' in facts ? 'shell' : path);
}

/** A preview can only name what an application was seen to run. */
function isLossNamed({ application, exec }: Right, meaning: Meaning, output: string): boolean {
  if (!meaning.covers(application) || meaning.tightens === 'never') return false;
  if (meaning.tightens === 'asked' || application.habit !== exec || output.includes(UNTRIED)) return true;
  return output
    .split('\n')
    .some((line) => line.includes(EXECS[exec].path) && line.includes(application.name));
}

function nameOf([verb = '', second = '']: readonly string[]): string {
  return `"${verb} ${second.includes('/') ? 'WORKLOAD' : second}"`;
}

function toWords(text: string): string[] {
  return Array.from(text.matchAll(/'([^']*)'|(\S+)/g), ([, quoted, plain]) => quoted ?? plain ?? '');
}

/** The file in git. It has an exception, so a sync replaces the list. */
function createFile(mode: string): KubeObject {
  const annotations = {
    'argocd.argoproj.io/tracking-id': `platform:ClusterWorkloadPolicy:${CLUSTER_POLICY}`,
  };
  const executables = { imageFiles: 'All', drift: 'Deny', readOnlyVolumes: 'Allow' };
  const exceptions = [{ namespace: 'bank', container: 'dotnet', executables: { memoryFiles: 'Allow' } }];
  return {
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name: CLUSTER_POLICY, annotations },
    spec: { mode, executables, exceptions },
  };
}
