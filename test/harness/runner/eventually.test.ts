import { expect, it } from 'vitest';
import { eventually } from './eventually.ts';

it('returns the first defined result', async () => {
  let polls = 0;
  expect(await eventually('the third answer', () => (++polls === 3 ? 'third' : undefined))).toBe('third');
  expect(polls).toBe(3);
});

it('accepts a falsy result and retries after an error', async () => {
  let polls = 0;
  const answer = await eventually('zero', () => {
    if (++polls === 1) throw new Error('not yet');
    return 0;
  });
  expect(answer).toBe(0);
});

it('reports the condition and the last error on timeout', async () => {
  const failing = eventually(
    () => 'the pod is ready',
    () => {
      throw new Error('connection refused');
    },
    30,
  );
  await expect(failing).rejects.toThrow('did not happen within 30 ms: the pod is ready');
  await expect(failing).rejects.toMatchObject({ cause: new Error('connection refused') });
});
