// Agents with and without return probes follow each other on a preemptible kernel without the BPF LSM.

import { deepStrictEqual, ok, strictEqual } from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { link, readFile, rm } from 'node:fs/promises';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { ABI_VERSION } from '@runtime-enforcer/agent/kernel/gen/abi';
import { releaseNode } from '@runtime-enforcer/agent/kernel/load/node-control';
import { listPins, pinDirectory } from '@runtime-enforcer/agent/kernel/load/pins';
import { OBJECTS } from '../../harness/kernel/guest-files.ts';
import { LAST_RELEASE, LAST_WITHOUT_PROBES, type UntaggedRelease } from '../../harness/released/releases.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import type { Place } from './bound-place.ts';
import { native, openKernel, type Kernel } from './kernel.ts';
import { ALLOWED, createProbedPlace, enforceWithRelease, FORBIDDEN, SCRIPT } from './probed-place.ts';
import { STORM_MIN, startStorm } from './storm.ts';

const run = promisify(execFile);
const PIN_ROOT = '/sys/fs/bpf/probes-takeover';
const CAPACITY = 65_536;
/** The test ends the storm. */
const STORM_S = 600;
/** The storm maps this name of the forbidden file, so that it counts mappings apart from execs. */
const LIBRARY = `/tmp/..${FORBIDDEN}`;
/** The program that checks mappings. Without return probes, each of its skips can let a mapping pass. */
const MMAP_PROGRAM = pinDirectory(PIN_ROOT, ABI_VERSION).program('mmap');
/** A second pin keeps the count of a replaced program readable. It does not keep the program attached. */
const REPLACED_PROGRAM = '/sys/fs/bpf/replaced-mmap';

function countSkips(pin: string): number {
  return Number(native.pinnedProgram(pin).info().recursionMisses);
}

describe('return probes and earlier releases', () => {
  let place: Place;
  let kernel: Kernel | undefined;

  const runRelease = (release: UntaggedRelease): Promise<void> =>
    enforceWithRelease(release, place, { pinRoot: PIN_ROOT, capacity: CAPACITY });
  const runAgent = async (objectPath: string, capacity: number): Promise<void> => {
    kernel = await openKernel(undefined, { pinRoot: PIN_ROOT, capacity, objectPath });
    await kernel.enforcer.fileChecks.reconcile();
    strictEqual(await kernel.enforcer.selfTest(), undefined);
    strictEqual(kernel.enforcer.attachment.kind, 'fmod_ret+probes');
    strictEqual((await decidingLinks()).length, 3);
    await kernel.stop({ release: false });
    kernel = undefined;
  };
  const decidingLinks = async (): Promise<readonly string[]> =>
    ((await listPins(pinDirectory(PIN_ROOT, ABI_VERSION)))?.links ?? []).filter((name) =>
      name.endsWith('_probed'),
    );
  const stormPids = async (): Promise<number[]> =>
    (await readFile(`${place.cgroup}/cgroup.procs`, 'utf8'))
      .trim()
      .split('\n')
      .map(Number)
      .filter((pid) => pid !== place.pid);

  /** `countUnchecked` returns how many mappings the kernel may have let pass while no return probes were attached. */
  const expectChecksDuring = async (
    change: () => Promise<void>,
    countUnchecked: () => number,
  ): Promise<void> => {
    await rm(REPLACED_PROGRAM, { force: true });
    await link(MMAP_PROGRAM, REPLACED_PROGRAM);
    // One process tries the three execs in turn, so a note that a denial leaves behind would hit the allowed one.
    const loops = [`${FORBIDDEN},${SCRIPT},${ALLOWED}@20000`, `${LIBRARY}@4000`];
    const storm = startStorm(place, STORM_S, '--library', LIBRARY, ...loops);
    await eventually('the storm runs', async () => (await stormPids()).length > 2 || undefined);
    try {
      await change();
    } finally {
      process.kill(Math.min(...(await stormPids())), 'SIGTERM');
    }
    const { of } = await storm;
    console.log(JSON.stringify([FORBIDDEN, SCRIPT, LIBRARY, ALLOWED].map((path) => [path, of(path)])));
    deepStrictEqual([of(FORBIDDEN).ran, of(SCRIPT).ran, of(ALLOWED).denied, of(ALLOWED).other], [0, 0, 0, 0]);
    console.log(`${countUnchecked()} skips without return probes`);
    ok(of(LIBRARY).ran <= countUnchecked(), `${of(LIBRARY).ran} forbidden mappings passed`);
    for (const path of [FORBIDDEN, SCRIPT, LIBRARY]) ok(of(path).denied >= STORM_MIN, path);
  };

  before(async () => {
    await run('modprobe', ['overlay']);
    const own = await openKernel(undefined, { pinRoot: PIN_ROOT });
    place = await createProbedPlace(own, 'probes-takeover');
    await own.stop({ release: true });
    await runRelease(LAST_WITHOUT_PROBES);
  });
  after(async () => {
    await kernel?.stop({ release: false });
    await releaseNode(PIN_ROOT);
    await rm(REPLACED_PROGRAM, { force: true });
    await place.close();
  });

  it(`an upgrade from ${LAST_WITHOUT_PROBES.name} keeps the checks`, async () => {
    await expectChecksDuring(
      async () => await runAgent(OBJECTS.enforcer, CAPACITY),
      () => countSkips(REPLACED_PROGRAM),
    );
  });

  it('a handover to another build lets nothing pass, also with other maps', async () => {
    await expectChecksDuring(
      async () => {
        await runAgent(OBJECTS.rebuilt, CAPACITY);
        await runAgent(OBJECTS.enforcer, 2 * CAPACITY);
        await runAgent(OBJECTS.enforcer, CAPACITY);
      },
      () => 0,
    );
  });

  it(`a rollback to ${LAST_RELEASE.name} lets nothing pass, and keeps the probes`, async () => {
    await expectChecksDuring(
      async () => await runRelease(LAST_RELEASE),
      () => 0,
    );
    strictEqual((await decidingLinks()).length, 3);
  });

  it(`an upgrade from ${LAST_RELEASE.name} lets nothing pass`, async () => {
    await expectChecksDuring(
      async () => await runAgent(OBJECTS.enforcer, CAPACITY),
      () => 0,
    );
  });
});
