import { basename, join } from 'node:path';
import { build, type BuildOptions, type Metafile, type Plugin } from 'esbuild';
import { RARELY_USED } from './lazy-imports.ts';

/** An agent needs this module and its X.509 library only while it has no certificate. */
const PLACEHOLDER_PAIR = /\/placeholder-pair$/;
/** Marks the lookups of the plugin below, which it must not answer itself. */
const RESOLVING = Symbol('resolving');
const LOADER = join(import.meta.dirname, 'script-loader.ts');

interface ScriptProgram {
  readonly name: string;
  readonly entryPoints: Readonly<Record<string, string>>;
  readonly startModules: readonly string[];
}

/**
 * Writes the main entry point as the script `NAME.cjs`, and its loader as `NAME.mjs`. Node cannot cache the code of an
 * ES module after its evaluation, and a cache from before lacks every function.
 *
 * @param options those of a bundle of ES modules, which the other entry points remain
 */
export async function bundleScript(
  { name, entryPoints, startModules }: ScriptProgram,
  options: BuildOptions,
): Promise<readonly Metafile[]> {
  const { [name]: main = '', ...others } = entryPoints;
  const { outdir = '', plugins = [], ...shared } = options;
  const toImport = (file: string): string => `import(${JSON.stringify(file)})`;
  const from = (contents: string) => ({ contents, resolveDir: import.meta.dirname });
  const commonJs = { ...shared, format: 'cjs', splitting: false, banner: {}, plugins } as const;
  const separate: Record<string, string> = {};
  const script = await build({
    ...commonJs,
    stdin: from(`
      export const run = () => ${toImport(main)};
      export const loadStartModules = () => Promise.all([${startModules.map(toImport).join()}]);
    `),
    outfile: join(outdir, `${name}.cjs`),
    banner: { js: "(function (module, require, importMetaUrl) { 'use strict';" },
    footer: { js: '})' },
    define: { 'import.meta.url': 'importMetaUrl' },
    supported: { 'dynamic-import': false },
    plugins: [...plugins, withSeparateFiles(separate)],
    metafile: true,
  });
  const rest = await Promise.all([
    build({ ...commonJs, entryPoints: separate, outdir, outExtension: { '.js': '.cjs' }, metafile: true }),
    build({ ...options, entryPoints: others, metafile: true }),
    build({
      ...shared,
      stdin: from(
        `import { loadScript } from ${JSON.stringify(LOADER)}; await loadScript(import.meta.url).run();`,
      ),
      outfile: join(outdir, `${name}.mjs`),
      splitting: false,
      banner: {},
      metafile: true,
    }),
  ]);
  return [script, ...rest].map(({ metafile }) => metafile);
}

/**
 * Leaves out the modules that few runs load, because V8 keeps the whole source of a script in memory.
 *
 * @param files receives their source files by output name
 */
function withSeparateFiles(files: Record<string, string>): Plugin {
  return {
    name: 'separate-files',
    setup(bundler) {
      for (const filter of [RARELY_USED, PLACEHOLDER_PAIR]) {
        bundler.onResolve({ filter }, async ({ path, kind, resolveDir, pluginData }) => {
          if (pluginData === RESOLVING) return undefined;
          const { path: file, errors } = await bundler.resolve(path, {
            kind,
            resolveDir,
            pluginData: RESOLVING,
          });
          files[basename(path)] = file;
          return { path: `./${basename(path)}.cjs`, external: true, errors };
        });
      }
    },
  };
}
