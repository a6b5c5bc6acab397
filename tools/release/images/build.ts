import { copyFile, mkdir, mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import manifest from '../../../package.json' with { type: 'json' };
import { printProgress } from '../../host/progress.ts';
import { type Architecture, hostArchitecture } from '../../host/architecture.ts';
import { createBaseLayer, CA_CERTIFICATES, NODE_IN_IMAGE, createNodeLayer } from './base-layer.ts';
import { createBillOfMaterials } from './bill-of-materials.ts';
import { ADDON_FILE, crossBuildAddon } from './cross-build.ts';
import { debianPackages, debianRelease, type UnpackedPackages } from './debian-packages.ts';
import { buildGate, NANOPB_PACKAGE } from './gate-build.ts';
import { nodeRuntime, NODE_ENVIRONMENT } from './node-runtime.ts';
import { type ImageDefaults, createImageLayer, createOciImage } from './oci-image.ts';
import { packageFiles, packageNotice, packagesOf } from './package-files.ts';
import { bundleProgram, type Program } from '../bundle/program-bundle.ts';
import { programInImage, createProgramLayer } from './program-layer.ts';
import type { ImageProgram } from './programs.ts';
import { sharedLibraries } from './shared-libraries.ts';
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
    const program = await withAddonFor(image.program, architecture);
    const gate = image.hasGate === true ? await buildGate(architecture) : undefined;
    const part = await programPart({ program, gate }, architecture, packages, base.packages, node.version);
    parts.push({ ...image, ...part });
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

/**
 * Returns the program with its native addon built for the given architecture. No other file needs a cross build,
 * because the BPF objects are the same on amd64 and arm64.
 */
export async function withAddonFor(program: Program, architecture: Architecture): Promise<Program> {
  if (architecture.name === hostArchitecture().name) return program;
  const builtFiles = await Promise.all(
    program.builtFiles.map(async (file) =>
      file.endsWith(ADDON_FILE) ? await crossBuildAddon(architecture) : file,
    ),
  );
  return { ...program, builtFiles };
}

function imageDefaults(program: Program, userId: number): ImageDefaults {
  return {
    entrypoint: [NODE_IN_IMAGE, ...(program.nodeFlags ?? []), programInImage(program)],
    path: PATH_IN_IMAGE,
    environment: { SSL_CERT_FILE: CA_CERTIFICATES, ...NODE_ENVIRONMENT, ...program.environment },
    user: `${userId}:${userId}`,
  };
}

async function programPart(
  { program, gate }: { readonly program: Program; readonly gate: string | undefined },
  architecture: Architecture,
  packages: UnpackedPackages,
  basePackages: readonly string[],
  nodeVersion: string,
) {
  await using bundle = await mkdtempDisposable(join(tmpdir(), 'runtime-enforcer-bundle-'));
  const npmPackages = await bundleProgram(program, bundle.path, {
    isForThisNode: architecture.name === hostArchitecture().name,
  });
  const addons = program.builtFiles.filter((file) => file.endsWith(ADDON_FILE));
  const libraries = await sharedLibraries(addons, architecture, packages);
  if (gate !== undefined) await copyFile(gate, join(bundle.path, basename(gate)));
  const linked = gate === undefined ? [] : [NANOPB_PACKAGE];
  const debian = [...new Set([...basePackages, ...packagesOf(libraries), ...linked])].toSorted();
  const bill = await createBillOfMaterials(program.name, PRODUCT_VERSION, {
    kind: 'image',
    debian: {
      release: await debianRelease(packages),
      packages: packages.packages.filter(({ name }) => debian.includes(name)),
    },
    architecture: architecture.name,
    nodeVersion,
    npmPackages,
  });
  const entries = [
    ...(await packageFiles(libraries, packages)),
    ...(await createProgramLayer(program, bundle.path, npmPackages, bill)),
  ];
  for (const name of linked) entries.push(...(await packageNotice(name, packages)));
  return { entries, bill };
}
