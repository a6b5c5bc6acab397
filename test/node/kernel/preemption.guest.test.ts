import { deepStrictEqual, fail, match, ok, strictEqual } from 'node:assert/strict';
import { copyFile } from 'node:fs/promises';
import { release } from 'node:os';
import { describe, it } from 'node:test';
import { ABI_VERSION } from '@runtime-enforcer/agent/kernel/gen/abi';
import type { AttachmentKind } from '@runtime-enforcer/agent/kernel/load/attachment';
import { listPins, pinDirectory } from '@runtime-enforcer/agent/kernel/load/pins';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import { enforce, LISTED, createPlace, policyOf } from './bound-place.ts';
import {
  attachments,
  exactAttachments,
  openKernel,
  PIN_ROOT,
  probedAttachments,
  type Kernel,
} from './kernel.ts';
import { createProbedPlace, imagePolicy, SCRIPT } from './probed-place.ts';
import { startStorm, type StormCounts, type StormResult } from './storm.ts';

const ALLOWED = '/usr/bin/allowed';
const FORBIDDEN = '/usr/bin/forbidden';
const DROPPED = '/tmp/dropped.so';
/** Where the kernel preempts; where it does not, a tenth shows that nothing is skipped. */
const FORBIDDEN_EXECS = 24_000;
const FORBIDDEN_EXECS_UNPREEMPTED = 2_400;
const STORM_LONGEST_S = 540;
const ROUNDS_UNTIL_MISSED = 4;
const SKIPPED_ROUND_S = 12;
const NOISY_LOOPS = 48;
const NOISY_S = 10;
const QUIET_EXECS = 200;
const MEASURED_S = 50;
const MEASURED_LIBRARY_S = 20;
/** With return probes, the two attacks together try so many forbidden calls. */
const PROBED_EXECS = release().startsWith('6.') ? FORBIDDEN_EXECS : 100_000;
const PROBED_MAPPINGS = 30_000;
const PROBED_TIMEOUT_MS = 1_200_000;

/** A loop that sleeps is what preempts the others, in the middle of a check. */
const ATTACK = [...Array.from({ length: 4 }, () => `${FORBIDDEN}@200`), ALLOWED];
/** Two builds keep the CPU busy. Two probes and a forbidden program start after pauses of up to 100 ms. */
const ORDINARY = [ALLOWED, ALLOWED, `${ALLOWED}@100000`, `${ALLOWED}@100000`, `${FORBIDDEN}@100000`];
const MEASURED_LOADS = [
  { name: 'ordinary load', options: [], loops: ORDINARY },
  { name: 'attack', options: [], loops: ATTACK },
  { name: 'attack with real-time priority', options: ['--fifo', '1'], loops: ATTACK },
];

interface Storm {
  readonly forbidden: StormCounts;
  readonly allowed: StormCounts;
  readonly misses: bigint;
  /** For each program of the attachment. */
  readonly missesByProgram: readonly number[];
  readonly denied: number;
  readonly caught: number;
  readonly killed: number;
  /** Paths of all records. */
  readonly recorded: readonly string[];
}

/** Opens the kernel with a place whose policy protects, and ends both whatever happens. */
async function withPlace(
  kind: AttachmentKind,
  use: (
    kernel: Kernel,
    storm: (options: readonly string[], seconds: number, loops?: readonly string[]) => Promise<Storm>,
  ) => Promise<void>,
  variant: { readonly withoutProbes?: boolean } = {},
): Promise<void> {
  const kernel = await openKernel(kind, variant);
  const place = await createPlace(kernel, `storm-${kind}`);
  const bound = await enforce(kernel, place, policyOf('storm', 'protect', LISTED));
  try {
    await use(kernel, async (options, seconds, loops = ATTACK) => {
      const before = kernel.enforcer.recursionMisses();
      const beforeByProgram = kernel.enforcer.missesByProgram();
      let counts: Awaited<ReturnType<typeof startStorm>> | undefined;
      const counted = await kernel.counted(async () => {
        counts = await startStorm(place, seconds, '--cpu', '0', ...options, ...loops);
      });
      const byProgram = kernel.enforcer.missesByProgram();
      if (counts === undefined) throw new Error('the storm did not end');
      return {
        forbidden: counts.of(FORBIDDEN),
        allowed: counts.of(ALLOWED),
        misses: kernel.enforcer.recursionMisses() - before,
        missesByProgram: kernel.enforcer.attachment.programs.map((name) =>
          Number((byProgram.get(name) ?? 0n) - (beforeByProgram.get(name) ?? 0n)),
        ),
        denied: counted['denied'] ?? 0,
        caught: counted['caught_by_copy'] ?? 0,
        killed: counted['killed'] ?? 0,
        recorded: [...new Set(kernel.events.map(({ path }) => Buffer.from(path).toString('latin1')))],
      };
    });
  } finally {
    await bound.unbind();
    await place.close();
    await kernel.stop();
  }
}

/** Opens the kernel with a place that has a forbidden library. `use` gets a function that runs loops which map it. */
async function withLibrary(
  kind: AttachmentKind,
  use: (
    kernel: Kernel,
    storm: (options: readonly string[], seconds: number, loops: readonly string[]) => Promise<StormResult>,
  ) => Promise<void>,
  variant: { readonly withoutProbes?: boolean } = {},
): Promise<void> {
  const kernel = await openKernel(kind, variant);
  const place = await createPlace(kernel, `libraries-${kind}`);
  const bound = await enforce(
    kernel,
    place,
    policyWith({ executables: { imageFiles: 'All', drift: 'Deny' } }),
  );
  try {
    await copyFile(`/proc/${place.pid}/root${ALLOWED}`, `/proc/${place.pid}/root${DROPPED}`);
    await use(kernel, async (options, seconds, loops) => {
      const mapping = loops.map((loop) => loop.replace(FORBIDDEN, DROPPED));
      return await startStorm(place, seconds, '--cpu', '0', '--library', DROPPED, ...options, ...mapping);
    });
  } finally {
    await bound.unbind();
    await place.close();
    await kernel.stop();
  }
}

/** Returns a function that says how often the kernel has skipped each answer of a hook since its previous call. */
async function createAnswerSkips({ native }: Kernel, hook: 'check' | 'mmap'): Promise<() => number[]> {
  const pins = pinDirectory(PIN_ROOT, ABI_VERSION);
  const names = (await listPins(pins))?.programs ?? [];
  const answers = names.filter((name) => name === hook || name.startsWith(`${hook}_answer`)).sort();
  let previous: number[] = [];
  return () => {
    const now = answers.map((name) =>
      Number(native.pinnedProgram(pins.program(name)).info().recursionMisses),
    );
    const added = now.map((count, index) => count - (previous[index] ?? 0));
    previous = now;
    return added;
  };
}

/**
 * Repeats a storm until the kernel has skipped a program, because a slow machine can get through one storm without a
 * skip. Every other storm has real-time priority, because with lazy preemption, only a real-time task interrupts
 * another task inside the kernel.
 *
 * @param runStorm returns the number of skips
 */
async function repeatUntilSkipped(runStorm: (options: readonly string[]) => Promise<number>): Promise<void> {
  for (let round = 0; round < ROUNDS_UNTIL_MISSED; round++)
    if ((await runStorm(round % 2 === 0 ? ['--fifo', '1'] : [])) > 0) return;
  fail('the kernel skipped nothing: this run proves nothing');
}

/** The ordinary load runs for a fixed time, and each attack until it has tried its half of the forbidden calls. */
function toProbedLoads(forbiddenCalls: number, ordinarySeconds: number) {
  return MEASURED_LOADS.map(({ name, options, loops }) =>
    loops === ORDINARY
      ? { name, options, loops, seconds: ordinarySeconds }
      : {
          name,
          options: [...options, '--count', String(forbiddenCalls / 2)],
          loops,
          seconds: STORM_LONGEST_S,
        },
  );
}

/** The measurements take many minutes, so they run only where the agent would choose the return probes. */
const probed = probedAttachments().filter((kind) => kind === attachments()[0]);
const degraded = attachments().filter((kind) => !exactAttachments().includes(kind));
const wanted =
  [...probedAttachments(), ...degraded].length > 0 ? FORBIDDEN_EXECS : FORBIDDEN_EXECS_UNPREEMPTED;

describe('forbidden execs beside allowed ones, on one CPU', () => {
  for (const kind of exactAttachments().filter((each) => !probedAttachments().includes(each))) {
    it(`none passes, no allowed one is denied and no path is mixed, by ${kind}`, async () => {
      await withPlace(kind, async (_kernel, storm) => {
        const { forbidden, allowed, misses, denied, recorded } = await storm(
          ['--count', String(wanted)],
          STORM_LONGEST_S,
        );
        console.log(`${forbidden.denied} denied, ${allowed.ran} allowed, ${misses} misses`);
        ok(forbidden.denied >= wanted, `only ${forbidden.denied} forbidden execs`);
        deepStrictEqual([forbidden.ran, forbidden.other, allowed.denied, allowed.other], [0, 0, 0, 0]);
        ok(allowed.ran > wanted / 100, `only ${allowed.ran} allowed execs`);
        strictEqual(misses, 0n);
        strictEqual(denied, forbidden.denied);
        deepStrictEqual(recorded, [FORBIDDEN]);
      });
    });
  }

  it("a container that executes very long paths does not make another container's allowed execs fail", async () => {
    await withPlace(attachments()[0] ?? 'fmod_ret', async (kernel, storm) => {
      const noisy = await createPlace(kernel, 'noisy');
      const bound = await enforce(kernel, noisy, policyOf('noisy', 'protect', LISTED));
      const path = `/mnt${'/a'.repeat(2_000)}`;
      deepStrictEqual(await noisy.askAll([['+', ALLOWED, path]]), ['made']);
      const [{ allowed }] = await Promise.all([
        storm([], NOISY_S),
        startStorm(noisy, NOISY_S, '--cpu', '0', ...Array.from({ length: NOISY_LOOPS }, () => path)),
      ]);
      const spares = await kernel.enforcer.maps.spareScratches.entries();
      console.log(`${allowed.ran} allowed, ${spares.count} spare buffers`);
      await bound.unbind();
      await noisy.close();
      deepStrictEqual([allowed.denied, allowed.other], [0, 0]);
      ok(allowed.ran > 0);
    });
  });

  // docs/development/benchmark-results.yaml has the figures of the following tests.
  for (const kind of probed) {
    const slow = { timeout: PROBED_TIMEOUT_MS };

    it(`figures of skips: no forbidden exec runs with the return probes of ${kind}`, slow, async () => {
      await withPlace(kind, async (kernel, storm) => {
        const readSkips = await createAnswerSkips(kernel, 'check');
        let [attempts, skippedAnswers] = [0, 0];
        for (const { name, options, loops, seconds } of toProbedLoads(PROBED_EXECS, MEASURED_LIBRARY_S)) {
          const { forbidden, allowed, misses, denied, caught, killed, recorded } = await storm(
            options,
            seconds,
            loops,
          );
          const tried = forbidden.ran + forbidden.denied + forbidden.other;
          const skips = readSkips();
          console.log(
            `${name}: ${tried + allowed.ran} execs, skips by answer ${skips.join(' ')}, ${killed} killed, ` +
              `${forbidden.ran} of ${tried} forbidden execs ran`,
          );
          deepStrictEqual([forbidden.ran, allowed.denied, allowed.other, misses], [0, 0, 0, 0n], name);
          // If no note could be stored, an answer may count the exec again before the signal arrives.
          deepStrictEqual([denied - caught, killed], [tried, forbidden.other], name);
          ok(caught <= killed, name);
          deepStrictEqual(recorded, [FORBIDDEN]);
          attempts += tried;
          skippedAnswers += Math.max(...skips);
        }
        ok(attempts >= PROBED_EXECS, `only ${attempts} forbidden execs`);
        ok(skippedAnswers > 0, 'the kernel skipped nothing: this run proves nothing');
      });
    });

    it(
      `figures of skips: no forbidden library is mapped with the return probes of ${kind}`,
      slow,
      async () => {
        await withLibrary(kind, async (kernel, storm) => {
          const readSkips = await createAnswerSkips(kernel, 'mmap');
          let [attempts, skippedAnswers] = [0, 0];
          for (const { name, options, loops, seconds } of toProbedLoads(
            PROBED_MAPPINGS,
            MEASURED_LIBRARY_S,
          )) {
            const { of } = await storm(options, seconds, loops);
            const { ran, denied, other: killed } = of(DROPPED);
            const tried = ran + denied + killed;
            const skips = readSkips();
            console.log(
              `${name}: skips by answer ${skips.join(' ')}, ${killed} killed, ${ran} of ${tried} forbidden mappings passed`,
            );
            deepStrictEqual([ran, of(ALLOWED).denied, of(ALLOWED).other], [0, 0, 0], name);
            attempts += tried;
            skippedAnswers += Math.max(...skips);
          }
          strictEqual(kernel.enforcer.recursionMisses(), 0n);
          ok(attempts >= PROBED_MAPPINGS, `only ${attempts} forbidden mappings`);
          ok(skippedAnswers > 0, 'the kernel skipped nothing: this run proves nothing');
        });
      },
    );
  }

  for (const kind of probed) {
    it(`under attack, the return probes of ${kind} report each forbidden interpreter once`, async () => {
      const kernel = await openKernel(kind);
      const place = await createProbedPlace(kernel, 'interpreters');
      const bound = await enforce(kernel, place, imagePolicy());
      const countViolations = (): bigint => kernel.enforcer.containerTotals(bound.slot.slot).violations;
      const loops = ATTACK.map((loop) => loop.replace(FORBIDDEN, SCRIPT));
      try {
        const readSkips = await createAnswerSkips(kernel, 'check');
        for (const mode of ['protect', 'monitor'] as const) {
          await kernel.table.apply(imagePolicy(mode));
          await repeatUntilSkipped(async (options) => {
            const before = countViolations();
            const { of } = await startStorm(place, SKIPPED_ROUND_S, '--cpu', '0', ...options, ...loops);
            const { ran, denied, other: killed } = of(SCRIPT);
            const reported = Number(countViolations() - before);
            const skips = readSkips();
            console.log(
              `${mode}: skips by answer ${skips.join(' ')}, ${killed} killed, ${reported} reported, ` +
                `${ran} of ${ran + denied + killed} forbidden interpreters ran`,
            );
            deepStrictEqual([of(ALLOWED).denied, of(ALLOWED).other], [0, 0], mode);
            if (mode === 'monitor') {
              deepStrictEqual([denied, killed, reported], [0, 0, ran]);
            } else {
              strictEqual(ran, 0);
              // If no note could be stored, an answer may report the interpreter again before the signal arrives.
              ok(reported >= denied + killed && reported <= denied + 2 * killed, `${reported} reported`);
            }
            return Math.max(...skips);
          });
        }
      } finally {
        await bound.unbind();
        await place.close();
        await kernel.stop();
      }
    });
  }

  for (const kind of [...degraded, ...probed]) {
    const copies = { withoutProbes: true };
    const figures = probed.includes(kind) ? 'figures of copies' : 'figures of skips';

    it(`what the copies of ${kind} are skipped for is counted, and the node is degraded`, async () => {
      await withPlace(
        kind,
        async (kernel, storm) => {
          await repeatUntilSkipped(async (options) => {
            const { forbidden, allowed, misses, caught, recorded } = await storm(options, SKIPPED_ROUND_S);
            console.log(
              `${forbidden.ran} of ${forbidden.ran + forbidden.denied} passed, ${misses} misses, ${caught} caught by a copy`,
            );
            ok(forbidden.denied > forbidden.ran, 'more passed than were denied');
            strictEqual(allowed.denied, 0);
            deepStrictEqual(recorded, [FORBIDDEN]);
            return Number(misses);
          });
          match(kernel.enforcer.attachment.degraded ?? '', /\blsm=|Linux 6\.2 or later/);
        },
        copies,
      );
    });

    // RuntimeEnforcerExecChecksMissed rests on the assertion.
    it(`${figures}: a forbidden exec runs only if every program of ${kind} is skipped`, async () => {
      await withPlace(
        kind,
        async (_kernel, storm) => {
          for (const { name, options, loops } of MEASURED_LOADS) {
            const { forbidden, allowed, missesByProgram } = await storm(options, MEASURED_S, loops);
            const tried = forbidden.ran + forbidden.denied;
            console.log(
              `${name}: ${tried + allowed.ran} execs, skips by program ${missesByProgram.join(' ')}, ` +
                `${forbidden.ran} of ${tried} forbidden execs ran`,
            );
            ok(forbidden.denied > 0, `${name}: nothing was denied`);
            ok(
              forbidden.ran <= Math.min(...missesByProgram),
              `${name}: an exec ran without a skip of each program`,
            );
          }
        },
        copies,
      );
    });

    it(`${figures}: a forbidden library is mapped only if its one check by ${kind} is skipped`, async () => {
      await withLibrary(
        kind,
        async (kernel, storm) => {
          const countSkips = (): number => Number(kernel.enforcer.missesByProgram().get('mmap'));
          for (const { name, options, loops } of MEASURED_LOADS) {
            const before = countSkips();
            const { ran, denied } = (await storm(options, MEASURED_LIBRARY_S, loops)).of(DROPPED);
            const skips = countSkips() - before;
            console.log(`${name}: ${skips} skips, ${ran} of ${ran + denied} forbidden mappings passed`);
            ok(denied > 0, `${name}: nothing was denied`);
            ok(ran <= skips, `${name}: a mapping passed without a counted skip`);
          }
        },
        copies,
      );
    });

    it(`a copy catches nothing where ${kind} is not skipped`, async () => {
      await withPlace(
        kind,
        async (_kernel, storm) => {
          const { forbidden, misses, denied, caught } = await storm(['--count', String(QUIET_EXECS)], 60);
          strictEqual(denied, forbidden.denied);
          ok(BigInt(caught) <= misses, `${caught} caught, ${misses} misses`);
        },
        copies,
      );
    });
  }
});
