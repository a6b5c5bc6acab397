import { copyFile, mkdir, rm, symlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { FIRST_AGENT_COMMIT, firstAgent } from './first-agent.ts';
import { cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import type { Progress } from '../../../tools/host/progress.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';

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

async function bundle(output: string, compiled: string): Promise<void> {
  const cwd = join(output, 'sources');
  const archive = join(cwd, 'sources.tar');
  await mkdir(cwd);
  await runHostCommand(['git', 'archive', `--output=${archive}`, FIRST_AGENT_COMMIT], { cwd: REPOSITORY });
  await runHostCommand(['tar', '-xf', archive], { cwd });
  await runHostCommand(['npm', 'ci', '--omit=dev', '--ignore-scripts', '--prefer-offline', '--no-audit'], {
    cwd,
  });
  await symlink(join(REPOSITORY, 'node_modules/esbuild'), join(cwd, 'node_modules/esbuild'));
  for (const file of COMPILED_FILES) {
    await mkdir(dirname(join(cwd, file)), { recursive: true });
    await copyFile(join(compiled, basename(file)), join(cwd, file));
  }
  await runHostCommand([process.execPath, '--input-type=module', '--eval', BUNDLE_SCRIPT, output], { cwd });
  await rm(cwd, { recursive: true });
}
