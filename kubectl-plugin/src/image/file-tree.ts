/** MAXSYMLINKS of Linux. */
const MAX_LINKS = 40;

/** What the first bytes of a file show. */
export type FileFormat = 'program' | 'script' | 'library' | 'unknown';

export interface RegularFile {
  readonly kind: 'file';
  readonly format: FileFormat;
  readonly hasExecuteBit: boolean;
  /** Present for files that may be scripts. */
  readonly readText?: () => string;
  /** A Java archive that bundles a library for Linux. */
  readonly hasNativeCode?: true;
}

export interface Directory {
  readonly kind: 'directory';
  readonly entries: Map<string, FileNode>;
  /** Hides the directory of the layers below. */
  isOpaque?: true;
  /** Names that are deleted from the layers below. */
  whiteouts?: Set<string>;
  /** A volume whose content is not known. Any path at or below it may be a file. */
  readonly isUnknown?: true;
}

export type FileNode = RegularFile | Directory | { readonly kind: 'symlink'; readonly target: string };

export interface Resolved {
  /** Absolute and without symbolic links: the path that the kernel sees. */
  readonly path: string;
  /** Undefined if nothing is there. */
  readonly node: RegularFile | Directory | undefined;
}

export function createDirectory(): Directory {
  return { kind: 'directory', entries: new Map() };
}

export function isUnknown(node: FileNode | undefined): boolean {
  return node?.kind === 'directory' && node.isUnknown === true;
}

export function isExecutable(node: FileNode | undefined): boolean {
  return node?.kind === 'file' && node.hasExecuteBit;
}

/** Follows a path as the kernel does. Links cannot leave the root. Missing components stay in the result's path. */
export function resolvePath(root: Directory, path: string): Resolved {
  const pending = path.split('/').reverse();
  const top: Resolved = { path: '', node: root };
  const steps: Resolved[] = [];
  let links = 0;
  for (let name = pending.pop(); name !== undefined; name = pending.pop()) {
    if (name === '' || name === '.') continue;
    if (name === '..') {
      steps.pop();
      continue;
    }
    const parent = steps.at(-1) ?? top;
    const node = childOf(parent.node, name);
    if (node?.kind !== 'symlink') {
      steps.push({ path: `${parent.path}/${name}`, node });
      continue;
    }
    if (++links > MAX_LINKS) return { path, node: undefined };
    if (node.target.startsWith('/')) steps.length = 0;
    pending.push(...node.target.split('/').reverse());
  }
  return steps.at(-1) ?? { path: '/', node: root };
}

/** An entry of a directory. A symbolic link is not followed. */
export function childOf(parent: FileNode | undefined, name: string): FileNode | undefined {
  if (parent?.kind !== 'directory') return undefined;
  return parent.entries.get(name) ?? (parent.isUnknown && { ...createDirectory(), isUnknown: true });
}

/** Like `mkdir -p`, but replaces whatever else is in the way. */
export function ensureDirectory(
  root: Directory,
  path: string,
  onCreate?: (depth: number) => void,
): Directory {
  let directory = root;
  for (const [depth, name] of resolvePath(root, path).path.split('/').entries()) {
    if (name === '') continue;
    let next = directory.entries.get(name);
    if (next?.kind !== 'directory') {
      onCreate?.(depth);
      next = createDirectory();
      directory.entries.set(name, next);
    }
    directory = next;
  }
  return directory;
}

/** Stacks two trees as overlayfs does. Neither changes; the result shares their nodes. */
export function overlay(lower: Directory, upper: Directory): Directory {
  if (upper.isOpaque) return upper;
  const entries = new Map(lower.entries);
  for (const name of upper.whiteouts ?? []) entries.delete(name);
  for (const [name, node] of upper.entries) {
    const below = upper.whiteouts?.has(name) ? undefined : childOf(lower, name);
    entries.set(name, node.kind === 'directory' && below?.kind === 'directory' ? overlay(below, node) : node);
  }
  return { ...lower, entries };
}

/** Every file and symbolic link below a directory, with its path. */
export function* walk(directory: Directory, path = ''): Generator<readonly [path: string, node: FileNode]> {
  for (const [name, node] of directory.entries) {
    if (node.kind === 'directory') yield* walk(node, `${path}/${name}`);
    else yield [`${path}/${name}`, node];
  }
}

export function isAtOrBelow(path: string, directory: string): boolean {
  return `${path}/`.startsWith(directory.endsWith('/') ? directory : `${directory}/`);
}
