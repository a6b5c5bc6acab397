import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { withFileLock } from './file-lock.ts';

const silent = (): void => undefined;

describe('withFileLock', () => {
  let directory = '';
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'lock-test-'));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  it('admits one holder at a time, and releases the lock after an error', async () => {
    const path = join(directory, 'sub/lock');
    const inside: string[] = [];
    const enter = async (name: string): Promise<void> =>
      await withFileLock(
        path,
        async () => {
          inside.push(`${name} in`);
          await new Promise((resolve) => setTimeout(resolve, 30));
          inside.push(`${name} out`);
          if (name === 'a') throw new Error('a fails');
        },
        silent,
      );
    const ends = await Promise.allSettled([enter('a'), enter('b'), enter('c')]);
    expect(ends.map(({ status }) => status)).toEqual(['rejected', 'fulfilled', 'fulfilled']);
    for (let index = 0; index < inside.length; index += 2) {
      expect(inside[index + 1]).toBe(inside[index]?.replace(' in', ' out'));
    }
    expect(inside).toHaveLength(6);
  });

  it('notifies a caller that waits longer than a second', async () => {
    const path = join(directory, 'lock');
    const isHeld = Promise.withResolvers<undefined>();
    const isNotified = Promise.withResolvers<undefined>();
    const hold = withFileLock(
      path,
      async () => {
        isHeld.resolve(undefined);
        await isNotified.promise;
      },
      silent,
    );
    await isHeld.promise;
    let entered = false;
    const wait = withFileLock(
      path,
      async () => {
        entered = true;
        await Promise.resolve();
      },
      () => {
        expect(entered).toBe(false);
        isNotified.resolve(undefined);
      },
    );
    await Promise.all([hold, wait]);
    expect(entered).toBe(true);
  });
});
