// Handles the programs and libraries that a container uses and that are not from its image. It merges what learning
// records about them, and derives the entries with which a policy allows them.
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

/** How long after the start of a container its execs still count as part of its startup. */
export const STARTUP_MS = 10 * 60_000;
/** The largest size of the loaded files, such as libraries, in one observation, as JSON. */
const MAX_LOAD_BYTES = 4 * 1024;
const MEMORY_FILE = '/memfd:';
/** The states of a file, ordered by how much the file differs from the image. */
const DISTANCES: readonly FileState[] = ['Image', 'Volume', 'Metadata', 'Modified', 'Created'];

/**
 * The values of `initFile`, which says whether an init container wrote a file on a volume. If observations of one file
 * disagree, the value that comes last here wins. `undefined` means that init containers do not fill the volume.
 */
const INIT_DISTANCES: readonly (InitFile | undefined)[] = ['Unknown', 'Left', undefined, 'Changed'];

type State = Pick<FileFacts, 'fileState' | 'readOnlyVolume' | 'initFile'>;

/**
 * Merges several observations of a file's state, such as `Image` and `Modified`. The state that differs most from the
 * image wins, because a policy that allows the file in that state also allows it in the others.
 */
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

/**
 * Returns a key for grouping loaded files, such as libraries. Two files get the same key if they were loaded in the
 * same way, and the same path or pattern would be listed for both. All memory files count as one path. Returns
 * undefined if the path is too long, or if no path or pattern can be listed for the file.
 */
export function loadKey(file: LoadedFile): string | undefined {
  if (file.path.length > MAX_MARKED_BYTES) return undefined;
  const entry = isMemoryFile(file) ? MEMORY_FILE : entryOf(file);
  return entry && `${file.loadedAs} ${entry}${file.sharedMapping === true ? ' shared' : ''}`;
}

/**
 * Merges lists of loaded files, such as libraries. If several files have the same {@link loadKey}, only one of them is
 * kept. Unless a size limit is reached, the result depends neither on the order of the input nor on duplicates.
 */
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

/** Returns the libraries and other loaded files from all observations of one container. */
export function loadsOf(observations: readonly Observation[]): ObservedLoads {
  return mergeLoads(observations.flatMap(({ loads }) => loads ?? []));
}

/**
 * Extends a container's rules so that they allow the learned files that are not from the image. Such files are added to
 * lists such as `allowedDrift` and `allowedLibraries`. A file with a generated name is added as a pattern. Some files
 * are not added, such as programs that the rules do not list, the files that {@link findStrayFiles} returns under
 * `drift: Deny`, and files for which no suitable path or pattern exists.
 * @param observations the observations of that container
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

/** Groups the observed programs that are not from the image by the path or pattern that would allow them. */
export function groupByEntry(
  observations: readonly Observation[],
): ReadonlyMap<ListEntry, readonly Observation[]> {
  const groups = new Map<ListEntry, Observation[]>();
  for (const observation of observations) {
    const { executablePath: path, fileState = 'Image', readOnlyVolume = false } = observation;
    const entry = fileState === 'Image' ? undefined : entryOf({ path, fileState, readOnlyVolume });
    if (entry !== undefined) groups.getOrInsert(entry, []).push(observation);
  }
  return groups;
}

/**
 * Returns the files that a container wrote and ran only once, long after it started. A program that an attacker dropped
 * looks like that, while a script that the image copies at startup does not. Files whose generated names match one
 * pattern count as one file that ran several times. A file for which {@link entryOf} has no result is left out.
 * @param observations the observations of one container
 */
export function findStrayFiles(observations: readonly Observation[]): readonly Observation[] {
  const written = observations.filter(({ fileState }) => isChanged(fileState));
  return [...groupByEntry(written).values()]
    .filter((group) => group.length === 1)
    .flat()
    .filter((each) => each.count === 1 && msAfterStart(each, observations) > STARTUP_MS);
}

/**
 * Returns the milliseconds from a container's start until a program first ran. If the container started several times,
 * only its first and last start are recorded, and the latest recorded start before that exec counts. If learning saw no
 * start, the container's first observed exec counts.
 */
export function msAfterStart(
  { firstSeen }: Pick<Observation, 'firstSeen'>,
  observations: readonly Observation[],
): number {
  const seenMs = Date.parse(firstSeen);
  const starts = observations
    .filter(({ firstProcess }) => firstProcess === true)
    .flatMap(listStartTimes)
    .map(Date.parse);
  const beginningMs = Math.min(...observations.map((each) => Date.parse(each.firstSeen)));
  return seenMs - Math.max(beginningMs, ...starts.filter((startMs) => startMs <= seenMs));
}

/**
 * Returns the times at which a program started its container. If the program has several callers, its last exec need
 * not have been a start. For example, an injected command can run in the shell that is also the entrypoint.
 */
function listStartTimes({ firstSeen, lastSeen, callers = [] }: Observation): string[] {
  return new Set(callers.map(({ caller }) => caller)).size > 1 ? [firstSeen] : [firstSeen, lastSeen];
}

/**
 * Replaces allowed paths with a pattern that matches them. If the application may start at least one of the paths, the
 * pattern goes into `allowedPatterns`. If all of the paths are in `allowedInScripts`, the pattern goes into that list.
 */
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

/**
 * Whether {@link findLibraryEntries} suggests no `own` entry for a library, for example because its whole name is
 * generated. Promotion then adds no entry for that library, and leaves the decision to the user.
 */
function needsDirectory(file: LoadedFile): boolean {
  const path = listablePath({ executablePath: file.path });
  const library = path && findLibraryEntries(path, file);
  return library !== undefined && library.own === undefined;
}

export function isMemoryFile({ path, loadedAs }: LoadedFile): boolean {
  return loadedAs === 'Library' && path.startsWith(MEMORY_FILE);
}

/**
 * Returns what a policy must list to allow a file: the file's path, or a pattern if its name is generated. Returns
 * undefined if the path is invalid or too long for lists such as `allowedDrift`. Also returns undefined for a path that
 * contains `*`, because that character of a tenant's file name would become a wildcard.
 */
function entryOf(file: FileFacts & { readonly path: string }) {
  const { path: text, fileState, readOnlyVolume, loadedAs } = file;
  const isLibrary = loadedAs === 'Library';
  const parsed = parseExecutablePath(text);
  const exact = parsed.ok ? parsed.value : undefined;
  // A library can be loaded after it was deleted. Its reported path then ends with ` (deleted)`, and `listablePath`
  // removes that suffix. The path of a program is used as it is.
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
