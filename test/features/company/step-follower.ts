// The second administrator switches the cluster policy once, as "Run in production" says. Apart from that, this
// administrator runs each next step that `workloads` suggests, and reads nothing else.
import type { ListedWorkload } from '../../../kubectl-plugin/src/output/workload-row.ts';
import { fromGuide } from '../rounds/guide.ts';
import type { Desk } from './administrator.ts';

/** The step of a workload that has no row, such as a finished Job. `workloads` prints it in a note. */
const STEP_IN_NOTE = /^ {2}NEXT STEP: (.*)/gm;
/** Such as `/web` in `kubectl rollout restart deployment/web -n shop`, or the pod in `kubectl delete pod web-x`. */
const RESTART = /^kubectl (?:rollout restart \w+\/|delete pod )(\S+) -n (\S+)$/;

export class StepFollower {
  readonly #desk: Desk;

  constructor(desk: Desk) {
    this.#desk = desk;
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
      else restarts.push(`${namespace}/${name}`);
    }
    if (restarts.length > 0) await this.#desk.restart(restarts);
  }
}
