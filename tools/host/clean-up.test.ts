import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { withTemporaryDirectory } from './clean-up.ts';

const IMPORTS = `import { withCleanUp, withTemporaryDirectory } from './clean-up.ts';
import { runOnTerminal } from './host-command.ts';`;
/** A command that prints `ready`, and then keeps the script's output open until it is ended. */
const WAIT = `() => runOnTerminal(['sh', '-c', 'echo ready; exec sleep 600'])`;

/** Starts a script with an empty TMPDIR, and returns when the script has printed its first output. */
async function startScript(script: string) {
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-clean-up-'));
  onTestFinished(async () => await rm(directory, { recursive: true }));
  const child = spawn(process.execPath, ['--input-type=module', '--eval', `${IMPORTS}\n${script}`], {
    cwd: import.meta.dirname,
    env: { ...process.env, TMPDIR: directory },
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
  const ended = once(child, 'close').then(([code]) => ({ code: code as number | null, output }));
  await once(child.stdout, 'data');
  return { child, directory, ended };
}

it.each([
  ['SIGHUP', 129],
  ['SIGINT', 130],
  ['SIGTERM', 143],
] as const)('after %s, deletes the directories, ends the command and exits with %d', async (signal, code) => {
  const { child, directory, ended } = await startScript(
    `await withTemporaryDirectory('a-', () => withTemporaryDirectory('b-', ${WAIT})); console.log('went on');`,
  );
  expect(await readdir(directory)).toHaveLength(2);
  child.kill(signal);
  expect(await ended).toEqual({ code, output: 'ready\n' });
  expect(await readdir(directory)).toEqual([]);
});

it('reports a clean-up that fails, and finishes the others', async () => {
  const { child, directory, ended } = await startScript(
    `await withTemporaryDirectory('a-', () => withCleanUp(${WAIT}, () => { throw new Error('no engine'); }));`,
  );
  child.kill('SIGTERM');
  expect(await ended).toEqual({
    code: 143,
    output: 'ready\nthe clean-up after SIGTERM failed: Error: no engine\n',
  });
  expect(await readdir(directory)).toEqual([]);
});

it('finishes a clean-up once, although another signal arrives during it', async () => {
  const { child, ended } = await startScript(`await withCleanUp(${WAIT}, async () => {
    const signalled = new Promise((resolve) => process.once('SIGHUP', resolve));
    const alive = setInterval(() => {}, 1000);
    process.kill(process.pid, 'SIGINT');
    process.kill(process.pid, 'SIGHUP');
    await signalled;
    clearInterval(alive);
    console.log('cleaned');
  });`);
  child.kill('SIGINT');
  expect(await ended).toEqual({ code: 130, output: 'ready\ncleaned\n' });
});

it('deletes the directory after an error, and then leaves the signals to the process again', async () => {
  const listeners = process.listenerCount('SIGHUP');
  let used = '';
  const failing = withTemporaryDirectory('runtime-enforcer-clean-up-', (directory) => {
    used = directory;
    throw new Error('failed');
  });
  await expect(failing).rejects.toThrow('failed');
  expect(used).not.toBe('');
  expect(existsSync(used)).toBe(false);
  expect(process.listenerCount('SIGHUP')).toBe(listeners);
});
