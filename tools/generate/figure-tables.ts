// Writes the manual's tables of measured figures from docs/development/benchmark-results.yaml.
import { parse } from 'yaml';
import { judge } from '../bench/limits.ts';
import { withSection } from './markdown.ts';

interface Result {
  /** The release for which the figure was measured. It is undefined for a figure that is not of this project. */
  readonly release: string | undefined;
  /** The values by column, such as `6.12` or `300 agents`. A single value is in the column `measured`. */
  readonly values: Readonly<Record<string, unknown>>;
}

export type Results = ReadonlyMap<string, Result>;

const STABLE_KERNEL = '6.12';

/** The columns of each table of benchmarks.md, by the name of its generated section. */
const LIMIT_TABLES = {
  figures: ['measured'],
  kernels: ['5.10', '6.1', STABLE_KERNEL, '7.3'],
  bursts: ['2000 agents', '5000 agents'],
  requests: ['30 agents', '300 agents'],
};

/** @throws Error if the text has a figure twice */
export function parseResults(text: string): Results {
  const results = new Map<string, Result>();
  for (const group of Object.values(parse(text) as Record<string, Record<string, unknown>>)) {
    const { release, ...figures } = group;
    for (const [figure, value] of Object.entries(figures)) {
      if (results.has(figure)) throw new Error(`the results have ${figure} twice`);
      results.set(figure, {
        release: typeof release === 'string' ? release : undefined,
        values: typeof value === 'object' ? { ...value } : { measured: value },
      });
    }
  }
  return results;
}

/** Fills the table of costs, which the README and performance.md both show. */
export function withCosts(page: string, results: Results): string {
  const compare = (label: string, figure: string, unit: string, version: string, column?: string) => [
    label,
    `${formatFigure(results, figure, column)}${unit} (${releaseOf(results, figure)})`,
    `${formatFigure(results, `kubewarden.${figure}`, column)}${unit} (version ${version})`,
  ];
  const table = toTable([
    [`measured on Linux ${STABLE_KERNEL}`, 'this project', "Kubewarden's Runtime Enforcer"],
    compare('instructions to check a listed program', 'exec.allowed.3', '', '0.10', STABLE_KERNEL),
    compare('memory of an agent without policies', 'node.working_set_mib', ' MiB', '0.8'),
    compare('memory of an agent with 1,000 policies', 'node.working_set_20_mib', ' MiB', '0.8'),
    compare(
      'memory that the kernel cannot reclaim, without policies',
      'node.unreclaimable_mib',
      ' MiB',
      '0.8',
    ),
    compare('instructions to start an agent without policies', 'node.ready', ' million', '0.8'),
    compare('instructions to start an agent with 1,000 policies', 'node.ready_1000', ' million', '0.8'),
  ]);
  return withSection(page, 'costs', table);
}

/** Fills all tables of performance.md. */
export function withUserFigures(page: string, results: Results): string {
  const exec = (label: string, figure: string) => [label, formatFigure(results, figure, STABLE_KERNEL)];
  const execs = toTable([
    ['The program is', `Added instructions in ${releaseOf(results, 'exec.allowed.3')}`],
    exec('allowed as a file of the image', 'exec.image_files.3'),
    exec('on the allow-list', 'exec.allowed.3'),
    exec('denied, and was denied before', 'exec.denied.3'),
    exec('a shell with a listed command of 120 bytes, and `{}` placeholders', 'exec.shell_text'),
    exec('the same with `{}{}` placeholders', 'exec.shell_text.wide'),
  ]);
  const delay = (label: string, figure: string, unit: string) => [
    `${label} (\`npm run bench -- ${figure.replace(/\..*/, '')}\`)`,
    `${formatFigure(results, figure)} ${unit}`,
    releaseOf(results, figure),
  ];
  const delays = toTable([
    ['Delay', 'Measured', 'Release'],
    delay('added to the start of a container', 'agent.nri_start_p99_ms', 'ms'),
    delay('from the edit of a policy to its enforcement', 'agent.edit_to_enforced_p99_ms', 'ms'),
    delay("from a violation to the policy's status", 'controller.violation_to_status_p99_ms', 'ms'),
    delay('until 1,000 statuses show a mode change', 'growth.1000_agents.status_settle_s', 's'),
  ]);
  return withSection(withSection(withCosts(page, results), 'execs', execs), 'delays', delays);
}

/**
 * Fills the tables of benchmarks.md with the figures that have a limit. A value that misses its limit is bold.
 *
 * @throws Error if such a figure has a column that no table shows
 */
export function withLimitedFigures(page: string, results: Results): string {
  const limited = [...results].flatMap(([figure, { values }]) => {
    const bar = judge(figure, 0, `${STABLE_KERNEL}.`)?.bar;
    return bar === undefined ? [] : [{ figure, values, bar }];
  });
  const known = Object.values(LIMIT_TABLES).flat();
  for (const { figure, values } of limited) {
    const column = Object.keys(values).find((each) => !known.includes(each));
    if (column !== undefined)
      throw new Error(`${figure} has the column ${column}: expected ${known.join(', ')}`);
  }
  let filled = page;
  for (const [section, columns] of Object.entries(LIMIT_TABLES)) {
    const rows = limited
      .filter(({ values }) => columns.some((column) => column in values))
      .map(({ figure, values, bar }) => [
        `\`${figure}\``,
        ...columns.map((column) => {
          if (!(column in values)) return '–';
          const text = formatFigure(results, figure, column);
          return judge(figure, Number(values[column]), `${column}.`)?.meetsMust === false
            ? `**${text}**`
            : text;
        }),
        `${bar.bound === 'at least' ? 'at least ' : ''}${bar.must.toLocaleString('en-US')}`,
        releaseOf(results, figure),
      ]);
    filled = withSection(filled, section, toTable([['figure', ...columns, 'limit', 'release'], ...rows]));
  }
  return filled;
}

function releaseOf(results: Results, figure: string): string {
  const release = results.get(figure)?.release;
  if (release === undefined) throw new Error(`the results do not name the release of ${figure}`);
  return release;
}

function formatFigure(results: Results, figure: string, column = 'measured'): string {
  const value = results.get(figure)?.values[column];
  if (typeof value !== 'number') throw new Error(`the results have no number for ${figure} (${column})`);
  return value.toLocaleString('en-US');
}

/** The first row is the head. Every column after the first is aligned to the right. */
function toTable([head = [], ...rows]: readonly (readonly string[])[]): string {
  const rule = head.map((_, index) => (index === 0 ? '---' : '--:'));
  return [head, rule, ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}
