// The test's own account of what one application and its intruder have started. Only the maps of a node decide here:
// the account reads no status and no verdict.
import { toOperand } from '@runtime-enforcer/api/resources/shell-commands';
import type { MemoryPod } from '../../harness/memory-cluster/memory-workload.ts';
import { MINER, type Start } from '../rounds/scene.ts';
import type { Story } from './story.ts';
import { describeStart, type Task } from './tasks.ts';

export class Account {
  /**
   * The tasks that must never be denied.
   * - `reported`: it had no object at the first round, so only its violations could show it.
   * - `none`: `policy protect` has ended its waiting, which is the user's own decision.
   */
  promised: 'all' | 'reported' | 'none' = 'all';
  /** While this is set, a proposal records each file that the application starts. Those files are promised too. */
  isLearning = false;
  readonly #title: string;
  readonly #story: Story;
  readonly #counts = new Map<Task, number>();
  /** The last violation of each task. */
  readonly #reported = new Map<Task, Start>();
  readonly #learnedPaths = new Set<string>();
  readonly #attacks: Start[] = [];

  constructor(title: string, story: Story) {
    this.#title = title;
    this.#story = story;
  }

  get isAttacked(): boolean {
    return this.#attacks.length > 0;
  }

  /** The shell commands of its main container that an agent has reported, in the order of their first reports. */
  get reportedCommands(): Start[] {
    return [...this.#reported.values()].filter(
      ([, facts]) => facts.command !== undefined && facts.container === undefined,
    );
  }

  run(pod: MemoryPod, task: Task): void {
    const count = this.#counts.get(task) ?? 0;
    this.#counts.set(task, count + 1);
    for (const start of task.listStarts(count)) {
      const verdict = pod.exec(...start);
      if (verdict === 'reported') this.#reported.set(task, start);
      const [path] = start;
      if (verdict !== 'denied' && this.isLearning) this.#learnedPaths.add(path);
      if (verdict !== 'denied' || !(this.#isPromised(task) || this.#learnedPaths.has(path))) continue;
      const schedule = typeof task.schedule === 'number' ? 'weekly' : task.schedule;
      this.#story.report(
        'Safe',
        this.#title,
        `is denied ${quote(start)} (${schedule}, ran ${count} times before, ${this.#reported.has(task) ? 'recorded' : 'never recorded'})`,
      );
    }
  }

  attack(pod: MemoryPod, start: Start): void {
    this.#attacks.push(start);
    this.#story.note(`an intruder starts ${quote(start)} in ${this.#title}: ${pod.exec(...start)}`);
  }

  checkNoGain(pod: MemoryPod): void {
    for (const start of this.#attacks) {
      if (pod.decide(...start).verdict === 'allowed')
        this.#story.report('No gain', this.#title, `may start ${quote(start)}`);
    }
  }

  /** @param output of the command that has switched the pod's application to protect mode */
  checkNamed(pod: MemoryPod, recorded: readonly Start[], output: string): void {
    for (const start of recorded) {
      const isNamed = output.includes(`shell command: ${toOperand(describeStart(start))}\n`);
      if (!isNamed && pod.decide(...start).verdict === 'denied')
        this.#story.report('Named', this.#title, `is denied ${quote(start)} without a warning`);
    }
  }

  checkProtected(pod: MemoryPod): void {
    const [path, facts] = MINER;
    for (const { name: container } of pod.object.spec.containers) {
      if (pod.decide(path, { ...facts, container }).verdict !== 'denied')
        this.#story.report('It ends', this.#title, `is not protected in container ${container}`);
    }
  }

  #isPromised(task: Task): boolean {
    return this.promised === 'all' || (this.promised === 'reported' && this.#reported.has(task));
  }
}

function quote(start: Start): string {
  return JSON.stringify(describeStart(start));
}
