// The files that a container uses and that are not from its image: what learning keeps of them, and what a policy lists.
import { compareText } from '../base/text-order.ts';
import { parseExecutablePath } from '../paths/executable-path.ts';
import { generatedPattern } from '../paths/generated-name.ts';
import { findLibraryEntries } from '../policy/library-pattern.ts';
import type { PathPattern } from '../paths/path-pattern.ts';
import { isCovered, isRestrictedPath } from '../policy/matcher.ts';
import { listablePath } from '../policy/recorded-exec.ts';
import type { ExecutableRules } from '../resources/container-rules.ts';
import {
  isChanged,
  toFileFacts,
  type FileFacts,
  type FileState,
  type InitFile,
} from '../resources/file-state.ts';
import { MAX_OBSERVED_LOADS } from '../resources/limits.ts';
import {
  allowsSharedMappings,
  entriesOf,
  isEnabled,
  isPattern,
  joinSettings,
  MAX_MARKED_BYTES,
  type ListEntry,
  type Settings,
  toMarked,
} from '../resources/rule-settings.ts';
import type { LoadedFile, Observation, ObservedLoads } from '../resources/workload-policy-proposal.ts';
import type { Writable } from '../base/writable.ts';

/** Execs up to this long after the start of a container belong to that start. */
export const STARTUP_MS = 10 * 60_000;
/** JSON size of the loads of one observation. */
const MAX_LOAD_BYTES = 4 * 1024;
const MEMORY_FILE = '/memfd:';
/** From the nearest to the image to the farthest. */
const DISTANCES: readonly FileState[] = ['Image', 'Volume', 'Metadata', 'Modified', 'Created'];

/** `undefined` stands for another kind of volume. `Unknown` says nothing where another observation knows more. */
const INIT_DISTANCES: readonly (InitFile | undefined)[] = ['Unknown', 'Left', undefined, 'Changed'];

type State = Pick<FileFacts, 'fileState' | 'readOnlyVolume' | 'initFile'>;

/** The state that is farthest from the image. A policy that allows this state allows the others too. */
export function mergeStates(all: readonly State[]): State {
  const fileState = DISTANCES.findLast((state) => all.some((each) => each.fileState === state));
  if (fileState !== 'Volume') return toFileFacts({ fileState });
  const onVolume = all.filter((each) => each.fileState === 'Volume');
  return toFileFacts({
    fileState,
    readOnlyVolume: onVolume.every((each) => each.readOnlyVolume === true),
    initFile: INIT_DISTANCES.findLast((state) => onVolume.some((each) => each.initFile === state)),
  });
}

/** Equal for the files that one entry of a policy allows. Undefined if no entry can. */
export function loadKey(file: LoadedFile): string | undefined {
  if (file.path.length > MAX_MARKED_BYTES) return undefined;
  const entry = isMemoryFile(file) ? MEMORY_FILE : entryOf(file);
  return entry && `${file.loadedAs} ${entry}${file.sharedMapping === true ? ' shared' : ''}`;
}

/** Keeps one file for each entry. Within the limits, the result depends neither on the order nor on repeats. */
export function mergeLoads(all: readonly ObservedLoads[]): ObservedLoads {
  const sorted = all
    .flatMap(({ files = [] }) => files)
    .sort((one, other) => compareText(one.path, other.path));
  const groups = Map.groupBy(sorted, loadKey);
  const hasUnlistable = groups.delete(undefined);
  const merged = [...groups.values()].flatMap((group) =>
    group.slice(0, 1).map(({ readOnlyVolume: _readOnly, initFile: _initFile, ...file }) => ({
      ...file,
      ...mergeStates(group),
    })),
  );
  const files: LoadedFile[] = [];
  let bytes = 0;
  for (const file of merged.slice(0, MAX_OBSERVED_LOADS)) {
    bytes += Buffer.byteLength(JSON.stringify(file));
    if (bytes > MAX_LOAD_BYTES) break;
    files.push(file);
  }
  const loads: Writable<ObservedLoads> = {};
  if (all.some((each) => each.fromStart)) loads.fromStart = true;
  if (hasUnlistable || files.length < merged.length || all.some((each) => each.incomplete))
    loads.incomplete = true;
  if (files.length > 0) loads.files = files;
  return loads;
}

/** @param observations of one container */
export function loadsOf(observations: readonly Observation[]): ObservedLoads {
  return mergeLoads(observations.flatMap(({ loads }) => loads ?? []));
}

/**
 * Adds what rules need to deny drift and libraries, and still run what was observed. A generated name becomes a pattern.
 *
 * @param observations of the container
 */
export function withLearnedFiles(
  given: ExecutableRules,
  observations: readonly Observation[],
): ExecutableRules {
  let rules = given;
  const add = (settings: Settings): void => {
    rules = { ...rules, ...joinSettings(rules, settings) };
  };
  const allowed = observations.filter(
    ({ executablePath: path }) => isCovered(given, path) || isRestrictedPath(given, path),
  );
  const strays = isEnabled(given, 'drift') ? findStrayFiles(observations) : [];
  for (const [entry, group] of groupByEntry(allowed.filter((each) => !strays.includes(each)))) {
    const paths = new Set<ListEntry>(group.map(({ executablePath }) => executablePath));
    if (isPattern(entry)) rules = withPattern(rules, entry, paths);
    if (isEnabled(rules, 'drift') && group.some(({ fileState }) => isChanged(fileState)))
      add({ allowedDrift: [entry] });
  }
  for (const file of loadsOf(observations).files ?? []) add(settingsFor(file, rules));
  return rules;
}

/** The programs that are not from the image, by the entry that would allow them. */
export function groupByEntry(
  observations: readonly Observation[],
): ReadonlyMap<ListEntry, readonly Observation[]> {
  const groups = new Map<ListEntry, Observation[]>();
  for (const observation of observations) {
    const { executablePath: path, fileState = 'Image', readOnlyVolume = false } = observation;
    const entry = fileState === 'Image' ? undefined : entryOf({ path, fileState, readOnlyVolume });
    if (entry !== undefined) groups.set(entry, [...(groups.get(entry) ?? []), observation]);
  }
  return groups;
}

/**
 * The files that the container wrote and ran once, long after a start. A dropped program looks like that, and the scripts
 * that an image copies at its start do not. Files with generated names count together.
 *
 * @param observations of one container
 */
export function findStrayFiles(observations: readonly Observation[]): readonly Observation[] {
  const written = observations.filter(({ fileState }) => isChanged(fileState));
  return [...groupByEntry(written).values()]
    .filter((group) => group.length === 1)
    .flat()
    .filter((each) => each.count === 1 && msAfterStart(each, observations) > STARTUP_MS);
}

/** From the latest known start of the container, or from the beginning of learning, to the first exec of a program. */
export function msAfterStart(
  { firstSeen }: Pick<Observation, 'firstSeen'>,
  observations: readonly Observation[],
): number {
  const seenMs = Date.parse(firstSeen);
  const starts = observations
    .filter(({ firstProcess }) => firstProcess === true)
    .flatMap((each) => [Date.parse(each.firstSeen), Date.parse(each.lastSeen)]);
  const beginningMs = Math.min(...observations.map((each) => Date.parse(each.firstSeen)));
  return seenMs - Math.max(beginningMs, ...starts.filter((startMs) => startMs <= seenMs));
}

/** Replaces listed paths with their pattern. The pattern is restricted only if the application needs none of the paths. */
function withPattern(
  rules: ExecutableRules,
  pattern: PathPattern,
  paths: ReadonlySet<ListEntry>,
): ExecutableRules {
  const restricted = entriesOf(rules, 'allowedInScripts');
  const others: Writable<ExecutableRules> = {
    ...rules,
    allowed: rules.allowed.filter((path) => !paths.has(path)),
  };
  if (restricted.length > 0) others.allowedInScripts = restricted.filter((path) => !paths.has(path));
  if (rules.allowed.some((path) => paths.has(path) && !restricted.includes(path)))
    return { ...others, ...joinSettings(others, { allowedPatterns: [pattern] }) };
  const isRestricted = restricted.some((path) => paths.has(path));
  return isRestricted ? { ...others, ...joinSettings(others, { allowedInScripts: [pattern] }) } : rules;
}

function settingsFor(file: LoadedFile, rules: ExecutableRules): Settings {
  if (isMemoryFile(file))
    return allowsSharedMappings(rules) && file.sharedMapping !== true ? { memoryFiles: 'Allow' } : {};
  const entry = entryOf(file);
  if (entry === undefined || needsDirectory(file)) return {};
  if (file.loadedAs === 'Library') return isEnabled(rules, 'libraries') ? { allowedLibraries: [entry] } : {};
  if (!isEnabled(rules, 'drift')) return {};
  const settings: Writable<Settings> = {};
  if (!entriesOf(rules, 'allowedInScripts').includes(entry)) {
    if (isPattern(entry)) settings.allowedPatterns = [entry];
    else settings.allowed = [entry];
  }
  if (isChanged(file.fileState)) settings.allowedDrift = [entry];
  return settings;
}

/** Only a person allows the directory of a library. The replay of the promotion names the file as denied. */
function needsDirectory(file: LoadedFile): boolean {
  const path = listablePath({ executablePath: file.path });
  const library = path && findLibraryEntries(path, file);
  return library !== undefined && library.own === undefined;
}

export function isMemoryFile({ path, loadedAs }: LoadedFile): boolean {
  return loadedAs === 'Library' && path.startsWith(MEMORY_FILE);
}

/** The path, or a pattern if it is generated. A tenant's file name must not become a wildcard. */
function entryOf(file: FileFacts & { readonly path: string }) {
  const { path: text, fileState, readOnlyVolume, loadedAs } = file;
  const isLibrary = loadedAs === 'Library';
  const parsed = parseExecutablePath(text);
  const exact = parsed.ok ? parsed.value : undefined;
  // Only a library can be loaded after it was deleted.
  const path = isLibrary ? listablePath({ executablePath: text }) : exact;
  if (path === undefined || path.includes('*')) return undefined;
  const library = findLibraryEntries(path, file);
  if (library !== undefined) return toMarked(library.own ?? library.directory ?? path).at(0);
  const pattern = generatedPattern(path, {
    isCreated: fileState === 'Created',
    hasSiblings: isLibrary,
    isOnWritableVolume: fileState === 'Volume' && readOnlyVolume !== true,
  });
  return toMarked(pattern ?? path).at(0);
}
