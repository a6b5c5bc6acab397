import { deepStrictEqual, notStrictEqual, ok, strictEqual } from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { text as readText } from 'node:stream/consumers';
import { after, afterEach, before, describe, it } from 'node:test';
import type { Slot } from '@runtime-enforcer/agent/containers/slot-entry';
import { u32 } from '@runtime-enforcer/agent/kernel/bytes';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { SHELL_NAMES } from '@runtime-enforcer/api/shell/known-programs';
import { decidePath } from '@runtime-enforcer/api/policy/matcher';
import { policyDigest } from '@runtime-enforcer/api/policy/policy-digest';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { policyWith, rulesIn } from '@runtime-enforcer/api/testing/rules-example';
import { PROGRAMS } from '../../harness/kernel/guest-files.ts';
import { createPlace, type Place } from './bound-place.ts';
import { drawFrom, pick } from './draw.ts';
import { logLines, openKernel, type Kernel } from './kernel.ts';
import { COREUTILS_SINGLE } from './payload-files.ts';
import { ANY_PLACEHOLDER } from './random-shell-entries.ts';
import { ALPINE, HARD_LINKED, UBI, UBUNTU, WOLFI, writeLayouts } from './shell-layouts.ts';

const RELAY = `${PROGRAMS}/relay`;
/** All are copies of `relay`, which exits with the number at the start of a text. */
const [SERVER, TOOL, DASH, FISH] = ['/app/server', '/app/tool', '/usr/bin/dash', '/usr/bin/fish'];
/** A real shell. */
const SHELL = `${ALPINE}/sh`;
const SHELLS_DENIED = { imageFiles: 'All', shells: 'Deny' };
const DENIED = 'exit 66';
/** As in bpf/entering.h. */
const MARKS_PER_CONTAINER = 32;
const PING = 'ping -c1 host.example';

describe('shells', () => {
  let kernel: Kernel;
  let place: Place;
  let slot: Slot | undefined;
  let policyId = 0;

  const unbind = async (): Promise<void> => {
    if (slot !== undefined) await kernel.slots.release(slot);
    slot = undefined;
  };
  /** Like the agent, it binds a container again before it releases the previous slot. */
  const bind = async (initPid = place.pid): Promise<void> => {
    const { cgroupId, mountNamespace, level } = place;
    const next = kernel.bind({ cgroupId, mountNamespace, policyId, learn: false, initPid }, level);
    await unbind();
    slot = next;
  };
  const enforce = async (executables: object): Promise<WorkloadPolicy> => {
    const policy = policyWith({ executables }, { mode: 'protect' });
    const { message, digest } = await kernel.table.apply(policy);
    deepStrictEqual([message, digest], [undefined, policyDigest(policy.spec)]);
    const answer = await kernel.table.acquire(toPolicyKey(policy.metadata), 'app');
    ok(answer.kind === 'enforced');
    policyId = answer.rule.policyId;
    await bind();
    return policy;
  };
  const expectOfServer = async (expected: string, calls: readonly (readonly string[])[]): Promise<void> => {
    const answers = await place.askAll(calls.map((call) => [SERVER, ...call]));
    deepStrictEqual(
      answers.map((answer, at) => [answer, calls[at]]),
      calls.map((call) => [expected, call]),
    );
  };
  /** A process of the runtime that has joined the container. `finish` lets it execute, and returns all output. */
  const enter = async (...argv: readonly string[]) => {
    const env = { ENTER_CGROUP: place.cgroup, ENTER_PID: String(place.pid) };
    const child = spawn(RELAY, ['--wait', ...argv], { env });
    await once(child.stdout, 'data');
    const output = readText(child.stdout);
    return {
      child,
      async finish(): Promise<string> {
        child.stdin.end();
        return (await output).trim();
      },
    };
  };
  /** Each CPU reuses the addresses that it has freed itself, so these processes all run on one. */
  const enterOnFirstCpu = (...argv: readonly string[]) => {
    const env = { PATH: process.env['PATH'], ENTER_CGROUP: place.cgroup, ENTER_PID: String(place.pid) };
    return spawn('taskset', ['1', RELAY, ...argv], { env });
  };
  const exitCodeOf = async (child: ChildProcess) => (await once(child, 'exit'))[0] as number | null;
  /** A probe whose program starts a shell. Returns its exit code. */
  const runProbe = async () => await exitCodeOf(enterOnFirstCpu(TOOL, DASH));
  /** A program of `kubectl exec` that waits. `startShell` ends it, and returns the exit code. */
  const openSession = async () => {
    const child = enterOnFirstCpu(TOOL, '--wait', DASH);
    await once(child.stdout, 'data');
    return {
      async startShell() {
        child.stdin.end();
        return await exitCodeOf(child);
      },
    };
  };

  before(async () => {
    try {
      kernel = await openKernel();
    } catch (cause) {
      throw new Error(logLines.join('\n'), { cause });
    }
    const files = Object.fromEntries([SERVER, TOOL, DASH, FISH].map((path) => [path, RELAY]));
    place = await createPlace(kernel, 'shells', [], { files, complete: writeLayouts });
  });
  afterEach(unbind);
  after(async () => {
    await place.close();
    await kernel.stop();
  });

  it('runs a text that fits an entry in a real shell, and denies an injection into it', async () => {
    await enforce({ ...SHELLS_DENIED, allowedShellCommands: ['echo to {} | wc -c'] });
    await expectOfServer('ran', [
      [SHELL, '-c', 'echo to host.example | wc -c'],
      [`${HARD_LINKED}/sh`, '-c', '--', 'echo to x | wc -c'],
    ]);
    const values = ['x; id', '$(id)', 'a b', '-n', '', 'x\nid'];
    await expectOfServer(
      DENIED,
      values.map((value) => [SHELL, '-c', `echo to ${value} | wc -c`]),
    );
    await kernel.event({ text: `${ALPINE}/busybox`, reason: 'Caller', caller: SERVER });
  });

  for (const [title, rules] of Object.entries({
    'under shells: Deny': SHELLS_DENIED,
    'under learned conditions': { allowed: [SERVER], allowedInScripts: [DASH, FISH] },
    'under both': { ...SHELLS_DENIED, allowedInScripts: [DASH, FISH] },
  }))
    it(`takes a text only as system() passes it, ${title}`, async () => {
      await enforce({ ...rules, allowedShellCommands: ['ping -c1 {}'] });
      await expectOfServer('ran', [
        [DASH, '-c', PING],
        ['--as', 'sh', DASH, '-c', '--', PING],
      ]);
      await expectOfServer(DENIED, [
        [DASH],
        [DASH, '-c', `${PING};id`],
        [DASH, '-c', PING, 'more'],
        [DASH, '-c', '--', PING, 'more'],
        [DASH, '-c', 'id', PING],
        [DASH, '-lc', PING],
        [DASH, '-s', PING],
        ['--as', '-sh', DASH, '-c', PING],
        ['--as', '-/bin/sh', DASH, '-c', PING],
        ['--as', 'env', DASH, '-c', PING],
        ['--as', 'sh', FISH, '-c', PING],
      ]);
    });

  it('walks a text up to the limit of the arguments, and denies a longer one', async () => {
    await enforce({ ...SHELLS_DENIED, allowedShellCommands: ['ping -c1 {}'] });
    const longest = PING.padEnd(1_018 - 'sh -c '.length - 1, 'x');
    const call = (text: string): string[] => ['--as', 'sh', DASH, '-c', text];
    await expectOfServer(
      'ran',
      [31, 32, 33, longest.length].map((bytes) => call(longest.slice(0, bytes))),
    );
    await expectOfServer(DENIED, [
      call(`${longest}x`),
      call(`${longest.slice(0, -1)};`),
      call(`${longest};id`),
    ]);
  });

  it('agrees with the matcher for random texts', async () => {
    const entries = ['ping -c1 {}', 'ping -c1 {}.gz > /tmp/{}', `cat '/data/{}' "/b/{}"`, 'locale -a'];
    const rules = rulesIn((await enforce({ ...SHELLS_DENIED, allowedShellCommands: entries })).spec);
    const draw = drawFrom('shell texts');
    const parts = ['a', 'b7', '.gz', '/', 'z', 'ü', '-', ' ', ';', '$', "'", '"'];
    const commands = Array.from({ length: 60 }, () => [
      DASH,
      '-c',
      pick(draw, entries).replaceAll('{}', () => pick(draw, parts) + pick(draw, parts)),
    ]);
    const expected = commands.map((command) =>
      decidePath(rules, DASH as ExecutablePath, { caller: SERVER, command }).outcome === 'allowed'
        ? 'ran'
        : DENIED,
    );
    strictEqual(new Set(expected).size, 2);
    deepStrictEqual(await place.askAll(commands.map((command) => [SERVER, ...command])), expected);
  });

  it('agrees with the matcher for wide placeholders, in a table of many blocks', async () => {
    const words = ['{}{}', '{}{}?', '-?{}{}', '/up/{}{}.png'];
    const entries = Array.from({ length: 100 }, (_, at) => `tool${at} ${words[at % words.length]} -`);
    const rules = rulesIn((await enforce({ ...SHELLS_DENIED, allowedShellCommands: entries })).spec);
    const draw = drawFrom('wide placeholders');
    const parts = ['a', '9', '-9', `''`, `'a b'`, `'\t'`, '"ü;"', String.raw`\'`, String.raw`"\$"`, '报'];
    const syntax = [' ', ';', '"$a"', "'", '\\', '*', '-a'];
    const commands = Array.from({ length: 120 }, (_, at) => {
      const value = pick(draw, parts) + pick(draw, [pick(draw, parts), pick(draw, syntax), '']);
      const entry = entries[at % entries.length] ?? '';
      return [DASH, '-c', entry.replace(ANY_PLACEHOLDER, () => value)];
    });
    const expected = commands.map((command) =>
      decidePath(rules, DASH as ExecutablePath, { caller: SERVER, command }).outcome === 'allowed'
        ? 'ran'
        : DENIED,
    );
    strictEqual(new Set(expected).size, 2);
    deepStrictEqual(await place.askAll(commands.map((command) => [SERVER, ...command])), expected);
  });

  // The place shares the PID namespace of the guest, so an orphan gets a parent outside the container.
  const DESCENDANTS = [
    [],
    ['--fork'],
    ['--fork', TOOL, '--fork'],
    ['--orphan'],
    ['--sibling'],
    ['--subreaper', TOOL, '--orphan'],
  ];
  const ECHO = [SHELL, '-c', 'echo ran'];

  it('lets everything that descends from a probe start shells', async () => {
    await enforce(SHELLS_DENIED);
    for (const steps of DESCENDANTS)
      strictEqual(await (await enter(TOOL, ...steps, ...ECHO)).finish(), 'ran', steps.join(' '));
    const find = [`${HARD_LINKED}/find`, TOOL, '-exec', ...ECHO, ';'];
    strictEqual(await (await enter(...find)).finish(), 'ran');
  });

  it('takes no process of the application for one of a probe', async () => {
    await enforce(SHELLS_DENIED);
    for (const steps of [...DESCENDANTS, ['--orphan', TOOL, '--sibling', TOOL], ['--fork', '--unshare']]) {
      const first = await enter(SERVER, ...steps, ...ECHO);
      await bind(first.child.pid);
      // Its mark stays, and the kernel is likely to reuse the address for the next new namespaces.
      strictEqual(await (await enter(TOOL, ...ECHO)).finish(), 'ran');
      strictEqual(await first.finish(), 'exec: EPERM', steps.join(' '));
    }
  });

  it('marks nothing where the first process is not known', async () => {
    await enforce(SHELLS_DENIED);
    await bind(0);
    const counted = await kernel.counted(async () => {
      strictEqual(await (await enter(SERVER, ...ECHO)).finish(), 'exec: EPERM');
    });
    strictEqual(counted['no_mark'], 1);
  });

  it('keeps a session through many probes and a new binding, and removes the marks with the container', async () => {
    await enforce(SHELLS_DENIED);
    const session = await openSession();
    for (let probe = 0; probe < 40; probe++) strictEqual(await runProbe(), 0);
    await bind();
    strictEqual(await session.startShell(), 0);
    await unbind();
    strictEqual((await kernel.enforcer.maps.enteringMarks.entries()).count, 0);
  });

  it('keeps the shells of probes beside a session that gets the nsproxy address of many earlier probes', async () => {
    await enforce(SHELLS_DENIED);
    const beside: (number | null)[] = [];
    // The allocator usually returns the address that was freed last, but not always.
    for (let round = 0; round < 3; round++) {
      for (let probe = 0; probe < 2 * MARKS_PER_CONTAINER; probe++) strictEqual(await runProbe(), 0);
      const session = await openSession();
      beside.push(await runProbe());
      strictEqual(await session.startShell(), 0);
    }
    deepStrictEqual(beside, [0, 0, 0]);
  });

  it('frees the copies of a mark that a previous program has left', async () => {
    await enforce(SHELLS_DENIED);
    strictEqual(await runProbe(), 0);
    const { enteringMarks } = kernel.enforcer.maps;
    const marks = Buffer.from(enteringMarks.lookup(u32(place.mountNamespace)) ?? []);
    const bytes = marks.length / MARKS_PER_CONTAINER;
    const start = Math.floor(marks.findIndex((byte) => byte !== 0) / bytes) * bytes;
    const copies = Buffer.alloc(marks.length, marks.subarray(start, start + bytes));
    enteringMarks.update(u32(place.mountNamespace), copies);
    const session = await openSession();
    deepStrictEqual([await runProbe(), await session.startShell()], [0, 0]);
  });

  it('counts a probe that gets no mark, because sessions hold all of them', async () => {
    await enforce(SHELLS_DENIED);
    const sessions: Awaited<ReturnType<typeof openSession>>[] = [];
    const counted = await kernel.counted(async () => {
      while (sessions.length < MARKS_PER_CONTAINER) sessions.push(await openSession());
      await runProbe();
    });
    for (const session of sessions) strictEqual(await session.startShell(), 0);
    deepStrictEqual([counted['no_mark'], counted['denied']], [1, 1]);
    strictEqual(await runProbe(), 0);
  });

  it('lets the application start harmless applets in every layout', async () => {
    await enforce(SHELLS_DENIED);
    await expectOfServer('ran', [
      ...[ALPINE, HARD_LINKED, UBUNTU, UBI, WOLFI].map((directory) => [`${directory}/uname`]),
      ...[ALPINE, HARD_LINKED, WOLFI].map((directory) => [`${directory}/hostname`]),
      ['--as', 'uname', `${ALPINE}/busybox`, '-p'],
    ]);
  });

  it('denies a shell and a wrapper under every name', async () => {
    await enforce(SHELLS_DENIED);
    const names = ['sh', '-sh', '/x/ash', 'busybox2', `busybox${'x'.repeat(40)}`, `busybox${'x'.repeat(99)}`];
    const shells = [ALPINE, HARD_LINKED].flatMap((directory) => [
      ...['sh', 'hush', 'busybox'].map((name) => [`${directory}/${name}`]),
      ...names.map((name) => ['--as', name, `${directory}/ls`]),
    ]);
    await expectOfServer(DENIED, [
      // Without a text, a shell that starts by mistake would read the further requests.
      ...shells.map((call) => [...call, '-c', ':']),
      ...[ALPINE, HARD_LINKED, UBUNTU, UBI, WOLFI].map((directory) => [`${directory}/env`, ...ECHO]),
      [`${ALPINE}/find`, TOOL, '-exec', ...ECHO, ';'],
      ['--as', 'hostname', `${WOLFI}/coreutils`],
      ...[UBUNTU, UBI, WOLFI].map((directory) => [`${directory}/timeout`, '60', ...ECHO]),
      [`${WOLFI}/coreutils`, '--coreutils-prog=env', ...ECHO],
      [`${WOLFI}/split`, '--version'],
    ]);
    const { arguments: command } = await kernel.event({ text: `${HARD_LINKED}/ls`, reason: 'Caller' });
    deepStrictEqual(command, ['sh']);
  });

  it('counts as harmless only applets that coreutils has, so that no argument chooses another', async () => {
    const builtIn = execFileSync(COREUTILS_SINGLE, ['--help'], { encoding: 'utf8' }).split(/\s+/);
    deepStrictEqual([...SHELL_NAMES.applets.names.difference(new Set(builtIn))], []);
    await enforce(SHELLS_DENIED);
    await expectOfServer('exit 1', [[`${WOLFI}/uname`, '--coreutils-prog=env', ...ECHO]]);
  });

  it('takes split for no wrapper, although on UBI it runs the file of env', async () => {
    await enforce(SHELLS_DENIED);
    const split = ['--set', `SHELL=${SHELL}`, `${UBI}/split`, '--filter=echo ran', `${UBI}/entrypoint`];
    strictEqual(await (await enter(TOOL, ...split)).finish(), 'ran');
    notStrictEqual(await place.exec(SERVER, ...split), 'ran');
    await kernel.event({ text: `${ALPINE}/busybox`, reason: 'Caller', caller: `${UBI}/coreutils` });
  });

  it('runs an entrypoint that begins with env in every layout', async () => {
    await enforce(SHELLS_DENIED);
    for (const directory of [ALPINE, HARD_LINKED, UBUNTU, UBI, WOLFI])
      strictEqual(await place.exec(`${directory}/entrypoint`), 'exit 7', directory);
  });

  it('keeps the table under the next agent, which denies with EACCES if it is asked to', async () => {
    const policy = await enforce({
      ...SHELLS_DENIED,
      denied: [FISH],
      allowedShellCommands: ['ping -c1 {}', 'cat {}{}'],
    });
    strictEqual(await place.exec(FISH), 'EPERM');
    await kernel.stop({ release: false });
    kernel = await openKernel(undefined, { denialError: 'EACCES' });
    [slot] = await kernel.slots.adopt();
    const key = toPolicyKey(policy.metadata);
    kernel.table.inherit(key, 'app', policyId);
    strictEqual(kernel.table.state(key)?.digest, policyDigest(policy.spec));
    deepStrictEqual(await place.askAll([[FISH], [SERVER, DASH, '-c', PING]]), ['EACCES', 'ran']);
  });

  it('keeps the shells of a session when the next agent replaces the maps', async () => {
    await enforce(SHELLS_DENIED);
    const session = await openSession();
    const previous = kernel.enforcer.maps.containers.id;
    await kernel.stop({ release: false });
    kernel = await openKernel(undefined, { capacity: 4_096 });
    [slot] = await kernel.slots.adopt();
    notStrictEqual(kernel.enforcer.maps.containers.id, previous);
    strictEqual(await session.startShell(), 0);
    await expectOfServer(DENIED, [[DASH]]);
  });
});
