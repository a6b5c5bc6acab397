import { writeFileSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createFileChecks } from './file-checks.ts';
import { requireForLearning } from './load-learning.ts';
import { listPins, pinDirectory } from './load/pins.ts';
import type { NativeProgram } from './native.ts';

const ignore = (): void => undefined;

/** A node with return probes. Its pins are ordinary files that hold the name of their program. */
async function createNode() {
  const root = await mkdtemp(join(tmpdir(), 'file-checks-'));
  onTestFinished(() => rm(root, { recursive: true }));
  const pins = pinDirectory(root, 1);
  await mkdir(pins.path);
  const refused = new Set<string>();
  const toProgram = (name: string) =>
    ({
      pin: (path: string) => writeFileSync(path, name),
      attachPinned: async (path: string) => {
        if (refused.has(name)) throw new Error(`${name}: refused`);
        await writeFile(path, name);
      },
    }) as NativeProgram;
  return {
    pins,
    refused,
    startAgent() {
      const fileChecks = createFileChecks({
        kind: 'fmod_ret',
        usesProbes: true,
        log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
        countFailure: ignore,
        load: (names) =>
          Promise.resolve({
            maps: new Map(),
            programs: new Map(names.map((name) => [name, toProgram(name)])),
            close: ignore,
            [Symbol.dispose]: ignore,
          }),
      });
      fileChecks.start(pins);
      onTestFinished(() => fileChecks.stop());
      return fileChecks;
    },
    /** The programs that are attached for one hook. */
    async attachedAt(hook: string): Promise<string[]> {
      const links = (await listPins(pins))?.links.filter((name) => name.startsWith(hook)) ?? [];
      return (await Promise.all(links.map((name) => readFile(pins.link(name), 'utf8')))).sort();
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
  const fileChecks = node.startAgent();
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
  const previous = node.startAgent();
  previous.require('policy', ['libraries']);
  await previous.reconcile();
  await previous.stop();

  const next = node.startAgent();
  requireForLearning(next);
  await next.stop();
  expect(await node.attachedAt('mmap')).toEqual(PROBED_MMAP);
});

it('attaches the usual programs if a return probe is refused, and tells the self-test', async () => {
  const node = await createNode();
  node.refused.add('mprotect_last');
  const fileChecks = node.startAgent();
  fileChecks.require('policy', ['libraries']);
  await fileChecks.reconcile();
  expect(await node.attachedAt('m')).toEqual(['mmap_fmod_ret', 'mprotect_fmod_ret']);
  expect((await readdir(node.pins.path)).filter((name) => name.endsWith('_new'))).toEqual([]);
  expect(fileChecks.probeProblem).toBe('mprotect_last: refused');
});
