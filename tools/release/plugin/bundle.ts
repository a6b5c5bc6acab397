import { mkdir, rm, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { bundlePage, type PageFiles } from '@runtime-enforcer/kubectl-plugin/ui/server/page-files';
import { build, type Plugin } from 'esbuild';
import { REPOSITORY } from '../../host/repository.ts';
import { withLazyImports } from '../bundle/lazy-imports.ts';
import { bundledPackages } from '../bundle/program-bundle.ts';

export interface Bundle {
  readonly file: string;
  /** The directories of the npm packages that the bundle contains. */
  readonly packages: readonly string[];
}

/** Bundles the plugin into one CommonJS file, in which the code of each command is evaluated only when it is used. */
export async function bundlePlugin(directory: string): Promise<Bundle> {
  const file = join(directory, 'kubectl-runtime_enforcer.cjs');
  await mkdir(directory, { recursive: true });
  await rm(file, { force: true });
  const page = await bundlePage();
  const { metafile } = await build({
    entryPoints: [join(REPOSITORY, 'kubectl-plugin/src/main.ts')],
    outfile: file,
    bundle: true,
    platform: 'node',
    format: 'cjs',
    target: 'node26',
    // Do not minify identifiers, because stack traces need the names. esbuild's `keepNames` is no alternative: it sets
    // the name of each closure at run time, which slows down the matching of policies.
    minifySyntax: true,
    minifyWhitespace: true,
    plugins: [withLazyImports(), withEmbeddedPage(page.files), withUnoptimizedParser()],
    metafile: true,
    logLevel: 'warning',
  });
  await writeFile(file, withAsciiNotices(await readFile(file, 'utf8')));
  return { file, packages: [...bundledPackages(metafile), ...bundledPackages(page.metafile)] };
}

/** Returns an esbuild plugin that embeds the already built browser page, in place of the module that would build it. */
function withEmbeddedPage(files: PageFiles): Plugin {
  const contents = `export const loadPageFiles = async () => (${JSON.stringify(files)});`;
  return {
    name: 'embedded-page',
    setup: (bundler) => bundler.onLoad({ filter: /server[\\/]page-files\.ts$/ }, () => ({ contents })),
  };
}

/**
 * Returns an esbuild plugin that keeps V8 from optimizing undici's parser of HTTP/1.1, which is WebAssembly. Node would
 * wait for that work before it exits. The flags are set only when the parser is loaded, because after a change of flags
 * V8 rejects the code cache of every built-in module that is loaded later.
 */
function withUnoptimizedParser(): Plugin {
  const setFlags = "require('node:v8').setFlagsFromString('--no-wasm-tier-up --no-wasm-dynamic-tiering');";
  return {
    name: 'unoptimized-parser',
    setup: (bundler) =>
      bundler.onLoad({ filter: /llhttp(_simd)?-wasm\.js$/ }, async ({ path }) => ({
        contents: `${await readFile(path, 'utf8')};${setFlags}`,
      })),
  };
}

/**
 * Escapes the non-ASCII characters in a bundle's licence notices, which esbuild escapes only in code. A single such
 * character makes Node.js decode the script more slowly at each start.
 */
function withAsciiNotices(script: string): string {
  return script.replace(/^\/\*! Bundled license information:.*/ms, (notices) =>
    notices.replaceAll(/\P{ASCII}/gu, (letter) => `\\u{${(letter.codePointAt(0) ?? 0).toString(16)}}`),
  );
}
