// Tracks the files that a container's commands create or change, so that a later exec of such a file is recognized.
import { basename, dirname, join } from 'node:path/posix';
import {
  childOf,
  createDirectory,
  type Directory,
  type FileNode,
  isExecutable,
  isUnknown,
  overlay,
  type RegularFile,
  resolvePath,
} from '../../image/file-tree.ts';
import type { Invocation } from './effect.ts';
import { type FoundFile, locate, type Scope } from './file-search.ts';
import { MODIFIERS, WRITERS } from './program-names.ts';

const VALUED = /^(?:-[gmoStT]|--(?:group|mode|owner|suffix|target-directory))$/;
/**
 * The most file copies whose content is tracked. The limit keeps a script from making the file tree grow without bound.
 */
const MAX_COPIES = 256;

/** Records that a command of the container created or modified a file, so that the file counts as drift. */
export interface Change {
  readonly fileState: 'Created' | 'Modified';
  /** The location of the command that changed the file, such as `/start.sh:2`. */
  readonly place: string;
}

/**
 * Simulates the file system of a container while its commands change it. Changes are not undone at the end of a branch
 * of a script, so the result combines the changes from the branches that were followed.
 */
export class Workspace {
  /** The simulated file tree, which is modified in place. The image's own tree is never modified. */
  readonly root: Directory;
  readonly #image: Directory;
  /** The directories that were already copied from the image's tree, and may therefore be modified. */
  readonly #own = new WeakSet<Directory>();
  /**
   * Maps each changed path to the location of the command that changed it, such as `/start.sh:2`. A path that ends in a
   * slash stands for all files below that directory.
   */
  readonly #changes = new Map<string, string>();
  /**
   * Maps each path that a command may have created to the location of that command, such as `/start.sh:2`. For example,
   * an unknown program may create any file that its arguments name. A path that ends in a slash stands for all files
   * below that directory.
   */
  readonly #mentions = new Map<string, string>();
  /**
   * The earlier versions of each file that a command such as `cp` has overwritten. That command may be in a branch of
   * the script that does not run, so the container may still execute an earlier version.
   */
  readonly #replaced = new Map<string, RegularFile[]>();
  #copies = 0;

  constructor(image: Directory) {
    this.#image = image;
    this.root = this.#toOwn(image);
  }

  changeOf(path: string): Change | undefined {
    const keys = [path, ...[path, ...ancestorsOf(path), ''].map((directory) => `${directory}/`)];
    const place = keys.map((key) => this.#changes.get(key)).find((each) => each !== undefined);
    if (place === undefined) return undefined;
    return { fileState: resolvePath(this.#image, path).node === undefined ? 'Created' : 'Modified', place };
  }

  /**
   * Finds an earlier command that may have created `path`, a file that is not in the image. A command counts if it
   * named the file, or if it wrote into a directory above the file, as `tar` does.
   * @param reach `near` also counts a command that merely had a directory above the file as an argument
   */
  creationOf(path: string, reach: 'written' | 'near' = 'written'): Change | undefined {
    const parents = ancestorsOf(path);
    const keys = [path, ...parents.map((parent) => `${parent}/`), ...(reach === 'near' ? parents : [])];
    const place = keys.map((key) => this.#mentions.get(key)).find((each) => each !== undefined);
    return place === undefined ? undefined : { fileState: 'Created', place };
  }

  isMentioned(path: string): boolean {
    return this.#mentions.has(path);
  }

  /** Returns the given files, together with their earlier versions if a command such as `cp` has overwritten them. */
  withReplaced(files: readonly FoundFile[]): readonly FoundFile[] {
    return files.flatMap((file) => [
      file,
      ...(this.#replaced.get(file.path) ?? []).map((node) => ({ ...file, node })),
    ]);
  }

  /** Records that a command may create the files that its arguments name, including option values as in `--out=/a`. */
  mention(scope: Scope, words: readonly string[], place: string): void {
    for (const { path } of locateAll(scope, words))
      if (!this.#mentions.has(path)) this.#mentions.set(path, place);
  }

  #fill(scope: Scope, words: readonly string[], place: string): void {
    this.mention(scope, words, place);
    for (const { path } of locateAll(scope, words)) this.#mentions.set(`${path}/`, place);
  }

  /**
   * Records that a command writes to a file, or changes its metadata, such as its owner. In both cases overlayfs copies
   * the file out of the image, so the file counts as drift.
   */
  write(scope: Scope, file: string, place: string): void {
    this.mention(scope, [file], place);
    for (const { path, node } of locate(scope, file))
      if (node?.kind === 'file') this.#changes.set(path, place);
  }

  /** Simulates the known commands that create, copy, link or change files, such as `cp`. Ignores other commands. */
  apply(invocation: Invocation, place: string): void {
    const { name, args } = invocation;
    const operands = args.filter((word) => !word.startsWith('-'));
    const has = (pattern: RegExp) => args.some((word) => pattern.test(word));
    if (name === 'mkdir' || (name === 'install' && has(/^-\w*d/))) {
      for (const { path, node } of operands.flatMap((word) => locate(invocation, word)))
        if (node === undefined) this.#put(path, createDirectory());
    } else if (['cp', 'install', 'ln', 'mv', 'rsync'].includes(name)) this.#transfer(invocation, place);
    else if (WRITERS.has(name)) {
      const isArchiver = name === 'tar' || name === 'unzip';
      this.#fill(invocation, isArchiver ? [...args, '.'] : args, place);
      if (!/^(?:curl|tee|wget)$/.test(name)) return;
      for (const { path, node } of locateAll(invocation, args))
        if (isExecutable(node)) this.#changes.set(path, place);
    } else if (MODIFIERS.has(name) || (name === 'sed' && has(/^-[a-zA-Z]*i|^--in-place/))) {
      const isRecursive = has(/^-[a-zA-Z]*R|^--recursive$/);
      const addsExecuteBit =
        name === 'chmod' && /[+=][rwst]*x|^[0-7]*[1357][0-7]{0,2}$/.test(operands[0] ?? '');
      // Skip the first operand of `chown`, `chmod` and `setcap`. It is usually not a file, but a value such as `root`
      // or `755`.
      const hasSetting = /^(?:ch|setcap)/.test(name) && operands.length > 1 && !has(/^--reference|^-[rwx]+$/);
      for (const word of operands.slice(hasSetting ? 1 : 0).filter(Boolean)) {
        this.write(invocation, word, place);
        for (const { path, node } of locate(invocation, word)) {
          if (node?.kind === 'file' && addsExecuteBit) this.#put(path, { ...node, hasExecuteBit: true });
          if (node?.kind === 'directory' && isRecursive) this.#changes.set(path.replace(/\/?$/, '/'), place);
        }
      }
    }
  }

  #transfer(invocation: Invocation, place: string): void {
    const { name, args } = invocation;
    const isValue = (index: number) => VALUED.test(args[index - 1] ?? '') && args[index - 1] !== '-T';
    const sources = args.filter((word, index) => /^[^-]/.test(word) && (name === 'rsync' || !isValue(index)));
    const directory =
      name !== 'rsync' && args.includes('-t') ? `${args[args.indexOf('-t') + 1] ?? ''}/` : undefined;
    const destination = directory ?? sources.pop() ?? '';
    const isSymbolic = name === 'ln' && args.some((word) => /^-[a-z]*s|^--symbolic$/.test(word));
    const replaces = args.some((word) => (name === 'ln' ? /^-[a-z]*[nT]/ : /^-[a-zA-Z]*T/).test(word));
    for (const { called, path: resolved } of locate(invocation, destination)) {
      const isInto =
        !replaces && (sources.length > 1 || destination.endsWith('/') || this.#isDirectory(resolved));
      for (const source of sources) {
        const isContent = name === 'rsync' && source.endsWith('/');
        const wanted = isInto && !isContent ? `${resolved}/${basename(source)}` : called;
        // If the destination is a symbolic link, `cp` writes to its target. The other commands replace the link.
        const parent = resolvePath(this.root, dirname(wanted)).path;
        const path = name === 'cp' ? resolvePath(this.root, wanted).path : join(parent, basename(wanted));
        if (isSymbolic) this.#put(path, { kind: 'symlink', target: source });
        else this.#copyTo(path, invocation, source, place);
      }
    }
  }

  #copyTo(path: string, invocation: Invocation, source: string, place: string): void {
    const [found] = locate(invocation, source);
    const node = found?.node?.kind === 'directory' ? resolvePath(this.#image, found.path).node : found?.node;
    const existing = resolvePath(this.root, path).node;
    if (node === undefined || isUnknown(node) || ++this.#copies > MAX_COPIES) {
      this.write(invocation, path, place);
      if (existing === undefined) this.#fill(invocation, [path], place);
    } else if (node.kind === 'directory') {
      const lower = existing?.kind === 'directory' ? existing : createDirectory();
      this.#put(path, overlay(lower, { kind: 'directory', entries: node.entries }));
      for (const name of node.entries.keys()) this.#changes.set(join(path, name, '/'), place);
    } else {
      if (existing?.kind === 'file') this.#replaced.getOrInsert(path, []).push(existing);
      this.#put(path, invocation.name === 'install' ? { ...node, hasExecuteBit: true } : node);
      this.#changes.set(path, place);
    }
  }

  /**
   * Returns whether a path is known to be a directory. Returns false for a path inside a volume whose files are not
   * known.
   */
  #isDirectory(path: string): boolean {
    const { node } = resolvePath(this.root, path);
    const { node: parent } = resolvePath(this.root, dirname(path));
    return (
      node?.kind === 'directory' &&
      (parent?.kind !== 'directory' || !parent.isUnknown || parent.entries.has(basename(path)))
    );
  }

  #put(path: string, node: FileNode): void {
    const names = path.split('/').filter((name) => name !== '');
    const last = names.pop();
    let directory = this.root;
    for (const name of names) {
      const child = childOf(directory, name);
      const next = child?.kind === 'directory' ? child : createDirectory();
      directory.entries.set(name, (directory = this.#own.has(next) ? next : this.#toOwn(next)));
    }
    if (last !== undefined) directory.entries.set(last, node);
    else if (node.kind === 'directory')
      for (const [name, each] of node.entries) directory.entries.set(name, each);
  }

  #toOwn(directory: Directory): Directory {
    const copy = { ...directory, entries: new Map(directory.entries) };
    this.#own.add(copy);
    return copy;
  }
}

function locateAll(scope: Scope, words: readonly string[]): readonly FoundFile[] {
  return words
    .map((word) => word.replace(/^[\w.-]+=|^-[a-zA-Z](?=\/)/, ''))
    .flatMap((word) => (/^[^-]/.test(word) ? locate(scope, word) : []));
}

/** Returns the parent directories of a path, without the root: `/a/b` and `/a` for `/a/b/c`. */
function ancestorsOf(path: string): readonly string[] {
  const ancestors: string[] = [];
  for (let parent = dirname(path); parent.length > 1; parent = dirname(parent)) ancestors.push(parent);
  return ancestors;
}
