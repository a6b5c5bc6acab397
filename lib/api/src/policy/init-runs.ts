// Finds the spans of time in which only a pod's init containers could write one of its volumes. With
// `initFiles: Allow`, a file whose last change lies in such a span counts as a file of the image (bpf/init_file.h). A
// "run" is one pass through all init containers. A pod has several runs if its sandbox is recreated, for example after
// a reboot.
import type { InitFile } from '../resources/file-state.ts';

/** The times in a pod's status are cut to whole seconds, so the real time can be up to this much later. */
const SECOND_MS = 1_000;
/**
 * How much earlier than its container's `startedAt` a process is assumed to have started at most. Container runtimes
 * take that timestamp only after the start.
 */
const START_LAG_MS = 2_000;
/**
 * The most init containers, and the most volumes, that are tracked for one pod. If a pod has more init containers,
 * `initFiles: Allow` does not cover the files that the additional ones write.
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
   * The number of init containers that start before the first sidecar that can write this volume. If no sidecar can
   * write the volume, this is the length of `initContainers`.
   */
  readonly beforeSidecar: number;
}

/**
 * The time at which a container first started in a pod sandbox, in milliseconds since 1970. If the time was read from
 * the pod's status, it is only an estimate (see {@link readStatusRun}).
 */
export interface ContainerStart {
  readonly container: string;
  readonly atMs: number;
}

/**
 * The start times of a pod's containers during one pass through its init containers. The list may end early, but it has
 * no gaps: if it has a container, it also has those that started before.
 */
export type InitRun = readonly ContainerStart[];

/** A span of time in milliseconds since 1970, which includes `fromMs` and excludes `untilMs`. It can be empty. */
export interface Span {
  readonly fromMs: number;
  readonly untilMs: number;
}

/**
 * The periods in which only a pod's init containers could write its volumes. The kernel compares a file's change time
 * with them, to decide whether an init container wrote the file.
 */
export interface InitTimes {
  /**
   * For each volume name, the spans of time in which only init containers could write the volume, the earliest first.
   * If the pod has run its init containers several times, only the first and the latest known run have a span.
   */
  readonly spans: ReadonlyMap<string, readonly Span[]>;
  /**
   * True if `spans` is known to be up to date, which means that the pod has not run its init containers again since.
   */
  readonly isCurrent: boolean;
}

/** Stands for all main containers of a pod in a list of container starts. No real container has an empty name. */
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
 * Reads from a pod's status when its containers started, up to the first init container that has not succeeded. The
 * first init container gets its `startedAt`. A later container gets the time at which the preceding init container
 * ended, rounded up to the next second, because a restart of the later container overwrites its own `startedAt`.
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
 * Returns the earliest time at which a pod's init containers may have written a file. Normally that is {@link
 * START_LAG_MS} before the first init container's `startedAt`. If the pod was restarted, the result is no earlier than
 * the end of its previous containers, which could write files too. Returns undefined if that end is unknown or may lie
 * after the start, or if the first init container has not started.
 */
export function readEarliestBegin(layout: InitLayout, status: InitStatus): number | undefined {
  const { initContainerStatuses = [], containerStatuses, ephemeralContainerStatuses = [] } = status;
  const opening = listFirstContainers(layout);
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
    // This container may have run before a restart of the pod if it, or the first init container, has been restarted.
    // Check both counts, because a `restartCount` returns to 0 once a container and its logs have been removed.
    const mayHaveRunBefore = restartCount > 0 || first?.restartCount !== 0;
    if (previous !== undefined) {
      const endedMs = toMs(previous.finishedAt) + SECOND_MS;
      if (!(endedMs <= startedMs)) return undefined;
      beginMs = Math.max(beginMs, endedMs);
    } else if (mayHaveRunBefore && instances.length <= restartCount) {
      // The container may have run more often than the status shows, because a status keeps only the last two runs. An
      // older run may have overlapped with the init containers and written files, so no safe time can be returned.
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
export function listFirstContainers({ initContainers }: InitLayout): readonly string[] {
  const first = initContainers.findIndex(({ isSidecar }) => !isSidecar);
  return initContainers.slice(0, first + 1).map(({ name }) => name);
}

/**
 * Returns the start times of the ephemeral containers (`kubectl debug`) that may have been running during the period
 * `run`. If the status lacks a container's start time, the container is assumed to have run since the period began.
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

/** Returns the period from the first to the last container start in `run`. */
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
 * containers could write a volume no longer grows, but an exact start time can still replace an estimated one.
 */
export function isRunOver({ initContainers }: InitLayout, run: InitRun): boolean {
  return run.some(({ container }) => !initContainers.some(({ name }) => name === container));
}

/**
 * Returns the period in which only init containers could write a volume. It begins when the first init container
 * starts, and ends when any other container starts that could write the volume. If the start times were estimated from
 * the pod's status, the period is an estimate too.
 *
 * While the init containers are still running, the period ends at the start of the latest one. So an init container may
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
