import { basename, dirname, join } from 'node:path/posix';
import type { V1ConfigMap, V1ConfigMapProjection, V1Volume, V1VolumeMount } from '@kubernetes/client-node';
import {
  type Container,
  listOf,
  numberOf,
  type PodSpec,
  textOf,
  textsOf,
  type Unchecked,
} from '../../base/kube-types.ts';
import { PluginError } from '../../base/plugin-error.ts';
import {
  createDirectory,
  type Directory,
  ensureDirectory,
  type FileNode,
  isAtOrBelow,
  overlay,
  resolvePath,
} from '../../image/file-tree.ts';
import type { Image, ImageReader } from '../../image/image-reader.ts';
import { UNKNOWN } from './values.ts';
import {
  type FillingSpec,
  findInitFilling,
  isAlwaysReadOnly,
  MAX_INIT_MOUNTS,
} from '../../model/pod-volumes.ts';

const UNKNOWN_VOLUME: Directory = { kind: 'directory', entries: new Map(), isOpaque: true, isUnknown: true };
const TOO_MANY_MOUNTS = `initFiles covers at most ${MAX_INIT_MOUNTS} mounts of a container, so it may not cover the volume that holds this file`;
const DEFAULT_MODE = 0o644;
const EXECUTE_BITS = 0o111;

export interface Mount {
  /** The mount path in the container, with symbolic links resolved. */
  readonly path: string;
  /** Whether the container cannot write to the volume, neither through this mount nor through another mount. */
  readonly isReadOnly: boolean;
  /** Whether the pod's spec shows that init containers fill this volume, so that `initFiles` can allow its files. */
  readonly hasInitFiles?: boolean;
  /**
   * A warning that explains why the plugin does not know the files of this volume. It is shown if the container starts
   * a program there. It is set for an image volume that could not be read, and if the container has more volumes from
   * init containers than the policy field `initFiles` can cover.
   */
  readonly whyUnknown?: string | undefined;
}

/** Maps the reference of each image volume of a container to its image, or to the error from reading that image. */
export type VolumeImages = ReadonlyMap<string, Image | PluginError>;

/**
 * Returns the innermost mount that contains a path. In `mounts`, outer mounts must come before the mounts nested in
 * them.
 */
export function findMount(mounts: readonly Mount[], path: string): Mount | undefined {
  return mounts.findLast((mount) => isAtOrBelow(path, mount.path));
}

export async function readVolumeImages(
  reader: ImageReader,
  source: ContainerSource,
  podPlatform: string | undefined,
): Promise<VolumeImages> {
  const images = new Map<string, Image | PluginError>();
  for (const mount of listOf(source.container.volumeMounts)) {
    const reference = textOf(volumeOf(mount, source).image?.reference);
    if (reference === '') continue;
    try {
      images.set(reference, await reader.read(reference, podPlatform));
    } catch (error) {
      if (!(error instanceof PluginError)) throw error;
      images.set(reference, error);
    }
  }
  return images;
}

/**
 * Returns the file tree of an image with a container's volumes mounted, and the list of mounts. Volumes that the image
 * itself declares keep the image's files, because containerd copies those files into them.
 * @param expand replaces `$(NAME)` in a `subPathExpr`
 */
export function mountVolumes(
  image: Image,
  source: ContainerSource,
  images: VolumeImages,
  expand: (text: string) => string,
): { readonly root: Directory; readonly mounts: readonly Mount[] } {
  const all = listOf(source.container.volumeMounts);
  const initSpec = toInitSpec(source.podSpec);
  const container = textOf(source.container.name);
  const ofPod = all.map((mount) => {
    const volume = volumeOf(mount, source);
    const found = images.get(textOf(volume.image?.reference));
    const content =
      found instanceof PluginError ? UNKNOWN_VOLUME : (found?.root ?? contentOf(volume, source));
    const subPath = textOf(mount.subPath) || expand(textOf(mount.subPathExpr));
    const filling = findInitFilling(initSpec, { container, volume: textOf(mount.name) })?.kind;
    let whyUnknown = filling === 'tooMany' ? TOO_MANY_MOUNTS : undefined;
    if (found instanceof PluginError)
      whyUnknown = `this file is on a volume that could not be read: ${found.message}`;
    return {
      path: textOf(mount.mountPath),
      node: subPath.includes(UNKNOWN)
        ? UNKNOWN_VOLUME
        : (resolvePath(content, subPath).node ?? UNKNOWN_VOLUME),
      isReadOnly:
        isAlwaysReadOnly(volume) || all.every((each) => each.name !== mount.name || each.readOnly === true),
      hasInitFiles: filling === 'left',
      whyUnknown,
    };
  });
  const ofImage = image.volumes.map((path) => ({
    path,
    node: resolvePath(image.root, path).node ?? createDirectory(),
    isReadOnly: false,
  }));
  const byPath = new Map([...ofImage, ...ofPod].map((mount) => [join('/', mount.path, '/'), mount]));
  let { root } = image;
  const mounts: Mount[] = [];
  for (const [wanted, { node, ...mount }] of [...byPath].sort(
    ([one], [other]) => one.length - other.length,
  )) {
    const { path } = resolvePath(root, wanted);
    const layer = createDirectory();
    const mounted: FileNode = node.kind === 'directory' ? { ...node, isOpaque: true } : node;
    ensureDirectory(layer, dirname(path)).entries.set(basename(path), mounted);
    root = overlay(root, layer);
    mounts.push({ ...mount, path });
  }
  return { root, mounts };
}

/**
 * Extracts the parts of a pod spec that show which volumes the init containers fill. The type of each field is checked,
 * because the spec comes from a manifest that nothing has validated.
 */
function toInitSpec({
  initContainers,
  containers,
  volumes,
  shareProcessNamespace,
  hostPID,
}: PodSpec): FillingSpec {
  const toContainer = ({ name, restartPolicy, volumeMounts }: Container) => ({
    name: textOf(name),
    restartPolicy: textOf(restartPolicy),
    volumeMounts: listOf(volumeMounts).map((each) => ({
      name: textOf(each.name),
      readOnly: each.readOnly === true,
    })),
  });
  const emptyDirs = listOf(volumes).filter(isEmptyDir);
  return {
    initContainers: listOf(initContainers).map(toContainer),
    containers: listOf(containers).map(toContainer),
    volumes: emptyDirs.map(({ name, emptyDir }) => ({
      name: textOf(name),
      emptyDir: { medium: textOf(emptyDir?.medium) },
    })),
    shareProcessNamespace: shareProcessNamespace === true,
    hostPID: hostPID === true,
  };
}

/**
 * Returns whether a volume is an `emptyDir`. A volume that names no source at all counts too, because Kubernetes makes
 * it an `emptyDir` by default.
 */
function isEmptyDir({ name: _name, emptyDir: _own, ...sources }: Unchecked<V1Volume>): boolean {
  return !Object.values(sources).some(Boolean);
}

function volumeOf({ name }: Unchecked<V1VolumeMount>, { podSpec }: ContainerSource): Unchecked<V1Volume> {
  return listOf(podSpec.volumes).find((each) => each.name === name) ?? {};
}

/**
 * Returns the files of a volume, as far as they come from ConfigMaps among the manifests. If the volume has any other
 * source, it is marked as having further, unknown files.
 */
function contentOf(
  { configMap, projected }: Unchecked<V1Volume>,
  { configMaps }: ContainerSource,
): Directory {
  const sources = projected ? listOf(projected.sources).map((each) => each.configMap) : [configMap];
  const defaultMode = numberOf((projected ?? configMap)?.defaultMode) ?? DEFAULT_MODE;
  const content = createDirectory();
  let isComplete = true;
  for (const projection of sources) {
    const object = configMaps.get(textOf(projection?.name));
    if (projection && object) addFiles(content, object, projection, defaultMode);
    else isComplete = false;
  }
  return isComplete ? content : { ...content, isUnknown: true };
}

function addFiles(
  content: Directory,
  { data, binaryData }: Unchecked<V1ConfigMap>,
  { items }: Unchecked<V1ConfigMapProjection>,
  defaultMode: number,
): void {
  const decoded = textsOf(binaryData)
    .entries()
    .map(([key, base64]) => [key, Buffer.from(base64, 'base64').toString()] as const);
  const texts = new Map([...decoded, ...textsOf(data)]);
  const selected =
    listOf(items).length > 0
      ? listOf(items)
      : Array.from(texts.keys(), (key) => ({ key, path: key, mode: undefined }));
  for (const { key, path, mode } of selected) {
    const text = texts.get(textOf(key));
    if (text === undefined) continue;
    ensureDirectory(content, dirname(textOf(path))).entries.set(basename(textOf(path)), {
      kind: 'file',
      format: formatOfText(text),
      hasExecuteBit: ((numberOf(mode) ?? defaultMode) & EXECUTE_BITS) !== 0,
      readText: () => text,
    });
  }
}

/** A container of a manifest, with the objects that it refers to. All of them are untrusted JSON. */
export interface ContainerSource {
  readonly container: Container;
  readonly podSpec: PodSpec;
  readonly configMaps: ReadonlyMap<string, Unchecked<V1ConfigMap>>;
}

function formatOfText(text: string): 'script' | 'program' | 'unknown' {
  if (text.startsWith('#!')) return 'script';
  return text.startsWith('\x7fELF') ? 'program' : 'unknown';
}
