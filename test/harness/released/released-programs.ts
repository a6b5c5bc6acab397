import { copyFile, mkdir, rm, symlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { FIRST_AGENT_COMMIT, firstAgent } from './first-agent.ts';
import { cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import type { Progress } from '../../../tools/host/progress.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';

/** The last commit whose controller kept the state of every policy on every node. */
const BASELINE_COMMIT = '3413e28c194019cba83f1502920afb7a323bc341';
const COMPILED_FILES = [
  'agent/native/build/enforcer_native.node',
  'bpf/build/enforcer.bpf.o',
  'bpf/build/probe.bpf.o',
];
/** Runs in the released sources: its paths and names are those of that commit. */
const BUNDLE_SCRIPT = `
  import { CONTROLLER } from "./controller/bundled-program.ts";
  import { bundleProgram } from "./images/program-bundle.ts";
  import { bundleHostAgent } from "./test/bench/host-agent.ts";
  await bundleProgram(CONTROLLER, process.argv[1] + "/controller");
  await bundleHostAgent(process.argv[1] + "/agent");
`;

const CONTROLLER_SCRIPT = `
  import { CONTROLLER } from "./controller/bundled-program.ts";
  import { bundleProgram } from "./images/program-bundle.ts";
  await bundleProgram(CONTROLLER, process.argv[1] + "/controller");
`;

/**
 * Builds the controller and the agent of the first release, with the dependencies of its lock file, once per machine.
 * The agent attaches no BPF program and replays exec records; see test/harness/host-agent/host-kernel-side.ts.
 *
 * @returns the paths of the bundles
 */
export async function buildReleasedPrograms(
  progress: Progress,
): Promise<{ readonly agent: string; readonly controller: string }> {
  const compiled = await firstAgent(progress);
  const asset = {
    kind: 'released-programs',
    key: contentKey([BUNDLE_SCRIPT, FIRST_AGENT_COMMIT]),
    title: `the programs of commit ${FIRST_AGENT_COMMIT.slice(0, 7)}`,
    make: (output: string) => bundle(output, compiled.directory),
  };
  const directory = await cachedAsset(asset, progress);
  return {
    agent: join(directory, 'agent/agent.mjs'),
    controller: join(directory, 'controller/controller.mjs'),
  };
}

/** Builds the controller that the benchmark compares with, once per machine. Returns the path of its bundle. */
export async function buildBaselineController(progress: Progress): Promise<string> {
  const asset = {
    kind: 'baseline-controller',
    key: contentKey([CONTROLLER_SCRIPT, BASELINE_COMMIT]),
    title: `the controller of commit ${BASELINE_COMMIT.slice(0, 7)}`,
    make: async (output: string) =>
      runBundler(await checkOut(BASELINE_COMMIT, output), CONTROLLER_SCRIPT, output),
  };
  return join(await cachedAsset(asset, progress), 'controller/controller.mjs');
}

async function bundle(output: string, compiled: string): Promise<void> {
  const cwd = await checkOut(FIRST_AGENT_COMMIT, output);
  for (const file of COMPILED_FILES) {
    await mkdir(dirname(join(cwd, file)), { recursive: true });
    await copyFile(join(compiled, basename(file)), join(cwd, file));
  }
  await runBundler(cwd, BUNDLE_SCRIPT, output);
}

/** Returns a directory below `output` with the sources of a commit and the dependencies of its lock file. */
async function checkOut(commit: string, output: string): Promise<string> {
  const cwd = join(output, 'sources');
  const archive = join(cwd, 'sources.tar');
  await mkdir(cwd);
  await runHostCommand(['git', 'archive', `--output=${archive}`, commit], { cwd: REPOSITORY });
  await runHostCommand(['tar', '-xf', archive], { cwd });
  await runHostCommand(['npm', 'ci', '--omit=dev', '--ignore-scripts', '--prefer-offline', '--no-audit'], {
    cwd,
  });
  await symlink(join(REPOSITORY, 'node_modules/esbuild'), join(cwd, 'node_modules/esbuild'));
  return cwd;
}

/** Removes the sources afterwards. */
async function runBundler(cwd: string, script: string, output: string): Promise<void> {
  await runHostCommand([process.execPath, '--input-type=module', '--eval', script, output], { cwd });
  await rm(cwd, { recursive: true });
}
