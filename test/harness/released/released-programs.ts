import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { checkOut } from './released-sources.ts';
import { cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import type { Progress } from '../../../tools/host/progress.ts';

/** Runs in the released sources: its paths and names are those of version 0.1.0. */
const BUNDLE_SCRIPT = `
  import { CONTROLLER } from "./controller/bundled-program.ts";
  import { bundleProgram } from "./images/program-bundle.ts";
  import { bundleHostAgent } from "./test/bench/host-agent.ts";
  await bundleProgram(CONTROLLER, process.argv[1] + "/controller");
  await bundleHostAgent(process.argv[1] + "/agent");
`;

/** The paths of the bundles. */
export interface ReleasedPrograms {
  /** It attaches no BPF program and replays exec records; see test/harness/host-agent/host-kernel-side.ts. */
  readonly agent: string;
  readonly controller: string;
}

/** Builds the programs of a commit of version 0.1.0, with the dependencies of its lock file, once per machine. */
export async function buildReleasedPrograms(commit: string, progress: Progress): Promise<ReleasedPrograms> {
  const asset = {
    kind: 'released-programs',
    key: contentKey([BUNDLE_SCRIPT, commit]),
    title: `the programs of commit ${commit.slice(0, 7)}`,
    make: (output: string) => bundle(commit, output),
  };
  const directory = await cachedAsset(asset, progress);
  return {
    agent: join(directory, 'agent/agent.mjs'),
    controller: join(directory, 'controller/controller.mjs'),
  };
}

async function bundle(commit: string, output: string): Promise<void> {
  const cwd = await checkOut(commit, output);
  for (const folder of ['bpf', 'agent/native'])
    await runHostCommand(['make', '-s', '-j2', '-C', folder], { cwd });
  await runHostCommand([process.execPath, '--input-type=module', '--eval', BUNDLE_SCRIPT, output], { cwd });
  await rm(cwd, { recursive: true });
}
