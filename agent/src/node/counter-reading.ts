// Reads the kernel's counters of execs and violations. The counters are kept by "slot", the index of a container's
// entry in the `containers` map. When a counter changes, the kernel sends a notification for its slot, which the code
// calls a "mark". A marked slot is included in the next two readings. All slots are read about once a minute, in case a
// notification was lost.

import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { BoundContainer } from '../base/bound-container.ts';
import { forEachPaced } from '../base/pacer.ts';
import type { RecordKey, SeenEntry } from '../kernel/enforcer.ts';
import { createPeriodicTask, type PeriodicTask } from '../base/periodic-task.ts';
import { slotKey } from '../containers/slot-entry.ts';

/**
 * The delay between the kernel's notification that a container's counters have changed and the reading of those
 * counters. It limits how often a container's counts are reported.
 */
const READING_MS = 3_000;
/** The counters of all containers are read about this often, in case a notification from the kernel was lost. */
const FALLBACK_MS = 60_000;

type ContainerSlot = Pick<BoundContainer, 'slot' | 'generation'> & { readonly container: BoundContainer };

type SlotTotal = ContainerSlot & { readonly total: bigint };

interface CounterReadingParts {
  containers: () => Iterable<BoundContainer>;
  /**
   * Asks the kernel to notify the agent of the next change of a container's counters. `slot` is the container's index
   * in the `containers` map.
   */
  rearm: (slot: number) => void;
  /** Returns how many violations the kernel has counted for the container at index `slot` of the `containers` map. */
  total: (slot: number) => bigint;
  /**
   * Returns the kernel's exec counters that have changed since the previous call. Each counter is for one program in
   * one container.
   */
  seen: () => Promise<readonly SeenEntry[]>;
  /**
   * Receives what the kernel has counted for one container under one policy. `total` is the number of violations since
   * the container got this `slot`, and `seen` holds the counters of the individual programs that have changed.
   */
  onContainer: (container: BoundContainer, slot: number, total: bigint, seen: readonly SeenEntry[]) => void;
  /**
   * Called at the end of each successful reading, with the IDs of all known containers, including those that were not
   * read this time.
   */
  onRead: (presentIds: ReadonlySet<string>) => void;
  onFailure: () => void;
  log: Logger;
}

export class CounterReading {
  readonly #parts: CounterReadingParts;
  readonly #task: PeriodicTask;

  /**
   * The containers whose counters have changed since the agent last read them, according to the kernel's notifications.
   * Each number is an index into the `containers` map.
   */
  readonly #marked = new Set<number>();
  /**
   * The containers whose counters had changed at the previous reading, as indexes into the `containers` map. The next
   * reading includes them again. The kernel may have counted a violation whose record has not reached the agent, and
   * only a second reading shows whether that record was lost or merely late.
   */
  #toReadAgain = new Set<number>();
  /**
   * The final number of violations of each container that has given up its entry in the `containers` map, for example
   * because it has ended. The next reading reports these numbers.
   */
  readonly #left: SlotTotal[] = [];
  /**
   * The exec counters of individual programs that have changed, but are not reported yet. They wait here because they
   * must be reported together with their container's total number of violations. The outer key identifies the container
   * (see {@link slotKey}).
   */
  readonly #changedCounts = new Map<string, Map<RecordKey, SeenEntry>>();
  /**
   * The `performance.now()` time at which the agent must next read the counters of all containers, and not only those
   * that the kernel has reported as changed.
   */
  #readAllAtMs = 0;

  #latestReading: Promise<void> = Promise.resolve();
  /** The reading that is queued and has not started yet. Callers that arrive meanwhile share it. */
  #queuedReading: Promise<void> | undefined;
  #isStarted = false;
  #hasRead = false;
  #isFailing = false;

  constructor(parts: CounterReadingParts) {
    this.#parts = parts;
    this.#task = createPeriodicTask({
      intervalMs: READING_MS,
      run: async () => {
        await this.#enqueue();
        if (this.#toReadAgain.size > 0) return READING_MS;
        return Math.max(READING_MS, this.#readAllAtMs - performance.now() + 1);
      },
      onFailure: (error) => this.#onFailure(error),
    });
  }

  /**
   * Starts reading the kernel's counters periodically. Each call, including a repeated one, makes the next reading
   * cover all containers.
   */
  start(): void {
    this.#isStarted = true;
    this.#readAllAtMs = 0;
    this.#readSoon();
  }

  async stop(): Promise<void> {
    await this.#task.stop();
    await this.#latestReading;
  }

  mark(slot: number): void {
    this.#marked.add(slot);
    this.#readSoon();
  }

  /** Reads the counters of all containers as soon as the current reading has finished. Never rejects. */
  read(): Promise<void> {
    this.#readAllAtMs = 0;
    return this.#enqueue();
  }

  /**
   * Saves how many violations a container had, so that the next reading can report that number. Call it before the
   * container's entries in the `containers` map can be reused for another container. Never throws.
   */
  leave(container: BoundContainer): void {
    try {
      this.#left.push(...slotsOf(container).map((each) => this.#withTotal(each)));
    } catch (error) {
      this.#onFailure(error);
    }
    this.#readSoon();
  }

  #readSoon(): void {
    if (this.#isStarted) this.#task.schedule();
  }

  #enqueue(): Promise<void> {
    if (this.#queuedReading !== undefined) return this.#queuedReading;
    const reading = this.#latestReading.then(() => {
      this.#queuedReading = undefined;
      return this.#readOnce();
    });
    this.#queuedReading = reading;
    this.#latestReading = reading;
    return reading;
  }

  async #readOnce(): Promise<void> {
    const { containers, rearm, seen, onContainer, onRead } = this.#parts;
    const leaving = [...this.#left];
    const readsAll = performance.now() >= this.#readAllAtMs;
    if (readsAll) this.#readAllAtMs = performance.now() + FALLBACK_MS;
    try {
      const dueSlots = this.#marked.union(this.#toReadAgain);
      this.#toReadAgain = new Set([...this.#marked, ...leaving.map(({ slot }) => slot)]);
      const present = Array.from(containers());
      const due = present.flatMap(slotsOf).filter(({ slot }) => readsAll || dueSlots.has(slot));
      if (readsAll) for (const { slot } of due) this.#marked.add(slot);
      for (const slot of this.#marked) rearm(slot);
      this.#marked.clear();

      // Read each container's total before the counts of single programs. In the other order, an exec between the two
      // reads would be in the total but in no program's count, and would look like a lost record.
      const totals = [...leaving, ...due.map((each) => this.#withTotal(each))];
      for (const entry of await seen()) this.#addChangedCount(entry);
      await forEachPaced(totals, (each) => {
        const key = slotKey(each);
        onContainer(each.container, each.slot, each.total, [
          ...(this.#changedCounts.get(key)?.values() ?? []),
        ]);
        this.#changedCounts.delete(key);
      });
      if (readsAll) this.#changedCounts.clear();
      this.#hasRead = true;

      const known = [...present, ...leaving.map(({ container }) => container)];
      onRead(new Set(known.map(({ containerId }) => containerId)));
      this.#left.splice(0, leaving.length);
      this.#isFailing = false;
    } catch (error) {
      this.#onFailure(error);
    }
  }

  #addChangedCount(entry: SeenEntry): void {
    // The agent's first reading can find violations from the time when no agent was running. The kernel may have sent
    // no notification for those, so the container would not be read again soon. Add it to the next reading, which shows
    // whether the records of those violations were lost.
    if (!this.#hasRead && entry.mode !== undefined) this.#toReadAgain.add(entry.slot);
    this.#changedCounts.getOrInsertComputed(slotKey(entry), () => new Map()).set(entry.key, entry);
  }

  #withTotal(containerSlot: ContainerSlot): SlotTotal {
    const { slot, container } = containerSlot;
    const isCounted = slot > 0 && container.state !== 'learning' && container.state !== 'refused';
    return { ...containerSlot, total: isCounted ? this.#parts.total(slot) : 0n };
  }

  #onFailure(err: unknown): void {
    this.#parts.onFailure();
    if (!this.#isFailing) this.#parts.log.error({ err }, "failed to read the kernel's counters; will retry");
    this.#isFailing = true;
    this.#readAllAtMs = 0;
  }
}

function slotsOf(container: BoundContainer): readonly ContainerSlot[] {
  const further = container.policies.filter(({ slot }) => slot !== 0 && slot !== container.slot);
  return [container, ...further].map(({ slot, generation }) => ({ container, slot, generation }));
}
