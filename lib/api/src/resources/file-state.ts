import { flag, oneOf } from '../schema/validators.ts';
import type { Writable } from '../base/writable.ts';

/**
 * How a file relates to the container's image.
 * - `Image`: it is an unchanged file of the image.
 * - `Volume`: it is on another file system, so it cannot be compared with the image.
 * - `Created`: it is new in the container. A changed file that has several hard links in the image also gets this
 *   state, unless the overlay is mounted with `index=on`.
 * - `Modified`: it is a file of the image that a write, `chmod`, `chown` or `touch` has changed.
 * - `Metadata`: only its metadata changed, for example because its directory was renamed. Only overlay mounts with
 *   `metacopy` or `redirect_dir` distinguish this from `Modified`.
 */
export type FileState = (typeof FILE_STATES)[number];
export const FILE_STATES = ['Image', 'Volume', 'Created', 'Modified', 'Metadata'] as const;

/**
 * How a file was run: by exec (`Program`), through the `#!` line of a script (`Interpreter`), mapped into memory as
 * code (`Library`), or as an interpreter's argument (`Script`).
 */
export type FileUse = (typeof FILE_USES)[number];
export const FILE_USES = ['Program', 'Interpreter', 'Library', 'Script'] as const;

/**
 * Who last changed a file on an `emptyDir` that init containers fill.
 * - `Left`: an init container, so with `initFiles: Allow` the file counts as a file of the image.
 * - `Changed`: the change was made while another container could write the volume.
 * - `Unknown`: the node does not know when the init containers ran, or the file system does not date every change.
 */
export type InitFile = (typeof INIT_FILES)[number];
export const INIT_FILES = ['Left', 'Changed', 'Unknown'] as const;

/** Says who wrote a file on a volume that init containers fill. In a message, each text follows "on a volume, ". */
export const INIT_FILE_WORDS: Readonly<Record<InitFile, string>> = {
  Left: 'left by an init container',
  Changed: 'changed too late to count as written by an init container',
  Unknown: 'and the node cannot determine whether an init container wrote it',
};

/**
 * Facts about a file that was run. In a violation, the kernel reports them only if the rules compare files with the
 * image.
 */
export interface FileFacts {
  readonly fileState?: FileState;
  readonly loadedAs?: FileUse;
  /**
   * The file is on a volume that the container cannot write, so with `readOnlyVolumes: Allow` it counts as a file of
   * the image.
   */
  readonly readOnlyVolume?: boolean;
  readonly initFile?: InitFile;
  /**
   * True if a memory file is mapped with `MAP_SHARED`, as a JIT compiler does. A library loader maps files privately.
   */
  readonly sharedMapping?: boolean;
}

export const FILE_FACT_FIELDS = {
  fileState: oneOf(FILE_STATES),
  loadedAs: oneOf(FILE_USES),
  readOnlyVolume: flag,
  initFile: oneOf(INIT_FILES),
  sharedMapping: flag,
};

export function isChanged(state: FileState | undefined): boolean {
  return state !== undefined && state !== 'Image' && state !== 'Volume';
}

/** Returns short names for the facts of a file, such as `Volume` and `InitLeft`, to show in a table. */
export function nameFileFacts({ fileState, readOnlyVolume, initFile, sharedMapping }: FileFacts): string[] {
  const names = [
    readOnlyVolume === true ? 'ReadOnlyVolume' : fileState,
    initFile && `Init${initFile}`,
    sharedMapping === true ? 'SharedMapping' : undefined,
  ];
  return names.filter((name) => name !== undefined);
}

/** Copies the {@link FileFacts} from an object, and leaves out values that this release does not know. */
export function toFileFacts(source: Readonly<Partial<Record<keyof FileFacts, unknown>>>): FileFacts {
  const fileState = FILE_STATES.find((known) => known === source.fileState);
  const loadedAs = FILE_USES.find((known) => known === source.loadedAs);
  const initFile = INIT_FILES.find((known) => known === source.initFile);
  const facts: Writable<FileFacts> = {};
  if (fileState !== undefined) facts.fileState = fileState;
  if (loadedAs !== undefined) facts.loadedAs = loadedAs;
  if (source.readOnlyVolume === true) facts.readOnlyVolume = true;
  if (initFile !== undefined) facts.initFile = initFile;
  if (source.sharedMapping === true) facts.sharedMapping = true;
  return facts;
}
