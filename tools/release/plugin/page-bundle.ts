import { extname, basename, join } from 'node:path';
import { build, type Plugin } from 'esbuild';
import { REPOSITORY } from '../../host/repository.ts';
import { bundledPackages } from '../bundle/program-bundle.ts';
import type { PageFile } from '@runtime-enforcer/kubectl-plugin/ui/server/local-server';

const PAGE = join(REPOSITORY, 'kubectl-plugin/src/ui/page');
const MEDIA_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
};

export interface PageBundle {
  /** By URL path. */
  readonly files: Readonly<Record<string, PageFile>>;
  /** Directories of the bundled packages. */
  readonly packages: readonly string[];
}

/** Bundles the page of the `ui` command in memory. */
export async function bundlePage(): Promise<PageBundle> {
  const { outputFiles, metafile } = await build({
    entryPoints: ['index.html', 'icon.svg', 'main.tsx', 'styles/main.css'].map((name) => join(PAGE, name)),
    loader: { '.html': 'copy', '.svg': 'copy' },
    outdir: 'page',
    write: false,
    bundle: true,
    format: 'esm',
    minify: true,
    metafile: true,
    logLevel: 'warning',
  });
  const files = outputFiles.map(({ path, text }): [string, PageFile] => [
    `/${basename(path).replace('index.html', '')}`,
    { type: MEDIA_TYPES[extname(path)] ?? 'text/plain', text },
  ]);
  return { files: Object.fromEntries(files), packages: bundledPackages(metafile) };
}

/** Puts the built page in place of the module that builds it. */
export function withEmbeddedPage({ files }: PageBundle): Plugin {
  const contents = `export const loadPageFiles = async () => (${JSON.stringify(files)});`;
  return {
    name: 'embedded-page',
    setup: (bundler) => bundler.onLoad({ filter: /server[\\/]page-files\.ts$/ }, () => ({ contents })),
  };
}
