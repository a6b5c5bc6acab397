// Finds the spans of time in which only a pod's init containers could write one of its volumes. With
// `initFiles: Allow`, the kernel allows a file whose last change lies in such a span (bpf/init_file.h). A "run" is one
// pass through all init containers. A pod has several runs if its sandbox is recreated, for example after a reboot.
import type { InitFile } from '../resources/file-state.ts';

/** The times in a pod's status are cut to whole seconds, so the real time can be up to this much later. */
const SECOND_MS = 1_000;
/**
 * The time by which a process may have started before its container's `startedAt`. Container runtimes take that
 * timestamp after the start, and a busy node can be this slow.
 */
const START_LAG_MS = 2_000;
/**
 * The most init containers, and the most volumes, that an {@link InitLayout} holds. Files that a later init container
 * writes do not count as files of an init container.
 */
const MAX_LAYOUT_ITEMS = 64;

interface ContainerSpec {
  readonly name: string;
  readonly restartPolicy?: string | undefined;
  readonly volumeMounts?: readonly { readonly name: string; readonly readOnly?: boolean | undefined }[];
}

/** The fields of a pod's spec that say who can write its volumes. */
export interface InitSpec {
  readonly initContainers?: readonly ContainerSpec[];
  readonly volumes?: readonly { readonly name: string; readonly emptyDir?: { readonly medium?: string } }[];
  readonly shareProcessNamespace?: boolean;
  readonly hostPID?: boolean;
}

type Times = Readonly<Partial<Record<'startedAt' | 'finishedAt', string | null>>>;

interface ContainerStatus {
  readonly name: string;
  readonly state?: { readonly running?: Times; readonly terminated?: Times & { readonly exitCode?: number } };
  readonly lastState?: { readonly terminated?: Times };
  readonly restartCount?: number;
}

/** The fields of a pod's status that say when its containers ran. */
export interface InitStatus {
  readonly initContainerStatuses?: readonly ContainerStatus[];
  readonly containerStatuses?: readonly ContainerStatus[];
  readonly ephemeralContainerStatuses?: readonly ContainerStatus[];
}

/** The init containers of a pod, and the volumes that they can write. Both are fixed for the life of the pod. */
export interface InitLayout {
  /** The init containers, in the order in which they start. The list is empty if `volumes` is empty. */
  readonly initContainers: readonly { readonly name: string; readonly isSidecar: boolean }[];
  readonly volumes: readonly InitVolume[];
}

/** An `emptyDir` on disk that an init container mounts writable. */
export interface InitVolume {
  readonly name: string;
  /**
   * How many of `initContainers` start before the first sidecar that can write the volume. If there is no such sidecar,
   * it is the number of all of them.
   */
  readonly beforeSidecar: number;
}

/**
 * The time at which a container first started in a pod sandbox, in milliseconds since 1970. If the exact time is not
 * known, `atMs` is an earlier time.
 */
export interface ContainerStart {
  readonly container: string;
  readonly atMs: number;
}

/**
 * The container starts of one pass through a pod's init containers. Later starts may be missing, but none in between.
 */
export type InitRun = readonly ContainerStart[];

/** A span of time in milliseconds since 1970, which includes `fromMs` and excludes `untilMs`. It can be empty. */
export interface Span {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** The times that the kernel needs in order to decide which files a pod's init containers have written. */
export interface InitTimes {
  /**
   * For each volume name, the spans of time in which only init containers could write the volume, the earliest first.
   * There is one span for each time that the pod ran its init containers.
   */
  readonly spans: ReadonlyMap<string, readonly Span[]>;
  /** True if it is certain that the init containers have not run again since the last of `spans`. */
  readonly isCurrent: boolean;
}

/** A pseudo container name for the start of a pod's main containers, after all of its init containers have finished. */
const APPLICATION = '';

export function readInitLayout(spec: InitSpec): InitLayout {
  const initContainers = spec.initContainers?.slice(0, MAX_LAYOUT_ITEMS) ?? [];
  // If the containers share a PID namespace, any sidecar can write another container's volumes through /proc.
  const sharesProcesses = spec.shareProcessNamespace === true || spec.hostPID === true;
  const writable = initContainers.map(
    ({ volumeMounts = [] }) =>
      new Set(volumeMounts.filter((mount) => !mount.readOnly).map(({ name }) => name)),
  );
  const order = initContainers.map(({ name, restartPolicy }) => ({
    name,
    isSidecar: restartPolicy === 'Always',
  }));
  const filled: InitVolume[] = [];
  for (const { name, emptyDir } of spec.volumes ?? []) {
    const isOnDisk = emptyDir !== undefined && (emptyDir.medium ?? '') === '';
    if (!isOnDisk || filled.length === MAX_LAYOUT_ITEMS) continue;
    const mounts = (index: number): boolean => writable[index]?.has(name) === true;
    if (!order.some(({ isSidecar }, index) => !isSidecar && mounts(index))) continue;
    const sidecar = order.findIndex(
      ({ isSidecar }, index) => isSidecar && (sharesProcesses || mounts(index)),
    );
    filled.push({ name, beforeSidecar: sidecar < 0 ? order.length : sidecar });
  }
  return { initContainers: filled.length > 0 ? order : [], volumes: filled };
}

/**
 * Reads from a pod's status when its containers started, up to the first init container that has not succeeded. A
 * restart overwrites a container's `startedAt`, so each container after the first is dated by the end of the init
 * container before it, which is the earliest time at which it can have started.
 */
export function readStatusRun({ initContainers }: InitLayout, status: InitStatus): InitRun {
  const states = new Map(status.initContainerStatuses?.map(({ name, state }) => [name, state]));
  const starts: ContainerStart[] = [];
  let sidecars: string[] = [];
  let finishedMs: number | undefined;
  for (const { name, isSidecar } of [...initContainers, { name: APPLICATION, isSidecar: false }]) {
    if (isSidecar) {
      sidecars.push(name);
      continue;
    }
    const { running, terminated } = states.get(name) ?? {};
    const startedMs = toMs((terminated ?? running)?.startedAt);
    const atMs = finishedMs === undefined ? startedMs : finishedMs + SECOND_MS;
    if (Number.isNaN(atMs)) break;
    starts.push(...[...sidecars, name].map((container) => ({ container, atMs })));
    sidecars = [];
    // When a pod restarts, its later init containers still show the previous run for a while. So a container counts as
    // succeeded only if it started after the one before it had finished.
    const hasSucceeded = terminated?.exitCode === 0 && startedMs >= (finishedMs ?? 0);
    finishedMs = toMs(terminated?.finishedAt);
    if (!hasSucceeded || Number.isNaN(finishedMs)) break;
  }
  return [...starts, ...findEphemeralStarts(status, spanOfRun(starts))];
}

/**
 * Returns the earliest time at which the init containers in a pod's status may have written a file. That is up to
 * {@link START_LAG_MS} before the first `startedAt`, but never while a container from before a restart of the pod was
 * still running. Returns undefined if the status does not show when all such containers had ended.
 */
export function readEarliestBegin(layout: InitLayout, status: InitStatus): number | undefined {
  const { initContainerStatuses = [], containerStatuses, ephemeralContainerStatuses = [] } = status;
  const opening = listOpeningContainers(layout);
  const first = initContainerStatuses.find(({ name }) => name === opening.at(-1));
  const startedMs = toMs((first?.state?.terminated ?? first?.state?.running)?.startedAt);
  if (containerStatuses === undefined || Number.isNaN(startedMs)) return undefined;

  const regular = layout.initContainers.filter(({ isSidecar }) => !isSidecar).map(({ name }) => name);
  const laterSidecars = initContainerStatuses.filter(
    ({ name }) => !opening.includes(name) && !regular.includes(name),
  );
  let beginMs = startedMs - START_LAG_MS;
  for (const other of [...containerStatuses, ...laterSidecars, ...ephemeralContainerStatuses]) {
    const { state, lastState, restartCount = 0 } = other;
    const instances = [state?.terminated ?? state?.running, lastState?.terminated].filter(
      (times) => times !== undefined,
    );
    const previous = instances.find(({ startedAt }) => !(toMs(startedAt) >= startedMs));
    // Check whether this container may have run before the pod was restarted. The init container's `restartCount` of 0
    // does not rule that out, because the count starts again once a container and its logs have been removed.
    const mayHaveRunBefore = restartCount > 0 || first?.restartCount !== 0;
    if (previous !== undefined) {
      const endedMs = toMs(previous.finishedAt) + SECOND_MS;
      if (!(endedMs <= startedMs)) return undefined;
      beginMs = Math.max(beginMs, endedMs);
    } else if (mayHaveRunBefore && instances.length <= restartCount) {
      // The status keeps only the last two instances of a container. An older instance may have been running before the
      // pod was restarted, and it is unknown when that instance ended.
      return undefined;
    }
  }
  return beginMs;
}

/** Returns the latest start time among the init containers that are not sidecars, or undefined if none has started. */
export function readLatestInitStart(
  spec: InitSpec,
  { initContainerStatuses = [] }: InitStatus,
): number | undefined {
  const regular = spec.initContainers?.filter(({ restartPolicy }) => restartPolicy !== 'Always') ?? [];
  const starts = initContainerStatuses
    .filter(({ name }) => regular.some((each) => each.name === name))
    .map(({ state }) => toMs((state?.terminated ?? state?.running)?.startedAt))
    .filter(Number.isFinite);
  return starts.length === 0 ? undefined : Math.max(...starts);
}

/** Returns the containers that a pod starts first: any leading sidecars, and then the first ordinary init container. */
export function listOpeningContainers({ initContainers }: InitLayout): readonly string[] {
  const first = initContainers.findIndex(({ isSidecar }) => !isSidecar);
  return initContainers.slice(0, first + 1).map(({ name }) => name);
}

/**
 * Returns the starts of the ephemeral containers that may have been running during a span. A container whose times are
 * missing counts as running from the beginning of the span.
 */
function findEphemeralStarts({ ephemeralContainerStatuses = [] }: InitStatus, run: Span): ContainerStart[] {
  const starts: ContainerStart[] = [];
  for (const { name, state: { running, terminated } = {} } of ephemeralContainerStatuses) {
    const times = terminated ?? running;
    if (times === undefined || toMs(times.finishedAt) + SECOND_MS <= run.fromMs) continue;
    const atMs = Math.max(toMs(times.startedAt) || 0, run.fromMs);
    if (atMs < run.untilMs) starts.push({ container: name, atMs });
  }
  return starts;
}

function toMs(time: string | null | undefined): number {
  return Date.parse(time ?? '');
}

/** Returns the span from the earliest to the latest of the given container starts. */
export function spanOfRun(run: InitRun): Span {
  const times = run.map(({ atMs }) => atMs);
  return { fromMs: Math.min(...times), untilMs: Math.max(...times) };
}

/**
 * Merges two reports about the same pass through a pod's init containers. If both reports have a start time for a
 * container, the earlier time is kept.
 */
export function joinRuns(one: InitRun, other: InitRun): InitRun {
  const byContainer = Map.groupBy([...one, ...other], ({ container }) => container);
  return Array.from(byContainer, ([container, starts]) => ({ container, atMs: spanOfRun(starts).fromMs }));
}

/**
 * Whether a container other than an init container has started. From then on, the span of time in which only init
 * containers could write a volume is final.
 */
export function isRunOver({ initContainers }: InitLayout, run: InitRun): boolean {
  return run.some(({ container }) => !initContainers.some(({ name }) => name === container));
}

/**
 * Returns the span of time in which only init containers could write a volume. It begins when the first init container
 * starts, and so after the runtime has relabelled the volume. It ends when another container starts that could write
 * the volume.
 *
 * While the init containers are still running, the span ends at the start of the latest one. So an init container may
 * run files that earlier init containers left, but not files that it writes itself.
 */
export function findSpan({ initContainers }: InitLayout, volume: InitVolume, run: InitRun): Span {
  const regular = new Set(initContainers.filter(({ isSidecar }) => !isSidecar).map(({ name }) => name));
  const harmless = new Set(initContainers.slice(0, volume.beforeSidecar).map(({ name }) => name));
  const whole = spanOfRun(run);
  const firstInit = spanOfRun(run.filter(({ container }) => regular.has(container))).fromMs;
  const firstOther = spanOfRun(run.filter(({ container }) => !harmless.has(container))).fromMs;
  const fromMs = Math.min(firstInit, whole.untilMs);
  return { fromMs, untilMs: Math.max(fromMs, Math.min(firstOther, whole.untilMs)) };
}

/**
 * Decides from a file's change time whether an init container left the file. Mirrors `date_file` in bpf/init_file.h.
 */
export function dateFile(spans: readonly Span[], { isCurrent }: InitTimes, changedMs: number): InitFile {
  if (spans.some(({ fromMs, untilMs }) => changedMs >= fromMs && changedMs < untilMs)) return 'Left';
  const [first] = spans;
  return isCurrent && first !== undefined && changedMs >= first.fromMs ? 'Changed' : 'Unknown';
}
