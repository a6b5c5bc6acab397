// The second administrator runs each next step that `workloads` suggests, and reads nothing else. Only the team of a
// workload reads the advice on a restart that causes an outage.
import { formatStep } from '../../../kubectl-plugin/src/forecast/readiness-report.ts';
import type { ListedWorkload } from '../../../kubectl-plugin/src/forecast/listed-workload.ts';
import { fromGuide } from '../rounds/guide.ts';
import type { Desk } from './administrator.ts';
import type { World } from './disturbances.ts';

/** The step of a workload that has no row, such as a finished Job. `workloads` prints it in a note. */
const STEP_IN_NOTE = /^ {2}NEXT STEP: (.*)/gm;
/** Such as `/web` in `kubectl rollout restart deployment/web -n shop`, or the pod in `kubectl delete pod web-x`. */
const RESTART = /^kubectl (?:rollout restart \w+\/|delete pod )(\S+) -n (\S+)$/;
const OUTAGE = /(?:all pods stop|one pod stops).* (kubectl (?:rollout restart|delete pod) \S+ -n [\w-]+)/;

export type FollowerDesk = Pick<Desk, 'type' | 'read' | 'restart'>;

/** Returns the restart that the note or the advice of a workload names together with its outage. */
export function findRestartWithOutage(row: ListedWorkload): string | undefined {
  return OUTAGE.exec(`${row.note} ${formatStep(row.readiness?.step)}`)?.[1];
}

export class StepFollower {
  readonly #desk: FollowerDesk;
  readonly #world: World;

  constructor(desk: FollowerDesk, world: World) {
    this.#desk = desk;
    this.#world = world;
  }

  async switchClusterPolicy(): Promise<void> {
    await this.#desk.type(fromGuide('--ready-after 7d\n'));
  }

  async takeSteps(): Promise<void> {
    const { stdout, stderr } = await this.#desk.read('workloads -A -o json');
    const steps = new Set([
      ...(JSON.parse(stdout) as ListedWorkload[]).map(({ nextStep }) => nextStep),
      ...Array.from(stderr.matchAll(STEP_IN_NOTE), ([, step = '']) => step),
    ]);
    steps.delete('');
    const restarts: string[] = [];
    for (const step of steps) {
      const [, name, namespace] = RESTART.exec(step) ?? [];
      if (name === undefined) await this.#desk.type(step);
      else {
        this.#checkAvailable(step, name);
        restarts.push(`${namespace}/${name}`);
      }
    }
    if (restarts.length > 0) await this.#desk.restart(restarts);
  }

  /** Each team accepts the outage that the advice names, and restarts its workload. */
  async acceptOutages(): Promise<void> {
    const { stdout } = await this.#desk.read('workloads -A -o json');
    const restarts: string[] = [];
    for (const row of JSON.parse(stdout) as ListedWorkload[]) {
      const [, name, namespace] = RESTART.exec(findRestartWithOutage(row) ?? '') ?? [];
      if (name !== undefined) restarts.push(`${namespace}/${name}`);
    }
    if (restarts.length > 0) await this.#desk.restart(restarts);
  }

  /** The controllers in memory know no update strategy, so the profile says what Kubernetes would do. */
  #checkAvailable(step: string, name: string): void {
    const { applications, story } = this.#world;
    for (const { profile, runningPods, title } of applications) {
      if (!name.startsWith(profile.name)) continue;
      const isRollingDeployment = profile.kind === 'Deployment' && step.includes('rollout restart');
      const staysAvailable = isRollingDeployment ? profile.isRecreated !== true : runningPods.length > 1;
      if (!staysAvailable) story.report('Available', title, `loses its last pod by "${step}"`);
    }
  }
}
