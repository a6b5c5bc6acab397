import { once } from 'node:events';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import {
  acceptRequestTimeout,
  answerBudget,
  DeadlineExceededError,
  synchronizeBudget,
  withDeadline,
} from './deadline.ts';

describe('answerBudget', () => {
  it.each([
    [2_000, undefined, 1_500],
    [2_000, 5_000, 1_500],
    [2_000, 400, 300],
    [2_000, 0.5, 1],
  ])('of a request timeout of %d ms and a call timeout of %s ms is %d ms', (request, call, budget) => {
    expect(answerBudget(request, call)).toBe(budget);
  });
});

describe('synchronizeBudget', () => {
  it.each([
    [0, undefined, 800],
    [300, 1_600, 500],
    [300, 400, 300],
    [900, 1_000, 1],
  ])('after %d ms and with a call timeout of %s ms is %d ms', (elapsedMs, call, budget) => {
    expect(synchronizeBudget(2_000, call, elapsedMs)).toBe(budget);
  });
});

describe('acceptRequestTimeout', () => {
  it.each([
    [0, 2_000],
    [-5, 2_000],
    [5_000, 5_000],
    [2 ** 63, 600_000],
  ])('takes %d as %d ms', (configured, accepted) => {
    expect(acceptRequestTimeout(configured)).toBe(accepted);
  });
});

describe('withDeadline', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  it('passes on the result or error and clears its timer', async () => {
    await expect(withDeadline(100, 'late', () => Promise.resolve(7))).resolves.toBe(7);
    await expect(withDeadline(100, 'late', () => Promise.reject(new Error('no')))).rejects.toThrow('no');
    expect(vi.getTimerCount()).toBe(0);
  });

  it('aborts the work and rejects at the deadline', async () => {
    let signal: AbortSignal | undefined;
    const late = withDeadline(100, 'late', async (deadline) => {
      signal = deadline;
      await new Promise((resolve) => setTimeout(resolve, 500));
      throw new Error('ignored');
    });
    const rejected = expect(late).rejects.toThrow(new DeadlineExceededError('late'));
    await vi.advanceTimersByTimeAsync(99);
    expect(signal?.aborted).toBe(false);
    await vi.advanceTimersByTimeAsync(1);
    await rejected;
    expect(signal?.aborted).toBe(true);
    await vi.advanceTimersByTimeAsync(1_000);
  });

  it('accepts the result that the work chooses in its reserve, and no later one', async () => {
    const work = (takesMs: number) => async (deadline: AbortSignal) => {
      await once(deadline, 'abort');
      await new Promise((resolve) => setTimeout(resolve, takesMs));
      return 'decided';
    };
    const settled: string[] = [];
    for (const takesMs of [10, 50])
      withDeadline(100, 'late', work(takesMs), 20).then(
        (result) => settled.push(result),
        (error: unknown) => settled.push((error as Error).message),
      );
    await vi.advanceTimersByTimeAsync(89);
    expect(settled).toEqual([]);
    await vi.advanceTimersByTimeAsync(1);
    expect(settled).toEqual(['decided']);
    await vi.advanceTimersByTimeAsync(10);
    expect(settled).toEqual(['decided', 'late']);
    await vi.advanceTimersByTimeAsync(100);
  });
});
