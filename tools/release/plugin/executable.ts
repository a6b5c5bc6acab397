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
    main: script,
    executable: base,
    output: executable,
    disableExperimentalSEAWarning: true,
    // The code cache halves the start-up time. It works only on the platform that created it, so cross builds get none.
    useCodeCache: isHost,
  };
  await writeFile(config, JSON.stringify(settings));
  await runHostCommand([node.forHost, '--build-sea', config]);
  if (platform.os === 'darwin') await signAdHoc(executable);
  return executable;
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
