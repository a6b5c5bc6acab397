import { readFileSync, writeFileSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { createFileChecks, type OwnedFileChecks } from './file-checks.ts';
import { requireForLearning } from './load-learning.ts';
import { listPins, pinDirectory } from './load/pins.ts';
import { createStamps, type Stamps } from './load/stamps.ts';
import type { NativeLink, NativeProgram } from './native.ts';

const ignore = (): void => undefined;

/** Runs before each change of the pins. To play a killed agent, a test makes it wait forever. */
const steps = vi.hoisted(() => ({ before: (): Promise<void> => Promise.resolve() }));

vi.mock('node:fs/promises', async (importOriginal) => {
  // The tests make many thousand changes, and the synchronous functions are several times faster.
  const { rmSync, renameSync, symlinkSync } = await import('node:fs');
  const asStep =
    <Arguments extends unknown[]>(change: (...values: Arguments) => void) =>
    async (...values: Arguments): Promise<void> => {
      await steps.before();
      change(...values);
    };
  return {
    ...(await importOriginal<object>()),
    rm: asStep(rmSync),
    rename: asStep(renameSync),
    symlink: asStep(symlinkSync),
  };
});

const BUILD = 'ours';
/** Releases up to 0.10.0 attach the same programs in the same way, but neither read nor remove stamps. */
const WITHOUT_STAMPS: Stamps = { write: () => Promise.resolve(), matches: () => Promise.resolve(false) };

interface PinnedProgram {
  readonly name: string;
  readonly id: number;
  readonly build: string;
  /** The number of the load. A return probe works only with the programs of its own load. */
  readonly load: number;
}

const readPin = (path: string): PinnedProgram => JSON.parse(readFileSync(path, 'utf8')) as PinnedProgram;

/** A node with return probes. Its pins are ordinary files that describe their program. */
async function createNode() {
  const root = await mkdtemp(join(tmpdir(), 'file-checks-'));
  onTestFinished(() => rm(root, { recursive: true }));
  const pins = pinDirectory(root, 1);
  await mkdir(pins.path);
  const refused = new Set<string>();
  const loads: (readonly string[])[] = [];
  let lastId = 0;
  const toProgram = (name: string, build: string) => {
    const text = JSON.stringify({ name, id: ++lastId, build, load: loads.length } satisfies PinnedProgram);
    return {
      pin: (path: string) => writeFileSync(path, text),
      attachPinned: async (path: string) => {
        await steps.before();
        if (refused.has(name)) throw new Error(`${name}: refused`);
        writeFileSync(path, text);
      },
    } as NativeProgram;
  };
  const native = {
    openPinnedLink: (path: string) =>
      ({ programId: readPin(path).id, [Symbol.dispose]: ignore }) as NativeLink,
    pinnedProgram: (path: string) => ({ id: readPin(path).id }) as NativeProgram,
  };
  return {
    pins,
    refused,
    loads,
    async startAgent(build = BUILD, stamps = createStamps(native, build)) {
      const fileChecks = createFileChecks({
        stamps,
        kind: 'fmod_ret',
        usesProbes: true,
        log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
        countFailure: ignore,
        load(names) {
          loads.push(names);
          return Promise.resolve({
            maps: new Map(),
            programs: new Map(names.map((name) => [name, toProgram(name, build)])),
            close: ignore,
            [Symbol.dispose]: ignore,
          });
        },
      });
      await fileChecks.adopt(pins);
      fileChecks.start(pins);
      return fileChecks;
    },
    /** The programs that are attached for one hook. */
    async attachedAt(hook: string): Promise<string[]> {
      const links = (await listPins(pins))?.links.filter((name) => name.startsWith(hook)) ?? [];
      return links.map((name) => readPin(pins.link(name)).name).sort();
    },
    /** All attached programs, also those whose link has a temporary pin. */
    async attached(): Promise<PinnedProgram[]> {
      const links = (await readdir(pins.path)).filter((name) => name.startsWith('link_'));
      return links.map((name) => readPin(join(pins.path, name)));
    },
  };
}

const PROBED_MMAP = [
  'mmap_answer',
  'mmap_answer_2',
  'mmap_answer_3',
  'mmap_first',
  'mmap_last',
  'mmap_probed',
];

it('probes mappings only while a policy in protect mode checks them', async () => {
  const node = await createNode();
  const fileChecks = await node.startAgent();
  requireForLearning(fileChecks);
  fileChecks.require('policy', ['libraries'], 'monitor');
  await fileChecks.reconcile();
  expect(await node.attachedAt('mmap')).toEqual(['mmap_fmod_ret']);
  expect(await node.attachedAt('interpreter')).toEqual(['interpreter_answer']);

  fileChecks.require('policy', ['memoryFiles'], 'protect');
  await fileChecks.reconcile();
  expect(await node.attachedAt('mmap')).toEqual(PROBED_MMAP);

  fileChecks.require('policy', undefined);
  await fileChecks.reconcile();
  expect(await node.attachedAt('mmap')).toEqual(['mmap_fmod_ret']);
});

it("leaves the previous agent's probes attached until the inherited policies are known", async () => {
  const node = await createNode();
  const previous = await node.startAgent();
  previous.require('policy', ['libraries']);
  await previous.reconcile();
  await previous.stop();

  const next = await node.startAgent();
  requireForLearning(next);
  await next.stop();
  expect(await node.attachedAt('mmap')).toEqual(PROBED_MMAP);
});

it('attaches the usual programs if a return probe is refused, and tells the self-test', async () => {
  const node = await createNode();
  node.refused.add('mprotect_last');
  const fileChecks = await node.startAgent();
  fileChecks.require('policy', ['libraries']);
  await fileChecks.reconcile();
  expect(await node.attachedAt('m')).toEqual(['mmap_fmod_ret', 'mprotect_fmod_ret']);
  expect((await readdir(node.pins.path)).filter((name) => name.endsWith('_new'))).toEqual([]);
  expect(fileChecks.probeProblem).toBe('mprotect_last: refused');
});

describe('a restarted agent', () => {
  const PROGRAMS = {
    protect: [...PROBED_MMAP, ...PROBED_MMAP.map((name) => name.replace('mmap', 'mprotect'))],
    monitor: ['mmap_fmod_ret', 'mprotect_fmod_ret'],
    none: [],
  };
  type Need = keyof typeof PROGRAMS;

  const checkLibraries = async (fileChecks: OwnedFileChecks, need: Need): Promise<void> => {
    if (need === 'none') fileChecks.require('policy', undefined);
    else fileChecks.require('policy', ['libraries'], need);
    await fileChecks.reconcile();
  };

  it.each(['protect', 'monitor'] as const)('loads nothing for the checks of %s mode', async (mode) => {
    const node = await createNode();
    await checkLibraries(await node.startAgent(), mode);
    node.loads.length = 0;
    const next = await node.startAgent();
    await checkLibraries(next, mode);
    expect(node.loads).toEqual([]);
    expect(next.probedHooks(), 'the hooks of the self-test').toEqual(
      mode === 'protect' ? ['mmap', 'mprotect'] : [],
    );
  });

  it('removes the kept checks that nothing needs any more', async () => {
    const node = await createNode();
    await checkLibraries(await node.startAgent(), 'protect');
    await checkLibraries(await node.startAgent(), 'none');
    expect(await readdir(node.pins.path)).toEqual([]);
  });

  it('loads a check again if one of its probes was detached, and keeps the other checks', async () => {
    const node = await createNode();
    await checkLibraries(await node.startAgent(), 'protect');
    await rm(node.pins.link('mmap_last'));
    node.loads.length = 0;
    await checkLibraries(await node.startAgent(), 'protect');
    expect(node.loads.flat().sort()).toEqual(PROBED_MMAP);
  });

  it('attaches a check whose stamp cannot be written', async () => {
    const node = await createNode();
    const stamps = { ...WITHOUT_STAMPS, write: () => Promise.reject(new Error('EACCES')) };
    await checkLibraries(await node.startAgent(BUILD, stamps), 'protect');
    expect(await node.attachedAt('mmap')).toEqual(PROBED_MMAP);
  });

  /** Runs `action` up to the given change of the pins. Returns false if it has ended before that change. */
  const killAt = async (step: number, action: () => Promise<void>): Promise<boolean> => {
    const killed = Promise.withResolvers<boolean>();
    let taken = 0;
    steps.before = async () => {
      if (taken++ < step) return;
      killed.resolve(true);
      await new Promise(ignore);
    };
    try {
      return await Promise.race([killed.promise, action().then(() => false)]);
    } finally {
      steps.before = () => Promise.resolve();
    }
  };

  it.each([
    [BUILD, 'monitor', 'protect'],
    [BUILD, 'protect', 'monitor'],
    [BUILD, 'protect', 'none'],
    ['another', 'protect', 'protect'],
    ['0.10.0', 'protect', 'protect'],
    ['0.10.0', 'monitor', 'monitor'],
    ['0.10.0', 'monitor', 'protect'],
  ] as const)(
    'runs only its own programs after the build %s has changed the checks from %s to %s, or was killed at any step',
    async (build, before, after) => {
      for (const need of new Set([before, after === 'none' ? before : after])) {
        for (let step = 0, wasKilled = true; wasKilled; step++) {
          const node = await createNode();
          await checkLibraries(await node.startAgent(), before);
          const interrupted = await node.startAgent(build, build === '0.10.0' ? WITHOUT_STAMPS : undefined);
          wasKilled = await killAt(step, () => checkLibraries(interrupted, after));
          await checkLibraries(await node.startAgent(), need);

          const attached = await node.attached();
          expect(
            attached.map((program) => `${program.build} ${program.name}`).sort(),
            `step ${step}`,
          ).toEqual(PROGRAMS[need].map((name) => `${BUILD} ${name}`));
          const probes = attached.filter(({ name }) => /^mmap_(probed|first|last)$/.test(name));
          expect(new Set(probes.map(({ load }) => load)).size, `step ${step}`).toBeLessThanOrEqual(1);
        }
      }
    },
  );
});
