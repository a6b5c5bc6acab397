// Finds the spans of time in which only a pod's init containers could write one of its volumes. Under
// `initFiles: Allow`, the kernel passes a file whose last change lies in such a span (bpf/init_file.h).
import type { InitFile } from '../resources/file-state.ts';

/** The status of a pod has its times to the second. */
const SECOND_MS = 1_000;
/** The runtimes take `startedAt` after the process has started. A busy node can take this long for that. */
const START_LAG_MS = 2_000;
/** Of init containers, and of volumes, in a layout. A further init container ends every span. */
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

/** The init containers of a pod, and the volumes that they fill. It never changes. */
export interface InitLayout {
  /** In the order in which they start. Empty if there are no such volumes. */
  readonly initContainers: readonly { readonly name: string; readonly isSidecar: boolean }[];
  readonly volumes: readonly InitVolume[];
}

/** An `emptyDir` on disk that an init container mounts writable. */
export interface InitVolume {
  readonly name: string;
  /** How many of `initContainers` precede the first sidecar that can write the volume. */
  readonly beforeSidecar: number;
}

/** The first start of a container in a sandbox, or a time before it, in milliseconds since 1970. */
export interface ContainerStart {
  readonly container: string;
  readonly atMs: number;
}

/** One run of a pod's init containers. No start is missing before the last one. */
export type InitRun = readonly ContainerStart[];

/** From the first time, and until before the second, in milliseconds since 1970. It can be empty. */
export interface Span {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** What the kernel needs to know of a pod. */
export interface InitTimes {
  /** By the name of the volume: one span for each known run, the earliest first. */
  readonly spans: ReadonlyMap<string, readonly Span[]>;
  /** No run after the known ones can have written the volumes. */
  readonly isCurrent: boolean;
}

/** In a run from a pod's status, this stands for the containers that follow the init containers. */
const APPLICATION = '';

export function readInitLayout(spec: InitSpec): InitLayout {
  const initContainers = spec.initContainers?.slice(0, MAX_LAYOUT_ITEMS) ?? [];
  // In one PID namespace, a process reaches the mounts of another container through /proc.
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
 * The run that a pod's status shows, as far as its init containers have succeeded. A container cannot have started before
 * the previous init container finished. Its own `startedAt` is of no use, because a restart replaces it.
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
    // While the init containers run again, the later ones still have the state of the previous run.
    const hasSucceeded = terminated?.exitCode === 0 && startedMs >= (finishedMs ?? 0);
    finishedMs = toMs(terminated?.finishedAt);
    if (!hasSucceeded || Number.isNaN(finishedMs)) break;
  }
  return [...starts, ...findEphemeralStarts(status, spanOfRun(starts))];
}

/**
 * The earliest time at which the run of {@link readStatusRun} may have written a file. It precedes the first `startedAt`
 * only as far as the status shows that no container of a previous run was left. Undefined if the status does not show that.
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
    // An init container's count can begin again at 0 once its container and its logs have been removed.
    const mayHaveRunBefore = restartCount > 0 || first?.restartCount !== 0;
    if (previous !== undefined) {
      const endedMs = toMs(previous.finishedAt) + SECOND_MS;
      if (!(endedMs <= startedMs)) return undefined;
      beginMs = Math.max(beginMs, endedMs);
    } else if (mayHaveRunBefore && instances.length <= restartCount) {
      // The status has only the last two instances of a container, and that of the previous run is not among them.
      return undefined;
    }
  }
  return beginMs;
}

/** When the latest init container started that is no sidecar. Undefined if none has. */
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

/** The containers with which a run begins: the leading sidecars, and then the first other init container. */
export function listOpeningContainers({ initContainers }: InitLayout): readonly string[] {
  const first = initContainers.findIndex(({ isSidecar }) => !isSidecar);
  return initContainers.slice(0, first + 1).map(({ name }) => name);
}

/** The ephemeral containers that may have run during a span. One without times may have run at any time. */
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

/** From the first start of a run to the last one. */
export function spanOfRun(run: InitRun): Span {
  const times = run.map(({ atMs }) => atMs);
  return { fromMs: Math.min(...times), untilMs: Math.max(...times) };
}

/** Joins what two sources know of one run. The earlier time of a container counts. */
export function joinRuns(one: InitRun, other: InitRun): InitRun {
  const byContainer = Map.groupBy([...one, ...other], ({ container }) => container);
  return Array.from(byContainer, ([container, starts]) => ({ container, atMs: spanOfRun(starts).fromMs }));
}

/** Whether a container that is not among the init containers has started, so that no span of the run can grow. */
export function isRunOver({ initContainers }: InitLayout, run: InitRun): boolean {
  return run.some(({ container }) => !initContainers.some(({ name }) => name === container));
}

/**
 * A span begins with the first init container, which starts after the runtime has relabelled the volume. It ends when
 * another container starts that could write the volume. Until then it reaches to the latest start, so that an init
 * container runs what earlier ones left, and not what it writes itself.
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

/** As `date_file` in bpf/init_file.h. */
export function dateFile(spans: readonly Span[], { isCurrent }: InitTimes, changedMs: number): InitFile {
  if (spans.some(({ fromMs, untilMs }) => changedMs >= fromMs && changedMs < untilMs)) return 'Left';
  const [first] = spans;
  return isCurrent && first !== undefined && changedMs >= first.fromMs ? 'Changed' : 'Unknown';
}
