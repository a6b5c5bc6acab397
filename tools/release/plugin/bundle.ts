import { mkdir, rm, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { bundlePage, type PageFiles } from '@runtime-enforcer/kubectl-plugin/ui/server/page-files';
import { build, type Plugin } from 'esbuild';
import { REPOSITORY } from '../../host/repository.ts';
import { withLazyImports } from '../bundle/lazy-imports.ts';
import { bundledPackages } from '../bundle/program-bundle.ts';

export interface Bundle {
  readonly file: string;
  /** Directories of the bundled packages. */
  readonly packages: readonly string[];
}

/** Bundles the plugin into one CommonJS file. Each command is evaluated on first use. */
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
    target: 'node24',
    // Stack traces need the names. `keepNames` would define one on each closure at run time, which slows the matcher.
    minifySyntax: true,
    minifyWhitespace: true,
    plugins: [withLazyImports(), withEmbeddedPage(page.files)],
    metafile: true,
    logLevel: 'warning',
  });
  await writeFile(file, withAsciiNotices(await readFile(file, 'utf8')));
  return { file, packages: [...bundledPackages(metafile), ...bundledPackages(page.metafile)] };
}

/** Puts the built page in place of the module that builds it. */
function withEmbeddedPage(files: PageFiles): Plugin {
  const contents = `export const loadPageFiles = async () => (${JSON.stringify(files)});`;
  return {
    name: 'embedded-page',
    setup: (bundler) => bundler.onLoad({ filter: /server[\\/]page-files\.ts$/ }, () => ({ contents })),
  };
}

/** esbuild escapes the code, but not the licence notices. One non-ASCII letter slows decoding the script at each start. */
function withAsciiNotices(script: string): string {
  return script.replace(/^\/\*! Bundled license information:.*/ms, (notices) =>
    notices.replaceAll(/\P{ASCII}/gu, (letter) => `\\u{${(letter.codePointAt(0) ?? 0).toString(16)}}`),
  );
}
