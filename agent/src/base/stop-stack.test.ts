import { expect, it, onTestFinished, vi } from 'vitest';
import { createStopStack } from './stop-stack.ts';

it('stops in reverse order and continues after a failure or timeout', async () => {
  const events: string[] = [];
  const stops = createStopStack((name, error) => events.push(`${name}: ${String(error)}`));
  stops.add('first', 1_000, () => Promise.resolve(void events.push('first')));
  stops.add('hangs', 20, () => new Promise(() => undefined));
  stops.add('fails', 1_000, () => Promise.reject(new Error('broken')));
  stops.add('throws', 1_000, () => {
    throw new Error('at once');
  });
  await stops.stop();
  expect(events).toEqual([
    'throws: Error: at once',
    'fails: Error: broken',
    'hangs: Error: not stopped after 20 ms',
    'first',
  ]);
});

it('lets slow components share the reserve, and keeps the timeout of each', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const problems: string[] = [];
  const stops = createStopStack((name, error) => problems.push(`${name}: ${String(error)}`), 1_000);
  const taking = (ms: number) => () => new Promise<void>((resolve) => setTimeout(resolve, ms));
  stops.add('in time', 100, taking(90));
  stops.add('too slow', 100, taking(700));
  stops.add('slow', 100, taking(700));
  await Promise.all([stops.stop(), vi.runAllTimersAsync()]);
  expect(problems).toEqual(['too slow: Error: not stopped after 500 ms']);
});
