import { createHash } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import type { Architecture } from '../../host/architecture.ts';
import { createTarArchive, type TarEntry, fileEntry } from './tar.ts';

const LAYER_TYPE = 'application/vnd.oci.image.layer.v1.tar';
const CONFIG_TYPE = 'application/vnd.oci.image.config.v1+json';
const MANIFEST_TYPE = 'application/vnd.oci.image.manifest.v1+json';
const INDEX_TYPE = 'application/vnd.oci.image.index.v1+json';

/** The container defaults in an image's configuration. */
export interface ImageDefaults {
  readonly entrypoint?: readonly string[];
  readonly command?: readonly string[];
  readonly path: string;
  readonly environment?: Readonly<Record<string, string>>;
  /** Numeric user and group, such as `65532:65532`. The default is root. */
  readonly user?: string;
  readonly volumes?: readonly string[];
  readonly labels?: Readonly<Record<string, string>>;
}

export interface Layer {
  readonly content: Buffer;
  readonly mediaType: string;
  /** The digest of the archive before compression. */
  readonly diffId: string;
  /** The size of the archive before compression. */
  readonly unpackedBytes: number;
}

export interface OciImage {
  /** The manifest digest. */
  readonly digest: string;
  /** An OCI image layout (image-spec 1.1) in a tar. */
  readonly tar: Buffer;
}

export interface Descriptor {
  readonly mediaType: string;
  readonly digest: string;
  readonly size: number;
  readonly platform?: { readonly architecture: string; readonly os: string };
  readonly annotations?: Readonly<Record<string, string>>;
}

/**
 * Creates an image layer with the entries in the given order. With the same build of Node.js, the same entries give the
 * same bytes.
 */
export async function createImageLayer(
  entries: readonly TarEntry[],
  compression: 'none' | 'gzip',
): Promise<Layer> {
  return toLayer(await createTarArchive(entries), compression);
}

export function toLayer(archive: Buffer, compression: 'none' | 'gzip'): Layer {
  const facts = { diffId: digestOf(archive), unpackedBytes: archive.length };
  return compression === 'none'
    ? { ...facts, content: archive, mediaType: LAYER_TYPE }
    : { ...facts, content: gzipSync(archive), mediaType: `${LAYER_TYPE}+gzip` };
}

/**
 * Creates a reproducible archive in the OCI image layout, which `ctr images import` and skopeo can read. The archive also
 * has the `manifest.json` of `docker save`, because Docker's classic image store and Trivy read only that file.
 *
 * @param ref the full reference, such as `test.local/pause:1`
 */
export async function createOciImage(
  ref: string,
  { name: architecture }: Pick<Architecture, 'name'>,
  layers: readonly Layer[],
  defaults: ImageDefaults,
): Promise<OciImage> {
  const blobs = new Map<string, TarEntry>();
  const add = (mediaType: string, content: Buffer): Descriptor => {
    const digest = digestOf(content);
    const path = blobPath({ digest });
    blobs.set(path, fileEntry(path, content));
    return { mediaType, digest, size: content.length };
  };
  const layerDescriptors = layers.map(({ mediaType, content }) => add(mediaType, content));
  const config = add(
    CONFIG_TYPE,
    json({
      architecture,
      os: 'linux',
      config: configOf(defaults),
      rootfs: { type: 'layers', diff_ids: layers.map(({ diffId }) => diffId) },
    }),
  );
  const manifest = add(
    MANIFEST_TYPE,
    json({ schemaVersion: 2, mediaType: MANIFEST_TYPE, config, layers: layerDescriptors }),
  );
  const index = createIndex([
    {
      ...manifest,
      platform: { architecture, os: 'linux' },
      annotations: {
        'io.containerd.image.name': ref,
        'org.opencontainers.image.ref.name': ref.slice(ref.lastIndexOf(':') + 1),
      },
    },
  ]);
  const dockerManifest = [
    { Config: blobPath(config), RepoTags: [ref], Layers: layerDescriptors.map(blobPath) },
  ];
  const tar = await createTarArchive([
    fileEntry('oci-layout', json({ imageLayoutVersion: '1.0.0' })),
    fileEntry('index.json', index.content),
    { kind: 'directory', path: 'blobs', mode: 0o755 },
    { kind: 'directory', path: 'blobs/sha256', mode: 0o755 },
    ...blobs.values(),
    fileEntry('manifest.json', json(dockerManifest)),
  ]);
  return { digest: manifest.digest, tar };
}

export function createIndex(manifests: readonly Descriptor[]): { content: Buffer; descriptor: Descriptor } {
  const content = json({ schemaVersion: 2, mediaType: INDEX_TYPE, manifests });
  return { content, descriptor: { mediaType: INDEX_TYPE, digest: digestOf(content), size: content.length } };
}

/** Returns the path of a blob within an OCI image layout. */
export function blobPath({ digest }: Pick<Descriptor, 'digest'>): string {
  return `blobs/${digest.replace(':', '/')}`;
}

function configOf(defaults: ImageDefaults): object {
  const variables = Object.entries({ PATH: defaults.path, ...defaults.environment });
  return {
    User: defaults.user,
    Env: variables.map(([name, value]) => `${name}=${value}`),
    Entrypoint: defaults.entrypoint,
    Cmd: defaults.command,
    Volumes: defaults.volumes && Object.fromEntries(defaults.volumes.map((path) => [path, {}])),
    WorkingDir: '/',
    Labels: defaults.labels,
  };
}

function digestOf(content: Buffer): string {
  return `sha256:${createHash('sha256').update(content).digest('hex')}`;
}

function json(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value));
}
