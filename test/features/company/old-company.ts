// Plays a company whose workloads are older than the installation. It begins without any policy, and its administrator
// runs nothing but next steps.
import type { ListedWorkload } from '../../../kubectl-plugin/src/forecast/listed-workload.ts';
import { SeededRandom } from '../../harness/memory-cluster/seeded-random.ts';
import { Application } from './application.ts';
import { DAY_MS, playInCluster, REPORTING_COMMANDS } from './company.ts';
import type { World } from './disturbances.ts';
import { drawOldProfiles } from './profiles.ts';
import { findRestartWithOutage, type FollowerDesk, StepFollower } from './step-follower.ts';
import type { Story } from './story.ts';
import { PLAYED_DAYS, WEEK_DAYS } from './tasks.ts';

const LEAST_WEEKS = 4;
/** A namespace whose only step comes from a slow run can get its policy late, and then needs further weeks. */
const MAX_WEEKS = 9;
/** These commands show programs, and a person must decide whether to allow them. */
const REVIEW = /^(violations|proposal review) /;
/** The advice for a workload that cannot become ready by itself ends with a command that a person may choose to run. */
const DECISION = /To switch the workload to protect mode anyway|runtime-enforcer policy (allow|set) /;

export async function playOldCompany(seed: number): Promise<Story> {
  const learning = seed % 3 === 0;
  return await playInCluster({ seed, random: new SeededRandom(seed), learning }, (world) =>
    new OldCompany(world).play({ learning, acceptsOutages: seed % 2 === 0 }),
  );
}

class OldCompany implements FollowerDesk {
  readonly #world: World;
  readonly #all: readonly Application[];
  readonly #startMs = Date.now();

  constructor(world: World) {
    const { cluster, story, random } = world;
    this.#world = world;
    this.#all = drawOldProfiles(random).map((profile) => new Application(cluster, story, profile));
  }

  async play({ learning, acceptsOutages }: Readonly<Record<'learning' | 'acceptsOutages', boolean>>) {
    const { cluster, story } = this.#world;
    for (const { agent } of cluster.nodes) await agent.stop();
    await this.#install(0);
    await cluster.advance('1m');
    for (const { agent } of cluster.nodes) await agent.start();
    for (const { account } of this.#all) {
      account.promised = 'reported';
      account.isLearning = learning;
    }

    const follower = new StepFollower(this, this.#world);
    for (let week = 0; week < MAX_WEEKS; week++) {
      if (week >= LEAST_WEEKS && (await this.#listUndecided()).length === 0) break;
      for (const weekday of PLAYED_DAYS) {
        story.day = week * WEEK_DAYS + weekday;
        await this.#playDay(story.day);
        await follower.takeSteps();
        if (acceptsOutages && story.day === 2 * WEEK_DAYS) await follower.acceptOutages();
      }
    }
    await this.#checkEnd();
  }

  async type(line: string): Promise<string> {
    const { cluster, story, applications } = this.#world;
    const firstPodOf = ({ runningPods }: Application) => runningPods[0]?.object.metadata.uid;
    const before = new Map(Array.from(applications, (each) => [each, firstPodOf(each)]));
    const { code, stdout, stderr } = await cluster.tryRun(line, { answer: 'y' });
    story.note(`$ ${line}\n${stderr}${stdout}`);
    if (code !== 0 && !(code === 3 && REPORTING_COMMANDS.test(line)))
      story.report('It ends', line, `exits with ${code}`);
    // `protect WORKLOAD` and `bind` replace pods.
    await cluster.advance('2s');
    for (const [each, uid] of before) if (firstPodOf(each) !== uid) each.run(['start']);
    return stderr + stdout;
  }

  async read(line: string): Promise<{ stdout: string; stderr: string }> {
    const { code, stdout, stderr } = await this.#world.cluster.tryRun(line);
    if (code !== 0) this.#world.story.report('It ends', line, `exits with ${code}`);
    return { stdout, stderr };
  }

  async restart(titles: readonly string[]): Promise<void> {
    for (const each of this.#world.applications) {
      if (!titles.some((title) => title.includes(`/${each.profile.name}`))) continue;
      this.#world.story.note(`${each.title} is restarted`);
      await each.release();
    }
  }

  async #install(day: number): Promise<void> {
    for (const each of this.#all.filter(({ profile }) => profile.firstDay === day)) {
      this.#world.story.note(`${each.title} is installed`);
      this.#world.applications.add(each);
      await each.install();
    }
  }

  async #playDay(day: number): Promise<void> {
    const { cluster, random, applications } = this.#world;
    await cluster.advance('5s');
    await cluster.skip(`${this.#startMs + day * DAY_MS - Date.now()}ms`);
    // The programs connect again.
    await cluster.advance('10s');
    await this.#install(day);
    await Promise.all(Array.from(applications, (each) => each.beginNight(day)));
    await cluster.advance('5s');
    // Some runs are slow, so that the administrator meets their pods.
    const finishing = [...applications].filter(
      ({ profile }) => profile.life !== 'queue' && random.below(4) > 0,
    );
    await Promise.all(finishing.map((each) => each.finishRun()));
    await cluster.advance('35s');
  }

  async #checkEnd(): Promise<void> {
    const { story, applications } = this.#world;
    for (const { namespace, name, state, nextStep } of await this.#listUndecided())
      story.report('It ends', `${namespace}/${name}`, `is ${state}, and "${nextStep}" names no decision`);
    const rows = await this.#listRows();
    for (const each of applications) {
      const own = rows.filter(({ name }) => name.startsWith(each.profile.name));
      const isProtected = own.length > 0 && own.every(({ state }) => state === 'protected');
      // The successor runs every task, so that a denial of a recorded exec shows.
      const pods = await each.examine();
      if (isProtected) for (const pod of pods) each.account.checkProtected(pod);
    }
  }

  async #listRows(): Promise<ListedWorkload[]> {
    await this.#world.cluster.untilQuiet();
    const rows = JSON.parse((await this.read('workloads -A -o json')).stdout) as ListedWorkload[];
    return rows.filter(({ namespace }) => this.#all.some(({ profile }) => profile.namespace === namespace));
  }

  /** Lists the workloads that are not protected, although nothing asks a person for a decision. */
  async #listUndecided(): Promise<ListedWorkload[]> {
    const undecided: ListedWorkload[] = [];
    for (const row of await this.#listRows())
      if (row.state !== 'protected' && !(await this.#namesDecision(row))) undecided.push(row);
    return undecided;
  }

  async #namesDecision(row: ListedWorkload): Promise<boolean> {
    const { nextStep, note, kind, namespace, name } = row;
    if (REVIEW.test(nextStep)) return true;
    const restart = findRestartWithOutage(row);
    if (restart !== undefined) {
      // The outage is a decision only if it is real. A rolling update of a Deployment starts the new pod first.
      const isRecreated = this.#all.some(({ profile }) => profile.isRecreated && profile.name === name);
      return isRecreated || !restart.includes('rollout restart deployment/');
    }
    // A run never gets as old as `--ready-after` asks, so it depends on the decision about a neighbour's violation.
    if ((kind === 'Job' || kind === 'Pod' || kind === 'SparkApplication') && note.includes(' would deny '))
      return true;
    const advice = row.readiness?.step?.advice ?? [];
    if (advice.some(({ text }) => DECISION.test(text))) return true;
    if (!nextStep.endsWith(' --dry-run')) return false;
    // The advice of a preview follows the name of the workload, and ends before the next workload that has its own.
    const [, after = ''] = (await this.type(nextStep)).split(`  ${kind} ${namespace}/${name}: `);
    return DECISION.test(/(?:\n {4}.*)+/.exec(after)?.[0] ?? '');
  }
}
