import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createGuestOutput } from './guest-output.ts';
import { inGuestSlot, runGuestProcess } from './guest-process.ts';

describe('runGuestProcess', () => {
  let directory = '';
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'guest-process-test-'));
    vi.stubEnv('XDG_CACHE_HOME', directory);
  });
  afterEach(() => {
    vi.unstubAllEnvs();
    rmSync(directory, { recursive: true });
  });

  /** Runs a script in place of QEMU. The file `$RESTARTED` holds the last progress message. */
  const run = async (script: string, { timeoutMs = 60_000, bootTimeoutMs = 200 } = {}) => {
    const restarted = join(directory, 'restarted');
    const output = createGuestOutput('MARK', () => undefined);
    const { timedOut } = await runGuestProcess({
      argv: ['sh', '-c', script],
      env: { RESTARTED: restarted },
      directory,
      output,
      timeoutMs,
      bootTimeoutMs,
      progress: (line) => writeFileSync(restarted, line),
    });
    return { timedOut, exitCode: output.exitCode };
  };

  it('starts a guest again that hangs while it boots', async () => {
    const script = '[ -e "$RESTARTED" ] || exec sleep 600; echo MARK ready 1; echo MARK exit 0';
    expect(await run(script)).toEqual({ timedOut: false, exitCode: 0 });
  });

  it('lets a command run beyond the limit of the boot', async () => {
    expect(await run('echo MARK ready 1; sleep 1; echo MARK exit 3')).toEqual({
      timedOut: false,
      exitCode: 3,
    });
  });

  it('waits for the slot that other work has taken', async () => {
    vi.stubEnv('RUNTIME_ENFORCER_GUESTS', '2');
    const [first, done] = [join(directory, 'first'), join(directory, 'done')];
    const guests: ReturnType<typeof run>[] = [];
    const start = (script: string) =>
      guests.push(run(`echo MARK ready 1; ${script}; echo MARK exit 0`, { bootTimeoutMs: 60_000 }));
    const startBoth = async (): Promise<void> => {
      start(`touch ${first}; until [ -e ${done} ]; do sleep 0.1; done`);
      await expect.poll(() => existsSync(first)).toBe(true);
      start(`touch ${done}`);
      await expect.poll(() => readFileSync(join(directory, 'restarted'), 'utf8')).toMatch(/^waiting/);
      expect(existsSync(done)).toBe(false);
    };
    await inGuestSlot(startBoth, () => undefined);
    expect((await Promise.all(guests)).map(({ exitCode }) => exitCode)).toEqual([0, 0]);
  });

  it('times out if the guest never boots', async () => {
    expect(await run('exec sleep 600', { timeoutMs: 500 })).toEqual({ timedOut: true, exitCode: undefined });
  });
});
