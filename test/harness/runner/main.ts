import { pathToFileURL } from 'node:url';
import { join } from 'node:path';
import {
  type EndedSuite,
  type SuiteReport,
  type SuiteResult,
  type RunSuite,
  counts,
  createSuiteReport,
  seconds,
  summaryLines,
} from './report.ts';
import { runStaticSuite } from '../checks/static-suite.ts';
import { formatHelp } from './help.ts';
import { LEVELS, type Level, type SelectedSuite, type Suite, selectSuites } from './suites.ts';
import { runFeatureSuite, runUnitSuite } from './vitest-suite.ts';
import { inGuestSlot } from '../vm/guest-process.ts';
import { printProgress } from '../../../tools/host/progress.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';

/**
 * The groups of one stage run concurrently. The first takes the place of one guest, and then joins the last, so that
 * two cores stay busy. The level `e2e` runs alone, because an emulated node with kubelet needs two cores: on a slow
 * machine, it cannot keep its pods alive while another suite runs.
 */
const STAGES: readonly Stage[] = [[['check']], [['cluster'], ['node']], [['e2e']]];
/** Runs one suite at a time. */
const SERIAL_FLAG = '--serial';
const USAGE_EXIT_CODE = 2;

/** Groups of levels. */
type Stage = readonly (readonly Level[])[];

/** Imports a suite when it runs, so that an import error fails only that suite. */
async function loadSuite({ name, level }: Suite): Promise<RunSuite> {
  if (name === 'static') return runStaticSuite;
  if (name === 'unit') return runUnitSuite;
  if (name === 'features') return runFeatureSuite;
  const path = join(REPOSITORY, 'test', level, name, 'suite.ts');
  const { run } = (await import(pathToFileURL(path).href)) as Readonly<Record<string, unknown>>;
  if (typeof run !== 'function') throw new Error(`${path} exports no function \`run\``);
  return run as RunSuite;
}

async function runSuite(suite: SelectedSuite, write: (line: string) => void): Promise<EndedSuite> {
  const report = createSuiteReport(suite.name, write);
  const start = performance.now();
  write(`■ ${suite.name}`);
  const result = await resultOf(suite, report, start);
  const durationMs = performance.now() - start;
  write(`■ ${suite.name}: ${counts(result)} (${seconds(durationMs)})\n`);
  return { result, durationMs };
}

async function resultOf(suite: SelectedSuite, report: SuiteReport, start: number): Promise<SuiteResult> {
  try {
    const run = await loadSuite(suite);
    const result = await run(report, suite.scope);
    if (result.passed + result.failed + result.skipped > 0) return result;
    report.failed('the suite', performance.now() - start, 'it ran no test');
  } catch (error) {
    const message = error instanceof Error ? (error.stack ?? error.message) : String(error);
    report.failed('the suite', performance.now() - start, message);
  }
  return report.result();
}

async function runStage(stage: Stage, selected: readonly SelectedSuite[]): Promise<EndedSuite[]> {
  const queues = stage
    .map((levels) => levels.flatMap((level) => selected.filter((suite) => suite.level === level)))
    .filter((queue) => queue.length > 0);
  const ended: EndedSuite[] = [];
  const drain = async (queue: SelectedSuite[]): Promise<void> => {
    for (let suite = queue.shift(); suite !== undefined; suite = queue.shift()) {
      const prefix = queues.length > 1 ? `[${suite.name}] ` : '';
      ended.push(await runSuite(suite, (line) => console.log(prefix + line)));
    }
  };
  const last = queues.at(-1) ?? [];
  await Promise.all(
    queues.map(async (queue) => {
      if (queue !== last) await inGuestSlot(async () => await drain(queue), printProgress);
      await drain(last);
    }),
  );
  return ended;
}

async function main(args: readonly string[]): Promise<number> {
  if (args.includes('--help') || args.includes('-h')) {
    console.log(formatHelp());
    return 0;
  }
  const start = performance.now();
  let selected: SelectedSuite[];
  try {
    selected = selectSuites(args.filter((arg) => arg !== SERIAL_FLAG));
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    console.error(error.message);
    return USAGE_EXIT_CODE;
  }
  // Tests start programs from source hundreds of times. The cache halves each start.
  process.env['NODE_COMPILE_CACHE'] ??= join(REPOSITORY, 'node_modules/.cache/compile');
  // Tests also start helm and promtool hundreds of times. With fewer garbage collections, helm takes a sixth less time.
  process.env['GOGC'] ??= '400';
  const stages = args.includes(SERIAL_FLAG) ? [[LEVELS]] : STAGES;
  const ended: EndedSuite[] = [];
  for (const stage of stages) ended.push(...(await runStage(stage, selected)));

  const total = { passed: 0, failed: 0, skipped: 0 };
  for (const { result } of ended) {
    total.passed += result.passed;
    total.failed += result.failed;
    total.skipped += result.skipped;
  }
  for (const line of summaryLines(ended)) console.log(line);
  console.log(`\nfinished in ${seconds(performance.now() - start)}\n${counts(total)}`);
  return total.failed > 0 || total.passed === 0 ? 1 : 0;
}

process.exitCode = await main(process.argv.slice(2));
