// Applies one layer of an image to a file tree. It keeps the format of executable files, and the text of files that may
// be scripts, source code or configuration. It keeps no other content.
import { basename, dirname, join } from 'node:path/posix';
import { setFlagsFromString } from 'node:v8';
import { MAX_PATH_BYTES } from '@runtime-enforcer/api/paths/executable-path';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { PluginError } from '../base/plugin-error.ts';
import { type Bytes, decompress, readStart, verify } from './byte-stream.ts';
import {
  childOf,
  createDirectory,
  type Directory,
  ensureDirectory,
  type FileFormat,
  overlay,
  type RegularFile,
  resolvePath,
} from './file-tree.ts';
import type { ImageBlob } from './manifest.ts';
import type { ScratchFile } from './scratch.ts';
import { readTar, type TarMember } from './tar-reader.ts';

const WHITEOUT = '.wh.';
const OPAQUE_WHITEOUT = '.wh..wh..opq';
/**
 * The limits for all layers of an image together. A directory takes several times the memory of a file, so directories
 * have a lower limit.
 */
const LIMITS = {
  members: { most: 2_000_000, text: '2000000 files' },
  directories: { most: 500_000, text: '500000 directories' },
  nameBytes: { most: 2 ** 28, text: '256 MiB of paths' },
  textBytes: { most: 2 ** 31, text: '2 GiB of scripts and configuration' },
};
/**
 * The limit on how deeply the directories of an image may be nested. A limit on the length of paths would not be
 * enough, because a short path can lead through a symbolic link into a deep directory.
 */
const MAX_DEPTH = 2_048;
const MANY_MEMBERS = 2_000;
const MAX_SCRIPT_BYTES = 1024 * 1024;
const EXECUTE_BITS = 0o111;
const ELF = { headerBytes: 52, executable: 2, sharedObject: 3 };
/** Matches the paths of files that a shell may read as scripts even if they have no execute bit. */
const SHELL_INPUT = /\/\.?[^./]+$|\.(?:\w*sh|env|conf|cfg|rc|inc|lib)$/;
/** Matches the paths of source code and configuration files, whose text is kept because it may name programs. */
const APPLICATION_SOURCE = /\.(?:py|[cm]?js|awk|ini|toml|ya?ml)$|\/package\.json$/;
const NATIVE_ENTRY = /(?:[Ll]inux|native)[\w/.+-]*\.so[^a-z]?$/;
const MAX_ENTRY_BYTES = 256;
const DEPENDENCY = /\/(?:node_modules|lib\/python[\d.]*)\//;
/**
 * One shared object that represents every plain data file in the file tree. Sharing it saves memory, because only the
 * name of each such file needs to be stored.
 */
const DATA_FILE: RegularFile = { kind: 'file', format: 'unknown', hasExecuteBit: false };

type Counts = Record<keyof typeof LIMITS, number>;
type Count = (what: keyof Counts, amount?: number) => void;
/** Writes a text to the temporary file to save memory, and returns a function that reads the text back. */
type StoreText = (text: Buffer) => () => string;

/**
 * The file tree that results from the layers of an image that were read so far. `counts` holds running totals, such as
 * the number of files, which must stay within {@link LIMITS}.
 */
export interface Tree {
  readonly root: Directory;
  readonly counts: Readonly<Counts>;
}

export function createEmptyTree(): Tree {
  return { root: createDirectory(), counts: { members: 0, directories: 0, nameBytes: 0, textBytes: 0 } };
}

export interface Layer {
  /** The name of the layer in error messages, such as `layer 2`. */
  readonly title: string;
  readonly blob: ImageBlob;
  /** The digest of the layer's uncompressed content. */
  readonly diffId: string;
}

/**
 * Reads a layer, and returns the file system that results from applying it to `lower`. The texts of scripts are written
 * to `scratch`.
 * @throws PluginError if the layer is truncated, has the wrong digest, is not a tar archive or exceeds a limit
 */
export async function applyLayer(lower: Tree, layer: Layer, scratch: ScratchFile): Promise<Tree> {
  const { title, blob, diffId } = layer;
  const counts = { ...lower.counts };
  const count: Count = (what, amount = 1) => {
    counts[what] += amount;
    if (counts[what] > LIMITS[what].most)
      throw new LimitError(`its layers have more than ${LIMITS[what].text}`);
    // Once the image turns out to have many files, stop V8 from enlarging the part of its heap for new objects. That
    // part would otherwise grow by over 100 MiB while the file tree is built.
    if (what === 'members' && counts.members === MANY_MEMBERS)
      setFlagsFromString('--semi-space-growth-factor=1');
  };
  const store: StoreText = (text) => {
    count('textBytes', text.length);
    const [offset, length] = [scratch.append(text), text.length];
    return () => scratch.read(offset, length).toString();
  };
  let sourceError: unknown;
  const source = (async function* () {
    try {
      yield* blob.read(title);
    } catch (error) {
      sourceError = error;
      throw error;
    }
  })();
  try {
    const tar = decompress(source);
    const checked = blob.digest === diffId ? tar : verify(tar, `the content of ${title}`, { digest: diffId });
    return { root: overlay(lower.root, await readLayerTree(checked, lower.root, store, count)), counts };
  } catch (error) {
    if (error instanceof LimitError) {
      await source.return();
      throw error;
    }
    // If the layer is damaged, the decompressor fails before the layer's size and digest have been checked. Read the
    // rest of the layer so that this check runs, because its error message is clearer.
    await readStart(source, 0).catch(() => undefined);
    const cause = sourceError ?? error;
    if (cause instanceof PluginError || !(cause instanceof Error)) throw cause;
    throw new PluginError(`${title} cannot be unpacked: ${cause.message}`, undefined, { cause });
  }
}

class LimitError extends PluginError {}

/**
 * Builds the file tree of one layer from its tar archive. Container runtimes unpack each layer into an empty directory,
 * so a path in the archive follows only the symbolic links of the same layer. The target of a hard link is an
 * exception, and is also looked up in `lower`.
 */
async function readLayerTree(
  tar: Bytes,
  lower: Directory,
  store: StoreText,
  count: Count,
): Promise<Directory> {
  const root = createDirectory();
  const countDirectory = (depth: number): void => {
    if (depth > MAX_DEPTH)
      throw new LimitError(`its directories are nested more than ${MAX_DEPTH} levels deep`);
    count('directories');
  };
  for await (const member of readTar(tar)) {
    const { type, linkname: target } = member.header;
    const path = join('/', member.header.name);
    count('members');
    count('nameBytes', member.header.name.length + target.length);
    if (Math.max(path.length, target.length) > MAX_PATH_BYTES) throw new Error(`${quote(path)} is too long`);
    const file = await readMember(path, member, store);
    if (path === '/') continue;
    const name = basename(path);
    const parent = ensureDirectory(root, dirname(path), countDirectory);
    if (name === OPAQUE_WHITEOUT) parent.isOpaque = true;
    else if (name.startsWith(WHITEOUT)) (parent.whiteouts ??= new Set()).add(name.slice(WHITEOUT.length));
    else if (type === 'symlink') parent.entries.set(name, { kind: 'symlink', target });
    else if (type === 'link') {
      const linked = [root, lower]
        .map((tree) => childOf(resolvePath(tree, dirname(target)).node, basename(target)))
        .find((node) => node !== undefined && node.kind !== 'directory');
      if (linked === undefined) throw new Error(`the hard link ${quote(path)} has no target`);
      parent.entries.set(name, linked);
    } else if (type !== 'directory') parent.entries.set(name, file);
    else if (parent.entries.get(name)?.kind !== 'directory') {
      count('directories');
      parent.entries.set(name, createDirectory());
    }
  }
  return root;
}

async function readMember(path: string, member: TarMember, store: StoreText): Promise<RegularFile> {
  const { header, content } = member;
  const isRegular = header.type === 'file';
  const hasExecuteBit = isRegular && (header.mode & EXECUTE_BITS) !== 0;
  const mayBeScript =
    isRegular && !DEPENDENCY.test(path) && (SHELL_INPUT.test(path) || APPLICATION_SOURCE.test(path));
  const marks: { hasNativeCode?: true } = {};
  const bytes = /\.[jw]ar$/.test(path)
    ? findNativeEntry(content, () => (marks.hasNativeCode = true))
    : content;
  const start = await readStart(bytes, hasExecuteBit || mayBeScript ? MAX_SCRIPT_BYTES : 0);
  const format = formatOf(path, start);
  // A launcher script can have a binary archive appended, so its text ends at the first null byte.
  const textBytes = start.includes(0) ? start.indexOf(0) : start.length;
  const isText =
    format === 'script' ? textBytes < MAX_SCRIPT_BYTES : mayBeScript && textBytes === header.size;
  const file: RegularFile = { kind: 'file', format, hasExecuteBit, ...marks };
  if (isText) return { ...file, readText: store(start.subarray(0, textBytes)) };
  return hasExecuteBit || marks.hasNativeCode ? file : DATA_FILE;
}

/**
 * Yields the bytes of a Java archive unchanged, and calls `onFound` if they contain the file name of a native Linux
 * library. The archive need not be unpacked, because its file names are stored uncompressed. A library in a nested
 * archive is found if that nested archive is stored uncompressed too.
 */
async function* findNativeEntry(archive: Bytes, onFound: () => void): AsyncGenerator<Buffer> {
  for await (const chunk of archive) {
    for (let at = chunk.indexOf('.so'); at >= 0; at = chunk.indexOf('.so', at + 1)) {
      const name = chunk.toString('latin1', Math.max(0, at - MAX_ENTRY_BYTES), at + 4);
      if (NATIVE_ENTRY.test(name)) onFound();
    }
    yield chunk;
  }
}

function formatOf(path: string, start: Buffer): FileFormat {
  if (start.toString('latin1', 0, 2) === '#!') return 'script';
  if (start.length < ELF.headerBytes || start.toString('latin1', 0, 4) !== '\x7fELF') return 'unknown';
  const [is64Bit, isBigEndian] = [start[4] === 2, start[5] === 2];
  const type = isBigEndian ? start.readUInt16BE(16) : start.readUInt16LE(16);
  if (type !== ELF.sharedObject) return type === ELF.executable ? 'program' : 'unknown';
  // Both libraries and position-independent programs are ELF shared objects. A program has an entry point, but libc and
  // the dynamic loader have one too, so a file with a name like `*.so.6` still counts as a library.
  const hasEntryPoint = start.subarray(24, is64Bit ? 32 : 28).some((byte) => byte !== 0);
  return hasEntryPoint && !/\.(?:so(?:\.\d[^/]*)?|node)$/.test(path) ? 'program' : 'library';
}
