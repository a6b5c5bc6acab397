import { spawn, type ChildProcess } from 'node:child_process';
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createFakeKernel, fakeContainer, fakeReporting } from '../testing/fake-kernel.ts';
import { createOversizedPods, type OversizedPods } from './oversized-list.ts';

/** One variable holds at most 128 KiB. */
const VARIABLE_BYTES = 100_000;

let root: string;
let processes: ChildProcess[];
let reporting: ReturnType<typeof fakeReporting>;
let list: OversizedPods;
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'oversized-list-'));
  processes = [];
  reporting = fakeReporting();
  const { binder } = createFakeKernel();
  list = createOversizedPods({
    openTree: () => ({ root }),
    consequence: 'containers are bound after their start',
    logDirectory: join(root, 'log'),
    binder: {
      ...binder,
      container: (id) =>
        id.startsWith('aa') ? fakeContainer({ namespace: 'shop', podName: 'big' }) : undefined,
    },
    log: reporting.log,
    failures: () => undefined,
  });
});
afterEach(async () => {
  for (const each of processes) each.kill('SIGKILL');
  await rm(root, { recursive: true });
});

async function startContainer(podUid: string, id: string, variables: number): Promise<void> {
  const env: NodeJS.ProcessEnv = {};
  for (let index = 0; index < variables; index++) env[`V${index}`] = 'x'.repeat(VARIABLE_BYTES);
  const child = spawn('/bin/sleep', ['60'], { env, stdio: 'ignore' });
  processes.push(child);
  const directory = join(root, 'kubepods', `pod${podUid}`, id.padEnd(64, '0'));
  await mkdir(directory, { recursive: true });
  await writeFile(join(directory, 'cgroup.procs'), `${child.pid}\n`);
}

it('names the pods whose environments are too large for the list', async () => {
  for (const id of ['aa1', 'aa2', 'aa3']) await startContainer('1', id, 14);
  await startContainer('2', 'bb', 6);
  await startContainer('3', 'cc', 1);
  await mkdir(join(root, 'log'));
  const link = `linked_shop_app-${'bb'.padEnd(64, '0')}.log`;
  await symlink('/var/log/pods/shop_linked_2/app/0.log', join(root, 'log', link));
  list.failed();
  await list.settled();
  expect(list.pods).toBe(0);
  list.failed();
  await list.settled();
  expect(list.pods).toBe(2);
  expect(list.largest.map(({ podName }) => podName)).toEqual(['big', 'linked']);
  const [{ level, fields } = { level: '', fields: {} }] = reporting.lines;
  expect(level).toBe('error');
  expect(fields).toMatchObject({
    count: 2,
    pods: [
      { namespace: 'shop', podName: 'big' },
      { namespace: 'shop', podName: 'linked' },
    ],
  });
  list.failed();
  await list.settled();
  expect(reporting.lines).toHaveLength(1);
  list.reset();
  expect(list.pods).toBe(0);
});

it('names no pods if the list fits, and blames no runtime', async () => {
  for (const id of ['aa1', 'bb1']) await startContainer('1', id, 14);
  for (let each = 0; each < 3; each++) list.failed();
  await list.settled();
  expect(list.pods).toBe(0);
  expect(reporting.lines).toEqual([]);
});
