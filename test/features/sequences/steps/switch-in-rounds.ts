// A namespace whose workloads report more than its status holds is protected in rounds, while leaders change.

import { policyOf } from '../../../../kubectl-plugin/src/cluster/objects.ts';
import type { MemoryWorkload } from '../../../harness/memory-cluster/memory-workload.ts';
import type { SeededRandom } from '../../../harness/memory-cluster/seeded-random.ts';
import { CLUSTER_POLICY, CONTAINER, CROWDED_NAMESPACE } from '../applications.ts';
import { runChecked } from '../checked-command.ts';
import type { StepKind, World } from '../world.ts';

const ROUNDS = 3;
/** How many programs of a volume each workload runs at its start. Any two of the large ones fill a status. */
const PROGRAM_COUNTS = [0, 1, 55, 60, 65];
const KINDS = ['Deployment', 'StatefulSet', 'DaemonSet', 'CronJob'] as const;
const ON_VOLUME = { fileState: 'Volume' } as const;

interface Member {
  readonly workload: MemoryWorkload;
  readonly programs: readonly string[];
}

/** No round lets a workload be denied one of its own execs, and the first protects the one that has no violations. */
export const SWITCH_IN_ROUNDS: StepKind = {
  weight: 2,
  async run(world, random) {
    if (world.isDisturbed) return;
    const crowd = new Crowd(world, random);
    await crowd.deploy();
    if (world.cluster.clusterPolicy(CLUSTER_POLICY) !== undefined) await crowd.run('unprotect cluster');
    // The controller tolerates a minute between clocks, so a new policy can count what its namesake saw in that time.
    await world.cluster.advance('1m');
    await crowd.run('protect cluster');
    for (let round = 0; round < ROUNDS && world.findings.length === 0; round++) {
      await crowd.startSome();
      await crowd.resolveSome();
      if (random.below(2) === 0) {
        world.note('another controller becomes the leader');
        await world.cluster.controller.restart();
      }
      await world.pause();
      await crowd.run('protect cluster --mode protect --ready-after 10s');
      await crowd.check();
    }
    await crowd.delete();
  },
};

class Crowd {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #members: Member[] = [];

  constructor(world: World, random: SeededRandom) {
    this.#world = world;
    this.#random = random;
  }

  async deploy(): Promise<void> {
    for (const count of PROGRAM_COUNTS) {
      const options = { namespace: CROWDED_NAMESPACE, kind: this.#random.pick(KINDS) };
      const workload = await this.#world.cluster.deploy(`runs-${count}`, options);
      this.#members.push({
        workload,
        programs: Array.from({ length: count }, (_, index) => `/data/task${index}`),
      });
    }
  }

  async run(line: string): Promise<void> {
    const { code, output } = await runChecked(this.#world, line.split(' '));
    if (code !== 0) this.#world.report('a command of the switch in rounds fails', output);
    await this.#world.pause();
  }

  async startSome(): Promise<void> {
    for (const { workload, programs } of this.#members) {
      if (programs.length > 0 && this.#random.below(4) === 0) continue;
      this.#world.note(`${workload.kind} ${workload.name} starts`);
      await (workload.kind === 'CronJob' ? workload.trigger() : workload.rollOut());
      for (const pod of workload.pods.filter(({ isRunning }) => isRunning)) {
        for (const path of programs) pod.exec(path, ON_VOLUME);
        if (workload.kind === 'CronJob') await pod.finish();
      }
    }
    await this.#world.cluster.untilQuiet();
  }

  /** A user allows or acknowledges what the status shows, which may be only a part. */
  async resolveSome(): Promise<void> {
    const { cluster } = this.#world;
    const stored = cluster.policy('cluster-policy', CROWDED_NAMESPACE);
    const records = (stored && policyOf(stored).status?.violations) ?? [];
    for (const [workload, own] of Map.groupBy(
      records,
      (each) => `${each.workloadKind}/${each.workloadName}`,
    )) {
      const paths = [...new Set(own.map(({ executablePath }) => executablePath))];
      const allow = ['allow', 'cluster-policy', CONTAINER, ...paths, '--workload', workload];
      const acknowledge = ['ack', 'cluster-policy', ...own.map(({ id }) => String(id))];
      const words = this.#random.pick([allow, allow, acknowledge]);
      this.#world.note(`policy ${words[0]} for ${paths.length} programs of ${workload}`);
      await this.#world.write(() =>
        cluster.run(['policy', ...words, '-n', CROWDED_NAMESPACE, '--reason', 'test'], { answer: 'y' }),
      );
      await cluster.untilQuiet();
    }
  }

  async check(): Promise<void> {
    for (const { workload, programs } of this.#members) {
      const pod = workload.kind === 'CronJob' ? await workload.trigger() : workload.pod;
      const isDenied = (path: string): boolean => pod.decide(path, ON_VOLUME).verdict === 'denied';
      const denied = programs.filter(isDenied);
      if (denied.length > 0)
        this.#world.report(
          'a round has protected a workload that is denied its own exec',
          workload.name,
          ...denied,
        );
      if (programs.length === 0 && !isDenied('/data/miner'))
        this.#world.report('a quiet workload waits because of its neighbours', workload.name);
      // This run has not done its tasks, so it must not count as a start.
      if (workload.kind === 'CronJob') await pod.finish('Failed');
    }
  }

  async delete(): Promise<void> {
    for (const { workload } of this.#members) await workload.delete();
  }
}
