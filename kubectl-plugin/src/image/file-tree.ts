/** The most symbolic links that one path may lead through, as in Linux (MAXSYMLINKS). */
const MAX_LINKS = 40;

/**
 * The kind of a file, as detected from its first bytes: an ELF program, a `#!` script, an ELF library, or anything
 * else. Most files without an execute bit are not examined, and count as `unknown`.
 */
export type FileFormat = 'program' | 'script' | 'library' | 'unknown';

export interface RegularFile {
  readonly kind: 'file';
  readonly format: FileFormat;
  readonly hasExecuteBit: boolean;
  /** Returns the text of the file. It is present only for files that may be scripts, source code or configuration. */
  readonly readText?: () => string;
  /** Set if the file is a Java archive that bundles a native library for Linux. */
  readonly hasNativeCode?: true;
}

export interface Directory {
  readonly kind: 'directory';
  readonly entries: Map<string, FileNode>;
  /** Set if this directory hides the contents that lower layers have at the same path. */
  isOpaque?: true;
  /** The names that this layer deletes from the same directory in lower layers. */
  whiteouts?: Set<string>;
  /** Set for a volume whose content is not known. Any path at or below this directory may then be a file. */
  readonly isUnknown?: true;
}

export type FileNode = RegularFile | Directory | { readonly kind: 'symlink'; readonly target: string };

export interface Resolved {
  /**
   * The absolute path with its symbolic links resolved, which is the path that the kernel checks. If there are too many
   * links, as in a loop, this is the requested path unchanged.
   */
  readonly path: string;
  /** The file or directory at that path. It is undefined if nothing exists there, or if there are too many links. */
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

/**
 * Resolves a path and its symbolic links inside an image, without ever leaving `root`. If the path does not exist,
 * the result has no node, and its path still includes the missing components.
 */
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

/** Returns the entry `name` of a directory, without following a symbolic link. */
export function childOf(parent: FileNode | undefined, name: string): FileNode | undefined {
  if (parent?.kind !== 'directory') return undefined;
  return parent.entries.get(name) ?? (parent.isUnknown && { ...createDirectory(), isUnknown: true });
}

/** Creates a directory and its parents like `mkdir -p`, and returns it. A file that is in the way is replaced. */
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

/**
 * Returns the tree that overlayfs would show for two layers. Neither input is modified, and the result shares their
 * nodes.
 */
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

/** Yields every file and symbolic link below a directory, with its path. */
export function* walk(directory: Directory, path = ''): Generator<readonly [path: string, node: FileNode]> {
  for (const [name, node] of directory.entries) {
    if (node.kind === 'directory') yield* walk(node, `${path}/${name}`);
    else yield [`${path}/${name}`, node];
  }
}

export function isAtOrBelow(path: string, directory: string): boolean {
  return `${path}/`.startsWith(directory.endsWith('/') ? directory : `${directory}/`);
}
