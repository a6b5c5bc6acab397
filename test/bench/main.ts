import { judge } from '../../tools/bench/limits.ts';
import { printProgress } from '../../tools/host/progress.ts';
import { runHostCommand } from '../../tools/host/host-command.ts';
import { REPOSITORY } from '../../tools/host/repository.ts';
import { figureLine, type Measured } from './figure.ts';

const USAGE_EXIT_CODE = 2;
/** The paths that affect the figures. */
const MEASURED_FOLDERS = [
  'agent',
  'bpf',
  'controller',
  'kubectl-plugin',
  'lib',
  'proto',
  'test',
  'package-lock.json',
];

/** Measures one thing and reports each figure as soon as it is known. Rejects if it cannot be measured. */
type Bench = (report: (measured: Measured) => void) => Promise<void>;

/** Benchmarks are imported on demand. */
const BENCHES: readonly {
  readonly name: string;
  /** The name of a benchmark that includes this one. */
  readonly partOf?: string;
  readonly load: () => Promise<Bench>;
}[] = [
  { name: 'exec', load: async () => (await import('./exec.ts')).benchExec },
  { name: 'mappings', load: async () => (await import('./exec.ts')).benchMappings },
  { name: 'probes', load: async () => (await import('./exec.ts')).benchProbes },
  { name: 'scale', load: async () => (await import('./scale.ts')).benchScale },
  { name: 'load', load: async () => (await import('./load.ts')).benchLoad },
  { name: 'memory', load: async () => (await import('./memory.ts')).benchMemory },
  { name: 'nri', load: async () => (await import('./nri.ts')).benchNri },
  { name: 'hold', load: async () => (await import('./hold.ts')).benchHold },
  { name: 'connect', load: async () => (await import('./connect.ts')).benchConnect },
  { name: 'age', load: async () => (await import('./age/age.ts')).benchAge },
  { name: 'node', load: async () => (await import('./node.ts')).benchNode },
  { name: 'agent', load: async () => (await import('./agent.ts')).benchAgent },
  {
    name: 'journal',
    partOf: 'agent',
    load: async () => (await import('./violation-log.ts')).benchViolationLog,
  },
  {
    name: 'mode-change',
    partOf: 'controller',
    load: async () => (await import('./controller.ts')).benchModeChange,
  },
  { name: 'controller', load: async () => (await import('./controller.ts')).benchController },
  {
    name: 'storm',
    partOf: 'controller',
    load: async () => (await import('./controller-storm.ts')).benchStorm,
  },
  { name: 'cluster', load: async () => (await import('./cluster.ts')).benchCluster },
  { name: 'cluster-baseline', load: async () => (await import('./cluster.ts')).benchClusterBaseline },
  { name: 'cluster-policy', load: async () => (await import('./cluster-policy.ts')).benchClusterPolicy },
  {
    name: 'agent-growth',
    partOf: 'growth',
    load: async () => (await import('./growth.ts')).benchAgentGrowth,
  },
  {
    name: 'controller-growth',
    partOf: 'growth',
    load: async () => (await import('./growth.ts')).benchControllerGrowth,
  },
  { name: 'rss', load: async () => (await import('./rss.ts')).benchRss },
  { name: 'plugin', load: async () => (await import('./plugin.ts')).benchPlugin },
  {
    name: 'plugin-growth',
    partOf: 'plugin',
    load: async () => (await import('./plugin-growth/growth.ts')).benchPluginGrowth,
  },
  {
    name: 'plugin-calls',
    partOf: 'plugin',
    load: async () => (await import('./plugin-calls/calls.ts')).benchPluginCalls,
  },
  {
    name: 'plugin-lists',
    partOf: 'plugin',
    load: async () => (await import('./plugin-lists/lists.ts')).benchPluginLists,
  },
  { name: 'workloads', load: async () => (await import('./plugin.ts')).benchWorkloads },
  { name: 'waits', load: async () => (await import('./waits.ts')).benchWaits },
  { name: 'admission', load: async () => (await import('./admission.ts')).benchAdmission },
  { name: 'binding', load: async () => (await import('./binding.ts')).benchBinding },
  { name: 'ui', load: async () => (await import('./ui.ts')).benchUi },
];

/** Runs benches, figures on standard output. Returns the exit code: 1 where a bar is missed or nothing was measured. */
async function main(names: readonly string[]): Promise<number> {
  const known = [...new Set(BENCHES.flatMap(({ name, partOf = name }) => [partOf, name]))];
  const unknown = names.filter((name) => name !== 'all' && !known.includes(name));
  if (names.length === 0 || unknown.length > 0) {
    const problem = unknown.length > 0 ? `no such bench: ${unknown.join(', ')}; ` : '';
    console.error(
      `${problem}usage: npm run bench -- NAME..., where NAME is all or one of ${known.join(', ')}`,
    );
    return USAGE_EXIT_CODE;
  }
  const commit = await currentCommit();
  const problems: string[] = [];
  for (const { name, partOf = name, load } of BENCHES) {
    if (!['all', name, partOf].some((asked) => names.includes(asked))) continue;
    printProgress(`bench ${name}`);
    let count = 0;
    const report = (measured: Measured): void => {
      count++;
      console.log(figureLine({ commit, ...measured }));
      problems.push(...missedBar(measured));
    };
    try {
      const bench = await load();
      await bench(report);
      if (count === 0) problems.push(`bench ${name} measured nothing`);
    } catch (error) {
      problems.push(
        `bench ${name}: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`,
      );
    }
  }
  for (const problem of problems) console.error(`✗ ${problem}`);
  return problems.length > 0 ? 1 : 0;
}

function missedBar({ figure, value, unit, kernel }: Measured): string[] {
  const judgement = judge(figure, value, kernel);
  if (judgement === undefined) return [];
  const { bar, meetsMust, meetsGoal } = judgement;
  if (!meetsMust) return [`${figure} is ${value} ${unit}; it must be ${bar.bound} ${bar.must}`];
  if (!meetsGoal) printProgress(`${figure} does not reach its goal of ${bar.bound} ${bar.goal ?? bar.must}`);
  return [];
}

async function currentCommit(): Promise<string> {
  const inRepository = { cwd: REPOSITORY };
  const id = await runHostCommand(['git', 'rev-parse', '--short=12', 'HEAD'], inRepository);
  const status = ['git', 'status', '--porcelain', '--', ...MEASURED_FOLDERS] as const;
  const changed = await runHostCommand([...status], inRepository);
  return `${id.trim()}${changed.trim() === '' ? '' : '+'}`;
}

process.exitCode = await main(process.argv.slice(2));
