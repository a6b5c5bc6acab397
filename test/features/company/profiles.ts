// Draws the applications of a company.
import type { SeededRandom } from '../../harness/memory-cluster/seeded-random.ts';
import type { WorkloadKind } from '../../harness/memory-cluster/workload-objects.ts';
import {
  drawManyTasks,
  drawOptionPair,
  drawTasks,
  type Schedule,
  SIDECAR_TASK,
  type Task,
  PLAYED_DAYS,
} from './tasks.ts';

/** The namespace of a pull request. It may be deleted. */
export const PREVIEW_NAMESPACE = 'pr-1';
const NAMESPACES = ['shop', 'shop', 'data', 'data', PREVIEW_NAMESPACE];
const COMPANY_SIZE = 5;
const CROWD_SIZE = 7;

interface Shape {
  readonly stem: string;
  readonly kind: WorkloadKind;
  /**
   * - `service`: it always has a pod. `scaled`: an autoscaler gives it one at night.
   * - `run`: a pod starts at night, and succeeds. `queue`: each pod runs until the next one starts.
   */
  readonly life: 'service' | 'scaled' | 'run' | 'queue';
  /** Set for a Deployment with the strategy `Recreate`. */
  readonly isRecreated?: true;
  /** The kind of which an operator creates one object for each run or revision. */
  readonly operator?: { readonly apiVersion: string; readonly kind: string };
}

const WEB: Shape = { stem: 'web', kind: 'Deployment', life: 'service' };
const DATABASE: Shape = { stem: 'db', kind: 'StatefulSet', life: 'service' };
const UPLOADS: Shape = { ...WEB, stem: 'uploads', isRecreated: true };
const REPORT: Shape = { stem: 'report', kind: 'CronJob', life: 'run' };
/** No list of kinds has its operator, so only a pod that stays can show that it runs once. */
const DUMP: Shape = {
  stem: 'dump',
  kind: 'Job',
  life: 'run',
  operator: { apiVersion: 'example.org/v1', kind: 'Dump' },
};
const SHAPES: readonly Shape[] = [
  DUMP,
  WEB,
  WEB,
  REPORT,
  REPORT,
  DATABASE,
  { stem: 'logs', kind: 'DaemonSet', life: 'service' },
  { stem: 'consumer', kind: 'Deployment', life: 'scaled' },
  { stem: 'import', kind: 'Job', life: 'run' },
  { stem: 'task', kind: 'Pod', life: 'queue' },
  { ...WEB, stem: 'api', operator: { apiVersion: 'serving.knative.dev/v1', kind: 'Revision' } },
  {
    stem: 'etl',
    kind: 'Pod',
    life: 'run',
    operator: { apiVersion: 'sparkoperator.k8s.io/v1beta2', kind: 'SparkApplication' },
  },
  { stem: 'backup', kind: 'Job', life: 'run', operator: { apiVersion: 'k8up.io/v1', kind: 'Backup' } },
];

export interface Profile extends Shape {
  readonly namespace: string;
  /** The names of its objects begin with it, and no other application's do. */
  readonly name: string;
  /** 0 if it is older than the policy. Each application exists at the first round. */
  readonly firstDay: number;
  /** For a run: the only day of the week on which it starts. */
  readonly weekday: number | undefined;
  /** For a run: whether its pod stays until the next one has ended. */
  readonly keepsLastRun: boolean;
  readonly hasSidecar: boolean;
  /** It is one of the applications that together overflow the status of their namespace. */
  readonly isInCrowd: boolean;
  /** When its tasks can run. */
  readonly schedules: readonly Schedule[];
  /** Two of its shell commands differ by an option. */
  readonly hasOptionPair: boolean;
  readonly tasks: readonly Task[];
}

export function drawProfiles(random: SeededRandom): Profile[] {
  return Array.from({ length: COMPANY_SIZE }, (_, index) => drawProfile(random, random.pick(SHAPES), index));
}

/** Draws a company whose database and first web server are older than the installation. */
export function drawOldProfiles(random: SeededRandom): Profile[] {
  const old = [DATABASE, WEB].map((shape, index) => ({ ...drawProfile(random, shape, index), firstDay: 0 }));
  const others = Array.from({ length: COMPANY_SIZE - old.length }, (_, index) =>
    drawProfile(random, random.pick([...SHAPES, UPLOADS]), old.length + index),
  );
  return [...old, ...others];
}

export function withOptionPair(random: SeededRandom, profile: Profile): Profile {
  const pair = drawOptionPair(random, profile.schedules);
  return { ...profile, hasOptionPair: pair.length > 0, tasks: [...profile.tasks, ...pair] };
}

export function drawCrowd(random: SeededRandom): Profile[] {
  const profiles: Profile[] = [];
  for (let count = 0; count < CROWD_SIZE; count++) {
    const tasks = drawManyTasks(random);
    const profile = drawProfile(random, WEB, COMPANY_SIZE + count);
    profiles.push({ ...profile, namespace: 'shop', firstDay: 0, hasSidecar: false, isInCrowd: true, tasks });
  }
  return profiles;
}

function drawProfile(random: SeededRandom, shape: Shape, index: number): Profile {
  const { stem, kind, life } = shape;
  const firstDay = random.below(5) === 0 ? random.pick(PLAYED_DAYS) : 0;
  const weekday = kind === 'CronJob' && random.below(3) === 0 ? random.pick(PLAYED_DAYS) : undefined;
  const isRun = life === 'run' || life === 'queue';
  const schedules: Schedule[] = isRun ? ['start', 'end'] : ['start', 'often', 'nightly'];
  // A run that has succeeded is not young, so the first run of a new application must show all of its tasks.
  const isNewRun = isRun && kind !== 'CronJob' && firstDay > 0;
  if (!isNewRun) schedules.push(weekday ?? random.pick(PLAYED_DAYS));
  const tasks = drawTasks(random, schedules);
  const hasSidecar = kind !== 'Pod' && random.below(4) === 0;
  return {
    ...shape,
    namespace: random.pick(NAMESPACES),
    name: `${stem}-${String.fromCodePoint(0x61 + index)}`,
    firstDay,
    weekday,
    keepsLastRun: shape === DUMP || (life === 'run' && random.below(2) === 0),
    hasSidecar,
    isInCrowd: false,
    schedules,
    hasOptionPair: false,
    tasks: hasSidecar ? [...tasks, SIDECAR_TASK] : tasks,
  };
}
