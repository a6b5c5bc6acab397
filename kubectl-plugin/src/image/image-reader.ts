// Finds an image in archives, local engines or registries, and turns its layers into a file tree. Base layers that
// images share are read once.
import { join } from 'node:path/posix';
import { toPlainText } from '../base/line.ts';
import { memoize } from '../base/memoize.ts';
import { toError } from '@runtime-enforcer/api/base/errors';
import { isSameImage } from '@runtime-enforcer/api/schema/image-reference';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { listOf, textOf, unchecked } from '../base/kube-types.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import {
  type ArchivedImage,
  findArchived,
  isArchivePath,
  openArchive,
  openArchiveStream,
} from './archive.ts';
import { type Engine, lookUpEngineImage, saveEngineImage, type EngineProblem } from './engine.ts';
import { type Directory, walk } from './file-tree.ts';
import { type ImageOptions, NODE_PLATFORMS } from './image-options.ts';
import { applyLayer, createEmptyTree, type Tree } from './layer.ts';
import { type ImageVariant, selectVariants } from './manifest.ts';
import { parseImageReference } from './reference.ts';
import { createScratchFile, type ScratchFile } from './scratch.ts';

/** Matches an image argument that looks like a file name, so that a mistyped file name is not sent to a registry. */
const FILE_NAME = /^[./]|\.(?:tar|tgz|tar\.gz|tar\.zst)$/;
/** The most layers that an image may have, because overlayfs cannot stack more. */
const MAX_LAYERS = 500;

export interface Image {
  /**
   * The name by which the image was requested. If that name is the path of an archive, this is the reference stored in
   * the archive, if there is one.
   */
  readonly reference: string | undefined;
  /** The image ID, which is the digest of the image's configuration. */
  readonly id: string;
  readonly root: Directory;
  readonly entrypoint: readonly string[];
  readonly command: readonly string[];
  /** The environment variables that the image sets, each as `NAME=VALUE`. */
  readonly environment: readonly string[];
  readonly workingDirectory: string;
  /** The directories that the image declares as volumes, with `VOLUME` in a Dockerfile. */
  readonly volumes: readonly string[];
}

/** Reads images by name, one at a time. Every error is a PluginError that names the image. */
export interface ImageReader {
  /**
   * Reads an image for one platform. That is the platform of `--platform`, or else `podPlatform`, or else the first of
   * the {@link NODE_PLATFORMS} that the image supports.
   * @param podPlatform the platform that the image's pod asks for, such as `linux/arm64`
   */
  read(name: string, podPlatform?: string): Promise<Image>;
  /** Reads an image for the platform of `--platform`, or else does the same as `readForAllNodes`. */
  readAll(name: string): Promise<readonly Image[]>;
  /** Reads an image for each of the {@link NODE_PLATFORMS} that it supports, even with `--platform`. */
  readForAllNodes(name: string): Promise<readonly Image[]>;
}

type UseImage = (variants: readonly ImageVariant[], reference: string | undefined) => Promise<Images>;
type Images = readonly [Image, ...Image[]];

/**
 * Calls `use` with an image reader, which unpacks each image and each shared base layer only once. The texts of scripts
 * are kept in a temporary file, so they can be read only until `use` has finished.
 */
export async function withImageReader<Result>(
  options: ImageOptions,
  { note, screen }: Pick<Terminal, 'note' | 'screen'>,
  use: (reader: ImageReader) => Promise<Result>,
): Promise<Result> {
  using scratch = createScratchFile();
  const warn = (message: string) => note(escapeUnprintable(`warning: ${message}`));
  const archives = await openArchives(options, scratch);
  const unused = new Set(archives.keys());
  const searched = new Set<string>();
  const unpack = createUnpacker(scratch);
  const search: Search = {
    options,
    warn,
    // An image can be read again for another platform, but an archive that is a pipe can be opened only once.
    openFile: memoize(async (path: string) => await openArchive(path, scratch)),
    openEngineImage: memoize((engine: Engine) =>
      memoize(async (name: string) => await openArchiveStream(saveEngineImage(engine, name), scratch)),
    ),
  };
  const find = async (name: string, platform: string | undefined, extent: 'first' | 'all') => {
    const useImage: UseImage = async (variants, reference) => {
      const [first, ...others] = selectVariants(
        variants,
        platform === undefined ? NODE_PLATFORMS : [platform],
      );
      const images: [Image, ...Image[]] = [await unpack(first, reference)];
      for (const variant of extent === 'all' ? others : []) images.push(await unpack(variant, reference));
      for (const { root } of images) screen?.keepWhole(Array.from(walk(root), ([path]) => path));
      return images;
    };
    for (const [path, archived] of archives) {
      const image = findArchived(archived, name);
      if (image === undefined) continue;
      unused.delete(path);
      return await useImage(await image.variants(), name);
    }
    searched.add(name);
    return await findInSources(name, search, useImage);
  };
  const readerFor = memoize((platform: string | undefined) =>
    memoize(async (name: string) => (await withName(name, find(name, platform, 'first')))[0]),
  );
  const result = await use({
    read: async (name, podPlatform) => await readerFor(options.platform ?? podPlatform)(name),
    readAll: async (name) => await withName(name, find(name, options.platform, 'all')),
    readForAllNodes: memoize(async (name: string) => await withName(name, find(name, undefined, 'all'))),
  });
  for (const path of searched.size > 0 ? unused : [])
    warn(`no image was read from ${path}; to use it for an image of another name, pass IMAGE=${path}`);
  return result;
}

async function withName<Result>(name: string, reading: Promise<Result>): Promise<Result> {
  try {
    return await reading;
  } catch (cause) {
    const remedy = cause instanceof PluginError ? cause.remedy : undefined;
    throw new PluginError(
      escapeUnprintable(`image ${name}: ${toError(cause).message}`),
      remedy && escapeUnprintable(toPlainText(remedy)),
      { cause },
    );
  }
}

async function openArchives({ archives }: ImageOptions, scratch: ScratchFile) {
  const byPath = new Map<string, readonly ArchivedImage[]>();
  for (const { image, path } of archives) {
    const opening = openArchive(path, scratch).then((images) =>
      image === undefined ? images : [{ ...selectImage(images, image), names: [image] }],
    );
    byPath.set(path, [...(byPath.get(path) ?? []), ...(await withName(path, opening))]);
  }
  return byPath;
}

/**
 * Chooses the image to read from an archive. If the archive has several images, it chooses the image whose name or tag
 * matches `reference`. Throws a PluginError if no image matches.
 */
function selectImage(images: readonly ArchivedImage[], reference = ''): ArchivedImage {
  const isWanted = (name: string) => isSameImage(reference, name) || reference.endsWith(`:${name}`);
  const image = images.length === 1 ? images[0] : images.find(({ names }) => names.some(isWanted));
  if (image !== undefined) return image;
  throw new PluginError(
    `the archive has ${images.length} images: ${images.flatMap(({ names }) => names).join(', ')}`,
    'give the name of one of these images, and pass the archive with --image-archive',
  );
}

type OpenArchive = (name: string) => Promise<readonly ArchivedImage[]>;

interface Search {
  readonly options: ImageOptions;
  readonly warn: (message: string) => void;
  readonly openFile: OpenArchive;
  readonly openEngineImage: (engine: Engine) => OpenArchive;
}

async function findInSources(name: string, search: Search, use: UseImage): Promise<Images> {
  const { sources } = search.options;
  const unanswered: EngineProblem[] = [];
  for (const source of sources) {
    if (source === 'registry') {
      return await findInRegistry(name, search, use).catch((error: unknown) => {
        // The image may exist only in an engine that is stopped. The registry's error alone would not reveal that.
        for (const { isInstalled, problem } of unanswered)
          if (isInstalled) search.warn(`image ${name}: ${problem}`);
        throw error;
      });
    }
    if (source === 'file') {
      if (!isArchivePath(name) && !FILE_NAME.test(name)) continue;
      const { variants, names } = selectImage(await search.openFile(name));
      const reference = names.find((each) => /[:/]/.test(each));
      return await use(await variants(), reference);
    }
    const lookup = lookUpEngineImage(source, name);
    if (lookup === 'found') {
      const { variants } = selectImage(await search.openEngineImage(source)(name), name);
      return await use(await variants(), name);
    }
    if (lookup !== 'absent') unanswered.push(lookup);
  }
  const searched = sources.filter((source) => !unanswered.some(({ engine }) => engine === source));
  const causes = unanswered.map(({ problem }) => problem);
  if (searched.length > 0) causes.unshift(`not found in the sources ${searched.join(', ')}`);
  const blamed = searched.length === 0 ? unanswered : unanswered.filter(({ isInstalled }) => isInstalled);
  const remedy =
    blamed.length === 0
      ? 'check the name of the image'
      : `make sure that ${blamed.map(({ engine }) => `"${engine} image ls"`).join(' or ')} works`;
  throw new PluginError(causes.join('; '), `${remedy}, or choose other sources with --image-src`);
}

async function findInRegistry(name: string, { options, warn }: Search, use: UseImage): Promise<Images> {
  const reference = parseImageReference(name);
  const { withRegistryImage } = await import('./registry.ts');
  const useVariants = async (variants: readonly ImageVariant[]) => await use(variants, name);
  for (const { url } of options.mirrors.filter(({ registry }) => registry === reference.registry)) {
    const repository = join(url.pathname, reference.repository).slice(1);
    try {
      return await withRegistryImage({ ...reference, registry: url.host, repository }, options, useVariants);
    } catch (error) {
      if (!(error instanceof PluginError)) throw error;
      warn(`image ${name}: the mirror failed: ${error.message}`);
    }
  }
  return await withRegistryImage(reference, options, useVariants);
}

function createUnpacker(scratch: ScratchFile) {
  /**
   * The file trees that were already built, keyed by the concatenated digests of their layers. Images with the same
   * base layers therefore reuse the tree of those layers.
   */
  const trees = new Map<string, Tree>();
  return async (variant: ImageVariant, reference: string | undefined): Promise<Image> => {
    const { id, config, layers } = await variant.load();
    if (layers.length > MAX_LAYERS) throw new PluginError(`the image has more than ${MAX_LAYERS} layers`);
    const diffIds = listOf(config.rootfs?.diff_ids).map(textOf);
    if (diffIds.length !== layers.length)
      throw new PluginError(
        `its manifest lists ${layers.length} layers, but its configuration lists ${diffIds.length}`,
      );
    let tree = createEmptyTree();
    let chain = '';
    for (const [index, blob] of layers.entries()) {
      const diffId = diffIds[index] ?? '';
      chain += diffId;
      tree =
        trees.get(chain) ?? (await applyLayer(tree, { title: `layer ${index + 1}`, blob, diffId }, scratch));
      trees.set(chain, tree);
    }
    const { Entrypoint, Cmd, Env, WorkingDir, Volumes } = config.config ?? {};
    return {
      reference,
      id,
      root: tree.root,
      entrypoint: listOf(Entrypoint).map(textOf),
      command: listOf(Cmd).map(textOf),
      environment: listOf(Env).map(textOf),
      workingDirectory: textOf(WorkingDir) || '/',
      volumes: Object.keys(unchecked(Volumes)),
    };
  };
}
