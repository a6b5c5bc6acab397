import { quote } from '@runtime-enforcer/api/schema/field-error';
import { fieldOf, listAt, numberAt, textAt } from '../base/json-field.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import { type Bytes, parseDigest, readJson, verify } from './byte-stream.ts';

const MAX_INDEX_DEPTH = 4;
const ARCHITECTURE_ALIASES = new Map([
  ['x64', 'amd64'],
  ['x86_64', 'amd64'],
  ['aarch64', 'arm64'],
]);

/** Content by digest: a repository of a registry, or an OCI layout. */
export type ContentStore = (kind: 'manifests' | 'blobs', digest: string) => Bytes;

export interface ImageBlob {
  /** If present, `read` verifies it. */
  readonly digest?: string;
  /** @param title names the blob in errors */
  readonly read: (title: string) => Bytes;
}

export interface ImageManifest {
  /** The digest of the configuration, which runtimes report as the image's ID. */
  readonly id: string;
  readonly config: unknown;
  readonly layers: readonly ImageBlob[];
}

/** An image for one platform. */
export interface ImageVariant {
  /** Such as `linux/arm/v7`. */
  readonly platform: string;
  readonly load: () => Promise<ImageManifest>;
}

/** The images of a manifest or an index, in OCI's or Docker's format. Attestations are left out. */
export async function listVariants(
  store: ContentStore,
  document: unknown,
  depth = 0,
): Promise<readonly ImageVariant[]> {
  if (fieldOf(document, 'manifests') === undefined) return [toVariant(await loadManifest(store, document))];
  if (depth === MAX_INDEX_DEPTH) throw new PluginError('its indexes are nested too deeply');
  const variants: ImageVariant[] = [];
  for (const descriptor of listAt(document, 'manifests')) {
    const read = async () => await readDocument(toBlob(store, 'manifests', descriptor), 'the manifest');
    const platform = fieldOf(descriptor, 'platform');
    if (platform !== undefined && !/index|list/.test(textAt(descriptor, 'mediaType')))
      variants.push({
        platform: platformOf(platform),
        load: async () => await loadManifest(store, await read()),
      });
    else if (fieldOf(descriptor, 'artifactType') === undefined)
      variants.push(...(await listVariants(store, await read(), depth + 1)));
  }
  return variants.filter(({ platform }) => !platform.startsWith('unknown/'));
}

export function toVariant(manifest: ImageManifest): ImageVariant {
  return { platform: platformOf(manifest.config), load: async () => await Promise.resolve(manifest) };
}

async function loadManifest(store: ContentStore, document: unknown): Promise<ImageManifest> {
  if (numberAt(document, 'schemaVersion') !== 2)
    throw new PluginError('its manifest does not have schema version 2', 'push it again with a current tool');
  const type = textAt(document, 'config', 'mediaType');
  if (!/\.image\.(?:config\.)?v1\+json$|^application\/octet-stream$/.test(type))
    throw new PluginError(`it is not a container image: its configuration has the type ${quote(type)}`);
  const config = toBlob(store, 'blobs', fieldOf(document, 'config'));
  return {
    id: config.digest,
    config: await readDocument(config, 'the configuration'),
    layers: listAt(document, 'layers').map((descriptor) => toBlob(store, 'blobs', descriptor)),
  };
}

function toBlob(store: ContentStore, kind: 'manifests' | 'blobs', descriptor: unknown): Required<ImageBlob> {
  const digest = parseDigest(textAt(descriptor, 'digest'));
  const size = numberAt(descriptor, 'size');
  return { digest, read: (title) => verify(store(kind, digest), title, { digest, size }) };
}

async function readDocument({ read }: ImageBlob, title: string): Promise<unknown> {
  return await readJson(read(title), title);
}

function platformOf(json: unknown): string {
  return formatPlatform(textAt(json, 'os'), textAt(json, 'architecture'), textAt(json, 'variant'));
}

function formatPlatform(os: string, architecture: string, variant = ''): string {
  const name = ARCHITECTURE_ALIASES.get(architecture) ?? architecture;
  const isDefault = variant === '' || ['arm64/v8', 'amd64/v1'].includes(`${name}/${variant}`);
  return isDefault ? `${os}/${name}` : `${os}/${name}/${variant}`;
}

/** Parses `OS/ARCHITECTURE[/VARIANT]`, or an architecture of Linux. Throws a UsageError. */
export function parsePlatform(text: string): string {
  const [, os = 'linux', architecture, variant] =
    /^(?:(\w+)\/)?(\w+)(?:\/([\w.]+))?$/.exec(text.toLowerCase()) ?? [];
  if (architecture !== undefined) return formatPlatform(os, architecture, variant);
  throw new UsageError(`invalid platform ${quote(text)}, expected OS/ARCHITECTURE such as linux/arm64`);
}

/** The variant for each of the platforms that has one. Throws a PluginError if none has. */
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
    `it has no platform ${platforms.join(' or ')}`,
    `available for --platform: ${available}`,
  );
}
