import { copyFile, mkdir, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { build, type BuildOptions, type Metafile } from 'esbuild';
import { REPOSITORY } from '../../host/repository.ts';
import { withLazyImports } from './lazy-imports.ts';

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
  /** Source files by output name, without `.mjs`. The main entry point has the program's name. */
  readonly entryPoints: Readonly<Record<string, string>>;
  /** Files that make builds. They are copied next to the bundle. */
  readonly builtFiles: readonly string[];
  /** The npm packages that were compiled into it. */
  readonly compiledPackages?: readonly string[];
}

/**
 * Replaces the directory with `NAME.mjs`, the built files, and chunks that only some commands load.
 *
 * @returns the directories of the bundled npm packages
 */
export async function bundleProgram(program: Program, directory: string): Promise<readonly string[]> {
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory, { recursive: true });
  const { metafile } = await build({ ...bundleOptions(program, directory), metafile: true });
  for (const file of program.builtFiles) await copyFile(file, join(directory, basename(file)));
  const compiled = (program.compiledPackages ?? []).map((name) => `node_modules/${name}/`);
  return [...bundledPackages(metafile), ...compiled].toSorted().map((path) => join(REPOSITORY, path));
}

export function bundleOptions({ entryPoints }: Program, directory: string): BuildOptions {
  return {
    entryPoints,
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
    plugins: [withLazyImports()],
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
