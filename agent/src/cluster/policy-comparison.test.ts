import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { fakeReporting } from '../testing/fake-kernel.ts';
import { createPolicyComparison } from './policy-comparison.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function createFixture(compare: () => number) {
  const failures: string[] = [];
  const { log, lines } = fakeReporting();
  const comparison = createPolicyComparison({
    watch: { compare },
    log,
    everyMs: 1_000,
    failures: (place) => failures.push(place),
  });
  return { comparison, failures, lines };
}

it('compares periodically, and counts and logs differences', async () => {
  let rounds = 0;
  const { comparison, failures, lines } = createFixture(() => {
    rounds++;
    return 2;
  });
  comparison.schedule();
  await vi.advanceTimersByTimeAsync(5_100);
  await comparison.stop();
  const before = rounds;
  expect(before).toBeGreaterThanOrEqual(4);
  expect(before).toBeLessThanOrEqual(6);
  expect(failures).toEqual(Array<string>(2 * before).fill('policy_difference'));
  expect(lines[0]).toMatchObject({ level: 'error', fields: { policies: 2 } });
  await vi.advanceTimersByTimeAsync(5_000);
  expect(rounds).toBe(before);
});

it('continues after a failed comparison', async () => {
  let rounds = 0;
  const { comparison, failures } = createFixture(() => {
    rounds++;
    throw new Error('no');
  });
  comparison.schedule();
  await vi.advanceTimersByTimeAsync(3_000);
  expect(rounds).toBeGreaterThan(1);
  expect(failures).toContain('policy_comparison');
  await comparison.stop();
});
