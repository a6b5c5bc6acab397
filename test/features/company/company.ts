// Plays one company, day by day. A day has a night with its runs, the disturbances, and the administrator's work.
import { MemoryCluster } from '../../harness/memory-cluster/cluster.ts';
import { SeededRandom } from '../../harness/memory-cluster/seeded-random.ts';
import { fromGuide } from '../rounds/guide.ts';
import { listWaiting } from '../rounds/scene.ts';
import { Administrator, type Desk } from './administrator.ts';
import { Application } from './application.ts';
import {
  ATTACKS,
  type Disturbance,
  DISTURBANCES,
  dropProgram,
  inject,
  runJobOnce,
  takeGrantsBack,
  type World,
} from './disturbances.ts';
import { commitImageRules, commitShellRules } from './git.ts';
import { StepFollower } from './step-follower.ts';
import { Story } from './story.ts';
import { drawCrowd, drawProfiles, type Profile, withOptionPair } from './profiles.ts';
import { PLAYED_DAYS, WEEK_DAYS } from './tasks.ts';

export const DAY_MS = 86_400_000;
const LAST_DISTURBED_DAY = 2 * WEEK_DAYS;
/** Each obstacle can hide the next for a week: a loss, a weekly task, its grant, a start, and the time after it. */
const MAX_WEEKS = 9;
const PAIR_SEED_OFFSET = 1_000_003;
/** The second administrator goes on for at least this long, to meet the steps of workloads that never become ready. */
const LEAST_FOLLOWED_DAYS = 3 * WEEK_DAYS;
/** These commands exit with 3 if they have found something. */
export const REPORTING_COMMANDS = /^(doctor|proposal review)/;

/** `reader` is the {@link Administrator}, and `follower` is the {@link StepFollower}. */
export type Role = 'reader' | 'follower';

export async function playCompany(seed: number, role: Role): Promise<Story> {
  const random = new SeededRandom(seed);
  const learning = random.below(2) === 0;
  return await playInCluster({ seed, random, learning }, (world) => new Company(world, seed, role).play());
}

/** Starts a cluster without applications, lets `play` act in it, and returns what happened. */
export async function playInCluster(
  { seed, random, learning }: Readonly<{ seed: number; random: SeededRandom; learning: boolean }>,
  play: (world: World) => Promise<void>,
): Promise<Story> {
  const story = new Story();
  story.note(`learning is ${learning ? 'on' : 'off'}`);
  const cluster = await MemoryCluster.start({ seed, learning, statusInterval: '30s' });
  try {
    await play({ cluster, story, random, applications: new Set(), debugCopies: [] });
  } finally {
    await cluster.stop();
  }
  return story;
}

class Company implements Desk {
  readonly #world: World;
  readonly #profiles: readonly Profile[];
  readonly #administrator: Administrator;
  /** If set, this administrator takes over once the cluster policy is reporting. */
  readonly #follower: StepFollower | undefined;
  readonly #startMs = Date.now();
  /** When a commit begins to deny shells. 0 if the administrator does so, as in the guide. */
  readonly #shellRulesDay: number;
  readonly #firstGrantDay: number;
  /** No round protects an attacked application, so the companies without an intruder test the rounds more. */
  readonly #hasIntruder: boolean;

  constructor(world: World, seed: number, role: Role) {
    const { random } = world;
    this.#world = world;
    // With a generator of their own, the pairs change nothing else that a seed draws.
    const ofPairs = new SeededRandom(seed + PAIR_SEED_OFFSET);
    const profiles = drawProfiles(random).map((profile) => withOptionPair(ofPairs, profile));
    this.#administrator = new Administrator(this, { distrustsOptions: ofPairs.below(3) === 0 });
    this.#follower = role === 'follower' ? new StepFollower(this, world) : undefined;
    this.#profiles = [...profiles, ...(seed % 6 === 0 ? drawCrowd(random) : [])];
    this.#hasIntruder = seed % 2 === 0;
    this.#shellRulesDay = random.below(4) === 0 ? random.pick(PLAYED_DAYS) : 0;
    this.#firstGrantDay = random.pick(PLAYED_DAYS);
  }

  async play(): Promise<void> {
    const { story } = this.#world;
    await this.#begin();
    for (let week = 0; week < MAX_WEEKS && !this.#isDone(); week++) {
      for (const weekday of PLAYED_DAYS) {
        story.day = week * WEEK_DAYS + weekday;
        await this.#playDay(story.day);
        await (this.#follower ? this.#follow(this.#follower, story.day) : this.#administer(story.day));
      }
    }
    await (this.#follower ? this.#checkReadyAreProtected() : this.#checkAllAreProtected());
  }

  #isDone(): boolean {
    if (this.#follower === undefined) return this.#administrator.isDone;
    const { story, applications } = this.#world;
    return (
      story.day >= LEAST_FOLLOWED_DAYS &&
      [...applications].every((each) => each.isProtected || this.#awaitsDecision(each))
    );
  }

  /** The sidecars of a namespace share an image, so a decision that one application needs can hold up the others. */
  #awaitsDecision({ needsDecision, profile: { hasSidecar, namespace } }: Application): boolean {
    if (needsDecision || !hasSidecar) return needsDecision;
    return [...this.#world.applications].some(
      (each) => each.needsDecision && each.profile.hasSidecar && each.profile.namespace === namespace,
    );
  }

  async #checkReadyAreProtected(): Promise<void> {
    const { stdout } = await this.read(fromGuide('--ready-after 7d --dry-run'));
    const [sentence] = /Would switch [1-9].*/.exec(stdout) ?? [];
    if (sentence !== undefined) this.#world.story.report('It ends', 'a further round', `says: ${sentence}`);
    await this.#forEach(async (each) => {
      const pods = await each.examine();
      if (!this.#awaitsDecision(each)) for (const pod of pods) each.account.checkProtected(pod);
    });
  }

  async #checkAllAreProtected(): Promise<void> {
    const { story } = this.#world;
    await this.#forEach(async (each) => {
      for (const pod of await each.examine()) each.account.checkProtected(pod);
    });
    for (const name of listWaiting(this.#world.cluster))
      story.report('It ends', name, 'still has a waiting exception');
    if (!this.#administrator.isDone)
      story.report('It ends', 'the last round', 'still names waiting workloads');
  }

  async type(line: string): Promise<string> {
    const { cluster, story, applications } = this.#world;
    // Only the administrator who has read the warning takes the risk of `policy protect`.
    const isForcing = line.startsWith('policy protect') && this.#follower === undefined;
    const isRound = line.includes('--ready-after');
    const waiting = isForcing || isRound ? [...applications].filter(({ isProtected }) => !isProtected) : [];
    const recorded = new Map(waiting.map((each) => [each, each.listRecordedCommands()]));
    const { code, stdout, stderr } = await cluster.tryRun(line, { answer: 'y' });
    story.note(`$ ${line}\n${stderr}${stdout}`);
    if (code !== 0 && !(code === 3 && REPORTING_COMMANDS.test(line)))
      story.report('It ends', line, `exits with ${code}`);
    if (isForcing) await cluster.advance('2s');
    const switched = waiting.filter(({ isProtected }) => isProtected);
    if (isForcing) for (const application of switched) this.#noteForced(application, line);
    await Promise.all(switched.map((each) => each.examine()));
    for (const each of switched)
      for (const pod of each.runningPods)
        each.account.checkNamed(pod, recorded.get(each) ?? [], stderr + stdout);
    for (const { account, runningPods } of applications)
      for (const pod of runningPods) account.checkNoGain(pod);
    return stderr + stdout;
  }

  async read(line: string): Promise<{ stdout: string; stderr: string }> {
    const { code, stdout, stderr } = await this.#world.cluster.tryRun(line);
    this.#world.story.note(`$ ${line}\n${stderr}${line.endsWith('-o json') ? '' : stdout}`);
    if (code !== 0) this.#world.story.report('It ends', line, `exits with ${code}`);
    return { stdout, stderr };
  }

  async restart(titles: readonly string[]): Promise<void> {
    await this.#world.cluster.advance('5s');
    await this.#forEach(async (each) => {
      if (!titles.some((title) => title.includes(`/${each.profile.name}`))) return;
      this.#world.story.note(`the team of ${each.title} is asked for a restart`);
      await each.release();
    });
  }

  async askForRepair(title: string): Promise<void> {
    for (const each of this.#world.applications)
      if (title.includes(`/${each.profile.name}`)) each.removeUnlistableTasks();
    await this.restart([title]);
  }

  async #begin(): Promise<void> {
    const { cluster, random } = this.#world;
    await this.#install(0);
    await this.#forEach((each) => each.beginNight(0));
    if (random.below(3) === 0) await this.#disturb(runJobOnce);
    if (this.#hasIntruder && random.below(4) === 0) await this.#disturb(dropProgram);
    await this.#forEach((each) => each.finishRun());
    await cluster.advance('10s');
    if (this.#shellRulesDay === 0) await this.#administrator.beginReporting();
    else await commitImageRules(cluster);
  }

  async #playDay(day: number): Promise<void> {
    const { cluster, story, random, applications, debugCopies } = this.#world;
    const isDisturbed = day <= LAST_DISTURBED_DAY;
    await cluster.advance('5s');
    await cluster.skip(`${this.#startMs + day * DAY_MS - Date.now()}ms`);
    // The programs connect again.
    await cluster.advance('10s');
    for (const copy of debugCopies.splice(0)) await copy.delete();
    await this.#install(day);
    // A protected application has run all of its tasks in its examination.
    await this.#forEach(async (each) => {
      if (!each.isProtected) await each.beginNight(day);
    });
    await cluster.advance('5s');

    if (day === this.#shellRulesDay) {
      story.note('a commit denies shells');
      await commitShellRules(cluster);
    }
    // Before the first grant, a crowded status has lost the most.
    if (day === this.#firstGrantDay)
      for (const each of applications)
        if (each.profile.isInCrowd && random.below(3) === 0) inject(this.#world, each);
    for (let count = isDisturbed ? random.below(4) : 0; count > 0; count--)
      await this.#disturb(random.pick(DISTURBANCES));
    if (isDisturbed && this.#hasIntruder && random.below(3) === 0) await this.#disturb(random.pick(ATTACKS));
    await this.#forEach(async (each) => {
      each.run(['often']);
      if (isDisturbed && random.below(6) === 0 && each.profile.life === 'run')
        story.note(`${each.title} is slow today`);
      else if (each.profile.life !== 'queue') await each.finishRun();
    });
    // A storm reaches the status with its regular update.
    await cluster.advance('35s');
  }

  async #administer(day: number): Promise<void> {
    const isRoundDay = day % WEEK_DAYS === 0;
    if (isRoundDay || day === this.#firstGrantDay || this.#administrator.hasMoreToGrant)
      await this.#administrator.grant();
    if (!isRoundDay) return;
    await this.#prepareRound(day);
    await this.#administrator.takeRound();
  }

  async #follow(follower: StepFollower, day: number): Promise<void> {
    if (day % WEEK_DAYS === 0) await this.#prepareRound(day);
    if (day === WEEK_DAYS) {
      await follower.switchClusterPolicy();
      await this.#world.cluster.advance('5s');
    }
    await follower.takeSteps();
    if (day % WEEK_DAYS === 0) await follower.acceptOutages();
  }

  async #prepareRound(day: number): Promise<void> {
    const { random, applications } = this.#world;
    // No time passes between this commit and the round.
    if (day <= LAST_DISTURBED_DAY && random.below(4) === 0) await this.#disturb(takeGrantsBack);
    if (day === WEEK_DAYS)
      for (const { account, hasObject } of applications) if (!hasObject) account.promised = 'reported';
  }

  async #install(day: number): Promise<void> {
    const { cluster, story, applications } = this.#world;
    const added = this.#profiles
      .filter(({ firstDay }) => firstDay === day)
      .map((profile) => new Application(cluster, story, profile));
    for (const application of added) {
      const { life, keepsLastRun, weekday, hasSidecar } = application.profile;
      story.note(
        `${application.title} is installed: ${JSON.stringify({ life, keepsLastRun, weekday, hasSidecar })}`,
      );
      applications.add(application);
    }
    await Promise.all(added.map((each) => each.install()));
  }

  async #disturb(disturbance: Disturbance): Promise<void> {
    const { random, applications } = this.#world;
    if (applications.size > 0) await disturbance(this.#world, random.pick([...applications]));
  }

  /** The waiting of a Job or a pod that never returns also covers the workloads with its image. */
  #noteForced({ account, title, profile, canBecomeReady, hasSharedImage }: Application, line: string): void {
    account.promised = 'none';
    if (profile.hasOptionPair && this.#administrator.distrustsOptions) return;
    if (canBecomeReady && !(hasSharedImage && line.includes('--image')))
      this.#world.story.report('It ends', title, 'is protected only by "policy protect"');
  }

  async #forEach(work: (application: Application) => Promise<void>): Promise<void> {
    await Promise.all(Array.from(this.#world.applications, work));
  }
}
