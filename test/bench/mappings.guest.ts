import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, symlinkSync, writeFileSync, readFileSync } from 'node:fs';
import { release } from 'node:os';
import { builtFiles } from '@runtime-enforcer/agent/base/built-files';
import { loadNative } from '@runtime-enforcer/agent/kernel/addon';
import { isFileHook, type FileHook } from '@runtime-enforcer/agent/kernel/file-checks';
import { ABI_VERSION } from '@runtime-enforcer/agent/kernel/gen/abi';
import { DEFAULT_PIN_ROOT, listPins, pinDirectory } from '@runtime-enforcer/agent/kernel/load/pins';
import {
  applyRules,
  costOfEmptyProgram,
  countInstructions,
  INIT_FILE,
  PATHS,
  placeWithInitFile,
} from './checked-exec.ts';
import { createPlace, STORM, type ContainerPlace } from '../harness/host-agent/container-place.ts';
import { costPerOperation } from './exec-cost.ts';
import { openKernel } from './guest-kernel.ts';

const IMAGE = '/run/image';
const PYTHON = '/usr/bin/python3.13';
const FILE_USE = '/fileuse';
const SCRIPT = '/script';
const LIBRARIES = 100;
const PYTHON_ROUNDS = 5;
const ALLOWED = [PYTHON, FILE_USE, STORM, SCRIPT, PATHS[3]];

/** The hook, and the command that calls it so many times. */
type Operations = Readonly<Record<string, readonly [FileHook, (count: string) => string[]]>>;

const OPERATIONS: Operations = {
  exec: ['interpreter', (count) => [STORM, '--count', count, PATHS[3]]],
  script: ['interpreter', (count) => [STORM, '--count', count, SCRIPT]],
  executable: ['mmap', (count) => [FILE_USE, 'exec', PYTHON, count]],
  other: ['mmap', (count) => [FILE_USE, 'read', PYTHON, count]],
  mprotect: ['mprotect', (count) => [FILE_USE, 'protect', PYTHON, count]],
  open: ['open', (count) => [FILE_USE, 'open', PYTHON, count]],
};

/** These need the rules, because their files are not from the image. */
const EXEMPT_OPERATIONS: Operations = {
  init_file: ['mmap', (count) => [FILE_USE, 'exec', INIT_FILE, count]],
  shared: ['mmap', (count) => [FILE_USE, 'jit', 'code', count]],
};

function report(figure: string, value: number, unit = 'instructions'): void {
  console.log(JSON.stringify({ figure: `mappings.${figure}`, value, unit, kernel: release() }));
}

function createImage(): void {
  mkdirSync(IMAGE);
  execFileSync('tar', ['-C', IMAGE, '-xf', '/run/payload/python.tar']);
  for (const name of ['lib', 'lib64']) symlinkSync(`usr/${name}`, `${IMAGE}/${name}`);
  copyFileSync('/run/payload/fileuse', `${IMAGE}${FILE_USE}`);
  writeFileSync(`${IMAGE}${SCRIPT}`, `#!${PATHS[3]}\n`, { mode: 0o755 });
  for (let i = 0; i < LIBRARIES; i++)
    copyFileSync(`${IMAGE}/lib/x86_64-linux-gnu/libz.so.1`, `${IMAGE}/lib/${i}.so`);
}

async function run(place: ContainerPlace, command: readonly string[]): Promise<void> {
  const { answer, output } = await place.run(command);
  if (answer !== 'ran') throw new Error(`${command.join(' ')}: ${answer} ${output}`);
}

/** The processor time of the whole process, so that the kernel's way to the programs counts too. */
async function pythonStart(place: ContainerPlace): Promise<number> {
  const code = `import ctypes, time
for i in range(${LIBRARIES}): ctypes.CDLL(f'/lib/{i}.so')
open('/time', 'w').write(str(time.process_time_ns()))`;
  let least = Infinity;
  for (let round = 0; round < PYTHON_ROUNDS; round++) {
    await run(place, [PYTHON, '-c', code]);
    least = Math.min(least, Number(readFileSync(`/proc/${place.container.pid}/root/time`, 'utf8')));
  }
  return least;
}

async function main(): Promise<void> {
  const native = loadNative(builtFiles().addon);
  const pins = pinDirectory(DEFAULT_PIN_ROOT, ABI_VERSION);
  createImage();
  const places = {
    checked: await createPlace('checked', 'checked', [PATHS[3]], IMAGE),
    unchecked: await createPlace('unchecked', 'unchecked', [PATHS[3]], IMAGE),
    learned: await createPlace('learned', undefined, [PATHS[3]], IMAGE),
  };
  // Learning attaches programs as soon as the agent starts.
  const before = await pythonStart(places.checked);
  const kernel = await openKernel({ attachment: 'auto' });
  for (const [name, { pod, container }] of Object.entries(places)) {
    await applyRules(kernel, name, ALLOWED, {});
    await kernel.binder.bind(pod, container);
  }
  report(
    'programs_without_policy',
    ((await listPins(pins))?.links ?? []).filter(isFileHook).length,
    'programs',
  );
  report('learned_python_percent', ((await pythonStart(places.learned)) / before - 1) * 100, '%');
  await applyRules(kernel, 'checked', ALLOWED, { drift: 'Deny' });
  report('python_start', before);
  report('python_percent', ((await pythonStart(places.checked)) / before - 1) * 100, '%');

  countInstructions();
  const empty = await costOfEmptyProgram(
    native,
    kernel.enforcer.attachment.kind === 'lsm' ? 'lsm' : 'fmod_ret',
  );
  const cases = [
    ...Object.entries(places).map(([name, place]) => [name, place, OPERATIONS] as const),
    ['checked', await placeWithInitFile(kernel, IMAGE), EXEMPT_OPERATIONS] as const,
  ];
  for (const [name, place, operations] of cases) {
    for (const [operation, [hook, command]] of Object.entries(operations)) {
      const program = native.pinnedProgram(pins.program(hook));
      const cost = await costPerOperation(async (count) => {
        const start = program.info();
        await run(place, command(String(count)));
        const end = program.info();
        const runs = Number(end.runCount - start.runCount);
        if (runs < count) throw new Error(`${hook} ran ${runs} times for ${count} operations`);
        return Number(end.runTimeNs - start.runTimeNs) - runs * empty;
      });
      report(`${operation}.${name}`, cost);
    }
    await place.end();
  }
  await kernel.close({ release: true });
}

await main();
