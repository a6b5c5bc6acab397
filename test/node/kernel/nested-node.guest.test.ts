import { deepStrictEqual, ok, strictEqual } from 'node:assert/strict';
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFile, stat } from 'node:fs/promises';
import { release } from 'node:os';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import type { ExecEvent } from '@runtime-enforcer/agent/kernel/enforcer';
import { isBpfLsmActive } from '@runtime-enforcer/agent/kernel/load/attachment';
import { eventually } from '../../harness/runner/eventually.ts';
import { enforce, LISTED, createPlace, policyOf, type Place } from './bound-place.ts';
import { PROGRAMS } from '../../harness/kernel/guest-files.ts';
import { openKernel, probe, type Kernel } from './kernel.ts';

const run = promisify(execFile);
const FORBIDDEN = '/usr/bin/forbidden';
const SECURITYFS = '/sys/kernel/security';
const NODE_INIT = 1;

/** The numbers of a process, from the guest's pid namespace down to its own. */
async function numbersOf(pid: number): Promise<number[]> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8');
  return (/^NSpid:\s*(.*)$/m.exec(status)?.[1] ?? '').split(/\s+/).map(Number);
}

describe('a node that is a container', () => {
  let nodeInit: ChildProcess;
  let kernel: Kernel;
  let place: Place;
  let inNode: readonly string[];
  let firstPid: number;

  before(async () => {
    // So that numbers inside and outside differ.
    for (let i = 0; i < 20; i++) await run(`${PROGRAMS}/tiny`);
    nodeInit = spawn('unshare', ['--pid', '--fork', '--kill-child', 'sleep', 'infinity'], {
      stdio: 'ignore',
    });
    const pid = await eventually('the first process of the node', async () => {
      const { stdout } = await run('ps', ['-o', 'pid=,comm=', '--ppid', String(nodeInit.pid)]);
      return /(\d+) sleep/.exec(stdout)?.[1];
    });
    inNode = ['nsenter', '--target', pid, '--pid', '--'];
    kernel = await openKernel(undefined, { pidNamespace: (await stat(`/proc/${pid}/ns/pid`)).ino });
    place = await createPlace(kernel, 'nested', inNode);
    const [outside, inside = 0] = await numbersOf(place.pid);
    strictEqual(outside, place.pid);
    ok(inside > NODE_INIT && inside !== outside, `${inside} and ${outside}`);
    firstPid = inside;
  });
  after(async () => {
    await place.close();
    await kernel.stop();
    const ended = once(nodeInit, 'exit');
    nodeInit.kill('SIGKILL');
    await ended;
  });

  /** What the kernel reports of the forbidden program, with the first process numbered as the node's runtime does. */
  async function reported(action: () => Promise<unknown>): Promise<ExecEvent> {
    const bound = await enforce(kernel, { ...place, pid: firstPid }, policyOf('nested', 'protect', LISTED));
    try {
      const { generation } = bound.slot;
      await action();
      return await kernel.event({ text: FORBIDDEN, generation });
    } finally {
      await bound.unbind();
    }
  }

  it('numbers the processes of a violation as the node does, and knows the entrypoint', async () => {
    const event = await reported(async () => strictEqual(await place.exec(FORBIDDEN), 'EPERM'));
    strictEqual(event.origin, 'entrypoint');
    strictEqual(event.parentPid, firstPid);
    ok(event.pid > firstPid && event.pid < place.pid, `${event.pid}, outside ${place.pid}`);
  });

  it('knows what entered the container from the node', async () => {
    const event = await reported(async () => {
      const [command, ...argv] = [...inNode, `${PROGRAMS}/attack`, 'plain', FORBIDDEN];
      const env = { ...process.env, ENTER_CGROUP: place.cgroup, ENTER_PID: String(place.pid) };
      await run(command, argv, { env }).catch(() => undefined);
    });
    strictEqual(event.origin, 'exec');
    ok(event.pid > firstPid && event.pid < place.pid, `${event.pid}, outside ${place.pid}`);
  });
});

describe('a node without securityfs', () => {
  it('finds out whether the BPF LSM is active', async () => {
    const isActive = (await readFile(`${SECURITYFS}/lsm`, 'utf8')).includes('bpf');
    const isLeftOut = (await readFile('/proc/cmdline', 'utf8')).includes(' lsm=');
    // Debian's Linux 5.10 does not activate it by default.
    strictEqual(isActive, !isLeftOut && !release().startsWith('5.10.'));
    await run('umount', [SECURITYFS]);
    try {
      const { facts, usable } = probe();
      deepStrictEqual([facts.lsmList, isBpfLsmActive(facts), usable], [undefined, isActive, true]);
    } finally {
      await run('mount', ['-t', 'securityfs', 'securityfs', SECURITYFS]);
    }
  });
});
