import { expect, it } from 'vitest';
import { MAX_EARLY_WRITES, WriteBudget } from './write-budget.ts';

const INTERVAL_MS = 30_000;
const STORM_SECONDS = 600;
const END_MS = STORM_SECONDS * 1_000;

type Source = readonly [policy: string, workload: string];

/** Each source asks once a second. Returns the number of writes. */
function storm(budget: WriteBudget, sourcesAt: (second: number) => readonly Source[]): number {
  let writes = 0;
  for (let second = 0; second < STORM_SECONDS; second++) {
    for (const [policy, workload] of sourcesAt(second))
      if (budget.take(policy, workload, second * 1_000)) writes++;
  }
  return writes;
}

function takesInARow(budget: WriteBudget, [policy, workload]: Source, count: number): boolean {
  const taken = Array.from({ length: count }, (_, run) =>
    budget.take(policy, workload, END_MS + run * 1_500),
  );
  return taken.every(Boolean);
}

it('keeps the budget of a workload during the storm of its neighbour', () => {
  const budget = new WriteBudget(INTERVAL_MS);
  expect(storm(budget, () => [['shop/all', 'Deployment/ci']])).toBe(MAX_EARLY_WRITES);
  expect(takesInARow(budget, ['shop/all', 'Deployment/web'], 20)).toBe(true);
});

it('gives a tenant no more writes for more policies and workloads', () => {
  const budget = new WriteBudget(INTERVAL_MS);
  const sourcesAt = (second: number) =>
    Array.from({ length: 10 }, (_, index): Source => [`noisy/policy-${index}`, `Pod/task-${second}`]);
  expect(storm(budget, sourcesAt)).toBeLessThanOrEqual(2 * MAX_EARLY_WRITES);
  expect(takesInARow(budget, ['shop/all', 'Deployment/web'], 20)).toBe(true);
});

it('limits all tenants together, and keeps a reserve for a quiet one', () => {
  const budget = new WriteBudget(INTERVAL_MS);
  // Each tenant pauses long enough to have its budget restored.
  const sourcesAt = (second: number) =>
    Array.from({ length: 50 }, (_, index): Source => [`noisy-${second % 40}/all`, `Pod/task-${index}`]);
  expect(storm(budget, sourcesAt)).toBeLessThanOrEqual(60 + STORM_SECONDS);

  const drained = new WriteBudget(INTERVAL_MS);
  for (const [policy, workload] of sourcesAt(0)) drained.take(policy, workload, END_MS);
  expect(drained.takeShared(END_MS)).toBe(false);
  expect(takesInARow(drained, ['shop/all', 'Deployment/web'], 20)).toBe(true);
});
