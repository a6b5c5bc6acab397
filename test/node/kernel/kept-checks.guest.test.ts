// Which checks of interpreters, libraries and scripts a restarted agent keeps. Each test continues with the pins that
// the test before it has left, because loading the programs takes many seconds in a guest.

import { deepStrictEqual, ok, strictEqual } from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readdir } from 'node:fs/promises';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { FILE_HOOKS, isFileCheckPin } from '@runtime-enforcer/agent/kernel/file-checks';
import { ABI_VERSION } from '@runtime-enforcer/agent/kernel/gen/abi';
import { listPins, pinDirectory } from '@runtime-enforcer/agent/kernel/load/pins';
import { LAST_RELEASE } from '../../harness/released/releases.ts';
import { enforce, type Place } from './bound-place.ts';
import { native, openKernel, type Kernel } from './kernel.ts';
import {
  ALLOWED_CALLS,
  createProbedPlace,
  DENIED,
  enforceWithRelease,
  FORBIDDEN_CALLS,
  imagePolicy,
  RAN,
} from './probed-place.ts';

const MAPS = { pinRoot: '/sys/fs/bpf/kept-checks', capacity: 65_536 };
const PINS = pinDirectory(MAPS.pinRoot, ABI_VERSION);

/** Returns the IDs of the attached programs of the file checks. */
async function attachedPrograms(): Promise<Set<number>> {
  const names = (await listPins(PINS))?.links.filter(isFileCheckPin) ?? [];
  ok(names.length >= FILE_HOOKS.length, names.join());
  return new Set(
    names.map((name) => {
      using link = native.openPinnedLink(PINS.link(name));
      return link.programId;
    }),
  );
}

describe('the file checks of a restarted agent', () => {
  let kernel: Kernel;
  let place: Place;

  const expectRestartedAgent = async (): Promise<void> => {
    kernel = await openKernel(undefined, MAPS);
    await kernel.enforcer.fileChecks.reconcile();
    const { attachment } = kernel.enforcer;
    strictEqual(attachment.adopted, 'adopted');
    strictEqual(await kernel.enforcer.selfTest(), undefined);
    strictEqual(kernel.enforcer.attachment, attachment, 'the self-test has given up the return probes');
    deepStrictEqual(await place.askAll(FORBIDDEN_CALLS), DENIED);
    deepStrictEqual(await place.askAll(ALLOWED_CALLS), RAN);
  };

  before(async () => {
    await promisify(execFile)('modprobe', ['overlay']);
    kernel = await openKernel(undefined, MAPS);
    place = await createProbedPlace(kernel, 'kept-checks');
    await enforce(kernel, place, imagePolicy());
  });
  after(async () => {
    await kernel.stop();
    await place.close();
  });

  it('are those of the previous agent if it had the same build', async () => {
    const previous = await attachedPrograms();
    await kernel.stop({ release: false });
    await expectRestartedAgent();
    deepStrictEqual(await attachedPrograms(), previous);
  });

  it(`are new after a rollback to ${LAST_RELEASE.name} and an interrupted upgrade`, async () => {
    await kernel.stop({ release: false });
    await enforceWithRelease(LAST_RELEASE, place, MAPS);
    const released = await attachedPrograms();
    ok((await readdir(PINS.path)).includes('stamp_mmap'), 'the release has removed the stamps');
    const interrupted = await openKernel(undefined, { ...MAPS, withoutFileChecks: true });
    await interrupted.stop({ release: false });
    deepStrictEqual(await attachedPrograms(), released);

    await expectRestartedAgent();
    deepStrictEqual((await attachedPrograms()).intersection(released), new Set());
  });
});
