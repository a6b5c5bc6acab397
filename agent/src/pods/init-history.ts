// Records when the init containers of one pod ran. `initFiles: Allow` needs these times, because it allows the files
// that were last changed while only init containers could write a volume.
//
// A "run" is one pass through the init containers. After a reboot, the pod gets a new sandbox and has another run. The
// agent either follows a run through the runtime's events, or reads it from the pod's status. A second run in the same
// sandbox does not count: an attacker can cause one by ending the application, and a `chown -R` in an init container
// would then make the attacker's file pass.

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

/** The largest number of containers that are recorded for one sandbox. It is twice the limit on init containers. */
const MAX_CONTAINERS = 128;
/**
 * A placeholder for the sandbox ID. It marks init containers that ran before the node's last boot, in a sandbox that
 * the agent has not seen.
 */
const ENDED_SANDBOX = 'ended';
/** Stands in for the sandbox ID until the runtime has reported the pod. */
const UNKNOWN_SANDBOX = '';

interface KnownRun {
  readonly sandboxId: string;
  readonly starts: InitRun;
}

export class InitHistory {
  /** The pod's init containers and the volumes that they fill. It is undefined until the pod has been read. */
  layout: InitLayout | undefined;
  /**
   * When the init containers ran for the first time, and when they ran last, for example after a reboot. Files from
   * both times must be allowed: an init container with `cp -n` keeps the files of the first time, whereas other
   * commands write them again.
   */
  #runs: readonly KnownRun[];
  #sandboxId = UNKNOWN_SANDBOX;
  /** Whether the runtime has reported every container start in the current sandbox to this agent. */
  #isWatched = false;
  /**
   * Whether the latest start times were taken from the pod's status, which has only whole seconds. An exact time from
   * the runtime can then still correct them.
   */
  #isRounded = false;
  /**
   * The containers of the current sandbox by name, each with its start time, or with infinity if it has not started.
   */
  readonly #containers = new Map<string, number>();

  constructor(layout?: InitLayout, runs: readonly KnownRun[] = []) {
    this.layout = layout;
    this.#runs = runs;
  }

  get runs(): readonly KnownRun[] {
    return this.#runs;
  }

  /**
   * Whether the agent must read the pod from the API server, because it does not know which volumes the init containers
   * fill, or may have missed the start of a container.
   */
  get needsRead(): boolean {
    return this.layout === undefined || (this.layout.volumes.length > 0 && !this.#isCurrent(this.layout));
  }

  /**
   * The periods in which only init containers could write each volume. It is undefined unless they are known to fill
   * one.
   */
  get times(): InitTimes | undefined {
    const { layout } = this;
    if (layout === undefined || layout.volumes.length === 0) return undefined;
    const spans = layout.volumes.map(
      (volume) => [volume.name, this.#runs.map(({ starts }) => findSpan(layout, volume, starts))] as const,
    );
    return { spans: new Map(spans), isCurrent: this.#isCurrent(layout) };
  }

  /**
   * Records that the agent will see every container start in this sandbox. Call it before the sandbox's first
   * container.
   */
  watch(sandboxId: string): void {
    this.#enter(sandboxId);
    this.#isWatched = true;
  }

  /** Records that an event of the runtime may have been lost, so that the start times may be incomplete. */
  stopWatching(): void {
    this.#isWatched = false;
  }

  addCreation(container: string, sandboxId: string): void {
    this.#enter(sandboxId);
    // The kubelet starts each container before it creates the next one. If an earlier container has not started, the
    // agent may have missed that start: a restored checkpoint, for example, starts without an event.
    if (this.#containers.values().some((atMs) => atMs === Infinity)) this.#isWatched = false;
    this.addContainer(container);
  }

  /** Records a container of the current sandbox, and returns whether it was unknown until now. */
  addContainer(container: string): boolean {
    if (this.#containers.has(container)) return false;
    if (this.#containers.size < MAX_CONTAINERS) this.#containers.set(container, Infinity);
    else this.#isWatched = false;
    return true;
  }

  /**
   * Records the first start of a container, and returns whether that has changed the stored times.
   * @param readTime returns the start time, and is called only if the time is needed
   */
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
    // Recording this start would extend the period in which the volume's files are trusted. Do not do that if the agent
    // may have missed an earlier start, because the missed container could have written to the volume in between.
    if (!this.#isWatched && atMs >= spanOfRun(starts).untilMs) return false;
    this.#keep({ sandboxId, starts: joinRuns(starts, [{ container, atMs }]) }, starts);
    return true;
  }

  /**
   * Takes the init containers and their volumes from a pod that was read from the API server. It also takes the start
   * times from the pod's status, unless the agent already has complete times.
   */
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
      // These times overlap or precede the recorded ones. The pod's status can still show the init containers of a
      // previous sandbox, so join the two only if they are from the same sandbox and really overlap.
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

  /** Whether the recorded start times are complete for all containers that the current sandbox has so far. */
  #isCurrent(layout: InitLayout): boolean {
    const starts = this.#currentRun();
    if (this.#isWatched || isRunOver(layout, starts)) return true;
    const reached = new Set(starts.map(({ container }) => container));
    for (const name of listOpeningContainers(layout)) reached.add(name);
    return this.#containers.keys().every((container) => reached.has(container));
  }

  /**
   * Returns the exact container start times that the agent saw before `untilMs`. Files are trusted until an application
   * container starts. The time from the pod's status is rounded up, so an exact time can end that period earlier.
   */
  #startsBefore(untilMs: number): ContainerStart[] {
    const starts = Array.from(this.#containers, ([container, atMs]) => ({ container, atMs }));
    return starts.filter(({ atMs }) => atMs < untilMs);
  }

  /**
   * Stores `run`, the start times of the latest pass through the init containers. `replaced` is the earlier record of
   * that same pass, if there is one. The pod's first pass is kept too, unless it has only one start and so covers no
   * period of time.
   */
  #keep(run: KnownRun, replaced: InitRun | undefined): void {
    const first = this.#runs.find(({ starts }) => starts !== replaced && starts.length > 1);
    this.#runs = first === undefined ? [run] : [first, run];
  }
}
