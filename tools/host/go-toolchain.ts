import { delimiter, join } from 'node:path';
import { runHostCommand } from './host-command.ts';
import { debianRoot } from './debian-root.ts';

const DEBIAN_GO = {
  kind: 'go',
  title: 'Go',
  suite: 'trixie',
  packages: ['golang-1.24-go', 'golang-1.24-src'],
};
const DEBIAN_GO_PROGRAM = 'usr/lib/go-1.24/bin/go';
/** Go 1.21 is the oldest version that can download the newer toolchain which a module asks for. */
const OLDEST_MINOR = 21;
/** The directories in which Go is usually installed. They are searched too, because they may not be on PATH. */
const USUAL_PLACES = ['/usr/local/go/bin', '/usr/lib/go/bin'];

/**
 * Returns the path of a `go` program that can build any module. That is the machine's own Go if it is version 1.21 or
 * later, and otherwise Debian's Go, unpacked into the cache. If a module needs a newer version, Go downloads it.
 */
export async function goToolchain(): Promise<string> {
  for (const directory of [...(process.env['PATH'] ?? '').split(delimiter), ...USUAL_PLACES]) {
    const program = join(directory, 'go');
    const minor = goMinorVersion(await runHostCommand([program, 'version']).catch(() => ''));
    if (minor !== undefined && minor >= OLDEST_MINOR) return program;
  }
  return join(await debianRoot(DEBIAN_GO), DEBIAN_GO_PROGRAM);
}

/** Returns the minor version in the output of `go version`, such as 26 for `go version go1.26.8 linux/amd64`. */
export function goMinorVersion(text: string): number | undefined {
  const minor = /^go version go1\.([0-9]{1,3})\b/.exec(text)?.[1];
  return minor === undefined ? undefined : Number(minor);
}
