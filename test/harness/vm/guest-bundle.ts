import { join } from 'node:path';
import { build } from 'esbuild';
import { REPOSITORY } from '../../../tools/host/repository.ts';

/** Lets bundled CommonJS modules find Node's own modules. */
const BANNER =
  "import { createRequire as makeRequire } from 'node:module'; const require = makeRequire(import.meta.url);";

/**
 * Bundles TypeScript into one ES module, because a guest has no checkout. Addons and data files belong in the payload.
 *
 * @param entry module source that imports by absolute path
 * @throws Error with esbuild's messages
 */
export async function bundleForGuest(entry: string): Promise<Uint8Array> {
  const result = await build({
    stdin: { contents: entry, resolveDir: REPOSITORY, sourcefile: 'guest-entry.ts', loader: 'ts' },
    tsconfig: join(REPOSITORY, 'tsconfig.json'),
    bundle: true,
    write: false,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    keepNames: true,
    external: ['*.node'],
    banner: { js: BANNER },
    logLevel: 'silent',
  });
  const [file] = result.outputFiles;
  if (file === undefined) throw new Error('esbuild wrote nothing');
  return file.contents;
}
