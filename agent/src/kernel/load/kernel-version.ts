export interface KernelVersion {
  readonly major: number;
  readonly minor: number;
}

/**
 * Parses the output of `uname -r`, such as `6.1.0-57-cloud-amd64` or `7.0-rc3`. Returns undefined if the text does not
 * begin with two numbers.
 */
export function parseKernelVersion(release: string): KernelVersion | undefined {
  const [, major, minor] = /^(\d{1,4})\.(\d{1,4})(?![\d])/.exec(release) ?? [];
  return major === undefined || minor === undefined
    ? undefined
    : { major: Number(major), minor: Number(minor) };
}

/** Returns false if the version is not known. */
export function isAtLeast(version: KernelVersion | undefined, major: number, minor: number): boolean {
  if (version === undefined) return false;
  return version.major > major || (version.major === major && version.minor >= minor);
}
