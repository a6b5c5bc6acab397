import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { goBuild } from '../../../tools/host/go.ts';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';

/** Go module files by NRI version. Before 0.12, container starts are sent as StateChange. */
export const NRI_MODULES = {
  '0.11.0': 'nri-0.11.mod',
  '0.12.5': 'go.mod',
} as const;
export type NriVersion = keyof typeof NRI_MODULES;

const PROGRAM = 'nri-runtime';
const RECIPE = '1';

/** Builds main.go with one NRI version and returns the path. The first build takes half a minute. */
export async function nriRuntimeBinary(version: NriVersion): Promise<string> {
  const modFile = NRI_MODULES[version];
  const sources = ['main.go', modFile, modFile.replace(/mod$/, 'sum')];
  const contents = await Promise.all(
    sources.map(async (name) => await readFile(join(import.meta.dirname, name))),
  );
  const asset: Asset = {
    kind: `${PROGRAM}-${version}`,
    key: contentKey([RECIPE, ...contents]),
    title: `the runtime side of NRI ${version}`,
    make: async (directory) => {
      // WebAssembly plugins are unused and would double the size.
      const flags = ['-tags', 'nri_no_wasm', '-modfile', modFile];
      const args = [...flags, '-o', join(directory, PROGRAM), '.'];
      await goBuild({ directory: import.meta.dirname, args });
    },
  };
  return join(await cachedAsset(asset), PROGRAM);
}
