import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import manifest from '../../../package.json' with { type: 'json' };
import { printProgress } from '../../host/progress.ts';
import type { Architecture } from '../../host/architecture.ts';
import { createBaseLayer, CA_CERTIFICATES, NODE_IN_IMAGE, createNodeLayer } from './base-layer.ts';
import { debianPackages } from './debian-packages.ts';
import { nodeRuntime, NODE_ENVIRONMENT } from './node-runtime.ts';
import { type ImageDefaults, createImageLayer, createOciImage } from './oci-image.ts';
import type { Program } from '../bundle/program-bundle.ts';
import { programInImage, createProgramLayer } from './program-layer.ts';
import type { ImageProgram } from './programs.ts';
import { withParents } from './tar.ts';

const PATH_IN_IMAGE = '/usr/local/bin:/usr/bin:/bin';

export interface BuildOptions {
  readonly architecture: Architecture;
  /** The prefix of image names, such as `registry.example/runtime-enforcer`. */
  readonly repository: string;
  /** The output directory. */
  readonly directory: string;
}

export interface BuiltImage {
  readonly name: string;
  /** The full reference, with its tag. */
  readonly ref: string;
  readonly digest: string;
  /** The path of the tar file that holds the image as an OCI layout. */
  readonly tarPath: string;
  /** The path of the image's bill of materials, in CycloneDX format. */
  readonly billPath: string;
  readonly unpackedBytes: number;
  readonly compressedBytes: number;
}

/**
 * Builds reproducible images without a container engine. Each image holds Node.js, its libraries and one bundled
 * program. The build needs network access unless its downloads are already cached.
 *
 * @throws Error if a file that `make` should have built is missing, or if a cross build fails
 */
export async function buildImages(
  programs: readonly ImageProgram[],
  { architecture, repository, directory }: BuildOptions,
): Promise<readonly BuiltImage[]> {
  await mkdir(directory, { recursive: true });
  const packages = await debianPackages(architecture);
  const node = await nodeRuntime(architecture);
  const base = await createBaseLayer(node, architecture, packages);
  const parts = [];
  for (const image of programs) {
    printProgress(`bundling the ${image.program.name}`);
    parts.push({ ...image, ...(await createProgramLayer(image, architecture, packages, base.packages)) });
  }
  printProgress(`compressing the layers for ${architecture.name}`);
  const shared = [
    await createImageLayer(base.entries, 'gzip'),
    await createImageLayer(await createNodeLayer(node), 'gzip'),
  ];
  const basePaths = new Set(base.entries.map(({ path }) => path));
  const built: BuiltImage[] = [];
  for (const { program, description, userId, entries, bill } of parts) {
    const own = withParents(entries).filter(({ path }) => !basePaths.has(path));
    const layers = [...shared, await createImageLayer(own, 'gzip')];
    const ref = `${repository}/${program.name}:${PRODUCT_VERSION}`;
    const { digest, tar } = await createOciImage(ref, architecture, layers, {
      ...imageDefaults(program, userId),
      labels: {
        'org.opencontainers.image.title': `runtime-enforcer-${program.name}`,
        'org.opencontainers.image.description': description,
        'org.opencontainers.image.version': PRODUCT_VERSION,
        'org.opencontainers.image.licenses': manifest.license,
      },
    });
    const file = join(directory, `${program.name}_${PRODUCT_VERSION}_linux-${architecture.name}`);
    await writeFile(`${file}.oci.tar`, tar);
    await writeFile(`${file}.cdx.json`, bill);
    const sum = (sizes: readonly number[]): number => sizes.reduce((total, size) => total + size, 0);
    built.push({
      name: program.name,
      ref,
      digest,
      tarPath: `${file}.oci.tar`,
      billPath: `${file}.cdx.json`,
      unpackedBytes: sum(layers.map((layer) => layer.unpackedBytes)),
      compressedBytes: sum(layers.map(({ content }) => content.length)),
    });
  }
  return built;
}

function imageDefaults(program: Program, userId: number): ImageDefaults {
  return {
    entrypoint: [NODE_IN_IMAGE, ...(program.nodeFlags ?? []), programInImage(program)],
    path: PATH_IN_IMAGE,
    environment: { SSL_CERT_FILE: CA_CERTIFICATES, ...NODE_ENVIRONMENT, ...program.environment },
    user: `${userId}:${userId}`,
  };
}
