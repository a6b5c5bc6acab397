import type { RunSuite, SuiteReport } from '../../harness/runner/report.ts';
import { runTest } from '../../harness/runner/run-test.ts';
import { guestCpus } from '../../harness/vm/guest.ts';
import { type Cluster, startCluster } from './cluster.ts';
import { playCredentials } from './credentials.ts';
import { createScene, type FindingKind, removeScene, type Scene } from './scene.ts';
import { setUp, STEPS } from './steps.ts';

const ALL_STEPS = Object.keys(STEPS);
const DEFAULTS = {
  part: { seeds: '1', steps: 'wait,explain-remedy,agent,watch,override' },
  whole: { seeds: '1,2,3,4,5', steps: String(ALL_STEPS.length) },
};
const HEADINGS: Readonly<Record<FindingKind, string>> = {
  verdict: 'A tool contradicts the kernel',
  record: 'Records differ from what happened',
  remedy: 'A remedy does not work',
  wait: 'A command does not wait for its change',
};

/** The truth suite: random steps on a real node. After each, what the tools say must be what the kernel does. */
export const run: RunSuite = async (report, scope) => {
  if (scope === 'part') report.note('more seeds and steps run by name: npm test -- truth');
  const seeds = process.env['RUNTIME_ENFORCER_SEEDS'] ?? DEFAULTS[scope].seeds;
  const steps = process.env['RUNTIME_ENFORCER_STEPS'] ?? DEFAULTS[scope].steps;
  const cleanUp = new AsyncDisposableStack();
  try {
    const cluster = await startCluster(guestCpus(scope), cleanUp);
    for (const [index, seed] of seeds.split(',').entries()) {
      await runTest(
        report,
        `redacted records agree with the kernel, with seed ${seed}`,
        async () => await playCredentials(await createScene(cluster, seed, `credentials-${index}`)),
      );
      if (!(await runSeed(report, cluster, { seed, steps, namespace: `truth-${index}` }))) break;
    }
  } finally {
    await cleanUp.disposeAsync();
  }
  return report.result();
};

interface SeedOptions {
  readonly seed: string;
  /** A number of steps, or their names. */
  readonly steps: string;
  readonly namespace: string;
}

/** Runs a seed as one test. Returns false if a step could not be taken, which leaves the cluster in an unknown state. */
export async function runSeed(report: SuiteReport, cluster: Cluster, options: SeedOptions): Promise<boolean> {
  const { seed, steps, namespace } = options;
  const scene = await createScene(cluster, seed, namespace);
  const problems: string[] = [];
  await runTest(report, `the tools agree with the kernel, with seed ${seed}`, async () => {
    try {
      const names = chooseSteps(scene, steps);
      await setUp(scene);
      for (const name of names) {
        const [start, known] = [performance.now(), scene.findings.length];
        await STEPS[name]?.(scene);
        const seconds = Math.round((performance.now() - start) / 1_000);
        report.note(`${name}: ${scene.findings.length - known} findings (${seconds} s)`);
      }
      await removeScene(scene);
    } catch (error) {
      const cause = error instanceof Error && error.cause instanceof Error ? ` (${error.cause.message})` : '';
      problems.push(`After step ${scene.steps.length}: ${String(error)}${cause}`);
      problems.push(...(await cluster.node.call('agentWarnings').catch(() => [])));
    }
    if (problems.length + scene.findings.length === 0) return;
    const lines = [
      `To repeat: RUNTIME_ENFORCER_SEEDS=${seed} RUNTIME_ENFORCER_STEPS=${steps} npm test -- truth`,
      ...problems,
      ...findingLines(scene),
      'Steps:',
      ...scene.steps.map((step, index) => `  ${index + 1}. ${step}`),
    ];
    throw new Error(lines.join('\n'));
  });
  return problems.length === 0;
}

export function chooseSteps({ draw }: Scene, steps: string): readonly string[] {
  if (!/^\d+$/.test(steps)) {
    const unknown = steps.split(',').find((name) => !ALL_STEPS.includes(name));
    if (unknown === undefined) return steps.split(',');
    throw new Error(`RUNTIME_ENFORCER_STEPS: no step is named ${unknown}; expected ${ALL_STEPS.join(', ')}`);
  }
  const remaining: string[] = [];
  return Array.from({ length: Number(steps) }).flatMap(() => {
    if (remaining.length === 0) remaining.push(...ALL_STEPS);
    return remaining.splice(draw(remaining.length), 1);
  });
}

/** One line for each rule that was broken, with its steps and its first example. */
function findingLines({ findings }: Scene): readonly string[] {
  return [...Map.groupBy(findings, ({ kind }) => kind)].flatMap(([kind, ofKind]) => [
    `${HEADINGS[kind]}:`,
    ...Array.from(
      Map.groupBy(ofKind, ({ rule }) => rule),
      ([rule, cases]) => {
        const steps = [...new Set(cases.map(({ step }) => step))].join(', ');
        return `  ${rule}, after step ${steps}. For example: ${cases[0]?.example ?? ''}`;
      },
    ),
  ]);
}
