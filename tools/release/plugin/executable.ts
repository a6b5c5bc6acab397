import { chmod, copyFile, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { goInstall } from '../../host/go.ts';
import type { NodeRelease } from './node-release.ts';
import { hostPlatform, type Platform, platformName } from './platform.ts';
import { runHostCommand } from '../../host/host-command.ts';

/**
 * The offset at which a Windows executable (PE32+) stores the position of its header. `CERTIFICATE_ENTRY` is the offset
 * from that header to the entry that locates the signature.
 */
const PE_HEADER_POINTER = 0x3c;
const CERTIFICATE_ENTRY = 168;

const TRAINING = join(import.meta.dirname, 'training-program.ts');
/** The main script of an executable with a code cache. V8 compiles the source instead if it rejects the cache. */
const LOADER = `
  const { getRawAsset } = require('node:sea');
  const { Script } = require('node:vm');
  // Skip freeing the heap, which Node does when a program ends by itself.
  process.once('beforeExit', () => process.exit());
  const source = Buffer.from(getRawAsset('script')).toString();
  new Script(source, { cachedData: new Uint8Array(getRawAsset('cache')) }).runInThisContext()(require);
`;

/** Combines Node.js and a script into a single executable in `directory`, and returns the executable's path. */
export async function createExecutable(
  script: string,
  directory: string,
  platform: Platform,
  node: NodeRelease,
): Promise<string> {
  await mkdir(directory, { recursive: true });
  const isHost = platformName(platform) === platformName(hostPlatform());
  const executable = join(directory, 'kubectl-runtime_enforcer');
  const base = join(directory, 'node');
  await copyFile(node.forTarget, base);
  await chmod(base, 0o755);
  // Strip Node's symbols to make the executable smaller. `strip` can do that only for the host's architecture.
  if (isHost && platform.os === 'linux') await runHostCommand(['strip', base]);
  if (platform.os === 'windows') await removeAuthenticode(base);
  const config = join(directory, 'sea.json');
  const settings = {
    // A code cache works only on the platform that created it, so cross builds get none.
    ...(isHost ? await withCodeCache(script, directory, node) : { main: script }),
    executable: base,
    output: executable,
    disableExperimentalSEAWarning: true,
    execArgv: [
      // With this much room for new objects, a short command needs no garbage collection.
      '--min-semi-space-size=16',
      // Node.js would warn that NODE_TLS_REJECT_UNAUTHORIZED=0 makes connections insecure, which the plugin prevents.
      '--disable-warning=Warning',
    ],
    // Ignore NODE_OPTIONS, which users set for their own programs. It stays in the environment of child processes.
    execArgvExtension: 'none',
  };
  await writeFile(config, JSON.stringify(settings));
  await runHostCommand([node.forHost, '--build-sea', config]);
  if (platform.os === 'darwin') await signAdHoc(executable);
  return executable;
}

/**
 * Returns the settings for an executable that starts `script` from a code cache. The cache of Node's own setting
 * `useCodeCache` lacks almost all functions, because V8 compiles a function only when it is first called.
 */
async function withCodeCache(script: string, directory: string, node: NodeRelease) {
  const main = join(directory, 'main.cjs');
  const assets = { script: join(directory, 'script.js'), cache: join(directory, 'script.cache') };
  await writeFile(main, LOADER);
  await writeFile(assets.script, `(function (require) {${await readFile(script, 'utf8')}\n})`);
  const command = [
    node.forHost,
    '--predictable',
    '--random-seed=1',
    TRAINING,
    assets.script,
    assets.cache,
  ] as const;
  await runHostCommand([...command], { cwd: directory });
  return { main, assets };
}

/** Signs a Mach-O file without a certificate. macOS on arm64 kills a program that has no signature. */
async function signAdHoc(executable: string): Promise<void> {
  const quill = await goInstall('github.com/anchore/quill/cmd/quill', 'v0.7.1');
  await runHostCommand([quill, 'sign', '--ad-hoc', executable]);
}

/**
 * Removes Node's Authenticode signature from the end of a Windows executable. Injecting the script changes the file,
 * and Windows would then report the signature as corrupt.
 */
async function removeAuthenticode(executable: string): Promise<void> {
  const file = await readFile(executable);
  const entry = file.readUInt32LE(PE_HEADER_POINTER) + CERTIFICATE_ENTRY;
  const [offset, size] = [file.readUInt32LE(entry), file.readUInt32LE(entry + 4)];
  if (size === 0) return;
  if (offset + size !== file.length)
    throw new Error(`${executable}: the signature is not at the end of the file`);
  await writeFile(executable, file.fill(0, entry, entry + 8).subarray(0, offset));
}
