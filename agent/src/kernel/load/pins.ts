import { mkdir, readdir, rename, rmdir, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { isDecidingProgram } from './return-probes.ts';

/** The directory in which the BPF programs and maps are pinned, so that they keep enforcing while no agent runs. */
export const DEFAULT_PIN_ROOT = '/sys/fs/bpf/runtime-enforcer';

/*
 * pinRoot/abi-<ABI>/           the active pins
 *           map_<name>
 *           link_<program>
 *           program_<program>  for the program's statistics
 *           stamp_<hook>       which build has attached a file check, see stamps.ts
 *           build_<digest>/    an empty directory that marks the links as complete
 * pinRoot/abi-<ABI>_next/      the replacement, while it is prepared
 */
const ABI_PREFIX = 'abi-';
const NEXT_SUFFIX = '_next';
const MAP_PREFIX = 'map_';
const LINK_PREFIX = 'link_';
const PROGRAM_PREFIX = 'program_';
const REPLACING_SUFFIX = '_new';
const BUILD_PREFIX = 'build_';
const STAMP_PREFIX = 'stamp_';

/** Builds the paths of the pins in one directory, such as `/sys/fs/bpf/runtime-enforcer/abi-1`. */
export interface PinDirectory {
  readonly path: string;
  readonly abi: number;
  map(name: string): string;
  link(program: string): string;
  program(name: string): string;
  /** Returns the temporary path at which a new link is pinned until it replaces the old link. */
  replacingLink(program: string): string;
  replacingProgram(name: string): string;
  build(digest: string): string;
  stamp(hook: string): string;
}

export interface PinListing {
  readonly maps: readonly string[];
  /** The names of the programs that have a pinned link. Temporary pins are left out. */
  readonly links: readonly string[];
  readonly programs: readonly string[];
  /**
   * The hash of the BPF build to which the pinned links of the exec check belong. It is undefined if an agent was
   * interrupted while it replaced those links, so that they may be incomplete or from different builds.
   */
  readonly build: string | undefined;
}

export function pinDirectory(root: string, abi: number, which: 'live' | 'next' = 'live'): PinDirectory {
  const path = join(root, `${ABI_PREFIX}${abi}${which === 'next' ? NEXT_SUFFIX : ''}`);
  return {
    path,
    abi,
    map: (name) => join(path, `${MAP_PREFIX}${name}`),
    link: (program) => join(path, `${LINK_PREFIX}${program}`),
    program: (name) => join(path, `${PROGRAM_PREFIX}${name}`),
    replacingLink: (program) => join(path, `${LINK_PREFIX}${program}${REPLACING_SUFFIX}`),
    replacingProgram: (name) => join(path, `${PROGRAM_PREFIX}${name}${REPLACING_SUFFIX}`),
    build: (digest) => join(path, `${BUILD_PREFIX}${digest}`),
    stamp: (hook) => join(path, `${STAMP_PREFIX}${hook}`),
  };
}

/** Lists what is pinned in a directory. Returns undefined if the directory does not exist. */
export async function listPins(directory: PinDirectory): Promise<PinListing | undefined> {
  const names = await namesIn(directory.path);
  if (names === undefined) return undefined;
  const after = (prefix: string): string[] =>
    names.filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length));
  const inPlace = (prefix: string): string[] =>
    after(prefix).filter((name) => !name.endsWith(REPLACING_SUFFIX));
  return {
    maps: after(MAP_PREFIX),
    links: inPlace(LINK_PREFIX),
    programs: inPlace(PROGRAM_PREFIX),
    build: after(BUILD_PREFIX)[0],
  };
}

export async function pinnedAbis(root: string): Promise<number[]> {
  const names = (await namesIn(root)) ?? [];
  return names
    .filter((name) => new RegExp(`^${ABI_PREFIX}\\d+$`).test(name))
    .map((name) => Number(name.slice(ABI_PREFIX.length)))
    .sort((a, b) => a - b);
}

export async function markBuild(directory: PinDirectory, digest: string): Promise<void> {
  await mkdir(directory.build(digest));
}

/**
 * Removes the marker directory `build_<hash>`, which says that the attached programs of the exec check are complete and
 * all come from that build. Call it before replacing them. If the agent is killed midway, the next agent finds no
 * marker and replaces them again.
 */
export async function unmarkBuild(directory: PinDirectory): Promise<void> {
  const names = (await namesIn(directory.path)) ?? [];
  for (const name of names.filter((each) => each.startsWith(BUILD_PREFIX))) {
    await rmdir(join(directory.path, name));
  }
}

/**
 * Removes a pin directory if it exists. The links are removed first, which detaches the programs, so that no program
 * keeps running while some of its maps are already unpinned. A pin that has disappeared meanwhile is no error, because
 * the command `agent release` and the running agent can remove the pins at the same time.
 */
export async function removePins(path: string): Promise<void> {
  const names = await namesIn(path);
  if (names === undefined) return;
  const links = names.filter((name) => name.startsWith(LINK_PREFIX));
  const marks = names.filter((name) => name.startsWith(BUILD_PREFIX));
  // A deciding program that outlasted its answers would kill a process instead of failing its call.
  links.sort((a, b) => Number(isDecidingProgram(b)) - Number(isDecidingProgram(a)));
  for (const name of links) await ignoring('ENOENT', unlink(join(path, name)));
  for (const name of marks) await ignoring('ENOENT', rmdir(join(path, name)));
  for (const name of names.filter((each) => !links.includes(each) && !marks.includes(each))) {
    await ignoring('ENOENT', unlink(join(path, name)));
  }
  await ignoring('ENOENT', rmdir(path));
}

/**
 * Removes the pins of every ABI version, and `root` itself if it is then empty. Returns the removed directory names.
 */
export async function removeAllPins(root: string): Promise<string[]> {
  const names = (await namesIn(root)) ?? [];
  const removed: string[] = [];
  for (const name of names.filter((each) => each.startsWith(ABI_PREFIX))) {
    await removePins(join(root, name));
    removed.push(name);
  }
  if (names.length === removed.length) await ignoring('ENOENT', rmdir(root));
  return removed;
}

/**
 * Finishes a replacement of the BPF maps. It removes the old directories of pinned programs and maps, and then renames
 * the `_next` directory, which holds the new ones, into their place. After an interruption, it can be called again.
 */
export async function promoteNext(root: string, abi: number): Promise<void> {
  const next = pinDirectory(root, abi, 'next');
  for (const name of (await namesIn(root)) ?? []) {
    const path = join(root, name);
    if (name.startsWith(ABI_PREFIX) && path !== next.path) await removePins(path);
  }
  await rename(next.path, pinDirectory(root, abi).path);
}

async function namesIn(path: string): Promise<string[] | undefined> {
  return ignoring('ENOENT', readdir(path));
}

async function ignoring<T>(code: string, action: Promise<T>): Promise<T | undefined> {
  try {
    return await action;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === code) return undefined;
    throw error;
  }
}
