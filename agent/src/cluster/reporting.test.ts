import { setImmediate as turn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { startMetrics } from '../base/metrics.ts';
import { createStopStack } from '../base/stop-stack.ts';
import type { RunContext } from '../node/run-context.ts';
import { readRunOptions } from '../options/run-options.ts';
import { fakeReporting } from '../testing/fake-kernel.ts';
import { scheduleReporting } from './reporting.ts';

let context: RunContext;

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }));
afterEach(async () => {
  vi.useRealTimers();
  await context.stops.stop();
  context.metrics.stop();
});

function schedule() {
  const args = ['--kubeconfig=none', '--grpc-mtls-enabled=false', '--metrics-bind-address=127.0.0.1:0'];
  const options = readRunOptions(args, {});
  if (options.cluster === undefined) expect.fail('expected the options of a cluster');
  const { log, lines } = fakeReporting();
  const stops = createStopStack((name) => expect.fail(`${name} has not stopped`));
  context = { options, log, metrics: startMetrics(), stops } as RunContext;
  const readMetrics = async (): Promise<number> => {
    const port = lines.find(({ message }) => message === 'metrics are served')?.fields['port'];
    return (await fetch(`http://127.0.0.1:${Number(port)}/metrics`)).status;
  };
  return { ...scheduleReporting(context, options.cluster), lines, readMetrics };
}

it('starts when it is told to', async () => {
  const { startNow, started, readMetrics } = schedule();
  startNow();
  await started;
  expect(await readMetrics()).toBe(200);
});

it('starts by itself after two seconds, and no earlier', async () => {
  const { started, lines, readMetrics } = schedule();
  vi.advanceTimersByTime(1_999);
  await turn();
  expect(lines).toEqual([]);
  vi.advanceTimersByTime(1);
  await started;
  expect(await readMetrics()).toBe(200);
});

it('stops after the components that were started during its delay', async () => {
  const { startNow, started, readMetrics } = schedule();
  let status = 0;
  context.stops.add('agent', 1_000, async () => void (status = await readMetrics()));
  startNow();
  await started;
  await context.stops.stop();
  expect(status).toBe(200);
  await expect(readMetrics()).rejects.toThrow('fetch failed');
});
