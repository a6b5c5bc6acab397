// One application through its life: its objects, which may change their names, and the tasks of their pods.
import { resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { recordsOf } from '@runtime-enforcer/kubectl-plugin/evidence/links';
import { parseRecordedArgument } from '@runtime-enforcer/api/shell/redaction-mark';
import { policyOf } from '../../../kubectl-plugin/src/cluster/objects.ts';
import type { MemoryCluster } from '../../harness/memory-cluster/cluster.ts';
import type { MemoryPod, MemoryWorkload } from '../../harness/memory-cluster/memory-workload.ts';
import type { DeployOptions } from '../../harness/memory-cluster/workload-manifest.ts';
import { MESH_LABEL } from '../../harness/memory-cluster/workload-objects.ts';
import { shell, type Start } from '../rounds/scene.ts';
import { Account } from './account.ts';
import type { Story } from './story.ts';
import type { Profile } from './profiles.ts';
import { isCompound, type Schedule, type Task, WEEK_DAYS } from './tasks.ts';

const CONTAINER = 'app';

export class Application {
  readonly profile: Profile;
  readonly title: string;
  readonly repository: string;
  readonly account: Account;
  /** Whether a pod that is none of its own has had its image. */
  hasSharedImage = false;
  readonly #cluster: MemoryCluster;
  #tasks: readonly Task[];
  /** The newest comes first. */
  readonly #objects: MemoryWorkload[] = [];
  #generation = 0;

  constructor(cluster: MemoryCluster, story: Story, profile: Profile) {
    this.profile = profile;
    this.title = `${profile.operator?.kind ?? profile.kind} ${profile.namespace}/${profile.name}`;
    this.repository = `example.org/${profile.name}`;
    this.account = new Account(this.title, story);
    this.#cluster = cluster;
    this.#tasks = profile.tasks;
  }

  get runningPods(): MemoryPod[] {
    return this.#objects[0]?.pods.filter(({ isRunning }) => isRunning) ?? [];
  }

  get hasObject(): boolean {
    return this.#objects.length > 0;
  }

  /** Whether entries can serve it, and a round can see its start. */
  get canBecomeReady(): boolean {
    const { life, kind, keepsLastRun, tasks } = this.profile;
    const showsStart = life === 'service' || kind === 'CronJob' || keepsLastRun;
    return showsStart && !this.account.isAttacked && tasks.every(({ isListable }) => isListable);
  }

  /**
   * Whether a person may have to read something before it can be protected. That is so for a shell command that looks
   * like an attack, and for a departed Job or pod that keeps the application's image in monitor mode.
   */
  get needsDecision(): boolean {
    const { hasOptionPair, tasks } = this.profile;
    return !this.canBecomeReady || hasOptionPair || tasks.some(isCompound) || this.hasSharedImage;
  }

  /** By the stored policy, because it may have no pod whose maps could be asked. */
  get isProtected(): boolean {
    const { namespace, kind, name } = this.profile;
    const stored = this.#cluster.policy('cluster-policy', namespace);
    if (stored === undefined) return false;
    const workload = { kind, name: this.#objects[0]?.name ?? name };
    const subject = { container: CONTAINER, image: this.repository, workload };
    return resolveRules(policyOf(stored).spec, subject, Date.now()).mode === 'protect';
  }

  /** The shell commands of its main container that the stored policy has recorded, also the acknowledged ones. */
  listRecordedCommands(): Start[] {
    const stored = this.#cluster.policy('cluster-policy', this.profile.namespace);
    const starts: Start[] = [];
    for (const record of stored === undefined ? [] : recordsOf(policyOf(stored))) {
      const { podName, containerName, caller = '', arguments: recorded } = record;
      const text = parseRecordedArgument(recorded?.[2] ?? '');
      if (text && containerName === CONTAINER && this.#objects.some(({ name }) => podName.startsWith(name)))
        starts.push(shell(text, { caller }));
    }
    return starts;
  }

  async install(): Promise<void> {
    const { kind, life } = this.profile;
    if (kind === 'Job' || kind === 'Pod') return;
    await this.#createObject();
    if (life === 'service') this.#runStart();
  }

  /** A rollout, or the next revision. The other applications start anew every night. */
  async release(): Promise<void> {
    if (this.profile.life !== 'service') return;
    const [current] = this.#objects;
    if (this.profile.operator === undefined) await current?.rollOut();
    else {
      await this.#createObject();
      await current?.scale(0);
      await this.#keepObjects(2);
    }
    this.#runStart();
  }

  async beginNight(day: number): Promise<void> {
    const today = day % WEEK_DAYS || WEEK_DAYS;
    await this.finishRun();
    if ((this.profile.weekday ?? today) !== today) return;
    await this.#beginRun();
    this.run(['often', 'nightly', today]);
  }

  async finishRun(): Promise<void> {
    const { life, kind, keepsLastRun } = this.profile;
    const [pod] = this.runningPods;
    if (life === 'service' || pod === undefined) return;
    this.run(['end']);
    await this.#cluster.advance('1s');
    if (life === 'scaled') await this.#objects[0]?.scale(0);
    else await pod.finish();
    if (kind === 'Job' || kind === 'Pod') await this.#keepObjects(keepsLastRun ? 1 : 0);
  }

  run(schedules: readonly Schedule[]): void {
    const due = this.#tasks.filter(({ schedule }) => schedules.includes(schedule));
    for (const pod of this.runningPods) for (const task of due) this.account.run(pod, task);
  }

  /** Its team moves the shell commands that no entry can list into the program. */
  removeUnlistableTasks(): void {
    this.#tasks = this.#tasks.filter(({ isListable }) => isListable);
  }

  /** A Job or a bare pod with its image, which starts as the application does. Nothing is promised to it. */
  async startCopy(kind: 'Job' | 'Pod', name: string): Promise<MemoryWorkload> {
    this.hasSharedImage = true;
    const copy = await this.#cluster.deploy(name, { ...this.#template(), kind });
    const starts = this.#tasks
      .filter(({ schedule }) => schedule === 'start')
      .flatMap((task) => task.listStarts(0));
    for (const [path, facts] of starts) if (facts.container === undefined) copy.exec(path, facts);
    return copy;
  }

  /** Starts a successor, and runs every task in it. Returns the pods, which keep running. */
  async examine(): Promise<MemoryPod[]> {
    await this.finishRun();
    await this.#beginRun();
    await this.release();
    this.run(this.#tasks.map(({ schedule }) => schedule));
    return this.runningPods;
  }

  async #beginRun(): Promise<void> {
    const { life, kind } = this.profile;
    if (life === 'service') return;
    if (life === 'scaled') await this.#objects[0]?.scale(1);
    else if (kind === 'CronJob') await this.#objects[0]?.trigger();
    else await this.#createObject();
    this.#runStart();
  }

  #runStart(): void {
    if (this.runningPods.length === 0) throw new Error(`${this.title} has not started`);
    this.run(['start']);
    for (const pod of this.runningPods) this.account.checkNoGain(pod);
  }

  async #createObject(): Promise<void> {
    const { namespace, name, kind, life, operator, keepsLastRun, isRecreated } = this.profile;
    const generated = `${name}-${String(++this.#generation).padStart(5, '0')}`;
    const replicas = life === 'scaled' ? 0 : 1;
    let options: DeployOptions = { ...this.#template(), kind, replicas };
    let objectName = kind === 'Job' || kind === 'Pod' ? generated : name;
    if (operator !== undefined) {
      // This also installs the kind, which the plugin looks up.
      const plural = `${operator.kind.toLowerCase()}s`;
      this.#cluster.api.put(
        `/apis/${operator.apiVersion}/namespaces/${namespace}/${plural}/${generated}`,
        operator,
      );
      options = { ...options, owner: { ...operator, name: generated } };
      objectName = `${generated}-${kind.toLowerCase()}`;
    }
    if (isRecreated) options = { ...options, spec: { strategy: { type: 'Recreate' } } };
    if (kind === 'Pod') options = { ...options, podSpec: { restartPolicy: 'Never' } };
    if (kind === 'CronJob' && !keepsLastRun)
      options = { ...options, jobSpec: { ttlSecondsAfterFinished: 2 } };
    this.#objects.unshift(await this.#cluster.deploy(objectName, options));
  }

  async #keepObjects(count: number): Promise<void> {
    for (const object of this.#objects.splice(count)) await object.delete();
  }

  #template(): DeployOptions {
    const { namespace, hasSidecar } = this.profile;
    const containers = [{ name: CONTAINER, image: `${this.repository}:1` }];
    return { namespace, containers, labels: { [MESH_LABEL]: String(hasSidecar) } };
  }
}
