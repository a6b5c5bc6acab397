import { existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import { runHostCommand } from '../../host/host-command.ts';
import type { Architecture } from '../../host/architecture.ts';
import type { UnpackedPackages } from './debian-packages.ts';

interface ElfDependencies {
  readonly machine: string;
  readonly libraries: readonly string[];
  /** The absolute path of the dynamic loader. Dynamically linked programs name one, and most libraries do not. */
  readonly interpreter: string | undefined;
}

/** A file of a Debian package. */
export interface PackagedFile {
  readonly packageName: string;
  /** The path of the file relative to the root directory, such as `etc/os-release`. */
  readonly path: string;
}

/**
 * Finds the dynamic loader and all direct and indirect library dependencies of ELF files.
 *
 * @throws Error for a file of another architecture, or a library that no package provides
 */
export async function sharedLibraries(
  files: readonly string[],
  architecture: Architecture,
  packages: UnpackedPackages,
): Promise<readonly PackagedFile[]> {
  const found = new Map<string, PackagedFile>();
  const pending = [...files];
  for (const file of pending) {
    const needs = await readElfDependencies(file);
    if (needs.machine !== architecture.elfMachine) {
      throw new Error(
        `${file} is for ${needs.machine}: expected ${architecture.elfMachine}; rebuild it for that architecture`,
      );
    }
    const names = [
      ...needs.libraries,
      ...(needs.interpreter === undefined ? [] : [basename(needs.interpreter)]),
    ];
    for (const name of names) {
      if (found.has(name)) continue;
      const packaged = packagedFile(`${architecture.libraryDirectory}/${name}`, packages);
      if (packaged === undefined) {
        throw new Error(`${file} needs ${name}, which no Debian package of the images has`);
      }
      found.set(name, packaged);
      pending.push(join(packages.directoryOf(packaged.packageName), packaged.path));
    }
    if (needs.interpreter !== undefined) {
      const packaged = packagedFile(`usr${needs.interpreter}`, packages);
      if (packaged !== undefined) found.set(needs.interpreter, packaged);
    }
  }
  return [...found.values()].toSorted((left, right) => (left.path < right.path ? -1 : 1));
}

function packagedFile(path: string, unpacked: UnpackedPackages): PackagedFile | undefined {
  const owner = unpacked.packages.find(({ name }) => existsSync(join(unpacked.directoryOf(name), path)));
  return owner && { packageName: owner.name, path };
}

async function readElfDependencies(file: string): Promise<ElfDependencies> {
  const sections = ['--file-header', '--dynamic', '--program-headers'];
  const text = await runHostCommand(['readelf', '--wide', ...sections, file], { env: { LC_ALL: 'C' } });
  return {
    machine: /^ +Machine: +(?:Advanced Micro Devices )?(.+)$/m.exec(text)?.[1] ?? 'an unknown machine',
    libraries: [...text.matchAll(/\(NEEDED\).*\[(.+)\]$/gm)].map(([, name = '']) => name),
    interpreter: /\[Requesting program interpreter: (.+)\]/.exec(text)?.[1],
  };
}
