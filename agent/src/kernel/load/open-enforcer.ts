import { createHash } from 'node:crypto';
import { mkdir, readFile } from 'node:fs/promises';
import { describeError } from '@runtime-enforcer/api/base/errors';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { withSkipCause, type Attachment } from './attachment.ts';
import { carryOverBindings, openPinnedBindings } from './carry-over.ts';
import type { EnforcerAttachment, KernelEnforcer } from '../enforcer.ts';
import type { CountFailure } from '../failures.ts';
import { createFileChecks, isFileCheckPin, type OwnedFileChecks } from '../file-checks.ts';
import { ABI_VERSION } from '../gen/abi.ts';
import {
  DEFAULT_CAPACITY,
  planLoad,
  randomHashSeed,
  type DenialError,
  type LoadFacts,
  type LoadPlan,
} from './load-plan.ts';
import {
  isSameDefinition,
  isSharedMap,
  createKernelMaps,
  createSharedMaps,
  OPTIONAL_MAPS,
  type KernelMaps,
} from '../maps.ts';
import {
  isNativeError,
  type Native,
  type NativeMap,
  type NativeObject,
  type LoadOptions,
  type MapDefinition,
} from '../native.ts';
import { createNodeSettings } from '../node-settings.ts';
import {
  DEFAULT_PIN_ROOT,
  listPins,
  pinDirectory,
  pinnedAbis,
  promoteNext,
  removePins,
  type PinDirectory,
} from './pins.ts';
import { replaceLinks } from './program-links.ts';
import { hasReturnProbes, randomProbeCookie, withCookies } from './return-probes.ts';
import { createRunningEnforcer, type ReturnProbes } from './running-enforcer.ts';
import { createStamps } from './stamps.ts';
import { forgetLearned } from '../seen-reading.ts';
import { convertReleasedTables } from '../shell-tables.ts';
import { addShortenedEntries } from '../shortened-entries.ts';

const MARKS = 'entering_marks';

export interface OpenOptions {
  readonly native: Native;
  readonly log: Logger;
  readonly countFailure: CountFailure;
  /** The path of the compiled BPF program. */
  readonly objectPath: string;
  readonly facts: LoadFacts;
  readonly attachment: Attachment;
  /** The output of `uname -r`. A pinned program is reused only if it was loaded for the same kernel release. */
  readonly kernelRelease: string;
  /** The number of entries in the map for paths of up to 28 bytes. The maps for longer paths are smaller. */
  readonly capacity?: number | undefined;
  /** The error that a denied exec returns; the default is `EPERM`. Changing it replaces the pinned program. */
  readonly denialError?: DenialError | undefined;
  readonly pinRoot?: string;
}

interface Opened {
  readonly maps: ReadonlyMap<string, NativeMap>;
  readonly object: NativeObject | undefined;
  readonly fileChecks: OwnedFileChecks;
  readonly adopted: EnforcerAttachment['adopted'];
  readonly commit: (() => Promise<void>) | undefined;
}

/**
 * Takes over the BPF program that the previous agent pinned, or attaches a new one. The caller must hold the lock from
 * `acquireOwnership`. If this function fails, the previous program continues to enforce, unless the new program has
 * already replaced it.
 * - If the pinned maps have this agent's ABI version and capacity, they are kept. If the pinned program comes from
 *   another build, it is replaced, and execs are checked throughout.
 * - Otherwise their content is copied into new maps. If it cannot all be copied, the kernel keeps using the old maps
 *   until the caller has filled the new ones and called `commit()`.
 *
 * If the attachment has a fallback, that is used when the preferred programs cannot be loaded or attached.
 */
export async function openEnforcer(options: OpenOptions): Promise<KernelEnforcer> {
  const { fallback } = options.attachment;
  try {
    return await openAttachment(options);
  } catch (error) {
    if (fallback === undefined || !isNativeError(error)) throw error;
    const attachment = withSkipCause(fallback, 'probes_failed', describeError(error));
    return await openAttachment({ ...options, attachment });
  }
}

async function openAttachment(options: OpenOptions): Promise<KernelEnforcer> {
  const { native, log, attachment, pinRoot = DEFAULT_PIN_ROOT } = options;
  const plan = planLoad(
    options.facts,
    attachment.programs,
    options.capacity ?? DEFAULT_CAPACITY,
    options.denialError,
  );
  const build = buildDigest(await readFile(options.objectPath), plan, options.kernelRelease);
  await mkdir(pinRoot, { recursive: true, mode: 0o700 });
  await finishInterrupted(pinRoot);

  const live = pinDirectory(pinRoot, ABI_VERSION);
  const opened =
    (await openOverPinnedMaps(options, plan, live, build)) ??
    (await openWithNewMaps(options, plan, live, build));
  const maps = createKernelMaps(opened.maps, plan);
  // The kernel does not report a learned exec again while it has a counter for that exec, and the previous agent may
  // have exited before it saved them all. So delete those counters.
  await forgetLearned(maps.seen);
  const described = describeAttachment(options, plan, opened.adopted);
  if (opened.adopted !== 'adopted' && opened.commit !== undefined) {
    log.info({ pinRoot }, 'the previous program stays active until the new maps are filled');
  }
  logAttachment(log, described);
  return createRunningEnforcer({
    native,
    log,
    countFailure: options.countFailure,
    attachment: described,
    probes: createReturnProbes(options, plan, live, opened.maps),
    maps,
    pins: live,
    pinRoot,
    commit: opened.commit,
    fileChecks: opened.fileChecks,
    close: () => {
      for (const map of opened.maps.values()) map.close();
      opened.object?.close();
    },
  });
}

function logAttachment(log: Logger, attachment: EnforcerAttachment): void {
  log[attachment.degraded === undefined ? 'info' : 'warn'](
    { ...attachment },
    `checking execs by ${attachment.kind}: ${attachment.degraded ?? attachment.reason}`,
  );
}

/** Returns what the running agent needs to test its return probes, and to give them up. */
function createReturnProbes(
  options: OpenOptions,
  probedPlan: LoadPlan,
  live: PinDirectory,
  maps: ReadonlyMap<string, NativeMap>,
): ReturnProbes | undefined {
  const { fallback } = options.attachment;
  const tests = maps.get('probe_tests');
  if (fallback === undefined || tests === undefined) return undefined;
  return {
    tests,
    async attachCopies(problem) {
      const plan = { ...probedPlan, programs: fallback.programs };
      const build = buildDigest(await readFile(options.objectPath), plan, options.kernelRelease);
      using object = await load(options, plan, maps);
      await replaceLinks(live, object, plan.programs, build);
      const attachment = withSkipCause(fallback, 'probes_failed', problem);
      const described = describeAttachment({ ...options, attachment }, plan, 'replaced');
      logAttachment(options.log, described);
      return described;
    },
  };
}

/**
 * Reuses the pinned maps, and replaces the pinned program if it comes from another build. Returns undefined if there
 * are no pinned maps that this program can use.
 */
async function openOverPinnedMaps(
  options: OpenOptions,
  plan: LoadPlan,
  live: PinDirectory,
  build: string,
): Promise<Opened | undefined> {
  const pins = await listPins(live);
  if (pins === undefined) return undefined;
  const pinned = openMatchingMaps(options, plan, live, pins.maps);
  if (pinned === undefined) return undefined;
  const fileChecks = openFileChecks(options, plan, pinned, build);
  fileChecks.start(live);
  try {
    const isWhole = plan.programs.every((name) => pins.links.includes(name) && pins.programs.includes(name));
    const execLinks = pins.links.filter((name) => !isFileCheckPin(name));
    if (pins.build === build && isWhole && execLinks.length === plan.programs.length) {
      await fileChecks.adopt(live);
      await removeOthers(options, live);
      return { maps: pinned, object: undefined, fileChecks, adopted: 'adopted', commit: undefined };
    }
    const object = await load(options, plan, pinned);
    try {
      await completeLists(options, plan, pinned);
      await replaceLinks(live, object, plan.programs, build);
    } catch (error) {
      object.close();
      throw error;
    }
    await removeOthers(options, live);
    return { maps: pinned, object, fileChecks, adopted: 'replaced', commit: undefined };
  } catch (error) {
    for (const map of pinned.values()) map.close();
    throw error;
  }
}

async function openWithNewMaps(
  options: OpenOptions,
  plan: LoadPlan,
  live: PinDirectory,
  build: string,
): Promise<Opened> {
  const { pinRoot = DEFAULT_PIN_ROOT } = options;
  const replaced = await activePins(pinRoot, live);
  const object = await loadWithMarksOf(replaced, options, plan);
  const maps = createSharedMaps(object);
  const fileChecks = openFileChecks(options, plan, maps, build);
  const commit = async (): Promise<void> => {
    const next = pinDirectory(pinRoot, ABI_VERSION, 'next');
    await mkdir(next.path, { mode: 0o700 });
    try {
      for (const [name, map] of maps) map.pin(next.map(name));
      await completeLists(options, plan, maps);
      await fileChecks.prepare(next, await activePins(pinRoot, live));
      await replaceLinks(next, object, plan.programs, build);
    } catch (error) {
      await removePins(next.path);
      throw error;
    }
    await promoteNext(pinRoot, ABI_VERSION);
    fileChecks.start(live);
  };
  try {
    const target = createKernelMaps(maps, plan);
    createNodeSettings(target.settings).reset();
    const isWhole = replaced === undefined || (await carryOver(options, replaced, target));
    // If all containers were copied, switch to the new maps now. Otherwise the old maps stay in effect, but the agent
    // still reads its allow-lists from the new maps. So convert those allow-lists to the current format in that case
    // too.
    await (isWhole ? commit() : completeLists(options, plan, maps));
    return {
      maps,
      object,
      fileChecks,
      adopted: replaced === undefined ? 'fresh' : 'replaced',
      commit: isWhole ? undefined : commit,
    };
  } catch (error) {
    object.close();
    throw error;
  }
}

/**
 * Loads the BPF program with new maps, but reuses the previous agent's map `entering_marks`, which identifies the
 * processes of probes and `kubectl exec`. A copy would miss processes, because the previous program keeps adding them
 * until it is replaced. Reuse is possible because the size of that map does not depend on `--capacity`.
 */
async function loadWithMarksOf(
  replaced: PinDirectory | undefined,
  options: OpenOptions,
  plan: LoadPlan,
): Promise<NativeObject> {
  if (replaced === undefined || (await listPins(replaced))?.maps.includes(MARKS) !== true)
    return await load(options, plan);
  using marks = options.native.openPinnedMap(replaced.map(MARKS));
  const wanted = readSharedMaps(options, plan).find(({ name }) => name === MARKS);
  if (wanted !== undefined && isSameDefinition(marks, wanted))
    return await load(options, plan, new Map([[MARKS, marks]]));
  options.countFailure('carry_over');
  options.log.warn(
    { pins: replaced.path },
    `map ${MARKS} has another size or type; running probes and sessions of kubectl exec lose their shells`,
  );
  return await load(options, plan);
}

/**
 * Converts the allow-lists that an older agent left in the kernel to the format of the current BPF program. This
 * affects shell commands, and paths in ConfigMap and Secret volumes. Errors are logged and counted, and are not thrown.
 */
async function completeLists(
  { log, countFailure }: OpenOptions,
  plan: LoadPlan,
  maps: ReadonlyMap<string, NativeMap>,
): Promise<void> {
  const kernelMaps = createKernelMaps(maps, plan);
  try {
    await convertReleasedTables(kernelMaps);
  } catch (error) {
    countFailure('inherited_list_incomplete');
    log.error(
      { err: error },
      'listed shell commands are denied until their policies are loaded: their tables could not be converted',
    );
  }
  try {
    await addShortenedEntries(kernelMaps.allowed);
  } catch (error) {
    countFailure('inherited_list_incomplete');
    log.error(
      { err: error },
      'allowed files of ConfigMap and Secret volumes may be denied: their paths could not be added to the allow-lists; ' +
        'if a table is full, start the agent with a higher --capacity',
    );
  }
}

/** Copies the bound containers from the pinned maps into the new maps. Returns whether all of them were copied. */
async function carryOver(
  { native, log, countFailure }: OpenOptions,
  replaced: PinDirectory,
  target: KernelMaps,
): Promise<boolean> {
  try {
    using opened = new DisposableStack();
    const pinned = await openPinnedBindings(native, replaced, opened);
    const { carried, left } = await carryOverBindings(pinned, target);
    log.info({ pins: replaced.path, containers: carried }, 'carried bound containers over into new maps');
    if (left === 0) return true;
    countFailure('carry_over');
    log.warn(
      { pins: replaced.path, containers: left },
      'the allow-lists of some containers do not fit into the new maps; start the agent with a higher --capacity',
    );
  } catch (error) {
    countFailure('carry_over');
    log.error(
      { err: error, pins: replaced.path },
      'bound containers could not be carried over into new maps',
    );
  }
  return false;
}

async function load(
  options: OpenOptions,
  plan: LoadPlan,
  reuse?: ReadonlyMap<string, NativeMap>,
): Promise<NativeObject> {
  try {
    const cookie = randomProbeCookie();
    const object = await options.native.loadAsync(options.objectPath, toLoadOptions(plan, cookie, reuse));
    return withCookies(object, cookie);
  } catch (error) {
    logVerifierError(options, plan.programs, error);
    throw error;
  }
}

/**
 * Creates the manager of the programs that check interpreters, libraries and scripts. Those programs share the pinned
 * maps with the exec check, but have their own path buffers.
 */
function openFileChecks(
  options: OpenOptions,
  plan: LoadPlan,
  maps: ReadonlyMap<string, NativeMap>,
  build: string,
): OwnedFileChecks {
  const { native, attachment, log, countFailure } = options;
  return createFileChecks({
    stamps: createStamps(native, build),
    kind: attachment.kind,
    usesProbes: hasReturnProbes(attachment.programs),
    log,
    countFailure,
    load: (programs) => load(options, { ...plan, programs }, maps),
  });
}

function toLoadOptions(
  { programs, constants, omittedMaps, maxEntries, keySizes }: LoadPlan,
  probeCookie: number,
  reuse?: ReadonlyMap<string, NativeMap>,
): LoadOptions {
  return {
    programs,
    constants: { ...constants, hash_seed: randomHashSeed(), probe_cookie: probeCookie },
    omittedMaps,
    maxEntries,
    keySizes,
    reuseMaps: Object.fromEntries(reuse ?? []),
  };
}

function logVerifierError(
  { log, kernelRelease }: OpenOptions,
  programs: readonly string[],
  error: unknown,
): void {
  if (!isNativeError(error) || error.verifierLog === undefined) return;
  log.error(
    { kernel: kernelRelease, programs, verifierLog: error.verifierLog },
    "the kernel's verifier rejected the program; report this with the log and the kernel's version",
  );
}

function toMapOptions({ omittedMaps, maxEntries, keySizes }: LoadPlan): LoadOptions {
  return { programs: [], omittedMaps, maxEntries, keySizes };
}

/** Returns the definitions of the maps that this agent pins. */
function readSharedMaps({ native, objectPath }: OpenOptions, plan: LoadPlan): MapDefinition[] {
  return native.readMapDefinitions(objectPath, toMapOptions(plan)).filter(({ name }) => isSharedMap(name));
}

/**
 * Opens the BPF maps that the previous agent pinned. If an older agent did not have one of the `OPTIONAL_MAPS`, that
 * map is created and pinned. Returns undefined if any other map is missing, or if a map's type or size is not what this
 * agent needs.
 */
function openMatchingMaps(
  options: OpenOptions,
  plan: LoadPlan,
  live: PinDirectory,
  names: readonly string[],
): Map<string, NativeMap> | undefined {
  const { native, log } = options;
  const opened = new Map<string, NativeMap>();
  let why: string | undefined;
  const definitions = readSharedMaps(options, plan);
  const added = definitions
    .map(({ name }) => name)
    .filter((name) => OPTIONAL_MAPS.has(name) && !names.includes(name));
  if (added.length > 0) {
    using made = native.load(options.objectPath, toMapOptions(plan));
    for (const name of added) made.maps.get(name)?.pin(live.map(name));
  }
  try {
    for (const wanted of definitions) {
      const { name } = wanted;
      const pinned =
        added.includes(name) || names.includes(name) ? native.openPinnedMap(live.map(name)) : undefined;
      if (pinned !== undefined) opened.set(name, pinned);
      if (pinned === undefined || !isSameDefinition(pinned, wanted)) {
        why ??= pinned === undefined ? `map ${name} is missing` : `map ${name} has another size or type`;
      }
    }
  } catch (error) {
    for (const map of opened.values()) map.close();
    throw error;
  }
  if (why === undefined) return opened;
  for (const map of opened.values()) map.close();
  log.info({ pins: live.path, why }, 'the pinned maps cannot be kept; new ones will replace them');
  return undefined;
}

/**
 * Cleans up after an agent that was killed while it replaced the maps. A complete replacement is activated, and an
 * incomplete one is removed.
 */
async function finishInterrupted(pinRoot: string): Promise<void> {
  const next = pinDirectory(pinRoot, ABI_VERSION, 'next');
  const pins = await listPins(next);
  if (pins === undefined) return;
  if (pins.build === undefined) await removePins(next.path);
  else await promoteNext(pinRoot, ABI_VERSION);
}

/** Returns the pin directory whose programs are attached now. It may belong to another ABI version. */
async function activePins(pinRoot: string, live: PinDirectory): Promise<PinDirectory | undefined> {
  if (((await listPins(live))?.links.length ?? 0) > 0) return live;
  const other = (await pinnedAbis(pinRoot)).filter((abi) => abi !== live.abi).at(-1);
  return other === undefined ? undefined : pinDirectory(pinRoot, other);
}

async function removeOthers({ pinRoot = DEFAULT_PIN_ROOT }: OpenOptions, live: PinDirectory): Promise<void> {
  for (const abi of await pinnedAbis(pinRoot)) {
    if (abi !== live.abi) await removePins(pinDirectory(pinRoot, abi).path);
  }
}

/**
 * Returns a hash of the BPF object file, its load settings and the kernel release. If the pinned program has the same
 * hash, it need not be replaced. The random constants are left out, because they differ at each load.
 */
function buildDigest(object: Uint8Array, plan: LoadPlan, kernelRelease: string): string {
  const { programs, constants } = plan;
  return createHash('sha256')
    .update(object)
    .update(JSON.stringify([programs, constants, kernelRelease]))
    .digest('hex')
    .slice(0, 32);
}

function describeAttachment(
  { attachment, kernelRelease }: OpenOptions,
  plan: LoadPlan,
  adopted: EnforcerAttachment['adopted'],
): EnforcerAttachment {
  const { kind, programs, reason, degraded, skipCause } = attachment;
  const several = hasReturnProbes(programs) ? 'fmod_ret+probes' : 'fmod_ret+copies';
  return {
    programs,
    kind: programs.length > 1 ? several : kind,
    reason,
    ...(degraded !== undefined && { degraded }),
    ...(skipCause !== undefined && { skipCause }),
    kernel: kernelRelease,
    pathBytesMax: plan.pathBytesMax,
    adopted,
  };
}
