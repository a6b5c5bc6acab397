import { type ExecutablePath, parseExecutablePath } from './executable-path.ts';

/**
 * Matches a path that contains a directory such as `..2026_01_02_03_04_05.123456`. The kubelet keeps the files of a
 * ConfigMap, Secret, projected or downward API volume in such a directory, which is named after the time of writing and
 * a random 32-bit number. Programs reach the files through links next to that directory.
 */
const DATED_DIRECTORY = /^(.*)\/\.\.\d{4}(?:_\d{2}){5}\.\d{1,10}(\/.*)$/;

/** A path as the kernel program looks it up. */
export interface LookedUpPath {
  readonly path: ExecutablePath;
  /**
   * True if the kernel removed the kubelet's timestamped directory from the path. It does so only on read-only mounts.
   */
  readonly shortened: boolean;
}

/** Removes the kubelet's timestamped directory from a path. Returns undefined if the path has none. */
export function withoutDatedDirectory(path: ExecutablePath): ExecutablePath | undefined {
  if (!path.includes('/..')) return undefined;
  const [, volume, file] = DATED_DIRECTORY.exec(path) ?? [];
  if (volume === undefined || file === undefined) return undefined;
  const short = parseExecutablePath(`${volume}${file}`);
  return short.ok ? short.value : undefined;
}

/**
 * Returns the path as the kernel looks it up in a read-only volume, which is without the kubelet's timestamped
 * directory. `shortened` is always true in the result, even if the given path has no such directory.
 */
export function lookedUpInVolume(path: ExecutablePath): LookedUpPath {
  return { path: withoutDatedDirectory(path) ?? path, shortened: true };
}

/**
 * Whether an allow-list contains the path. A listed path may contain the kubelet's timestamped directory, as in
 * `/config/..2026_01_02_03_04_05.1/run`. If `shortened` is true, it also allows the same file under any other
 * timestamp.
 */
export function isListed(allowed: readonly ExecutablePath[], { path, shortened }: LookedUpPath): boolean {
  if (allowed.includes(path)) return true;
  return shortened && allowed.some((listed) => withoutDatedDirectory(listed) === path);
}
