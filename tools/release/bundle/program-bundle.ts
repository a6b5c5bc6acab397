import { copyFile, mkdir, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, type BuildOptions, type Metafile, type Plugin } from 'esbuild';
import { runHostCommand } from '../../host/host-command.ts';
import { REPOSITORY } from '../../host/repository.ts';
import { withLazyImports } from './lazy-imports.ts';
import { bundleScript } from './script-bundle.ts';

/** Lets bundled CommonJS modules find Node's own modules. */
const BANNER =
  "import { createRequire as makeRequire } from 'node:module'; const require = makeRequire(import.meta.url);";

const PACKAGE_DIRECTORY = /^.*node_modules\/((?:@[^/]+\/)?[^/]+)\//;

/** A program that runs in a container. */
export interface Program {
  /** Also names the image and the command in it. */
  readonly name: string;
  /** Flags that Node accepts only on its command line. */
  readonly nodeFlags?: readonly string[];
  /** Variables that its image sets, in addition to those of all images. */
  readonly environment?: Readonly<Record<string, string>>;
  /** Source files by output name, without `.mjs`. The main entry point has the program's name. */
  readonly entryPoints: Readonly<Record<string, string>>;
  /**
   * The modules that a start evaluates. With these, the main entry point becomes one script with a code cache. It cannot
   * use top-level `await`, and V8 rejects the cache if `nodeFlags` has a V8 flag other than a heap size.
   */
  readonly startModules?: readonly string[];
  /** Files that make builds. They are copied next to the bundle. */
  readonly builtFiles: readonly string[];
  /** The npm packages that were compiled into it. */
  readonly compiledPackages?: readonly string[];
}

export interface BundleOptions {
  /** False if the program will run with another build of Node, for which a code cache is useless. */
  readonly isForThisNode?: boolean;
  /** Tests replace modules with these. */
  readonly plugins?: readonly Plugin[];
}

/**
 * Replaces the directory with `NAME.mjs`, the files that it loads, and the built files.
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

/** The same sources give the same cache: V8 uses no random seed or timing, and the modules see no environment. */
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
    target: 'node24',
    minifySyntax: true,
    minifyWhitespace: true,
    // V8 keeps the source, at twice the size if a comment is not ASCII. Such comments get their own file.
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
