import { basename, join } from 'node:path';
import { type Asset, cachedAsset, contentKey } from './cache.ts';
import { runHostCommand } from './host-command.ts';
import { GO_BUILD_ENVIRONMENT } from './go-build.ts';
import { goToolchain } from './go-toolchain.ts';

/** The programs that must be built with cgo. runc enters namespaces in C code, before Go's runtime starts. */
const NEED_CGO = new Set(['runc']);

/** Builds a command of a public Go module, once per machine, and returns its path. */
export async function goInstall(command: string, version: string): Promise<string> {
  const program = basename(command);
  const asset: Asset = {
    kind: program,
    key: contentKey([command, version]),
    title: `${program} ${version} (from source)`,
    make: async (directory) => {
      const go = await goToolchain();
      const env = {
        ...GO_BUILD_ENVIRONMENT,
        GOBIN: directory,
        ...(NEED_CGO.has(program) && { CGO_ENABLED: '1' }),
      };
      await runHostCommand([go, 'install', `${command}@${version}`], { env });
    },
  };
  return join(await cachedAsset(asset), program);
}
