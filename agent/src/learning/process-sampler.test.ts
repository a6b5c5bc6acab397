import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, realpath, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { fakeContainer } from '../testing/fake-kernel.ts';
import { createProcessSampler, readOwnProcesses } from './process-sampler.ts';

const MINUTE_MS = 60_000;

function startSampler(first: Record<number, string>) {
  vi.useFakeTimers();
  const state = { processes: first, reads: 0, changes: [] as string[] };
  const sampler = createProcessSampler({
    read() {
      state.reads++;
      return Promise.resolve(
        new Map(Object.entries(state.processes).map(([pid, file]) => [Number(pid), file])),
      );
    },
    onFailure: (error) => expect.unreachable(String(error)),
    now: Date.now,
  });
  onTestFinished(async () => {
    await sampler.stop();
    vi.useRealTimers();
  });
  const container = fakeContainer();
  sampler.start();
  sampler.watch(container, (changes) =>
    state.changes.push(
      ...changes.map(({ executablePath, exited }) => `${exited ? '-' : '+'}${executablePath}`),
    ),
  );
  return { state, touch: () => sampler.touch(container.containerId) };
}

describe('the process sampler', () => {
  it('reports what one process runs in two samples, and then has no timer', async () => {
    const { state } = startSampler({ 1: '/bin/tini', 2: '/app', 3: '/bin/id' });
    await vi.advanceTimersByTimeAsync(3_000);
    state.processes = { 1: '/bin/tini', 2: '/app', 4: '/bin/id' };
    await vi.advanceTimersByTimeAsync(3_000);
    expect(state.changes).toEqual(['+/bin/tini', '+/app']);
    state.processes = { 1: '/bin/tini', 2: '/app' };
    await vi.advanceTimersByTimeAsync(15 * MINUTE_MS);
    expect([state.reads, vi.getTimerCount(), state.changes.length]).toEqual([6, 0, 2]);
  });

  it.each(['with', 'without'])('takes back a long step of start-up, %s a new record', async (record) => {
    const { state, touch } = startSampler({ 1: '/bin/bash', 2: '/bin/initdb' });
    await vi.advanceTimersByTimeAsync((record === 'with' ? 60 : 2) * MINUTE_MS);
    state.processes = { 1: '/bin/postgres' };
    if (record === 'with') touch();
    await vi.advanceTimersByTimeAsync(MINUTE_MS);
    expect(state.changes).toEqual([
      '+/bin/bash',
      '+/bin/initdb',
      '+/bin/postgres',
      '-/bin/bash',
      '-/bin/initdb',
    ]);
  });

  it('finds a program that starts between two samples within seconds', async () => {
    const { state, touch } = startSampler({ 1: '/bin/bash' });
    await vi.advanceTimersByTimeAsync(4_000);
    state.processes = { 1: '/app' };
    touch();
    await vi.advanceTimersByTimeAsync(7_000);
    expect(state.changes).toEqual(['+/app']);
  });

  it('does not take back the application of a container that is stopping', async () => {
    const { state, touch } = startSampler({ 1: '/bin/tini', 2: '/app' });
    await vi.advanceTimersByTimeAsync(MINUTE_MS);
    state.processes = { 1: '/bin/tini' };
    touch();
    await vi.advanceTimersByTimeAsync(3_000);
    state.processes = {};
    await vi.advanceTimersByTimeAsync(MINUTE_MS);
    expect([state.changes, vi.getTimerCount()]).toEqual([['+/bin/tini', '+/app'], 0]);
  });
});

describe('readOwnProcesses', () => {
  it('names the interpreter of a script, and leaves out what entered from outside or has ended', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'sampler-'));
    const script = join(directory, 'a) S 1 (b');
    await writeFile(script, '#!/bin/sh\nexec 3<&0\ncat <&3 &\necho $!\nwait\n', { mode: 0o755 });
    const [first, outside, ended] = [spawn(script), spawn('cat'), spawn('true')];
    onTestFinished(async () => {
      first.stdin.end();
      outside.stdin.end();
      await rm(directory, { recursive: true });
    });
    const [printed]: unknown[][] = await Promise.all([once(first.stdout, 'data'), once(ended, 'close')]);
    const [firstPid = 0, child] = [first.pid, Number(String(printed?.[0]))];
    const program = (path: string, pid = 0) =>
      ({ pid, path: Buffer.from(path), kind: 'file', otherMountNamespace: false }) as const;
    const processes = await readOwnProcesses(firstPid, [
      program('/bin/cat', child),
      { ...program(script, firstPid), shortened: true },
      program('/bin/vi', outside.pid),
      program('/bin/true', ended.pid),
    ]);
    expect(processes).toEqual(
      new Map([
        [firstPid, await realpath('/bin/sh')],
        [child, '/bin/cat'],
      ]),
    );
  });
});
