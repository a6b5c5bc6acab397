import { mkdir, rm, writeFile } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { AGENT } from '../bundle/agent-program.ts';
import { bundleProgram } from '../bundle/program-bundle.ts';
import manifest from '../../../package.json' with { type: 'json' };
import { runHostCommand } from '../../host/host-command.ts';
import { REPOSITORY } from '../../host/repository.ts';
import { bundlePlugin } from '../plugin/bundle.ts';
import { licenseTexts } from '../bundle/licenses.ts';

const OUTPUT = join(REPOSITORY, 'dist/npm');
const NODE_MAJOR = Number(process.versions.node.split('.')[0]);
const OLD_NODE = `runtime-enforcer needs Node ${NODE_MAJOR} or later; upgrade Node, or install the package again with its scripts enabled`;
const NO_AGENT =
  'this package has no agent for this machine; install it from git on Linux with make, g++, clang, llvm and libbpf-dev, or use the Debian package';

/** Writes the bundles and the commands of the npm package. It has no dependencies. */
async function main(): Promise<void> {
  await rm(OUTPUT, { recursive: true, force: true });
  const plugin = await bundlePlugin(OUTPUT);
  const runPlugin = `require('../${basename(plugin.file)}');`;
  await writeCommand('kubectl-runtime_enforcer', runPlugin);
  await writeCommand('wpgen', runPlugin);
  await writeCommand(
    'kubectl_complete-runtime_enforcer',
    `process.argv.splice(2, 0, '__complete');\n${runPlugin}`,
  );

  const hasAgent = await compileAgent();
  const agentPackages = hasAgent ? await bundleProgram(AGENT, join(OUTPUT, 'agent')) : [];
  const isForeign = `process.platform !== 'linux' || process.arch !== '${process.arch}'`;
  await writeCommand(
    'runtime-enforcer-agent',
    hasAgent ? `if (${isForeign}) ${failure(NO_AGENT)}\nimport('../agent/agent.mjs');` : failure(NO_AGENT),
  );
  const packages = new Set([...plugin.packages, ...agentPackages].map((directory) => resolve(directory)));
  await writeFile(join(OUTPUT, 'THIRD-PARTY-LICENSES'), await licenseTexts([...packages]));
}

/** Returns whether this machine could compile the BPF program and the addon. */
async function compileAgent(): Promise<boolean> {
  if (process.platform !== 'linux') return false;
  try {
    for (const directory of ['bpf', 'agent/native']) {
      await runHostCommand(['make', '-s', `-j${availableParallelism()}`, '-C', join(REPOSITORY, directory)]);
    }
    return true;
  } catch (error) {
    console.error(`warning: packaging without the agent: ${String(error)}`);
    return false;
  }
}

async function writeCommand(name: keyof typeof manifest.bin, code: string): Promise<void> {
  const file = join(REPOSITORY, manifest.bin[name]);
  const text = `#!/usr/bin/env node
if (parseInt(process.versions.node) < ${NODE_MAJOR}) ${failure(OLD_NODE)}
${code}
`;
  await mkdir(dirname(file), { recursive: true });
  await writeFile(file, text, { mode: 0o755 });
}

function failure(message: string): string {
  return `{\n  console.error(${JSON.stringify(`error: ${message}`)});\n  process.exit(1);\n}`;
}

await main();
