import { basename, dirname } from 'node:path/posix';
import {
  childOf,
  createDirectory,
  type Directory,
  type FileNode,
  isUnknown,
  overlay,
  resolvePath,
} from '../../image/file-tree.ts';
import type { Invocation } from './effect.ts';
import { locate, type Scope } from './file-search.ts';
import { MODIFIERS } from './program-names.ts';

const VALUED = /^(?:-[gmoStT]|--(?:group|mode|owner|suffix|target-directory))$/;

/** Why a file is no longer the image's. */
export interface Change {
  readonly fileState: 'Created' | 'Modified';
  /** Of the command that changed it. */
  readonly place: string;
}

/** The file system of a container while its commands change it. The changes of all branches add up. */
export class Workspace {
  /** Changes in place. The image's tree does not. */
  readonly root: Directory;
  readonly #image: Directory;
  /** The directories that are not shared with the image. */
  readonly #own = new WeakSet<Directory>();
  /** Places by path. A path with a final slash includes all that is below it. */
  readonly #changes = new Map<string, string>();
  /** Places by the paths that a program of unknown effect was given. */
  readonly #mentions = new Map<string, string>();

  constructor(image: Directory) {
    this.#image = image;
    this.root = this.#copy(image);
  }

  changeOf(path: string): Change | undefined {
    const keys = [path, ...[path, ...ancestorsOf(path), ''].map((directory) => `${directory}/`)];
    const place = keys.map((key) => this.#changes.get(key)).find((each) => each !== undefined);
    if (place === undefined) return undefined;
    return { fileState: resolvePath(this.#image, path).node === undefined ? 'Created' : 'Modified', place };
  }

  /** The earlier command that may have created a missing file. With `below`, one that only named a parent counts. */
  creationOf(path: string, reach: 'exact' | 'below'): Change | undefined {
    const keys = reach === 'below' ? [path, ...ancestorsOf(path)] : [path];
    const place = keys.map((key) => this.#mentions.get(key)).find((each) => each !== undefined);
    return place === undefined ? undefined : { fileState: 'Created', place };
  }

  /** Notes that a command may create these files, or fill these directories. */
  mention(scope: Scope, words: readonly string[], place: string): void {
    for (const word of words.map((each) => each.replace(/^[\w.-]+=|^-[a-zA-Z](?=\/)/, '')))
      for (const { path } of /^[^-]/.test(word) ? locate(scope, word) : [])
        if (!this.#mentions.has(path)) this.#mentions.set(path, place);
  }

  /** Notes a write to a file, or a change of its metadata. Both copy it to the container's layer. */
  write(scope: Scope, file: string, place: string): void {
    this.mention(scope, [file], place);
    for (const { path, node } of locate(scope, file))
      if (node?.kind === 'file') this.#changes.set(path, place);
  }

  /** Applies a command that copies, links or changes files. Other commands have no effect. */
  apply(invocation: Invocation, place: string): void {
    const { name, args } = invocation;
    const operands = args.filter((word) => /^[^-]/.test(word));
    const has = (pattern: RegExp) => args.some((word) => pattern.test(word));
    if (name === 'mkdir' || (name === 'install' && has(/^-\w*d/))) {
      for (const { path, node } of operands.flatMap((word) => locate(invocation, word)))
        if (node === undefined) this.#put(path, createDirectory());
    } else if (['cp', 'install', 'ln', 'mv'].includes(name)) this.#transfer(invocation, place);
    else if (MODIFIERS.has(name) || (name === 'sed' && has(/^-[a-zA-Z]*i|^--in-place/))) {
      const isRecursive = has(/^-[a-zA-Z]*R|^--recursive$/);
      const addsExecuteBit =
        name === 'chmod' && /[+=][rwst]*x|^[0-7]*[1357][0-7]{0,2}$/.test(operands[0] ?? '');
      // The first operand is an owner, a mode or capabilities.
      const hasSetting = /^(?:ch|setcap)/.test(name) && !has(/^--reference|^-[rwx]+$/);
      for (const word of operands.slice(hasSetting ? 1 : 0)) {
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
    const sources = args.filter((word, index) => /^[^-]/.test(word) && !isValue(index));
    const directory = args.includes('-t') ? `${args[args.indexOf('-t') + 1] ?? ''}/` : undefined;
    const destination = directory ?? sources.pop() ?? '';
    const isSymbolic = name === 'ln' && args.some((word) => /^-[a-z]*s|^--symbolic$/.test(word));
    const replaces = args.some((word) => (name === 'ln' ? /^-[a-z]*[nT]/ : /^-[a-zA-Z]*T/).test(word));
    for (const { called, path: resolved } of locate(invocation, destination)) {
      const isInto =
        !replaces && (sources.length > 1 || destination.endsWith('/') || this.#isDirectory(resolved));
      for (const source of sources) {
        const wanted = isInto ? `${resolved}/${basename(source)}` : called;
        // A link, and a file that is moved or installed, replaces a link of that name.
        const parent = resolvePath(this.root, dirname(wanted)).path;
        const { path } = resolvePath(
          name === 'cp' ? this.root : createDirectory(),
          `${parent}/${basename(wanted)}`,
        );
        const node = locate(invocation, source)[0]?.node;
        if (isSymbolic) this.#put(path, { kind: 'symlink', target: source });
        else if (node === undefined || isUnknown(node)) this.write(invocation, path, place);
        else {
          this.#put(
            path,
            name === 'install' && node.kind === 'file' ? { ...node, hasExecuteBit: true } : node,
          );
          const copied =
            node.kind === 'file' ? [path] : node.entries.keys().map((each) => `${path}/${each}/`);
          for (const key of copied) this.#changes.set(key, place);
        }
      }
    }
  }

  /** Below a volume of unknown content, only the volume itself is known to be one. */
  #isDirectory(path: string): boolean {
    const { node } = resolvePath(this.root, path);
    const { node: parent } = resolvePath(this.root, dirname(path));
    return (
      node?.kind === 'directory' &&
      (parent?.kind !== 'directory' || !parent.isUnknown || parent.entries.has(basename(path)))
    );
  }

  /** A directory is merged into an existing one. */
  #put(path: string, node: FileNode): void {
    const names = path.split('/').filter((name) => name !== '');
    const last = names.pop();
    let directory = this.root;
    for (const name of names) {
      const child = childOf(directory, name);
      const next = child?.kind === 'directory' ? child : createDirectory();
      directory.entries.set(name, (directory = this.#own.has(next) ? next : this.#copy(next)));
    }
    if (last === undefined) return;
    const existing = directory.entries.get(last);
    if (node.kind !== 'directory') directory.entries.set(last, node);
    else {
      const lower = existing?.kind === 'directory' ? existing : createDirectory();
      directory.entries.set(last, overlay(lower, this.#snapshot(node)));
    }
  }

  /** A tree that later changes leave alone, so that a directory can be copied into itself. */
  #snapshot(directory: Directory): Directory {
    const entries = directory.entries
      .entries()
      .map(
        ([name, node]) =>
          [name, node.kind === 'directory' && this.#own.has(node) ? this.#snapshot(node) : node] as const,
      );
    return { kind: 'directory', entries: new Map(entries) };
  }

  #copy(directory: Directory): Directory {
    const copy = { ...directory, entries: new Map(directory.entries) };
    this.#own.add(copy);
    return copy;
  }
}

/** Without the root. */
function ancestorsOf(path: string): readonly string[] {
  const ancestors: string[] = [];
  for (let parent = dirname(path); parent.length > 1; parent = dirname(parent)) ancestors.push(parent);
  return ancestors;
}
