import { rename, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { type Asset, cachedAsset, contentKey } from './cache.ts';
import { goInstall } from './go.ts';
import { runHostCommand } from './host-command.ts';
import { printProgress } from './progress.ts';

const CREATE = [
  'micromamba',
  'create',
  '--yes',
  '--quiet',
  '--override-channels',
  '--channel',
  'conda-forge',
] as const;

/**
 * Returns the path of a program that is written in Go. It installs conda-forge's build with micromamba and, if that
 * fails, builds the program from source.
 *
 * @param command the program's Go package. Its last path element must also be the package's name in conda-forge.
 * @param version the version, without a leading `v`
 */
export async function packagedGoProgram(command: string, version: string): Promise<string> {
  const program = basename(command);
  const asset: Asset = {
    kind: `packaged-${program}`,
    key: contentKey([version]),
    title: `${program} ${version} (from conda-forge)`,
    make: async (directory) => await unpackCondaProgram(`${program}=${version}`, program, directory),
  };
  try {
    return join(await cachedAsset(asset), program);
  } catch (error) {
    printProgress(`${program} is not available from conda-forge; using its source: ${String(error)}`);
    return await goInstall(command, `v${version}`);
  }
}

/**
 * Installs a conda-forge package, such as `zsh=5`, with its dependencies, and returns the environment's directory. The
 * cache moves that directory after the installation, so this suits only packages that still work after a move.
 */
export async function condaEnvironment(spec: string): Promise<string> {
  const asset: Asset = {
    kind: `conda-${spec.replace(/=.*/, '')}`,
    key: contentKey([spec]),
    title: `${spec} (from conda-forge)`,
    async make(directory) {
      await runHostCommand([...CREATE, '--prefix', join(directory, 'environment'), spec]);
    },
  };
  return join(await cachedAsset(asset), 'environment');
}

/**
 * Copies one program of a conda-forge package into a directory. The package's dependencies are not installed, so the
 * program must need no library except glibc.
 */
export async function unpackCondaProgram(spec: string, program: string, directory: string): Promise<void> {
  const prefix = join(directory, 'environment');
  await runHostCommand([...CREATE, '--no-deps', '--prefix', prefix, spec]);
  await rename(join(prefix, 'bin', program), join(directory, program));
  await rm(prefix, { recursive: true });
}
