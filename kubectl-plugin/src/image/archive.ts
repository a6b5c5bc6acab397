// Reads images from files: an OCI layout, or the archive of `docker save` or `podman save`.
import { createHash } from 'node:crypto';
import { createReadStream, existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { MAX_PATH_BYTES } from '@runtime-enforcer/api/paths/executable-path';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isSameImage } from '@runtime-enforcer/api/schema/image-reference';
import { unreadable } from '../base/input-file.ts';
import { listOf, textOf, type Unchecked, unchecked } from '../base/kube-types.ts';
import { PluginError } from '../base/plugin-error.ts';
import {
  type Bytes,
  CHUNK_BYTES,
  compressionOf,
  decompress,
  MAGIC_BYTES,
  readJson,
  readStart,
} from './byte-stream.ts';
import {
  type ContentStore,
  type ImageDocument,
  type ImageVariant,
  isImage,
  listVariants,
  toVariant,
} from './manifest.ts';
import type { ScratchFile } from './scratch.ts';
import { readTar } from './tar-reader.ts';
import * as posix from 'node:path/posix';

const OCI_INDEX = 'index.json';
const DOCKER_INDEX = 'manifest.json';
const MAX_FILES = 100_000;
const NOT_EXPORT = 'create the archive with docker save or podman save, not with export';

interface DockerIndexEntry {
  RepoTags: string[];
  Config: string;
  Layers: string[];
}

/** An image of an archive or OCI layout. */
export interface ArchivedImage {
  /** The image's names in the archive. They are full references, or in an OCI layout often only tags. */
  readonly names: readonly string[];
  readonly digests: readonly string[];
  readonly variants: () => Promise<readonly ImageVariant[]>;
}

/** Looks up a file of an archive by name. Returns a function that opens the file, or undefined if it is missing. */
type ArchiveFiles = (name: string) => (() => Bytes) | undefined;

/**
 * Returns whether a path may hold images: an existing file or pipe, or a directory with an OCI layout. Other
 * directories do not count, because a directory often has the same name as an image.
 */
export function isArchivePath(path: string): boolean {
  if (!existsSync(path)) return false;
  return !statSync(path).isDirectory() || existsSync(join(path, 'oci-layout'));
}

/** Lists the images of an OCI layout, or of a tar archive of `docker save` or `podman save`. Throws a PluginError. */
export async function openArchive(path: string, scratch: ScratchFile): Promise<readonly ArchivedImage[]> {
  const status = statSync(path, { throwIfNoEntry: false });
  if (status?.isDirectory()) {
    return await listImages((name) => {
      const file = join(path, posix.join('/', name));
      return existsSync(file) ? () => readFile(file) : undefined;
    });
  }
  const readRange = (start: number, size: number): Bytes =>
    size === 0 ? Readable.from([]) : readFile(path, { start, end: start + size - 1 });
  const isSeekable =
    status?.isFile() && compressionOf(await readStart(readRange(0, MAGIC_BYTES), MAGIC_BYTES)) === undefined;
  if (!isSeekable) return await openArchiveStream(readFile(path), scratch);
  return await listImages(await indexTar(readFile(path), readRange));
}

/**
 * Lists the images of an archive that can be read only once, such as a pipe or a compressed file. The index of an
 * archive may come last, so the whole stream is first copied to `scratch`.
 */
export async function openArchiveStream(
  bytes: AsyncGenerator<Buffer>,
  scratch: ScratchFile,
): Promise<readonly ArchivedImage[]> {
  const base = scratch.append(Buffer.alloc(0));
  async function* copy(): Bytes {
    for await (const chunk of decompress(bytes)) {
      scratch.append(chunk);
      yield chunk;
    }
  }
  function* chunks(start: number, size: number): Generator<Buffer> {
    for (let done = 0; done < size; done += CHUNK_BYTES)
      yield scratch.read(base + start + done, Math.min(CHUNK_BYTES, size - done));
  }
  try {
    return await listImages(await indexTar(copy(), (start, size) => Readable.from(chunks(start, size))));
  } finally {
    await bytes.return(undefined);
  }
}

export function findArchived(images: readonly ArchivedImage[], reference: string): ArchivedImage | undefined {
  const [, digest = ''] = reference.split('@');
  // Podman stores an image that has no registry as `localhost/NAME`, so try that name too.
  const isNamed = (name: string) =>
    isSameImage(reference, name) || isSameImage(`localhost/${reference}`, name);
  return images.find(({ names, digests }) => digests.includes(digest) || names.some(isNamed));
}

async function* readFile(path: string, range?: Record<'start' | 'end', number>): AsyncGenerator<Buffer> {
  try {
    yield* createReadStream(path, range);
  } catch (cause) {
    throw unreadable(path, cause);
  }
}

async function indexTar(
  tar: Bytes,
  readRange: (start: number, size: number) => Bytes,
): Promise<ArchiveFiles> {
  const files = new Map<string, () => Bytes>();
  /** The target of each link in the archive. `docker save` stores a repeated layer as a link. */
  const links = new Map<string, string>();
  let count = 0;
  try {
    for await (const { header, offset } of readTar(tar)) {
      if (++count > MAX_FILES)
        throw new PluginError(`the archive has more than ${MAX_FILES} files`, NOT_EXPORT);
      if (header.type === 'directory') continue;
      const path = posix.join('/', header.name);
      if (Math.max(path.length, header.linkname.length) > MAX_PATH_BYTES)
        throw new Error('a file name is too long');
      if (header.type === 'symlink') links.set(path, posix.join(path, '..', header.linkname));
      else if (header.type === 'link') links.set(path, posix.join('/', header.linkname));
      else files.set(path, () => readRange(offset, header.size));
    }
  } catch (cause) {
    if (cause instanceof PluginError || !(cause instanceof Error)) throw cause;
    const message = `the archive is truncated or is not a tar archive (${cause.message})`;
    throw new PluginError(message, 'create the archive with docker save or podman save', { cause });
  }
  return (name) => files.get(links.get(posix.join('/', name)) ?? posix.join('/', name));
}

function open(files: ArchiveFiles, name: string): Bytes {
  const file = files(name);
  if (file !== undefined) return file();
  throw new PluginError(
    `the archive has no file ${quote(name)}`,
    'save the image again, or pass --platform with the platform that was saved',
  );
}

async function listImages(files: ArchiveFiles): Promise<readonly ArchivedImage[]> {
  if (files(OCI_INDEX)) return listOciImages(await readJson(open(files, OCI_INDEX), OCI_INDEX), files);
  if (files(DOCKER_INDEX)) {
    const index = (await readJson(open(files, DOCKER_INDEX), DOCKER_INDEX)) as Unchecked<DockerIndexEntry[]>;
    return listOf(index).map((entry) => toDockerImage(entry, files));
  }
  throw new PluginError(`the archive has neither ${OCI_INDEX} nor ${DOCKER_INDEX}`, NOT_EXPORT);
}

function listOciImages(index: unknown, files: ArchiveFiles): readonly ArchivedImage[] {
  const store: ContentStore = (_kind, digest) => open(files, blobPath(digest));
  const byName = Map.groupBy(
    listOf(unchecked<ImageDocument>(index).manifests).filter(isImage),
    ({ annotations }) =>
      textOf(annotations?.['io.containerd.image.name']) ||
      textOf(annotations?.['org.opencontainers.image.ref.name']),
  );
  // The archive's index lists an image once for each of its tags. Group the items by their digests, so that such an
  // image becomes one image with several names.
  const images = new Map<string, ArchivedImage>();
  for (const [name, manifests] of byName) {
    const digests = manifests.map(({ digest }) => textOf(digest));
    const key = digests.join(' ');
    const names = [...(images.get(key)?.names ?? []), name].filter((each) => each !== '');
    const variants = async () => {
      const listed = await listVariants(
        store,
        { manifests },
        (digest) => files(blobPath(digest)) !== undefined,
      );
      // If `listed` is empty, the archive holds the manifest of no platform. List the platforms again, this time
      // without skipping missing files, so that the user gets an error that names a missing file.
      return await storedOf(listed.length > 0 ? listed : await listVariants(store, { manifests }), files);
    };
    images.set(key, { names, digests, variants });
  }
  return [...images.values()];
}

function blobPath(digest: string): string {
  return `blobs/${digest.replace(':', '/')}`;
}

/**
 * Returns the platform variants whose configuration and layers are all in the archive. `docker save` lists every
 * platform, but stores only those that were pulled. If none is complete, all are returned, so that reading one fails
 * with the name of the missing file.
 */
async function storedOf(
  variants: readonly ImageVariant[],
  files: ArchiveFiles,
): Promise<readonly ImageVariant[]> {
  const isStored = (digest: unknown): boolean =>
    typeof digest === 'string' && files(blobPath(digest)) !== undefined;
  const stored: ImageVariant[] = [];
  for (const variant of variants) {
    const manifest = variant.digest === undefined ? undefined : files(blobPath(variant.digest));
    const { config, layers } = unchecked<ImageDocument>(
      manifest && (await readJson(manifest(), 'the manifest')),
    );
    if (variant.digest === undefined || [config, ...listOf(layers)].every((each) => isStored(each?.digest)))
      stored.push(variant);
  }
  return stored.length > 0 ? stored : variants;
}

function toDockerImage(entry: Unchecked<DockerIndexEntry>, files: ArchiveFiles): ArchivedImage {
  return {
    names: listOf(entry.RepoTags).map(textOf),
    digests: [],
    async variants() {
      const file = textOf(entry.Config);
      const config = await readJson(open(files, file), 'the configuration');
      const hash = createHash('sha256');
      for await (const chunk of open(files, file)) hash.update(chunk);
      const layers = listOf(entry.Layers).map((name) => ({ read: () => open(files, textOf(name)) }));
      return [toVariant({ id: `sha256:${hash.digest('hex')}`, config: unchecked(config), layers })];
    },
  };
}
