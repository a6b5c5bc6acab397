import { match, ok, rejects, strictEqual } from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { release } from 'node:os';
import { afterEach, before, describe, it } from 'node:test';
import { isAtLeast, parseKernelVersion } from '@runtime-enforcer/agent/kernel/load/kernel-version';
import { createEnforcementWatch } from '@runtime-enforcer/agent/node/enforcement-watch';
import { eventually } from '../../harness/runner/eventually.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { enforce, LISTED, createPlace, policyOf } from './bound-place.ts';
import { attachments, inScope, log, logLines, openKernel, probe, type Kernel } from './kernel.ts';
import { startStorm } from './storm.ts';

const FORBIDDEN = '/usr/bin/forbidden';
const STORM_S = 4;

/** While it is off, the kernel calls no program that is attached to a function. */
const switchFtrace = async (value: '0' | '1'): Promise<void> =>
  await writeFile('/proc/sys/kernel/ftrace_enabled', value);

async function isSwitchRefused(): Promise<boolean> {
  const [attempt] = await Promise.allSettled([switchFtrace('0')]);
  await switchFtrace('1');
  return attempt.status === 'rejected';
}

describe('an attached program that the kernel does not call', () => {
  /** Old kernels neither attach a program while ftrace is off, nor let anybody switch it off afterwards. */
  let isImpossible: boolean;
  /** Linux 7.3 keeps the file, but never switches ftrace off. */
  let isAlwaysOn: boolean;

  before(async () => {
    isAlwaysOn = await isSwitchRefused();
    const kernel = await openKernel();
    isImpossible = await isSwitchRefused();
    await kernel.stop();
    const version = parseKernelVersion(release());
    ok(version !== undefined, release());
    ok(isAlwaysOn ? isAtLeast(version, 7, 0) : !isImpossible || !isAtLeast(version, 6, 12), release());
  });
  afterEach(async () => await switchFtrace('1'));

  const isFound = async ({ enforcer }: Kernel): Promise<void> =>
    match(
      (await enforcer.selfTest()) ?? '',
      /does not call the attached program.*sysctl -w kernel\.ftrace_enabled=1/,
    );

  for (const kind of inScope(attachments())) {
    it(`is found by ${kind}, whether it was attached before or after ftrace was switched off`, async () => {
      if (isAlwaysOn) {
        const kernel = await openKernel(kind);
        await rejects(switchFtrace('0'));
        strictEqual(await kernel.enforcer.selfTest(), undefined);
        await kernel.stop();
        return;
      }
      await switchFtrace('0');
      if (isImpossible) {
        const { attachment } = probe(kind);
        match('problem' in attachment ? attachment.problem : '', /set kernel\.ftrace_enabled to 1/);
        return;
      }
      const kernel = await openKernel(kind);
      const place = await createPlace(kernel, `uncalled-${kind}`);
      const bound = await enforce(kernel, place, policyOf('uncalled', 'protect', LISTED));
      try {
        ok(await kernel.enforcer.attached());
        strictEqual(await place.exec(FORBIDDEN), 'ran');
        await isFound(kernel);

        await switchFtrace('1');
        strictEqual(await kernel.enforcer.selfTest(), undefined);
        strictEqual(await place.exec(FORBIDDEN), 'EPERM');

        await switchFtrace('0');
        strictEqual(await place.exec(FORBIDDEN), 'ran');
        await isFound(kernel);
      } finally {
        await switchFtrace('1');
        await bound.unbind();
        await place.close();
        await kernel.stop();
      }
    });
  }

  it('is reported while the agent runs, and called again without a restart', async () => {
    const kernel = await openKernel();
    const watch = createEnforcementWatch({
      enforcer: kernel.enforcer,
      log,
      timings: { pollMs: 20, testMs: 600, debounceMs: 20 },
      failures: (place) => void logLines.push(`failure: ${place}`),
    });
    watch.start();
    try {
      if (isImpossible) {
        await rejects(switchFtrace('0'), { code: isAlwaysOn ? 'ENOTSUP' : 'EBUSY' });
        return;
      }
      await switchFtrace('0');
      await eventually('a program that is not called', () => watch.notCalled);
      ok(watch.attached);
      await switchFtrace('1');
      await eventually('a program that is called', () => watch.notCalled === undefined || undefined);
    } finally {
      await watch.stop();
      await kernel.stop();
    }
  });

  if (!IS_WHOLE_SUITE) return;

  it('is not confused with one that many execs keep busy', async () => {
    const kernel = await openKernel();
    const place = await createPlace(kernel, 'busy');
    const bound = await enforce(kernel, place, policyOf('busy', 'protect', LISTED));
    try {
      const storm = startStorm(place, STORM_S, '/usr/bin/allowed', FORBIDDEN);
      let tests = 0;
      const tested = await kernel.counted(async () => {
        for (const end = performance.now() + 2_000; performance.now() < end; tests++)
          strictEqual(await kernel.enforcer.selfTest(), undefined);
      });
      ok(tests > 0 && (tested['untracked'] ?? 0) >= tests, JSON.stringify(tested));
      ok((await storm).of(FORBIDDEN).denied > 0);
    } finally {
      await bound.unbind();
      await place.close();
      await kernel.stop();
    }
  });
});
