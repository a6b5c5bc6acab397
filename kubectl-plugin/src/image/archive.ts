import { createHash } from 'node:crypto';
import { createReadStream, existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import * as posix from 'node:path/posix';
import { Readable } from 'node:stream';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isSameImage } from '@runtime-enforcer/api/schema/image-reference';
import { unreadable } from '../base/input-file.ts';
import { listAt, textAt } from '../base/json-field.ts';
import { PluginError } from '../base/plugin-error.ts';
import {
  type Bytes,
  CHUNK_BYTES,
  compressionOf,
  decompress,
  MAGIC_BYTES,
  readJson,
  readStart,
  readTar,
} from './byte-stream.ts';
import { type ContentStore, type ImageVariant, listVariants, toVariant } from './manifest.ts';
import type { ScratchFile } from './scratch.ts';

const OCI_INDEX = 'index.json';
const DOCKER_INDEX = 'manifest.json';

/** An image of an archive or OCI layout. */
export interface ArchivedImage {
  /** References, or in an OCI layout often only a tag. */
  readonly names: readonly string[];
  readonly digests: readonly string[];
  readonly variants: () => Promise<readonly ImageVariant[]>;
}

/** Looks up a file of an archive, and returns a function that opens it. */
type ArchiveFiles = (name: string) => (() => Bytes) | undefined;

/** Whether a path is a file, a pipe or a directory with images. Other directories often have the name of an image. */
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

/** Like {@link openArchive}. The index of an archive comes last, so the stream is copied to `scratch`. */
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
  // Podman puts images without a registry below `localhost`.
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
  /** `docker save` stores a repeated layer as a link. */
  const links = new Map<string, string>();
  try {
    for await (const { header, offset, content } of readTar(tar)) {
      if (header.type === 'directory') continue;
      const path = posix.join('/', header.name);
      if (header.type === 'symlink') links.set(path, posix.join(path, '..', header.linkname));
      else if (header.type === 'link') links.set(path, posix.join('/', header.linkname));
      else files.set(path, () => readRange(offset, header.size));
      await readStart(content, 0);
    }
  } catch (cause) {
    if (cause instanceof PluginError || !(cause instanceof Error)) throw cause;
    const message = `the archive is truncated or is not a tar archive (${cause.message})`;
    throw new PluginError(message, 'create it with docker save or podman save', { cause });
  }
  return (name) => files.get(links.get(posix.join('/', name)) ?? posix.join('/', name));
}

async function listImages(files: ArchiveFiles): Promise<readonly ArchivedImage[]> {
  const open = (name: string): Bytes => {
    const file = files(name);
    if (file !== undefined) return file();
    throw new PluginError(
      `the archive has no file ${quote(name)}`,
      'save the image again, or select the saved --platform',
    );
  };
  if (files(OCI_INDEX)) return listOciImages(await readJson(open(OCI_INDEX), OCI_INDEX), open);
  if (files(DOCKER_INDEX))
    return listAt(await readJson(open(DOCKER_INDEX), DOCKER_INDEX)).map((entry) =>
      toDockerImage(entry, open),
    );
  throw new PluginError(
    `the archive has neither ${OCI_INDEX} nor ${DOCKER_INDEX}`,
    'create it with docker save or podman save, not with export',
  );
}

function listOciImages(index: unknown, open: (name: string) => Bytes): readonly ArchivedImage[] {
  const store: ContentStore = (_kind, digest) => open(`blobs/${digest.replace(':', '/')}`);
  const byName = Map.groupBy(
    listAt(index, 'manifests'),
    (descriptor) =>
      textAt(descriptor, 'annotations', 'io.containerd.image.name') ||
      textAt(descriptor, 'annotations', 'org.opencontainers.image.ref.name'),
  );
  // An image with several tags is listed once for each.
  const images = new Map<string, ArchivedImage>();
  for (const [name, manifests] of byName) {
    const digests = manifests.map((descriptor) => textAt(descriptor, 'digest'));
    const key = digests.join(' ');
    const names = [...(images.get(key)?.names ?? []), name].filter((each) => each !== '');
    images.set(key, { names, digests, variants: async () => await listVariants(store, { manifests }) });
  }
  return [...images.values()];
}

function toDockerImage(entry: unknown, open: (name: string) => Bytes): ArchivedImage {
  return {
    names: listAt(entry, 'RepoTags').map((name) => textAt(name)),
    digests: [],
    async variants() {
      const file = textAt(entry, 'Config');
      const config = await readJson(open(file), 'the configuration');
      const hash = createHash('sha256');
      for await (const chunk of open(file)) hash.update(chunk);
      const layers = listAt(entry, 'Layers').map((name) => ({ read: () => open(textAt(name)) }));
      return [toVariant({ id: `sha256:${hash.digest('hex')}`, config, layers })];
    },
  };
}
