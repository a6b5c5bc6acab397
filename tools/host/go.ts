// Builds the Go programs that releases and tests need.
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { basename, delimiter, join } from 'node:path';
import { type Asset, cachedAsset, contentKey } from './cache.ts';
import { debianRoot } from './debian-root.ts';
import { runHostCommand } from './host-command.ts';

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

/**
 * The base environment of the Go builds. They use the same flags so that they share Go's build cache. Collecting
 * garbage less often and omitting debug information makes them faster.
 */
const GO_BUILD_ENVIRONMENT = {
  CGO_ENABLED: '0',
  GOFLAGS: '-trimpath -buildvcs=false -gcflags=all=-dwarf=false',
  GOGC: '400',
  GOTOOLCHAIN: 'auto',
  GOWORK: 'off',
};

/** Describes one run of the Go compiler. */
export interface GoBuild {
  /** The directory of the module. */
  readonly directory: string;
  /** The arguments for `go build`: first the flags, and then the package. */
  readonly args: readonly string[];
  /** Use `test` for a package that holds only tests. Its test binary is then built, with `go test -c`. */
  readonly kind?: 'build' | 'test';
  /** Whether Go may add missing requirements to go.mod. */
  readonly completesModule?: true;
}

/**
 * Builds a program without cgo.
 * @throws HostCommandError with the compiler's output
 */
export async function goBuild({ directory, args, kind = 'build', completesModule }: GoBuild): Promise<void> {
  const go = await goToolchain();
  const command = kind === 'build' ? ['build'] : ['test', '-c', '-vet=off'];
  const module = completesModule === true ? 'mod' : 'readonly';
  await runHostCommand([go, ...command, `-mod=${module}`, ...args], {
    cwd: directory,
    env: GO_BUILD_ENVIRONMENT,
  });
}

/** The fields of `go mod download -json` and `go mod edit -json` that builds need. */
export interface GoModule {
  /** The directory with the module's sources, which is read-only. */
  readonly Dir: string;
  /** The Go version in the module's `go` directive. */
  readonly Go: string;
  readonly Replace?: readonly {
    readonly Old: { readonly Path: string };
    /** A replacement by a directory has no version. */
    readonly New: { readonly Path: string; readonly Version?: string };
  }[];
}

/** Downloads a module, such as `k8s.io/kubernetes@v1.36.3`, and reads its go.mod. */
export async function goModule(module: string, directory: string): Promise<GoModule> {
  const go = await goToolchain();
  const fetched = await runHostCommand([go, 'mod', 'download', '-json', module], { cwd: directory });
  const { GoMod: file, Dir } = JSON.parse(fetched) as { readonly GoMod: string; readonly Dir: string };
  return { ...(JSON.parse(await runHostCommand([go, 'mod', 'edit', '-json', file])) as GoModule), Dir };
}

/** The programs that must be built with cgo. runc enters namespaces in C code, before Go's runtime starts. */
const NEED_CGO = new Set(['runc']);

/** Builds a command of a public Go module, once per machine, and returns its path. */
export async function goInstall(command: string, version: string): Promise<string> {
  const program = basename(command);
  const asset: Asset = {
    kind: program,
    key: contentKey([command, version]),
    title: `${program} ${version} (from source)`,
    make: async (directory) => {
      const env = {
        ...GO_BUILD_ENVIRONMENT,
        GOBIN: directory,
        ...(NEED_CGO.has(program) && { CGO_ENABLED: '1' }),
      };
      await runHostCommand([await goToolchain(), 'install', `${command}@${version}`], { env });
    },
  };
  return join(await cachedAsset(asset), program);
}

/** Describes programs to build from one Go module, in which each program is the package `cmd/NAME`. */
export interface GoPrograms {
  /** The module's path, such as `sigs.k8s.io/cri-tools`. */
  readonly module: string;
  /** The module's version, without a leading `v`. */
  readonly version: string;
  readonly programs: readonly string[];
  /** Use `test` if each package holds only tests. Their test binaries are then built, with `go test -c`. */
  readonly kind: 'build' | 'test';
}

/**
 * Builds programs into a directory and deletes their sources.
 * @throws HostCommandError with the compiler's output
 */
export async function buildGoPrograms(
  { module, version, programs, kind }: GoPrograms,
  directory: string,
): Promise<void> {
  const source = join(directory, 'source');
  await mkdir(source);
  const { Go: language } = await goModule(`${module}@v${version}`, source);
  // Include a `go` directive, which lets Go prune the module graph. That means 250 downloads instead of 6,000.
  const text = `module programs\n\ngo ${language}\n\nrequire ${module} v${version}\n`;
  await writeFile(join(source, 'go.mod'), text);
  for (const program of programs) {
    const args = ['-ldflags', '-s -w', '-o', join(directory, program), `${module}/cmd/${program}`];
    await goBuild({ directory: source, args, kind, completesModule: true });
  }
  await rm(source, { recursive: true });
}
