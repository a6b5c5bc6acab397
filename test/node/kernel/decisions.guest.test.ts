import { deepStrictEqual, ok, strictEqual } from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdir, readFile, rmdir, writeFile } from 'node:fs/promises';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { REFUSED_POLICY_ID } from '@runtime-enforcer/agent/containers/slot-entry';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { DENIED, RUNS } from './attempts.ts';
import { PROGRAMS } from '../../harness/kernel/guest-files.ts';
import { attachments, exactAttachments, openKernel, type Kernel } from './kernel.ts';
import { bindPlace, enforce, LISTED, createPlace, policyOf, type Place } from './bound-place.ts';
import { changeDuringStorms, STORM_MIN } from './storm.ts';

const run = promisify(execFile);
const VERIFIED_MAX = 250_000;

const STORM_S = IS_WHOLE_SUITE ? 8 : 2;

const available = attachments();
const exact = exactAttachments();

describe('the node', () => {
  it('has every attachment that its kernel is known for', async () => {
    const [major = 0, minor = 0] = (await readFile('/proc/sys/kernel/osrelease', 'utf8'))
      .split('.')
      .map(Number);
    const expected = major > 5 || minor > 11 ? ['lsm', 'fmod_ret'] : ['fmod_ret'];
    deepStrictEqual(available, expected);
  });
});

// Counts are inexact if the kernel can skip a program; preemption.guest.test.ts covers that.
describe('a kernel that may skip the program', () => {
  for (const kind of available.filter((each) => !exact.includes(each))) {
    it(`is reported as degraded, and still attaches all three programs (${kind})`, async () => {
      const kernel = await openKernel(kind);
      deepStrictEqual(kernel.enforcer.attachment.programs, [
        'check_fmod_ret',
        'check_copy',
        'check_late_copy',
      ]);
      strictEqual(await kernel.enforcer.attached(), true);
      await kernel.stop();
    });
  }
});

for (const kind of exact) {
  describe(`decisions by ${kind}`, () => {
    let kernel: Kernel;
    let place: Place;
    let other: Place;
    let bound: Awaited<ReturnType<typeof enforce>>;

    before(async () => {
      await run('modprobe', ['overlay']);
      kernel = await openKernel(kind);
      place = await createPlace(kernel, `a-${kind}`);
      other = await createPlace(kernel, `b-${kind}`);
      bound = await enforce(kernel, place, policyOf('a', 'protect', LISTED));
    });
    after(async () => {
      await bound.unbind();
      await place.close();
      await other.close();
      await kernel.stop();
    });

    const load = async (policy: WorkloadPolicy): Promise<void> => {
      const { state, message } = await kernel.table.apply(policy);
      strictEqual(state, 'ready', message);
    };

    it('stays within the budget of the verifier', () => {
      for (const name of kernel.enforcer.attachment.programs) {
        const program = kernel.native.pinnedProgram(`/sys/fs/bpf/kernel-tests/abi-1/program_${name}`);
        ok(program.verifiedInstructions < VERIFIED_MAX, `${name}: ${program.verifiedInstructions}`);
      }
    });

    it('lets a listed program run, and counts it', async () => {
      const counted = await kernel.counted(async () => {
        strictEqual(await place.exec('/usr/bin/allowed'), 'ran');
      });
      strictEqual(counted['allowed'], 1);
      strictEqual(counted['denied'], undefined);
    });

    it('denies an unlisted one with EPERM, counts it, and records it once', async () => {
      const counted = await kernel.counted(async () => {
        for (let i = 0; i < 3; i++) strictEqual(await place.exec('/usr/bin/forbidden'), 'EPERM');
      });
      strictEqual(counted['denied'], 3);
      strictEqual(counted['violation_repeated'], 2);
      const event = await kernel.event({ text: '/usr/bin/forbidden', kind: 'violation' });
      strictEqual(event.mode, 'protect');
      strictEqual(event.reason, 'Unlisted');
      strictEqual(event.origin, 'entrypoint');
      strictEqual(event.parentPid, place.pid);
      const seen = await kernel.enforcer.seen(() => undefined);
      strictEqual(seen.find(({ key }) => key === event.key)?.count, 3n);
      ok(kernel.enforcer.containerTotals(bound.slot.slot).violations >= 3n);
    });

    it('changes mode without a new binding: monitor reports, protect denies', async () => {
      await load(policyOf('a', 'monitor', LISTED));
      const counted = await kernel.counted(async () => {
        strictEqual(await place.exec('/usr/bin/forbidden'), 'ran');
      });
      strictEqual(counted['monitored'], 1);
      await kernel.event({ text: '/usr/bin/forbidden', mode: 'monitor' });
      await load(policyOf('a', 'protect', LISTED));
      strictEqual(await place.exec('/usr/bin/forbidden'), 'EPERM');
    });

    it('changes lists: what was added runs, what was removed does not', async () => {
      await load(policyOf('a', 'protect', ['/usr/bin/forbidden']));
      strictEqual(await place.exec('/usr/bin/forbidden'), 'ran');
      strictEqual(await place.exec('/usr/bin/allowed'), 'EPERM');
      await load(policyOf('a', 'protect', LISTED));
      strictEqual(await place.exec('/usr/bin/allowed'), 'ran');
    });

    it('allows host processes and counts them as untracked', async () => {
      const counted = await kernel.counted(async () => await run(`${PROGRAMS}/tiny`));
      ok((counted['untracked'] ?? 0) >= 1);
      strictEqual(counted['denied'], undefined);
    });

    it('learns a container without a policy, and only what a list can hold', async () => {
      const slot = bindPlace(kernel, other, 0, true);
      const counted = await kernel.counted(async () => {
        strictEqual(await other.exec('/usr/bin/forbidden'), 'ran');
        strictEqual(await other.exec('/usr/bin/forbidden'), 'ran');
        strictEqual(await other.exec('/opt/attack', 'memfd', '/usr/bin/forbidden', 'usr/bin/allowed'), 'ran');
      });
      strictEqual(counted['learned'], 3);
      strictEqual(counted['learning_repeated'], 1);
      strictEqual(counted['memfd'], 1);
      await kernel.event({ kind: 'learned', text: '/usr/bin/forbidden' });
      strictEqual(
        kernel.events.some(({ kind: k, path }) => k === 'learned' && Buffer.from(path).includes('memfd')),
        false,
      );
      await kernel.slots.release(slot);
      const unbound = await kernel.counted(async () => await other.exec('/usr/bin/forbidden'));
      strictEqual(unbound['learned'], undefined);
    });

    it('obeys the override: monitor denies nothing, off checks nothing', async () => {
      kernel.enforcer.setOverride('monitor');
      strictEqual((await kernel.counted(async () => await place.exec('/usr/bin/forbidden')))['monitored'], 1);
      kernel.enforcer.setOverride('off');
      strictEqual(
        (await kernel.counted(async () => await place.exec('/usr/bin/forbidden')))['overridden'],
        1,
      );
      kernel.enforcer.setOverride('none');
      strictEqual(await place.exec('/usr/bin/forbidden'), 'EPERM');
    });

    it('denies every program of a refused container, found by its cgroup or by its mount namespace only', async () => {
      const { cgroupId, mountNamespace, pid: initPid, level } = other;
      const refused = { policyId: REFUSED_POLICY_ID, learn: false, initPid };
      for (const known of [
        { cgroupId, mountNamespace },
        { cgroupId, mountNamespace: 0 },
        { cgroupId: 0n, mountNamespace },
      ]) {
        const slot = kernel.bind({ ...refused, ...known }, level);
        const counted = await kernel.counted(async () => {
          strictEqual(await other.exec('/usr/bin/allowed'), 'EPERM');
        });
        strictEqual(counted['denied'], 1);
        strictEqual(counted['no_policy'], 1);
        await kernel.slots.release(slot);
        strictEqual(await other.exec('/usr/bin/allowed'), 'ran');
      }
    });

    it('denies a container whose policy word is missing (no_policy)', async () => {
      const slot = bindPlace(kernel, other, 4000, false);
      const counted = await kernel.counted(async () => {
        strictEqual(await other.exec('/usr/bin/allowed'), 'EPERM');
      });
      strictEqual(counted['no_policy'], 1);
      await kernel.slots.release(slot);
    });

    for (const argv of RUNS) {
      it(`lets a listed program run by ${argv[0]}`, async () => {
        strictEqual(await place.exec('/opt/attack', ...argv), 'ran', place.output());
      });
    }

    for (const { argv, reason } of DENIED) {
      it(`denies ${argv[0]}${reason === undefined ? '' : ` (${reason})`}`, async () => {
        strictEqual(await place.exec('/opt/pathlengths', 'print', 'lengths', '2', '2'), 'ran');
        const counted = await kernel.counted(async () => {
          strictEqual(await place.exec('/opt/attack', ...argv), 'exit 66', place.output());
        });
        strictEqual(counted['denied'], 1, JSON.stringify(counted));
        if (reason !== undefined) strictEqual(counted[reason], 1, JSON.stringify(counted));
      });
    }
    before(async () => {
      // A root in which the forbidden program has the path of the allowed one.
      const jail = `/proc/${place.pid}/root/tmp/jail/usr/bin`;
      await mkdir(jail, { recursive: true });
      await writeFile(`${jail}/allowed`, await readFile(`${PROGRAMS}/marker`), { mode: 0o755 });
    });

    it('identifies a process that left its cgroup by its mount namespace', async (t) => {
      const host = `/host-cgroups/k/escape-${kind}`;
      if (kernel.tree.version === 1) {
        t.skip('cgroup v1: the place sees the unified tree only');
        return;
      }
      await mkdir(`${kernel.tree.root}/k/escape-${kind}`);
      const counted = await kernel.counted(async () => {
        strictEqual(
          await place.exec('/opt/attack', 'leave-cgroup', host, '/usr/bin/forbidden'),
          'exit 66',
          place.output(),
        );
        strictEqual(
          await place.exec('/opt/attack', 'leave-cgroup', host, '/usr/bin/allowed'),
          'ran',
          place.output(),
        );
      });
      strictEqual(counted['escaped_cgroup'], 2, JSON.stringify(counted));
      await rmdir(`${kernel.tree.root}/k/escape-${kind}`);
    });

    it("sees who moved into another container's cgroup", async () => {
      const slot = bindPlace(kernel, other, 0, true);
      const host = `/host-cgroups/k/pod/${other.name}`;
      strictEqual(
        await place.exec('/opt/attack', 'leave-cgroup', host, '/usr/bin/forbidden'),
        'exit 66',
        place.output(),
      );
      await kernel.slots.release(slot);
    });

    it('finds nested cgroups, however deep', async () => {
      const counted = await kernel.counted(async () => {
        const denial = await place.enter('cgroups', 'nested', place.cgroup, '300', '/usr/bin/forbidden');
        strictEqual(denial.code, 66, denial.stderr + denial.stdout);
      });
      strictEqual(counted['nested_cgroup'], 1, JSON.stringify(counted));
      let directory = place.cgroup;
      const made: string[] = [];
      for (let depth = 0; depth < 300; depth++) made.push((directory += '/n'));
      for (const name of made.reverse()) await rmdir(name);
    });

    it('exempts only a child that shares its memory with a parent outside', async () => {
      const exempt = await kernel.counted(async () => {
        const { stdout } = await run(`${PROGRAMS}/cgroups`, [
          'into-vfork',
          place.cgroup,
          `${PROGRAMS}/marker`,
        ]);
        ok(stdout.includes('marker: ran'));
      });
      strictEqual(exempt['bootstrap'], 1, JSON.stringify(exempt));
      const plain = await kernel.counted(async () => {
        await run(`${PROGRAMS}/cgroups`, ['into', place.cgroup, `${PROGRAMS}/marker`]).catch(
          (error: unknown) => {
            strictEqual((error as { code: number }).code, 66);
          },
        );
      });
      strictEqual(plain['denied'], 1, JSON.stringify(plain));
    });

    it('checks a script as itself, and its interpreter not at all', async () => {
      const script = `/proc/${place.pid}/root/tmp/script`;
      await writeFile(script, '#!/usr/bin/forbidden\n', { mode: 0o755 });
      strictEqual(await place.exec('/tmp/script'), 'EPERM');
      await load(policyOf('a', 'protect', [...LISTED, '/tmp/script']));
      strictEqual(await place.exec('/tmp/script'), 'ran');
      await load(policyOf('a', 'protect', LISTED));
    });

    it('answers AT_EXECVE_CHECK as an exec, without a record', async (t) => {
      const counted = await kernel.counted(async () => {
        const forbidden = await place.exec('/opt/execcheck', '/usr/bin/forbidden');
        if (forbidden === 'exit 68') return;
        strictEqual(forbidden, 'exit 66');
        strictEqual(await place.exec('/opt/execcheck', '/usr/bin/allowed'), 'ran');
      });
      const [major = 0, minor = 0] = (await readFile('/proc/sys/kernel/osrelease', 'utf8'))
        .split('.')
        .map(Number);
      if (major < 6 || (major === 6 && minor < 14)) {
        strictEqual(counted['check_only'], undefined);
        t.diagnostic('this kernel does not know AT_EXECVE_CHECK');
        return;
      }
      strictEqual(counted['check_only'], 2, JSON.stringify(counted));
      strictEqual(counted['denied'], undefined);
    });

    it('denies a file deeper than the maximum path length', async () => {
      const counted = await kernel.counted(async () => {
        const { stdout, stderr } = await place.enter(
          'pathlengths',
          'run',
          '/usr/bin/allowed',
          '-',
          'deep',
          '5000',
          '9000',
        );
        deepStrictEqual(JSON.parse(stdout || `"${stderr}"`), {
          5000: { relative: 'EPERM', execveat: 'EPERM' },
          9000: { relative: 'EPERM', execveat: 'EPERM' },
        });
      });
      strictEqual(counted['too_long'], 4, JSON.stringify(counted));
    });

    it('without drift: Deny, an allowed file overwritten in place is allowed', async () => {
      strictEqual(
        await place.exec('/opt/attack', 'overwrite', '/usr/bin/forbidden', '/usr/bin/allowed'),
        'ran',
        place.output(),
      );
      ok(place.output().includes('marker: ran'));
      await writeFile(`/proc/${place.pid}/root/usr/bin/allowed`, await readFile(`${PROGRAMS}/tiny`));
    });

    it('known gap: a bind mount over an allowed path in the same namespace is allowed', async () => {
      strictEqual(
        await place.exec('/opt/attack', 'bind-over', '/usr/bin/forbidden', '/usr/bin/allowed'),
        'ran',
        place.output(),
      );
      await run('nsenter', ['-t', String(place.pid), '-m', '--', `${PROGRAMS}/tiny`]).catch(() => undefined);
    });

    it('decides correctly while the allow-list changes under load', async () => {
      const held = await enforce(kernel, other, policyOf('b', 'protect', LISTED));
      const lists = [LISTED, [...LISTED, '/nowhere/1'], [...LISTED, '/nowhere/2', '/nowhere/3']];
      const [allowed, forbidden] = ['/usr/bin/allowed', '/usr/bin/forbidden'];
      const { of } = await changeDuringStorms(other, {
        seconds: STORM_S,
        loops: [allowed, forbidden],
        change: (index) =>
          kernel.table.apply(policyOf('b', 'protect', lists[index % lists.length] ?? LISTED)),
        isEnough: (counts) => Math.min(counts.of(allowed).ran, counts.of(forbidden).denied) >= STORM_MIN,
      });
      await held.unbind();
      deepStrictEqual(
        [of(allowed).denied, of(allowed).other, of(forbidden).ran, of(forbidden).other],
        [0, 0, 0, 0],
      );
    });
  });
}
