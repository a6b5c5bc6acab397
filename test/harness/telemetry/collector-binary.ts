import { cp, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { goBuild } from '../../../tools/host/go.ts';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';

const SOURCE = join(import.meta.dirname, 'collector');
const FILES = ['main.go', 'go.mod', 'go.sum'];
const PROGRAM = 'otelcol';

/**
 * The OpenTelemetry Collector with the components of the bundled configuration, built from their Go modules: minutes
 * the first time, nothing afterwards.
 *
 * @returns the program's path
 * @throws HostCommandError with the compiler's output
 */
export async function collectorBinary(): Promise<string> {
  const asset: Asset = {
    kind: 'otelcol',
    key: contentKey(await Promise.all(FILES.map((file) => readFile(join(SOURCE, file))))),
    title: 'OpenTelemetry Collector (from source, some minutes)',
    make: async (directory) => {
      const source = join(directory, 'source');
      await cp(SOURCE, source, { recursive: true });
      const args = ['-ldflags', '-s -w', '-o', join(directory, PROGRAM), '.'];
      await goBuild({ directory: source, args });
      await rm(source, { recursive: true });
    },
  };
  return join(await cachedAsset(asset), PROGRAM);
}
