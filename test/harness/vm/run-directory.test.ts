import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { createRunDirectory, runDirectoryOwner } from './run-directory.ts';

describe('createRunDirectory', () => {
  let stale: string;

  beforeEach(() => {
    const root = mkdtempSync(join(tmpdir(), 'run-directory-'));
    vi.stubEnv('TMPDIR', root);
    stale = join(root, `runtime-enforcer-guest-${spawnSync('true').pid}-Abc123`);
    mkdirSync(stale);
    return () => {
      vi.unstubAllEnvs();
      vi.restoreAllMocks();
      rmSync(root, { recursive: true });
    };
  });

  it('removes only the directories of exited processes', async () => {
    const foreign = join(tmpdir(), 'runtime-enforcer-guest-notes');
    mkdirSync(foreign);
    const first = await createRunDirectory();
    const second = await createRunDirectory();
    expect([stale, foreign, first].map((path) => existsSync(path))).toEqual([false, true, true]);
    expect(first).not.toBe(second);
    expect(runDirectoryOwner(basename(first))).toBe(process.pid);
  });

  it('keeps the directory of another user, which it may not be able to remove', async () => {
    vi.spyOn(process, 'getuid').mockReturnValue(statSync(stale).uid + 1);
    await createRunDirectory();
    expect(existsSync(stale)).toBe(true);
  });

  it.each([
    'runtime-enforcer-guest-',
    'runtime-enforcer-guest-0-x',
    'runtime-enforcer-guest-1-',
    'other-1-x',
  ])('finds no owner in %s', (name) => {
    expect(runDirectoryOwner(name)).toBeUndefined();
  });
});
