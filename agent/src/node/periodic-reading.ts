import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { splitByPolicy, type BoundContainer } from '../base/bound-container.ts';
import { nextTurn } from '../base/event-loop.ts';
import type { SeenEntry } from '../kernel/enforcer.ts';
import { createPeriodicTask } from '../base/periodic-task.ts';

const READING_MS = 3_000;
/** Longest time for which a reading blocks the event loop. */
const SLICE_MS = 2;

/** Polls the kernel's exec and violation counters. */
export interface PeriodicReading {
  start(): void;
  /** Reads as soon as the current reading has finished. Never rejects. */
  read(): Promise<void>;
  /** Saves a container's total for the next reading, before its slot is reused. Costs one lookup. Never throws. */
  leave(container: BoundContainer): void;
  stop(): Promise<void>;
}

export function createPeriodicReading(parts: {
  containers: () => Iterable<BoundContainer>;
  /** Violations of a container so far. */
  total: (slot: number) => bigint;
  /** The counts that changed since the last call. */
  seen: () => Promise<readonly SeenEntry[]>;
  /** The counts of one container under one policy; `seen` are those that changed. */
  onContainer: (container: BoundContainer, total: bigint, seen: readonly SeenEntry[]) => void;
  /** Called after `onContainer` has been called for all containers. */
  onRead: (presentIds: ReadonlySet<string>) => void;
  onFailure: () => void;
  log: Logger;
}): PeriodicReading {
  const { containers, total, seen, onContainer, onRead, onFailure, log } = parts;
  const left: { readonly container: BoundContainer; readonly total: bigint }[] = [];
  let last: Promise<void> = Promise.resolve();
  /** A reading that has not started. Concurrent callers share it. */
  let queued: Promise<void> | undefined;
  let isFailing = false;

  const fail = (error: unknown): void => {
    onFailure();
    if (!isFailing) log.error({ err: error }, "failed to read the kernel's counters; will retry");
    isFailing = true;
  };
  const totalOf = ({ slot, state }: BoundContainer): bigint =>
    slot > 0 && (state === 'enforced' || state === 'notEnforceable') ? total(slot) : 0n;

  const totalsOf = (bound: BoundContainer) =>
    splitByPolicy(bound).map((container) => ({ container, total: totalOf(container) }));

  const readOnce = async (): Promise<void> => {
    const leaving = [...left];
    try {
      // Totals are read first, so that the per-path counts include every exec in a total.
      const counted = [...leaving, ...Array.from(containers()).flatMap(totalsOf)];
      const changed = Map.groupBy(await seen(), slotKey);
      let sliceStart = performance.now();
      for (const { container, total } of counted) {
        onContainer(container, total, changed.get(slotKey(container)) ?? []);
        if (performance.now() - sliceStart < SLICE_MS) continue;
        await nextTurn();
        sliceStart = performance.now();
      }
      onRead(new Set(counted.map(({ container }) => container.containerId)));
      left.splice(0, leaving.length);
      isFailing = false;
    } catch (error) {
      fail(error);
    }
  };
  const read = (): Promise<void> => {
    if (queued !== undefined) return queued;
    const next = last.then(() => {
      queued = undefined;
      return readOnce();
    });
    queued = last = next;
    return next;
  };
  const task = createPeriodicTask({ intervalMs: READING_MS, run: read, onFailure: fail });

  return {
    start: () => task.schedule(),
    read,
    leave(container) {
      try {
        left.push(...totalsOf(container));
      } catch (error) {
        fail(error);
      }
    },
    async stop() {
      await task.stop();
      await last;
    },
  };
}

function slotKey({ slot, generation }: { readonly slot: number; readonly generation: number }): string {
  return `${slot}.${generation}`;
}
