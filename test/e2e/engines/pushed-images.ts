/** Builds all images on the host and pushes them to a local registry, once for the tests of stores and scanners. */
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import type { TestProject } from 'vitest/node';
import type { ArchitectureName } from '../../../tools/host/architecture.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { NODE_BINARY, REPOSITORY } from '../../../tools/host/repository.ts';
import { IMAGE_PROGRAMS } from '../../../tools/release/images/programs.ts';
import { startRegistries } from '../../cluster/registry/registry-server.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';

/** The registry to which `npm run images` has pushed, and the directory to which it has written the archives. */
export interface PushedImages {
  readonly registry: string;
  readonly directory: string;
}

declare module 'vitest' {
  export interface ProvidedContext {
    pushedImages: PushedImages;
  }
}

export const IMAGE_NAMES = IMAGE_PROGRAMS.map(({ program }) => program.name);

export async function setup(project: TestProject): Promise<() => Promise<void>> {
  const directory = await createRunDirectory();
  const registries = await startRegistries(directory);
  const main = join(REPOSITORY, 'tools/release/images/main.ts');
  await runHostCommand([
    NODE_BINARY,
    main,
    `--push=${registries.open}`,
    '--plain-http',
    `--output=${directory}`,
  ]);
  project.provide('pushedImages', { registry: registries.open, directory });
  return async () => await registries.stop();
}

export function locateImage(
  { registry, directory }: PushedImages,
  name: string,
  architecture: ArchitectureName,
): { ref: string; archive: string; bill: string } {
  const file = join(directory, `${name}_${PRODUCT_VERSION}_linux-${architecture}`);
  return {
    ref: `${registry}/${name}:${PRODUCT_VERSION}`,
    archive: `${file}.oci.tar`,
    bill: `${file}.cdx.json`,
  };
}
