import { basename, join } from 'node:path';
import { build, type BuildOptions, type Metafile, type Plugin } from 'esbuild';
import { RARELY_USED } from './lazy-imports.ts';

/**
 * Matches the module that creates a temporary certificate. It gets a file of its own, because an agent needs this
 * module and its X.509 library only while the agent has no certificate.
 */
const PLACEHOLDER_PAIR = /\/placeholder-pair$/;
/** Matches the four HTTP parsers of undici, each a WebAssembly program in a string. A process needs only one of them. */
const HTTP_PARSERS = /^\.\.\/(llhttp\/.*-wasm|milo\/.*simd)\.js$/;
/**
 * Marks the calls of `resolve` that `withSeparateFiles` makes itself, so that the plugin does not intercept them again.
 */
const RESOLVING = Symbol('resolving');
const LOADER = join(import.meta.dirname, 'script-loader.ts');

interface ScriptProgram {
  readonly name: string;
  readonly entryPoints: Readonly<Record<string, string>>;
  readonly startModules: readonly string[];
}

/**
 * Bundles the main entry point as the script `NAME.cjs`, and writes its loader as `NAME.mjs`. A script is needed for
 * the code cache: Node cannot cache an ES module's code after evaluating it, and an earlier cache contains no
 * functions.
 *
 * @param options the esbuild options for ES modules. The other entry points are still bundled in that format.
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
 * Returns an esbuild plugin that leaves rarely used modules out of the script, and loads them from separate files. That
 * saves memory, because V8 keeps the whole source of a script.
 *
 * @param files an object to which the plugin adds the source file of each such module, keyed by its output name
 */
function withSeparateFiles(files: Record<string, string>): Plugin {
  return {
    name: 'separate-files',
    setup(bundler) {
      for (const filter of [RARELY_USED, PLACEHOLDER_PAIR, HTTP_PARSERS]) {
        bundler.onResolve({ filter }, async ({ path, kind, resolveDir, pluginData }) => {
          if (pluginData === RESOLVING) return undefined;
          const { path: file, errors } = await bundler.resolve(path, {
            kind,
            resolveDir,
            pluginData: RESOLVING,
          });
          const name = basename(path, '.js');
          files[name] = file;
          return { path: `./${name}.cjs`, external: true, errors };
        });
      }
    },
  };
}
