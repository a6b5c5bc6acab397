import { quote } from '@runtime-enforcer/api/schema/field-error';
import { listOf, numberOf, textOf, type Unchecked, unchecked } from '../base/kube-types.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import { type Bytes, parseDigest, readJson, verify } from './byte-stream.ts';

const MAX_INDEX_DEPTH = 4;
/** The most entries that an image index may have, including those of nested indexes. */
const MAX_INDEX_ENTRIES = 256;
const CONFIG_TYPE = /\.image\.(?:config\.)?v1\+json$|^application\/octet-stream$/;
const ARCHITECTURE_ALIASES = new Map([
  ['x64', 'amd64'],
  ['x86_64', 'amd64'],
  ['aarch64', 'arm64'],
]);

type Platform = Record<'os' | 'architecture' | 'variant', string>;

export interface Descriptor {
  mediaType: string;
  artifactType: string;
  digest: string;
  size: number;
  platform: Platform;
  annotations: Record<AnnotationName, string>;
}
type AnnotationName =
  | 'io.containerd.image.name'
  | 'io.containerd.manifest.subject'
  | 'org.opencontainers.image.ref.name'
  | 'vnd.docker.reference.type';

/** The JSON of an image manifest, which has `config` and `layers`, or of an image index, which has `manifests`. */
export interface ImageDocument {
  schemaVersion: number;
  manifests: Descriptor[];
  config: Descriptor;
  layers: Descriptor[];
}

interface ImageConfig extends Platform {
  rootfs: { diff_ids: string[] };
  config: Record<'Entrypoint' | 'Cmd' | 'Env', string[]> & { WorkingDir: string; Volumes: object };
}

/** Reads a manifest or a blob by its digest, from a registry's repository or from an OCI layout. */
export type ContentStore = (kind: 'manifests' | 'blobs', digest: string) => Bytes;

export interface ImageBlob {
  /** The digest of the blob. If it is present, `read` verifies the content against it. */
  readonly digest?: string;
  /** Streams the blob. `title` is the name of the blob in error messages. */
  readonly read: (title: string) => Bytes;
}

export interface ImageManifest {
  /** The digest of the configuration, which runtimes report as the image's ID. */
  readonly id: string;
  readonly config: Unchecked<ImageConfig>;
  readonly layers: readonly ImageBlob[];
}

/** The variant of an image for one platform. Its configuration and layers are available through `load`. */
export interface ImageVariant {
  /** The platform of the image, such as `linux/arm/v7`. */
  readonly platform: string;
  /**
   * The digest of the image's manifest, if the image was found through an entry of an index that states its platform.
   */
  readonly digest?: string;
  readonly load: () => Promise<ImageManifest>;
}

/**
 * Lists the image for each platform in a manifest or an index, in OCI's or Docker's format. It leaves out attestations.
 * It also leaves out a nested index, or a manifest whose entry states no platform, if `isStored` returns false for its
 * digest.
 */
export async function listVariants(
  store: ContentStore,
  top: unknown,
  isStored: (digest: string) => boolean = () => true,
): Promise<readonly ImageVariant[]> {
  let entries = 0;
  async function list(json: unknown, depth: number): Promise<readonly ImageVariant[]> {
    const { manifests } = unchecked<ImageDocument>(json);
    if (manifests === undefined) return [toVariant(await loadManifest(store, json))];
    if (depth === MAX_INDEX_DEPTH)
      throw new PluginError(`its indexes are nested too deeply; the limit is ${MAX_INDEX_DEPTH} levels`);
    entries += listOf(manifests).length;
    if (entries > MAX_INDEX_ENTRIES)
      throw new PluginError(`its indexes have more than ${MAX_INDEX_ENTRIES} entries`);
    const variants: ImageVariant[] = [];
    for (const descriptor of listOf(manifests).filter(isImage)) {
      const { platform, mediaType, digest } = descriptor;
      const read = async () => await readDocument(toBlob(store, 'manifests', descriptor), 'the manifest');
      if (platform && !/index|list/.test(textOf(mediaType)))
        variants.push({
          platform: platformOf(platform),
          digest: textOf(digest),
          load: async () => await loadManifest(store, await read()),
        });
      else if (isStored(textOf(digest))) variants.push(...(await list(await read(), depth + 1)));
    }
    return variants;
  }
  return (await list(top, 0)).filter(({ platform }) => !platform.startsWith('unknown/'));
}

/**
 * Returns whether an entry of an index is an image, rather than a signature, an attestation or another artifact. An
 * `artifactType` alone does not rule out an image, because some tools set it to the type of the image's configuration.
 */
export function isImage({ artifactType, annotations }: Unchecked<Descriptor>): boolean {
  const subject =
    annotations?.['io.containerd.manifest.subject'] ?? annotations?.['vnd.docker.reference.type'];
  return subject === undefined && (artifactType === undefined || CONFIG_TYPE.test(textOf(artifactType)));
}

export function toVariant(manifest: ImageManifest): ImageVariant {
  return { platform: platformOf(manifest.config), load: async () => await Promise.resolve(manifest) };
}

async function loadManifest(store: ContentStore, json: unknown): Promise<ImageManifest> {
  const document = unchecked<ImageDocument>(json);
  if (document.schemaVersion !== 2)
    throw new PluginError(
      'its manifest does not have schema version 2',
      'push the image again with a current tool',
    );
  const type = textOf(document.config?.mediaType);
  if (!CONFIG_TYPE.test(type))
    throw new PluginError(
      `this artifact is not a container image: its configuration has the type ${quote(type)}`,
    );
  const config = toBlob(store, 'blobs', document.config ?? {});
  return {
    id: config.digest,
    config: unchecked(await readDocument(config, 'the configuration')),
    layers: listOf(document.layers).map((descriptor) => toBlob(store, 'blobs', descriptor)),
  };
}

function toBlob(
  store: ContentStore,
  kind: 'manifests' | 'blobs',
  descriptor: Unchecked<Descriptor>,
): Required<ImageBlob> {
  const digest = parseDigest(textOf(descriptor.digest));
  const size = numberOf(descriptor.size);
  return { digest, read: (title) => verify(store(kind, digest), title, { digest, size }) };
}

async function readDocument({ read }: ImageBlob, title: string): Promise<unknown> {
  return await readJson(read(title), title);
}

function platformOf({ os, architecture, variant }: Unchecked<Platform>): string {
  return formatPlatform(textOf(os), textOf(architecture), textOf(variant));
}

function formatPlatform(os: string, architecture: string, variant = ''): string {
  const name = ARCHITECTURE_ALIASES.get(architecture) ?? architecture;
  const isDefault = variant === '' || ['arm64/v8', 'amd64/v1'].includes(`${name}/${variant}`);
  return isDefault ? `${os}/${name}` : `${os}/${name}/${variant}`;
}

/**
 * Parses a platform such as `linux/arm/v7`. A bare architecture means Linux. Throws a UsageError if the text is
 * invalid.
 */
export function parsePlatform(text: string): string {
  const [, os = 'linux', architecture, variant] =
    /^(?:(\w+)\/)?(\w+)(?:\/([\w.]+))?$/.exec(text.toLowerCase()) ?? [];
  if (architecture !== undefined) return formatPlatform(os, architecture, variant);
  throw new UsageError(`invalid platform ${quote(text)}, expected OS/ARCHITECTURE such as linux/arm64`);
}

/**
 * Returns the image for each of the requested platforms that is available. Throws a PluginError if none is available.
 */
export function selectVariants(
  variants: readonly ImageVariant[],
  platforms: readonly string[],
): readonly [ImageVariant, ...ImageVariant[]] {
  const [first, ...more] = platforms.flatMap(
    (wanted) =>
      variants.find(({ platform }) => platform === wanted) ??
      variants.find(({ platform }) => platform.startsWith(`${wanted}/`)) ??
      [],
  );
  if (first !== undefined) return [first, ...more];
  const available = variants.map(({ platform }) => platform).join(', ') || 'none';
  throw new PluginError(
    `the image is not available for the platform ${platforms.join(' or ')}`,
    `available for --platform: ${available}`,
  );
}
