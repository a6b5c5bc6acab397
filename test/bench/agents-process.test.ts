import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { AgentsProcess } from './agents-process.ts';

const ORDER = { kind: 'connections' } as const;
let printed: unknown[] = [];

beforeEach(() => {
  printed = [];
  vi.spyOn(console, 'error').mockImplementation((text: unknown) => printed.push(text));
});
afterEach(() => vi.restoreAllMocks());

it('prints the exit code and the last output of a process that ends during an order', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-agents-'));
  onTestFinished(async () => await rm(directory, { recursive: true }));
  const program = join(directory, 'failing.mjs');
  await writeFile(program, `process.on('message', () => { console.error('no ports'); process.exit(7); });`);
  const agents = new AgentsProcess(program);
  const ending = `process ${agents.pid} of simulated agents exited with code 7`;
  await expect(agents.order(ORDER)).rejects.toThrow(ending);
  expect(printed).toEqual([`✗ ${ending}. Its last output was:\nno ports\n`]);
});

it('prints the signal that ends a process between two orders', async () => {
  const agents = new AgentsProcess();
  expect(await agents.order(ORDER)).toBe(0);
  process.kill(agents.pid ?? NaN, 'SIGKILL');
  await expect.poll(() => printed).toEqual([expect.stringContaining('was killed by SIGKILL.')]);
  await expect(agents.order(ORDER)).rejects.toThrow('was killed by SIGKILL');
});

it('prints nothing when the benchmark ends the process', async () => {
  const agents = new AgentsProcess();
  expect(await Promise.all([agents.order(ORDER), agents.order(ORDER)])).toEqual([0, 0]);
  agents.suspend();
  await agents.stop();
  expect(printed).toEqual([]);
});
