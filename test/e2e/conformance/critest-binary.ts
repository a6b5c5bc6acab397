import { join } from 'node:path';
import { buildGoPrograms } from '../../../tools/host/go.ts';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';

const MODULE = 'sigs.k8s.io/cri-tools';
const VERSION = '1.34.0';
const PROGRAM = 'critest';
const RECIPE = '1';

/** Builds critest, the CRI conformance test of Kubernetes, and returns its path. The first build takes minutes. */
export async function critestBinary(): Promise<string> {
  const asset: Asset = {
    kind: PROGRAM,
    key: contentKey([RECIPE, VERSION]),
    title: `${PROGRAM} ${VERSION} (from source, some minutes)`,
    make: async (directory) =>
      await buildGoPrograms(
        { module: MODULE, version: VERSION, programs: [PROGRAM], kind: 'test' },
        directory,
      ),
  };
  return join(await cachedAsset(asset), PROGRAM);
}
