// Runs the chart's alerting rules in promtool, over series that a test provides.
import { readFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse } from 'yaml';
import { promtoolBinary } from '../../harness/telemetry/promtool-binary.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { CHART } from '../../../tools/host/repository.ts';
import type { Samples } from './alert-histories.ts';

export interface Rule {
  /** Undefined for a recording rule. */
  readonly alert?: string;
  readonly record?: string;
  readonly expr: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
}

export interface RuleFile {
  readonly groups: readonly { readonly name: string; readonly rules: readonly Rule[] }[];
}

export const ALERTS = join(CHART, 'files/alerts.yaml');
export const FIRING = 'ALERTS{alertstate="firing"}';
export const EVER_FIRED = `count(count_over_time(${FIRING}[1d]))`;

export function readRuleFile(): RuleFile {
  return parse(readFileSync(ALERTS, 'utf8')) as RuleFile;
}

/** Returns the given alerts and the recording rules that they read, directly or indirectly, in the order of the file. */
export function rulesBehind(file: RuleFile, alerts: readonly string[]): Rule[] {
  const needed: Rule[] = [];
  // A rule reads only the rules above it.
  for (const rule of file.groups.flatMap(({ rules }) => rules).toReversed()) {
    const { alert = '', record } = rule;
    const isRead = record !== undefined && needed.some(({ expr }) => expr.includes(record));
    if (isRead || alerts.includes(alert)) needed.unshift(rule);
  }
  return needed;
}

/** A promtool test of the value of each expression at a minute. 0 stands for no result. */
export function testOf(
  name: string,
  samples: Samples,
  minute: number,
  expected: Readonly<Record<string, number>>,
) {
  return {
    name,
    interval: '1m',
    input_series: Array.from(samples, ([series, values]) => ({ series, values: values.join(' ') })),
    promql_expr_test: Object.entries(expected).map(([expr, value]) => ({
      expr,
      eval_time: `${minute}m`,
      exp_samples: value === 0 ? [] : [{ labels: '{}', value }],
    })),
  };
}

/** Runs promtool tests of some alerts. @throws with promtool's output if a test fails */
export async function runTests(
  tested: string | readonly string[],
  tests: readonly object[],
  interval = '1m',
  file = readRuleFile(),
): Promise<void> {
  const rules = rulesBehind(file, [tested].flat());
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-alerts-'));
  try {
    const [rulePath, testPath] = [join(directory, 'rules'), join(directory, 'tests')];
    await writeFile(rulePath, JSON.stringify({ groups: [{ name: 'tested', rules }] }));
    await writeFile(
      testPath,
      JSON.stringify({ rule_files: [rulePath], evaluation_interval: interval, tests }),
    );
    await runHostCommand([await promtoolBinary(), 'test', 'rules', testPath]);
  } finally {
    await rm(directory, { recursive: true });
  }
}
