import { deepStrictEqual, ok, strictEqual } from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { LISTED, createPlace, type Place } from './bound-place.ts';
import { FIRST_AGENT } from '../../harness/kernel/guest-files.ts';
import { openKernel, type Kernel } from './kernel.ts';
import { STORM_MIN, startStorm } from './storm.ts';

const run = promisify(execFile);
const PIN_ROOT = '/sys/fs/bpf/takeover';
const STORM_S = 12;
const CAPACITY = 65_536;
const NAMESPACE = 'kernel';
const POLICY = 'removed';
const CONTAINER = 'app';
/** Stands in another table than the others. */
const LONG_PATH = `/opt/${'long/'.repeat(60)}program`;

describe('an agent after the first one', () => {
  let place: Place;
  let kernel: Kernel | undefined;

  before(async () => {
    await run('modprobe', ['overlay']);
    const own = await openKernel(undefined, { pinRoot: PIN_ROOT });
    place = await createPlace(own, 'takeover');
    await own.stop({ release: true });
    strictEqual((await place.askAll([['+', '/usr/bin/allowed', LONG_PATH]]))[0], 'made');
  });
  after(async () => {
    await kernel?.stop({ release: true });
    await place.close();
  });

  /** The first agent binds the place to a policy, and ends. */
  const pinAsTheFirstAgent = async (): Promise<void> => {
    const executables = { allowed: [...LISTED, LONG_PATH] };
    const policy = {
      apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
      kind: 'WorkloadPolicy',
      metadata: { name: POLICY, namespace: NAMESPACE },
      spec: { mode: 'protect', rulesByContainer: { [CONTAINER]: { executables } } },
    };
    await run(process.execPath, [
      FIRST_AGENT.pinsProgram,
      FIRST_AGENT.directory,
      PIN_ROOT,
      String(CAPACITY),
      place.cgroup,
      String(place.level),
      String(place.pid),
      JSON.stringify(policy),
    ]);
  };

  for (const [title, capacity] of [
    ['the same capacity', CAPACITY],
    ['another capacity', 2 * CAPACITY],
  ] as const) {
    it(`takes over its maps and program without a gap, with ${title}`, async () => {
      await pinAsTheFirstAgent();
      strictEqual(await place.exec('/usr/bin/forbidden'), 'EPERM');
      const running = startStorm(place, STORM_S, '/usr/bin/forbidden', '/usr/bin/allowed');
      const opened = await openKernel(undefined, { pinRoot: PIN_ROOT, capacity });
      kernel = opened;
      strictEqual(opened.enforcer.attachment.adopted, 'replaced');
      strictEqual(opened.enforcer.pending, false);

      const counts = await running;
      const [forbidden, allowed] = [counts.of('/usr/bin/forbidden'), counts.of('/usr/bin/allowed')];
      deepStrictEqual([forbidden.ran, allowed.denied], [0, 0]);
      ok(forbidden.denied >= STORM_MIN && allowed.ran >= STORM_MIN, JSON.stringify({ forbidden, allowed }));
      strictEqual(await place.exec(LONG_PATH), 'ran');
      const outside = await opened.counted(
        async () => await place.enterMounts('attack', 'plain', '/usr/bin/forbidden'),
      );
      strictEqual(outside['escaped_cgroup'], 1, JSON.stringify(outside));

      const [slot] = await opened.slots.adopt();
      strictEqual(slot?.cgroupId, place.cgroupId);
      const use = opened.table.inherit(`${NAMESPACE}/${POLICY}`, CONTAINER, slot.policyId);
      strictEqual(use?.listed, true);
      const state = opened.table.state(`${NAMESPACE}/${POLICY}`);
      deepStrictEqual([state?.state, state?.mode, state?.paths], ['retained', 'protect', LISTED.length + 1]);
      await opened.stop({ release: true });
      kernel = undefined;
    });
  }
});
