import { basename, extname, join } from 'node:path';
import { build, type Metafile } from 'esbuild';
import type { PageFile } from './local-server.ts';

const PAGE = join(import.meta.dirname, '../page');
const MEDIA_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
};

/** The static files of the browser page, by URL path. */
export type PageFiles = Readonly<Record<string, PageFile>>;

/**
 * Builds the page from its sources. In a packaged plugin, this module is replaced by one that returns prebuilt files.
 */
export async function loadPageFiles(): Promise<PageFiles> {
  return (await bundlePage()).files;
}

/** Bundles the page of the `ui` command in memory. */
export async function bundlePage(): Promise<{ readonly files: PageFiles; readonly metafile: Metafile }> {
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
  return { files: Object.fromEntries(files), metafile };
}
