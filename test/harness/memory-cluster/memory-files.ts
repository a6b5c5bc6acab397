// The files and sockets of the nodes in memory: cgroups, /proc, the kubelet's log links, and the agents' state. Real
// ones would answer at unpredictable moments of the fake clock, and would show the agents the machine of the test.
// Every other path stays real.

import fs from 'node:fs';
import fsPromises from 'node:fs/promises';
import net, { type Socket } from 'node:net';
import { basename, dirname } from 'node:path';
import { duplexPair } from 'node:stream';
import { CONTAINER_LOG_DIRECTORY } from '@runtime-enforcer/agent/containers/kubelet-discovery';
import { HOST_PID } from '@runtime-enforcer/agent/kernel/mount-info';
import type { Replacements } from './replacements.ts';

/** Each node has a directory in this one. */
export const NODES_DIRECTORY = '/memory-cluster';
/** The containers have the pids from here on. They are valid ones, and that of this process is not among them. */
export const FIRST_PID = process.pid < 4_000_000 ? 4_000_000 : 3_000_000;
const PID_COUNT = 190_000;

const PROCESS_DIRECTORY = /^\/proc\/(\d+)(?:\/|$)/;

type Entry = { readonly inode: number } & (
  | { readonly kind: 'directory'; readonly names: Set<string> }
  | { readonly kind: 'file' | 'link'; readonly text: string }
);

type Operation = (path: string, ...values: never[]) => unknown;
type Listener = (kind: 'rename', name: string) => void;

export class MemoryFiles {
  readonly #entries = new Map<string, Entry>([['/', { kind: 'directory', inode: 1, names: new Set() }]]);
  readonly #listeners = new Map<Listener, string>();
  readonly #servers = new Map<string, (socket: Socket) => void>();
  #lastInode = 1;

  /** Creates the missing parents too. */
  makeDirectory(path: string): void {
    if (!this.#entries.has(path))
      this.#add(path, { kind: 'directory', inode: ++this.#lastInode, names: new Set() });
  }

  write(path: string, text: string): void {
    this.#add(path, { kind: 'file', inode: ++this.#lastInode, text });
  }

  /** A link is never followed, so it can stand for a namespace in /proc. Its target can name its own inode number. */
  link(path: string, targetOf: (inode: number) => string): void {
    const inode = ++this.#lastInode;
    this.#add(path, { kind: 'link', inode, text: targetOf(inode) });
  }

  /** With everything below it. */
  remove(path: string): void {
    const entry = this.#entries.get(path);
    if (entry === undefined) return;
    if (entry.kind === 'directory') for (const name of entry.names) this.remove(`${path}/${name}`);
    this.#entries.delete(path);
    this.#namesIn(dirname(path)).delete(basename(path));
    this.#notify(path);
  }

  /** @throws with the code ENOENT */
  inodeOf(path: string): number {
    return this.#find(path).inode;
  }

  listen(socketPath: string, onConnection: (socket: Socket) => void): void {
    this.#servers.set(socketPath, onConnection);
  }

  install(replacements: Replacements): void {
    const operations: Record<string, Operation> = {
      stat: (path) => this.#stat(path),
      lstat: (path) => this.#stat(path),
      readFile: (path, encoding: unknown) => (encoding ? this.#read(path) : Buffer.from(this.#read(path))),
      writeFile: (path, text: string) => {
        this.#find(dirname(path));
        this.write(path, text);
      },
      readlink: (path) => this.#read(path),
      readdir: (path, options: { withFileTypes?: boolean } | undefined) =>
        options?.withFileTypes === true ? this.#list(path) : [...this.#namesIn(path)],
      opendir: (path) => this.#list(path),
      mkdir: (path) => this.makeDirectory(path),
      rm: (path) => this.remove(path),
      rename: (path, next: string) => {
        this.write(next, this.#read(path));
        this.remove(path);
      },
    };
    for (const [name, operation] of Object.entries(operations)) {
      divert(replacements, fs, `${name}Sync`, operation);
      divert(replacements, fsPromises, name, (...values) => Promise.try(operation, ...values));
    }
    divert(replacements, fsPromises, 'open', (path) => Promise.try(() => this.#open(path)));
    divert(replacements, fs, 'readFile', (path, _encoding, done: (error: unknown, text?: string) => void) => {
      Promise.try(() => this.#read(path)).then((text) => done(null, text), done);
    });
    divert(replacements, fs, 'existsSync', (path) => this.#entries.has(path));
    divert(replacements, fs, 'watch', (path, _options, listener: Listener) => this.#watch(path, listener));

    const { createConnection } = net;
    replacements.replace(net, {
      createConnection: (...values: Parameters<typeof createConnection>) => {
        const server = this.#servers.get((values[0] as { path?: string }).path ?? '');
        return server === undefined ? createConnection(...values) : connect(server);
      },
    });
  }

  #add(path: string, entry: Entry): void {
    this.makeDirectory(dirname(path));
    this.#entries.set(path, entry);
    this.#namesIn(dirname(path)).add(basename(path));
    this.#notify(path);
  }

  #notify(path: string): void {
    for (const [listener, directory] of this.#listeners)
      if (directory === dirname(path)) setImmediate(listener, 'rename', basename(path));
  }

  #find(path: string): Entry {
    const entry = this.#entries.get(path);
    if (entry === undefined) throw fileError('ENOENT', path);
    return entry;
  }

  #namesIn(path: string): Set<string> {
    const entry = this.#find(path);
    if (entry.kind !== 'directory') throw fileError('ENOTDIR', path);
    return entry.names;
  }

  #read(path: string): string {
    const entry = this.#find(path);
    if (entry.kind === 'directory') throw fileError('EISDIR', path);
    return entry.text;
  }

  #list(path: string) {
    return Array.from(this.#namesIn(path), (name) => ({ name, ...this.#stat(`${path}/${name}`) }));
  }

  #stat(path: string) {
    const entry = this.#find(path);
    const names = entry.kind === 'directory' ? [...entry.names] : [];
    const directories = names.filter((name) => this.#find(`${path}/${name}`).kind === 'directory');
    return {
      dev: 1,
      ino: entry.inode,
      nlink: 2 + directories.length,
      size: entry.kind === 'directory' ? 0 : Buffer.byteLength(entry.text),
      isDirectory: () => entry.kind === 'directory',
      isFile: () => entry.kind === 'file',
      isSymbolicLink: () => entry.kind === 'link',
    };
  }

  /** As much of a `FileHandle` as the agent needs to read a whole file. */
  #open(path: string) {
    let unread = Buffer.from(this.#read(path));
    return {
      stat: () => Promise.resolve(this.#stat(path)),
      read(buffer: Uint8Array, offset: number, length: number) {
        const bytesRead = unread.copy(buffer, offset, 0, length);
        unread = unread.subarray(bytesRead);
        return Promise.resolve({ bytesRead });
      },
      [Symbol.asyncDispose]: () => Promise.resolve(),
    };
  }

  #watch(directory: string, listener: Listener) {
    this.#listeners.set(listener, directory);
    const watcher = { on: () => watcher, close: () => void this.#listeners.delete(listener) };
    return watcher;
  }
}

function isInMemory(path: unknown): path is string {
  if (typeof path !== 'string') return false;
  if (path.startsWith(`${NODES_DIRECTORY}/`) || path.startsWith(CONTAINER_LOG_DIRECTORY)) return true;
  const pid = Number(PROCESS_DIRECTORY.exec(path)?.[1]);
  return path === '/proc' || pid === HOST_PID || (pid >= FIRST_PID && pid < FIRST_PID + PID_COUNT);
}

/** Sends the calls of a function to `operation` if their path is in memory. */
function divert(replacements: Replacements, module: object, name: string, operation: Operation): void {
  const original = Reflect.get(module, name) as (path: unknown, ...values: never[]) => unknown;
  replacements.replace(module, {
    [name]: (path: unknown, ...values: never[]) =>
      isInMemory(path) ? operation(path, ...values) : original(path, ...values),
  });
}

function connect(server: (socket: Socket) => void): Socket {
  const [own, other] = duplexPair() as unknown as [Socket, Socket];
  own.once('close', () => other.destroy());
  other.once('close', () => own.destroy());
  setImmediate(() => {
    server(other);
    own.emit('connect');
  });
  return own;
}

function fileError(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code, operation: 'open' });
}
