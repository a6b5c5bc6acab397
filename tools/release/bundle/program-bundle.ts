import { copyFile, mkdir, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, type BuildOptions, type Metafile, type Plugin } from 'esbuild';
import { runHostCommand } from '../../host/host-command.ts';
import { REPOSITORY } from '../../host/repository.ts';
import { withLazyImports } from './lazy-imports.ts';
import { bundleScript } from './script-bundle.ts';

/**
 * The code at the top of each bundle that is an ES module. It defines `require`, with which bundled CommonJS modules
 * load Node's built-ins.
 */
const BANNER =
  "import { createRequire as makeRequire } from 'node:module'; const require = makeRequire(import.meta.url);";

const PACKAGE_DIRECTORY = /^.*node_modules\/((?:@[^/]+\/)?[^/]+)\//;

/** Describes how to bundle one of the programs that run in a container, such as the agent. */
export interface Program {
  /** The name of the program, which is also the name of its image and of the command in that image. */
  readonly name: string;
  /** The flags to pass to Node on its command line. */
  readonly nodeFlags?: readonly string[];
  /** The environment variables that this program's image sets in addition to those of all images. */
  readonly environment?: Readonly<Record<string, string>>;
  /**
   * Maps the name of each output file, without `.mjs`, to its source file. The main entry point has the program's name.
   */
  readonly entryPoints: Readonly<Record<string, string>>;
  /**
   * The modules that the program usually loads at its start. If they are given, the main entry point is bundled as one
   * script, for which a V8 code cache of these modules can be written. That script cannot use top-level `await`. A V8
   * flag in `nodeFlags`, other than a heap size, can make V8 reject the cache.
   */
  readonly startModules?: readonly string[];
  /** The files that `make` builds for the program, such as the native addon. They are copied next to the bundle. */
  readonly builtFiles: readonly string[];
  /** The npm packages that are compiled into `builtFiles`. They are reported together with the bundled packages. */
  readonly compiledPackages?: readonly string[];
}

export interface BundleOptions {
  /** Set this to false if the program will run on another build of Node.js, which could not use our code cache. */
  readonly isForThisNode?: boolean;
  /** Further esbuild plugins, with which tests replace modules. */
  readonly plugins?: readonly Plugin[];
}

/**
 * Bundles a program into a directory, and deletes whatever the directory held before. The result consists of
 * `NAME.mjs`, the files that it loads, and the program's `builtFiles`.
 *
 * @returns the directories of the bundled npm packages
 */
export async function bundleProgram(
  program: Program,
  directory: string,
  { isForThisNode = true, plugins = [] }: BundleOptions = {},
): Promise<readonly string[]> {
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory, { recursive: true });
  const { name, entryPoints, startModules } = program;
  const options = buildOptions(directory, plugins);
  const metafiles =
    startModules === undefined
      ? [(await build({ ...options, entryPoints, metafile: true })).metafile]
      : await bundleScript({ name, entryPoints, startModules }, options);
  if (startModules !== undefined && isForThisNode) await writeCodeCache(join(directory, `${name}.mjs`));
  for (const file of program.builtFiles) await copyFile(file, join(directory, basename(file)));
  const compiled = (program.compiledPackages ?? []).map((name) => `node_modules/${name}/`);
  const packages = new Set([...metafiles.flatMap(bundledPackages), ...compiled]);
  return [...packages].toSorted().map((path) => join(REPOSITORY, path));
}

/**
 * Writes V8's code cache for a bundle. So that the same sources always give the same cache, it runs Node.js in V8's
 * predictable mode, with a fixed random seed and an empty environment.
 */
async function writeCodeCache(entry: string): Promise<void> {
  const node = [process.execPath, '--predictable', '--random-seed=1'];
  const program = join(import.meta.dirname, 'code-cache-program.ts');
  await runHostCommand(['env', '-i', ...node, program, pathToFileURL(entry).href]);
}

function buildOptions(directory: string, plugins: readonly Plugin[]): BuildOptions {
  return {
    outdir: directory,
    outExtension: { '.js': '.mjs' },
    absWorkingDir: REPOSITORY,
    tsconfig: join(REPOSITORY, 'tsconfig.json'),
    bundle: true,
    splitting: true,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    minifySyntax: true,
    minifyWhitespace: true,
    // Move licence comments into a file of their own. V8 keeps a bundle's source in memory, and a single non-ASCII
    // character in such a comment would double its size.
    legalComments: 'external',
    external: ['*.node'],
    plugins: [withLazyImports(), ...plugins],
    banner: { js: BANNER },
    logLevel: 'warning',
  };
}

/** Returns the sorted directories of the bundled npm packages, relative to esbuild's working directory. */
export function bundledPackages({ outputs }: Metafile): readonly string[] {
  const packages = new Set<string>();
  for (const { inputs } of Object.values(outputs)) {
    for (const [input, { bytesInOutput }] of Object.entries(inputs)) {
      const directory = PACKAGE_DIRECTORY.exec(input)?.[0];
      if (bytesInOutput > 0 && directory !== undefined) packages.add(directory);
    }
  }
  return [...packages].toSorted();
}
