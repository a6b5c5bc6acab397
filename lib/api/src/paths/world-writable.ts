/** Directories in or below which a user other than root can usually write. */
export const WORLD_WRITABLE: readonly string[] = ['/tmp/', '/var/tmp/', '/dev/shm/', '/run/user/'];

export function isWorldWritable(path: string): boolean {
  return WORLD_WRITABLE.some((directory) => path.startsWith(directory));
}
