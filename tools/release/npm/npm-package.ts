import { cp, glob, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { build } from 'esbuild';
import manifest from '../../../package.json' with { type: 'json' };
import { contentKey } from '../../host/cache.ts';
import { REPOSITORY } from '../../host/repository.ts';
import { AGENT } from '../bundle/agent-program.ts';
import { licenseTexts } from '../bundle/licenses.ts';
import { bundleProgram } from '../bundle/program-bundle.ts';
import { bundlePlugin } from '../plugin/bundle.ts';

const OUTPUT = join(REPOSITORY, 'dist/npm');
const [OLDEST_MAJOR, OLDEST_MINOR] = manifest.engines.node.split('.');
const NATIVE_SOURCES = ['bpf/{Makefile,*.c,*.h}', 'agent/native/{Makefile,src/*}'];
/**
 * The Node-API headers that the addon needs. They are copied to a directory `headers`, because npm does not pack a
 * directory named `node_modules`. See `NODE_MODULES` in the addon's Makefile.
 */
const NODE_HEADERS = ['node-addon-api/*.h', 'node-api-headers/include/*.h'];

/**
 * Writes the bundles and the commands of the npm package to dist/npm. The bundles need no other npm packages, and no
 * native code is compiled at this point.
 */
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
  const packages = [...plugin.packages, ...(await writeAgent())].map((directory) => resolve(directory));
  await writeFile(join(OUTPUT, 'THIRD-PARTY-LICENSES'), await licenseTexts([...new Set(packages)]));
}

/** Writes the agent's bundle, its native sources and the command that compiles them. Returns the bundled packages. */
async function writeAgent(): Promise<readonly string[]> {
  const sources = join(OUTPUT, 'agent');
  const packages = await bundleProgram({ ...AGENT, builtFiles: [] }, join(sources, 'bundle'), {
    isForThisNode: false,
  });
  await copyMatches(NATIVE_SOURCES, REPOSITORY, sources);
  await copyMatches(NODE_HEADERS, join(REPOSITORY, 'node_modules'), join(sources, 'agent/native/headers'));
  await build({
    entryPoints: [join(import.meta.dirname, 'agent-launcher.ts')],
    outfile: join(OUTPUT, 'agent-launcher.cjs'),
    bundle: true,
    platform: 'node',
    logLevel: 'warning',
  });
  const entries = await readdir(sources, { recursive: true, withFileTypes: true });
  const files = entries
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
  const key = contentKey(await Promise.all(files.toSorted().map(async (file) => await readFile(file))));
  const builtFiles = AGENT.builtFiles.map((file) => relative(REPOSITORY, file));
  await writeCommand(
    'runtime-enforcer-agent',
    `const sources = require('node:path').join(__dirname, '../agent');
require('../agent-launcher.cjs').launchAgent({ sources, ...${JSON.stringify({ key, builtFiles })} });`,
  );
  return packages;
}

async function copyMatches(patterns: readonly string[], from: string, to: string): Promise<void> {
  for await (const file of glob(patterns, { cwd: from })) await cp(join(from, file), join(to, file));
}

async function writeCommand(name: keyof typeof manifest.bin, code: string): Promise<void> {
  const file = join(REPOSITORY, manifest.bin[name]);
  const text = `#!/usr/bin/env node
const [major, minor] = process.versions.node.split('.').map(Number);
if (major < ${OLDEST_MAJOR} || (major === ${OLDEST_MAJOR} && minor < ${OLDEST_MINOR})) {
  console.error('error: runtime-enforcer needs Node ${OLDEST_MAJOR}.${OLDEST_MINOR} or later, but this is ' + process.version);
  console.error('to fix it, upgrade Node');
  process.exit(1);
}
${code}
`;
  await mkdir(dirname(file), { recursive: true });
  await writeFile(file, text, { mode: 0o755 });
}

await main();
