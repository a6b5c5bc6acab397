import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { agentMetricsText, controllerMetricsText } from '../../harness/telemetry/metrics-texts.ts';
import { promtoolBinary } from '../../harness/telemetry/promtool-binary.ts';

/** The output of `promtool check metrics`; empty if it finds no problem. */
async function promtool(metrics: string): Promise<{ code: number | null; output: string }> {
  const child = spawn(await promtoolBinary(), ['check', 'metrics'], {
    stdio: ['pipe', 'pipe', 'pipe'],
  });
  child.stdin.end(metrics);
  const [output, errors] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
  return { code: child.exitCode, output: `${output}${errors}` };
}

it.each([
  ['agent', agentMetricsText],
  ['controller', controllerMetricsText],
])('all metrics of the %s pass promtool', async (_, collect) => {
  const reported = await collect();
  expect(reported.split('\n').length).toBeGreaterThan(80);
  expect(await promtool(reported)).toEqual({ code: 0, output: '' });
});

it('promtool rejects an invalid metric', async () => {
  const bad = '# TYPE violations counter\nviolations{a="1"} 1\n';
  const { code, output } = await promtool(bad);
  expect(code).not.toBe(0);
  expect(output).toContain('violations');
});
