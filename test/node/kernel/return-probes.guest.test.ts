// These tests need a preemptible kernel without the BPF LSM. They share one attachment, because loading it takes many
// seconds in a guest, so the tests that damage it come last.

import { deepStrictEqual, match, ok, strictEqual } from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { rm, writeFile } from 'node:fs/promises';
import { after, before, describe, it } from 'node:test';
import { isDeepStrictEqual, promisify } from 'node:util';
import { ABI_VERSION } from '@runtime-enforcer/agent/kernel/gen/abi';
import { listPins, pinDirectory } from '@runtime-enforcer/agent/kernel/load/pins';
import { KPROBES_SWITCH } from '../../harness/kernel/guest-files.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { enforce, type Place } from './bound-place.ts';
import { openKernel, PIN_ROOT, probe, type Kernel } from './kernel.ts';
import {
  ALLOWED,
  ALLOWED_CALLS,
  createProbedPlace,
  DENIED,
  FORBIDDEN_CALLS,
  imagePolicy,
  RAN,
} from './probed-place.ts';

const run = promisify(execFile);
const PINS = pinDirectory(PIN_ROOT, ABI_VERSION);

const KILLED = ['signal 9', 'signal 9', 'signal 9', 'signal 9'];

describe('checks at return probes', () => {
  let kernel: Kernel;
  let place: Place;
  let slot: number;

  const links = async (): Promise<readonly string[]> => (await listPins(PINS))?.links ?? [];
  const deciding = async (): Promise<string[]> => {
    await kernel.enforcer.fileChecks.reconcile();
    return (await links()).filter((name) => name.endsWith('_probed')).sort();
  };
  /** The kernel detaches a program shortly after its pin is removed, so this waits for the results. */
  const untilForbidden = async (wanted: readonly string[]): Promise<void> => {
    let got: readonly string[] = [];
    await eventually(
      () => `forbidden calls end with ${wanted.join()}, and not with ${got.join()}`,
      async () => isDeepStrictEqual((got = await place.askAll(FORBIDDEN_CALLS)), wanted) || undefined,
    );
  };
  const expectEachCountedOnce = async (results: readonly string[]): Promise<Record<string, number>> => {
    const earlier = kernel.enforcer.containerTotals(slot).violations;
    const counted = await kernel.counted(async () => {
      deepStrictEqual(await place.askAll(FORBIDDEN_CALLS), results);
    });
    strictEqual(kernel.enforcer.containerTotals(slot).violations - earlier, BigInt(FORBIDDEN_CALLS.length));
    return counted;
  };
  const restartAgent = async (): Promise<void> => {
    await kernel.stop({ release: false });
    kernel = await openKernel();
    await kernel.enforcer.fileChecks.reconcile();
  };

  before(async () => {
    await run('modprobe', ['overlay']);
    kernel = await openKernel();
    place = await createProbedPlace(kernel, 'probed');
    ({ slot } = (await enforce(kernel, place, imagePolicy('monitor'))).slot);
  });
  after(async () => {
    await writeFile(KPROBES_SWITCH, '1');
    await kernel.stop();
    await place.close();
  });

  it('are chosen, pass the self-test, and leave the node without a limitation', async () => {
    strictEqual(await kernel.enforcer.selfTest(), undefined);
    const { kind, degraded } = kernel.enforcer.attachment;
    deepStrictEqual([kind, degraded], ['fmod_ret+probes', undefined]);
  });

  it('report each call once in monitor mode, without probes for mappings', async () => {
    deepStrictEqual(await deciding(), ['check_probed']);
    strictEqual((await expectEachCountedOnce(RAN))['killed'], undefined);
  });

  it('deny each forbidden call with the usual error in protect mode, and report it once', async () => {
    strictEqual((await kernel.table.apply(imagePolicy())).state, 'ready');
    deepStrictEqual(await deciding(), ['check_probed', 'mmap_probed', 'mprotect_probed']);
    strictEqual(await kernel.enforcer.selfTest(), undefined);
    strictEqual(kernel.enforcer.attachment.kind, 'fmod_ret+probes');
    const counted = await expectEachCountedOnce(DENIED);
    deepStrictEqual(
      [counted['denied'], counted['caught_by_copy'], counted['killed']],
      [1, undefined, undefined],
    );
    deepStrictEqual(await place.askAll(ALLOWED_CALLS), RAN);
  });

  it('lose the probes for mappings when no policy can deny a mapping', async () => {
    await kernel.table.apply(imagePolicy('monitor'));
    await kernel.table.settled();
    deepStrictEqual(await deciding(), ['check_probed']);
    ok((await links()).includes('mmap'));
    await kernel.table.apply(imagePolicy());
  });

  it('kill a forbidden call that gets no answer, and no allowed or monitored one', async () => {
    const answers = (await links()).filter((name) => /_answer|^(interpreter|mmap|mprotect)$/.test(name));
    for (const name of answers) await rm(PINS.link(name));
    await untilForbidden(KILLED);
    const counted = await expectEachCountedOnce(KILLED);
    strictEqual(place.output(), '');
    deepStrictEqual([counted['denied'], counted['killed'], counted['kill_failed']], [1, 4, undefined]);
    deepStrictEqual(await place.askAll(ALLOWED_CALLS), RAN);

    kernel.enforcer.setOverride('monitor');
    deepStrictEqual(await place.askAll(FORBIDDEN_CALLS), RAN);
    kernel.enforcer.setOverride('none');

    await kernel.stop({ release: false });
    deepStrictEqual(await place.askAll(FORBIDDEN_CALLS), KILLED, 'the probes have ended with the agent');
    kernel = await openKernel();
    await kernel.enforcer.fileChecks.reconcile();
    await untilForbidden(DENIED);
  });

  it('keep denying while kprobes are disarmed, and give way to the copies at the next self-test', async () => {
    await writeFile(KPROBES_SWITCH, '0');
    deepStrictEqual(await place.askAll(FORBIDDEN_CALLS), DENIED);
    deepStrictEqual(await place.askAll(ALLOWED_CALLS), RAN);

    strictEqual(await kernel.enforcer.selfTest(), undefined);
    const { kind, degraded = '', skipCause } = kernel.enforcer.attachment;
    deepStrictEqual([kind, skipCause], ['fmod_ret+copies', 'probes_failed']);
    match(degraded, /kprobes\/enabled/);
    ok(await kernel.enforcer.attached());
    deepStrictEqual(await deciding(), []);
    await expectEachCountedOnce(DENIED);
    strictEqual((await kernel.counted(async () => await place.exec(ALLOWED)))['allowed'], 1);

    const { attachment } = probe();
    strictEqual('problem' in attachment ? attachment.problem : attachment.skipCause, 'probes_failed');
    await writeFile(KPROBES_SWITCH, '1');
  });

  it('fail the self-test if a probe that kills is missing', async () => {
    await restartAgent();
    strictEqual(await kernel.enforcer.selfTest(), undefined);
    strictEqual(kernel.enforcer.attachment.kind, 'fmod_ret+probes');
    await rm(PINS.link('mprotect_last'));
    const degraded = await eventually('a failed self-test', async () => {
      strictEqual(await kernel.enforcer.selfTest(), undefined);
      return kernel.enforcer.attachment.degraded;
    });
    match(degraded, /return probes of mprotect_probed\.$/);
    deepStrictEqual(await place.askAll(FORBIDDEN_CALLS), DENIED);
  });
});
