import { cp, mkdir, readdir, readFile, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { type Asset, cachedAsset, contentKey } from '../../host/cache.ts';
import { runHostCommand } from '../../host/host-command.ts';
import { REPOSITORY } from '../../host/repository.ts';
import { type Architecture, hostArchitecture } from '../../host/architecture.ts';
import { debianPackages } from './debian-packages.ts';
import type { Program } from '../bundle/program-bundle.ts';

const RECIPE = '1';
export const ADDON_FILE = 'enforcer_native.node';

interface CrossBuild {
  /** The name under which the cache keeps the result. */
  readonly name: string;
  /** The source directory. It must hold a Makefile that writes its results to `build/`. */
  readonly sources: string;
  readonly architecture: Architecture;
  /** Any other inputs that affect the result. They become part of the cache key. */
  readonly inputs?: readonly string[];
  /** The shared libraries to link against. It maps the file name that the linker looks for to the library's path. */
  readonly libraries?: Readonly<Record<string, string>>;
  /** Further arguments for make, each of the form `NAME=VALUE`. */
  readonly variables?: readonly string[];
}

/**
 * Runs make with Debian's cross compiler on a copy of the sources in the cache.
 *
 * @returns the `build` directory
 * @throws Error when the compiler is missing or fails
 */
export async function crossBuild({
  name,
  sources,
  architecture,
  inputs = [],
  libraries = {},
  variables = [],
}: CrossBuild): Promise<string> {
  const { triplet } = architecture;
  const compiler = await runHostCommand([`${triplet}-g++`, '--version']).catch((cause: unknown) => {
    const remedy = `apt-get install g++-${triplet.replace('_', '-')}`;
    throw new Error(`the cross compiler for ${architecture.name} is missing; run \`${remedy}\``, { cause });
  });
  const files = (await readdir(sources, { recursive: true }))
    .filter((file) => /^Makefile$|\.(c|cc|h)$/.test(file))
    .toSorted();
  const contents = await Promise.all(files.map(async (file) => await readFile(join(sources, file))));
  const asset: Asset = {
    kind: `${name}-${architecture.name}`,
    key: contentKey([
      RECIPE,
      compiler,
      ...inputs,
      ...variables,
      ...Object.values(libraries),
      ...files,
      ...contents,
    ]),
    title: `the ${name} for ${architecture.name}`,
    make: async (directory) => {
      for (const file of files) await cp(join(sources, file), join(directory, file));
      await mkdir(join(directory, 'lib'));
      for (const [file, path] of Object.entries(libraries)) await symlink(path, join(directory, 'lib', file));
      // Reach node_modules through a relative path, so that the checkout's location does not end up in the binary.
      await symlink(join(REPOSITORY, 'node_modules'), join(directory, 'node_modules'));
      await runHostCommand(
        [
          'make',
          '-s',
          '-j2',
          `CC=${triplet}-gcc`,
          `CXX=${triplet}-g++ -Llib`,
          'NODE_MODULES=node_modules',
          ...variables,
        ],
        { cwd: directory },
      );
    },
  };
  return join(await cachedAsset(asset), 'build');
}

/** Builds the agent's addon for another architecture, linked against the libbpf of its image. Returns its path. */
export async function crossBuildAddon(architecture: Architecture): Promise<string> {
  const libbpf = (await debianPackages(architecture)).directoryOf('libbpf1');
  const inputs = await Promise.all(
    ['node-addon-api', 'node-api-headers'].map(
      async (name) => await readFile(join(REPOSITORY, 'node_modules', name, 'package.json'), 'utf8'),
    ),
  );
  const libraries = { 'libbpf.so': join(libbpf, architecture.libraryDirectory, 'libbpf.so.1') };
  const sources = join(REPOSITORY, 'agent/native');
  return join(await crossBuild({ name: 'addon', sources, architecture, inputs, libraries }), ADDON_FILE);
}

/**
 * Returns the program with its native addon built for the given architecture. No other file needs a cross build,
 * because the BPF objects are the same on amd64 and arm64.
 */
export async function withAddonFor(program: Program, architecture: Architecture): Promise<Program> {
  if (architecture.name === hostArchitecture().name) return program;
  const builtFiles = await Promise.all(
    program.builtFiles.map(async (file) =>
      file.endsWith(ADDON_FILE) ? await crossBuildAddon(architecture) : file,
    ),
  );
  return { ...program, builtFiles };
}
