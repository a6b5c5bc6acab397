// What the agent knows of the runs of one pod's init containers. The pod gets a new sandbox after a reboot, and its init
// containers then run again. The agent either watches a run from the start of its sandbox, or takes it from the pod's status.
// A second run in one sandbox does not count: an attacker can cause it by ending the application, and its `chown -R`
// would make a dropped file pass.

import {
  findSpan,
  isRunOver,
  joinRuns,
  listOpeningContainers,
  spanOfRun,
  type ContainerStart,
  type InitLayout,
  type InitRun,
  type InitTimes,
} from '@runtime-enforcer/api/policy/init-runs';
import type { Pod } from './pod-reader.ts';

/** Of one sandbox. Twice the init containers that a layout has. */
const MAX_CONTAINERS = 128;
/** The sandbox of a run from before the boot that the agent did not see. */
const ENDED_SANDBOX = 'ended';
/** The sandbox of a pod that the runtime has not reported. */
const UNKNOWN_SANDBOX = '';

interface KnownRun {
  readonly sandboxId: string;
  readonly starts: InitRun;
}

export class InitHistory {
  /** Undefined until the pod has been read. */
  layout: InitLayout | undefined;
  /** The first run and the latest one. `cp -n` keeps the files of the first, and other commands write them again. */
  #runs: readonly KnownRun[];
  #sandboxId = UNKNOWN_SANDBOX;
  /** The runtime has reported every start in this sandbox. */
  #isWatched = false;
  /** The latest run is from the status, so an exact time can still shorten it. */
  #isRounded = false;
  /** The containers of this sandbox, each with the time at which it started, or infinity before that. */
  readonly #containers = new Map<string, number>();

  constructor(layout?: InitLayout, runs: readonly KnownRun[] = []) {
    this.layout = layout;
    this.#runs = runs;
  }

  get runs(): readonly KnownRun[] {
    return this.#runs;
  }

  /** Whether the pod must be read, to decide about the files of the containers that the runtime has reported. */
  get needsRead(): boolean {
    return this.layout === undefined || (this.layout.volumes.length > 0 && !this.#isCurrent(this.layout));
  }

  /** Undefined unless init containers are known to fill a volume. */
  get times(): InitTimes | undefined {
    const { layout } = this;
    if (layout === undefined || layout.volumes.length === 0) return undefined;
    const spans = layout.volumes.map(
      (volume) => [volume.name, this.#runs.map(({ starts }) => findSpan(layout, volume, starts))] as const,
    );
    return { spans: new Map(spans), isCurrent: this.#isCurrent(layout) };
  }

  /** Call when a sandbox has started, before its first container. */
  watch(sandboxId: string): void {
    this.#enter(sandboxId);
    this.#isWatched = true;
  }

  /** Call when an event may have been lost. */
  stopWatching(): void {
    this.#isWatched = false;
  }

  addCreation(container: string, sandboxId: string): void {
    this.#enter(sandboxId);
    // Kubelet starts each container before it creates the next one. A restored checkpoint starts without an event.
    if (this.#containers.values().some((atMs) => atMs === Infinity)) this.#isWatched = false;
    this.addContainer(container);
  }

  /** Returns whether the container is new. */
  addContainer(container: string): boolean {
    if (this.#containers.has(container)) return false;
    if (this.#containers.size < MAX_CONTAINERS) this.#containers.set(container, Infinity);
    else this.#isWatched = false;
    return true;
  }

  /** Returns whether the runs have changed. @param readTime is called only if the time matters */
  addStart(container: string, sandboxId: string, readTime: () => number): boolean {
    this.#enter(sandboxId);
    this.addContainer(container);
    if (this.#containers.get(container) !== Infinity) return false;
    const { layout } = this;
    const starts = this.#currentRun();
    const isFinal = layout !== undefined && isRunOver(layout, starts) && !this.#isRounded;
    if (isFinal || layout?.volumes.length === 0) return false;
    const atMs = readTime();
    this.#containers.set(container, atMs);
    // A run must not continue after a start that it may lack.
    if (!this.#isWatched && atMs >= spanOfRun(starts).untilMs) return false;
    this.#keep({ sandboxId, starts: joinRuns(starts, [{ container, atMs }]) }, starts);
    return true;
  }

  /** Takes the layout from a pod, and the run of its status unless the agent knows better. */
  addPod(
    { initLayout, initRun: shown, initBeginMs }: Pick<Pod, 'initLayout' | 'initRun' | 'initBeginMs'>,
    bootedAtMs: number,
  ): void {
    this.layout = initLayout;
    if (initLayout.volumes.length === 0) this.#runs = [];
    if (!this.needsRead || shown.length === 0) return;
    const { fromMs, untilMs } = spanOfRun(shown);
    const latest = this.#runs.at(-1);
    const sandboxId = fromMs < bootedAtMs ? ENDED_SANDBOX : this.#sandboxId;
    const known = latest !== undefined && fromMs <= spanOfRun(latest.starts).untilMs ? latest : undefined;
    if (known !== undefined) {
      // The status can still show the run of a previous sandbox.
      const isOfSandbox = known.sandboxId === sandboxId || known.sandboxId === UNKNOWN_SANDBOX;
      if (!isOfSandbox || untilMs < spanOfRun(known.starts).fromMs) return;
    }
    const exact = sandboxId === ENDED_SANDBOX ? [] : this.#startsBefore(untilMs);
    const begin = listOpeningContainers(initLayout).map((container) => ({
      container,
      atMs: initBeginMs ?? fromMs,
    }));
    this.#keep(
      { sandboxId, starts: joinRuns(shown, [...begin, ...exact, ...(known?.starts ?? [])]) },
      known?.starts,
    );
    this.#isRounded = true;
  }

  #enter(sandboxId: string): void {
    if (sandboxId === this.#sandboxId) return;
    this.#sandboxId = sandboxId;
    this.#isWatched = false;
    this.#isRounded = false;
    this.#containers.clear();
  }

  #currentRun(): InitRun {
    const latest = this.#runs.at(-1);
    return latest?.sandboxId === this.#sandboxId ? latest.starts : [];
  }

  /** Whether the latest run has every init container that precedes a container of this sandbox. */
  #isCurrent(layout: InitLayout): boolean {
    const starts = this.#currentRun();
    if (this.#isWatched || isRunOver(layout, starts)) return true;
    const reached = new Set(starts.map(({ container }) => container));
    for (const name of listOpeningContainers(layout)) reached.add(name);
    return this.#containers.keys().every((container) => reached.has(container));
  }

  /** The status rounds its times up. A container that is known to have started earlier ends a span earlier. */
  #startsBefore(untilMs: number): ContainerStart[] {
    const starts = Array.from(this.#containers, ([container, atMs]) => ({ container, atMs }));
    return starts.filter(({ atMs }) => atMs < untilMs);
  }

  /** Makes `run` the latest one, in place of the run with the starts `replaced`. A run of one start has no span. */
  #keep(run: KnownRun, replaced: InitRun | undefined): void {
    const first = this.#runs.find(({ starts }) => starts !== replaced && starts.length > 1);
    this.#runs = first === undefined ? [run] : [first, run];
  }
}
