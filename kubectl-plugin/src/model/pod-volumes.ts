import type {
  V1ConfigMapVolumeSource,
  V1Container,
  V1PodSpec,
  V1ProjectedVolumeSource,
  V1Volume,
} from '@kubernetes/client-node';
import { posix } from 'node:path';
import { containersOf } from '@runtime-enforcer/api/learning/hook-command';
import { type InitSpec, readInitLayout } from '@runtime-enforcer/api/policy/init-runs';
import { listOf, numberOf, textOf, type Unchecked, unchecked } from '../base/kube-types.ts';

const EXECUTE_BITS = 0o111;
/** The most mounts of one container that `initFiles` can cover. It must equal `INIT_MOUNTS_MAX` in bpf/abi.h. */
export const MAX_INIT_MOUNTS = 32;

export interface VolumeMount {
  readonly container: string;
  readonly volume: string;
  /** The absolute path of the mount in the container, without a final slash. */
  readonly path: string;
  /** Whether the mount has a `subPath` or `subPathExpr`, in which case it may be a single file. */
  readonly hasSubPath: boolean;
  /**
   * What the volume holds. A ConfigMap, Secret or projected volume counts as `scripts` if a file mode has an execute
   * bit, and otherwise as `data`. All other volumes are `other`.
   */
  readonly content: 'scripts' | 'data' | 'other';
  readonly isWritable: boolean;
  /** Whether the mount exposes the host's /proc, through which a container can enter the host's namespaces. */
  readonly hasHostProcesses: boolean;
  /** Whether none of the container's mounts can write these files, so that `readOnlyVolumes: Allow` applies. */
  readonly isReadOnly: boolean;
  /** Whether another container of the pod can write the files of this mount. */
  readonly hasOtherWriter: boolean;
}

export function volumeMounts(podSpec: unknown): readonly VolumeMount[] {
  const volumes = new Map(listOf(unchecked<V1PodSpec>(podSpec).volumes).map((each) => [each.name, each]));
  const mounts = [...containersOf(podSpec)].flatMap(([container, spec]) =>
    listOf(unchecked<V1Container>(spec).volumeMounts).map((mount) => {
      // A StatefulSet's template mounts its `volumeClaimTemplates` without listing them under `volumes`, so a mount may
      // have no matching volume.
      const volume = volumes.get(mount.name) ?? { name: textOf(mount.name) };
      const source = volume.configMap ?? volume.secret ?? volume.projected ?? undefined;
      let content: VolumeMount['content'] = 'other';
      if (source !== undefined) content = hasExecuteBit(source) ? 'scripts' : 'data';
      const files = posix.join(storageOf(volume), textOf(mount.subPath), '/');
      return {
        container,
        volume: textOf(mount.name),
        path: posix.resolve('/', textOf(mount.mountPath)),
        hasSubPath: textOf(mount.subPath) !== '' || textOf(mount.subPathExpr) !== '',
        content,
        isWritable: !isAlwaysReadOnly(volume) && mount.readOnly !== true,
        hasHostProcesses: /^host\/(?:proc\/(?:1\/.*)?)?$/.test(files),
        files,
      } as const;
    }),
  );
  return mounts.map(({ files, ...mount }) => {
    const writers = mounts
      .filter((other) => other.isWritable && (other.files.startsWith(files) || files.startsWith(other.files)))
      .map(({ container }) => container);
    const hasOtherWriter = writers.some((name) => name !== mount.container);
    return { ...mount, isReadOnly: !writers.includes(mount.container), hasOtherWriter };
  });
}

export function isAlwaysReadOnly(volume: Unchecked<V1Volume>): boolean {
  const { configMap, secret, projected, downwardAPI, image, persistentVolumeClaim, csi, nfs } = volume;
  return (
    [configMap, secret, projected, downwardAPI, image].some(Boolean) ||
    [persistentVolumeClaim, csi, nfs].some((each) => each?.readOnly === true)
  );
}

/**
 * Returns a path-like key for the storage behind a volume, such as `claim/data`. Two volumes can share a claim or a
 * directory of the host, so their names do not show whether they hold the same files.
 */
function storageOf({ name, hostPath, persistentVolumeClaim: claim }: Unchecked<V1Volume>): string {
  if (hostPath) return `host/${textOf(hostPath.path)}`;
  return claim ? `claim/${textOf(claim.claimName)}` : `volume/${textOf(name)}`;
}

/**
 * Returns the innermost volume mount of a container that contains `path`. Usual symbolic links such as /bin count too.
 */
export function mountOf(podSpec: unknown, container: string, path: string): VolumeMount | undefined {
  const resolved = resolveUsualLinks(path);
  return volumeMounts(podSpec)
    .filter((mount) => mount.container === container && isWithin(resolved, resolveUsualLinks(mount.path)))
    .sort((one, other) => resolveUsualLinks(other.path).length - resolveUsualLinks(one.path).length)[0];
}

/**
 * Returns the paths that the kernel may report for a path in a pod spec, such as `/bin/sh` and `/usr/bin/sh`. Which one
 * it reports depends on the symbolic links in the image.
 */
export function kernelPaths(path: string): readonly string[] {
  return [...new Set([path, resolveUsualLinks(path)])];
}

/** Resolves the directories that are symbolic links in most images, such as /bin to /usr/bin, as the kernel would. */
function resolveUsualLinks(path: string): string {
  return path.replace(/^\/var\/run(?=\/|$)/, '/run').replace(/^\/(s?bin|lib|lib64)(?=\/|$)/, '/usr/$1');
}

function hasExecuteBit(source: Unchecked<V1ConfigMapVolumeSource & V1ProjectedVolumeSource>): boolean {
  const projected = listOf(source.sources).flatMap(({ configMap, secret }) => [configMap, secret]);
  const items = [source, ...projected].flatMap((each) => listOf(each?.items));
  const modes = [source.defaultMode, ...items.map(({ mode }) => mode)];
  return modes.some((mode) => ((numberOf(mode) ?? 0) & EXECUTE_BITS) !== 0);
}

function isWithin(path: string, directory: string): boolean {
  return path === directory || path.startsWith(`${directory}/`);
}

/**
 * Says whether `initFiles: Allow` allows the files that an init container writes to a volume, judging by the pod spec.
 * - `left`: The files are allowed.
 * - `inMemory`: They are not allowed, because the emptyDir is not on disk.
 * - `tooMany`: They may not be allowed, because the container has more such mounts than the kernel can track, or the
 *   pod has too many init containers or volumes.
 * - `afterSidecar`: They are not allowed, because a sidecar can write the volume before the init containers finish.
 */
export type InitFilling =
  | { readonly kind: 'left' | 'inMemory' | 'tooMany' }
  | { readonly kind: 'afterSidecar'; readonly sidecar: string };

export interface FillingSpec extends InitSpec {
  readonly containers?: InitSpec['initContainers'];
}

/**
 * Says whether `initFiles: Allow` would allow the files of a volume mount, and if not, why. The question only arises
 * for an `emptyDir` that an init container can write before `container` starts. For any other volume, returns
 * undefined.
 */
export function findInitFilling(
  podSpec: FillingSpec | undefined,
  { container, volume }: Pick<VolumeMount, 'container' | 'volume'>,
): InitFilling | undefined {
  const { initContainers = [], containers = [], volumes = [] } = podSpec ?? {};
  const own = initContainers.findIndex(({ name }) => name === container);
  const lastWriter = (own < 0 ? initContainers : initContainers.slice(0, own)).findLastIndex(
    ({ restartPolicy, volumeMounts: mounts = [] }) =>
      restartPolicy !== 'Always' && mounts.some(({ name, readOnly }) => name === volume && readOnly !== true),
  );
  const emptyDir = volumes.find(({ name }) => name === volume)?.emptyDir;
  if (lastWriter < 0 || emptyDir === undefined) return undefined;
  if (emptyDir.medium) return { kind: 'inMemory' };
  const allFilled = new Map(readInitLayout(podSpec ?? {}).volumes.map((each) => [each.name, each]));
  const filled = allFilled.get(volume);
  const ownMounts =
    [...initContainers, ...containers].find(({ name }) => name === container)?.volumeMounts ?? [];
  const filledMounts = ownMounts.filter(({ name }) => allFilled.has(name));
  if (filled === undefined || filledMounts.length > MAX_INIT_MOUNTS) return { kind: 'tooMany' };
  if (lastWriter < filled.beforeSidecar) return { kind: 'left' };
  return { kind: 'afterSidecar', sidecar: initContainers[filled.beforeSidecar]?.name ?? '' };
}
