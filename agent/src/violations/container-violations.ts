// Counts the violations of one policy in one container. The kernel sends an event for the first occurrence of a
// violation. After that it normally only increments a counter, which the agent reads periodically. Each distinct
// violation has an entry here, but the number of entries is limited, so a new executable can displace an old entry.
// The kernel also keeps a total for the container. Whatever part of that total no present or displaced entry accounts
// for is reported as one violation without a path, called the overflow.

import type { Writable } from '@runtime-enforcer/api/base/writable';
import { parsePolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { ViolationAction } from '@runtime-enforcer/api/resources/violation';
import type { BoundContainer } from '../base/bound-container.ts';
import type { ExecEvent, RecordKey, SeenEntry } from '../kernel/enforcer.ts';
import { execOfKey, rulesOfKey } from '../kernel/record-key.ts';
import type { NodeViolation } from './node-violation.ts';
import { latestOccurrence, type Occurrence, reduceTo, toOccurrence } from './occurrence.ts';
import {
  MAX_VIOLATIONS_PER_CONTAINER,
  NO_LIMITS,
  ViolationEntries,
  type ViolationEntry,
} from './violation-entries.ts';

/**
 * The maximum number of kernel counters that are tracked for one container and policy. One violation can have several
 * counters, because the kernel keeps one for each allow-list, caller and command.
 */
const MAX_KEYS_PER_CONTAINER = 4 * MAX_VIOLATIONS_PER_CONTAINER;
/**
 * The agent can find a new counter in the kernel before it has read the event that names the counter's executable.
 * After this many reads of the counters, it stops waiting for that event.
 */
const READINGS_WITHOUT_RECORD = 2;
/**
 * The kernel can count one violation in several counters, for example one for each caller. At most this many of them
 * are saved with the violation, so that the agent can continue counting after a restart.
 */
const MAX_STORED_KEYS = 8;

/** The agent's view of one counter in the kernel's `seen` map. */
interface Counter {
  /**
   * The violation whose repeats this counter counts. It is undefined while the agent does not know the executable's
   * path, which the kernel sends in the event about the first occurrence.
   */
  entry: ViolationEntry | undefined;
  /**
   * The value that the counter had when the agent last read it. Any increase since then is added to the violation. If
   * this field is undefined, the next read stores the value and adds nothing.
   */
  count: bigint | undefined;
}

/** The operations on the kernel and the policies that {@link ContainerViolations} needs. */
export interface ViolationSource {
  /** Makes the kernel send an event again the next time this violation occurs. Must not throw. */
  readonly resend: (key: RecordKey) => void;
  /**
   * Returns the `action`, `monitor` or `protect`, that a new violation in this container would have. Returns undefined
   * if the agent does not know the container's policy.
   */
  readonly action: (container: ContainerFields) => ViolationAction | undefined;
}

/** The fields of a violation that describe its container. */
export type ContainerFields = Pick<
  NodeViolation,
  | 'namespace'
  | 'podName'
  | 'podUid'
  | 'containerName'
  | 'containerId'
  | 'image'
  | 'nodeName'
  | 'workloadKind'
  | 'workloadName'
  | 'policyName'
>;

export class ContainerViolations {
  container: ContainerFields;

  readonly #source: ViolationSource | undefined;
  readonly #entries = new ViolationEntries();
  readonly #counters = new Map<RecordKey, Counter>();
  /** The kernel counters whose event has not arrived, each with the number of reads since the counter was found. */
  readonly #orphans = new Map<RecordKey, { latest: SeenEntry; readings: number }>();
  /**
   * The violations that were saved before the agent restarted. `untilMs` is the time of the last saved occurrence. The
   * map's key comes from {@link execOfKey}, so a violation is found even if the kernel has since started a new counter
   * for it.
   */
  readonly #inherited = new Map<string, { readonly entry: ViolationEntry; readonly untilMs: number }>();

  /** The number of all violations that the kernel has counted for this container and policy. */
  #total = 0n;
  /**
   * The number of violations that were saved before the agent restarted. It is compared once with the kernel's total,
   * to find out whether the kernel has started again from zero, and is then set to 0.
   */
  #inheritedTotal = 0n;
  /**
   * The amount by which the counts that the previous agent saved exceed the kernel's total at the first read. That
   * happens if the kernel has started again from zero, for example because the container was bound again. The amount is
   * added to every later total.
   */
  #totalOfEarlierSlots = 0n;

  /** The number of occurrences of those violations that were dropped to make room for more important ones. */
  #displacedCount = 0n;
  /**
   * The violations that the agent has stopped tracking because the container had too many different ones. They are kept
   * here until {@link changed} has returned their final counts.
   */
  readonly #displaced: NodeViolation[] = [];

  /**
   * The number of violations that the kernel has counted but that the agent cannot attribute to an executable. They are
   * reported together, as one violation without a path.
   */
  #overflow = 0n;
  #reportedOverflow = 0n;
  /**
   * Violations that the agent cannot attribute to an executable are reported together, as one violation without a path.
   * This is the mode, `monitor` or `protect`, of the latest of them. It is cleared once they have been reported.
   */
  #overflowAction: ViolationAction | undefined;
  /**
   * The time of the latest violation that the agent could not attribute to an executable, in milliseconds since 1970.
   */
  #overflowMs = 0;
  #isOverQuota = false;
  /**
   * The number of consecutive reads at which the kernel's total of violations was higher than the sum of the violations
   * that the agent knows individually.
   */
  #readingsWithoutRecord = 0;

  constructor(container: ContainerFields, source?: ViolationSource) {
    this.container = container;
    this.#source = source;
  }

  /**
   * Counts the violation that an event from the kernel describes. The agent tracks only a limited number of executables
   * for each container. If there is no room for this one, the method returns `over quota`, and the violation is counted
   * without its path.
   */
  event(event: ExecEvent): 'new' | 'repeat' | 'over quota' {
    const { key } = event;
    const occurrence = toOccurrence(event);
    const counter = this.#counters.get(key);
    const entry =
      counter?.entry ?? this.#entryFor(occurrence, { inTotal: true, rulesVersion: rulesOfKey(key) });
    if (entry === undefined) {
      this.#isOverQuota = true;
      this.#overflowAction = occurrence.action;
      return 'over quota';
    }
    this.#orphans.delete(key);
    const isNew = entry.count === 0n;
    if (counter === undefined) {
      addOccurrences(entry, occurrence, 1n);
      this.#trackCounter(key, { entry, count: 1n });
    } else if (counter.entry === undefined) {
      // The agent found this kernel counter before it received the event that names the executable. The occurrences
      // that the counter had by then belong to no violation yet, so they are all added now.
      counter.entry = entry;
      counter.count ??= 1n;
      addOccurrences(entry, occurrence, counter.count);
    } else {
      // The kernel sends an event when it finds no counter, and then sets the counter to 1. So after a second event the
      // counter has started again, for example because the kernel had evicted it from its map.
      addOccurrences(entry, occurrence, 1n);
      counter.count = 1n;
    }
    useKey(entry, key);
    return isNew ? 'new' : 'repeat';
  }

  /** Adds a violation by a program that was found already running, and that the kernel therefore did not count. */
  found(occurrence: Occurrence): void {
    const entry = this.#entryFor(occurrence, { inTotal: false });
    if (entry === undefined) this.#isOverQuota = true;
    else if (entry.count === 0n) addOccurrences(entry, occurrence, 1n);
  }

  /**
   * Updates the counts of the violations from the kernel's counters, which the agent reads periodically.
   * @param seen the counters of the individual violations
   * @param total the kernel's count of all violations of this policy in the container. Read it before `seen`.
   */
  counts(seen: readonly SeenEntry[], total: bigint): void {
    this.#updateTotal(total);
    for (const reading of seen) this.#updateCounter(reading);
    this.#resolveOrphans();
    this.#updateOverflow();
  }

  /** Restores a violation that the previous agent saved, so that its count continues instead of starting again. */
  recover(violation: NodeViolation): void {
    const { recordKey, recordCount, otherRecords = [] } = violation;
    const occurrences = BigInt(violation.occurrences);
    const displacedCount = BigInt(violation.displacedCount ?? 0);
    if (displacedCount > this.#displacedCount) {
      this.#inheritedTotal += displacedCount - this.#displacedCount;
      this.#displacedCount = displacedCount;
    }
    if (violation.overflow === true) {
      this.#inheritedTotal += occurrences;
      this.#overflow = occurrences;
      this.#reportedOverflow = occurrences;
      return;
    }
    const inTotal = recordKey !== undefined;
    if (inTotal) this.#inheritedTotal += occurrences;
    const occurrence = latestOccurrence(violation);
    const entry = this.#entries.entryFor(occurrence, { inTotal, limits: NO_LIMITS });
    if (entry === undefined) return;
    entry.count = occurrences;
    entry.firstMs = Date.parse(violation.firstObservedTimestamp);
    entry.lastMs = occurrence.timeMs;
    entry.latest = occurrence;
    if (recordKey === undefined) return;
    const records = [[recordKey, recordCount] as const, ...otherRecords];
    entry.keys = records.map(([key]) => key);
    for (const [key, count] of records) {
      this.#trackCounter(key, { entry, count: count === undefined ? undefined : BigInt(count) });
      this.#inherited.set(execOfKey(key), { entry, untilMs: entry.lastMs });
    }
  }

  /**
   * Returns the violations that have changed since the last call. Occurrences whose executable is not known are
   * returned as one violation with `overflow` set, which gets `time` as its timestamp.
   */
  changed(time: string): NodeViolation[] {
    const changed = this.#displaced.splice(0);
    for (const entry of this.#entries.values()) {
      if (!entry.changed) continue;
      entry.changed = false;
      changed.push(this.#toViolation(entry));
    }
    if (this.#overflow !== this.#reportedOverflow) {
      this.#reportedOverflow = this.#overflow;
      changed.push({
        ...this.container,
        executablePath: '',
        action:
          this.#overflowAction ?? this.#source?.action(this.container) ?? this.#latestAction() ?? 'monitor',
        overflow: true,
        occurrences: Number(this.#overflow),
        firstObservedTimestamp: time,
        lastObservedTimestamp: time,
      });
      this.#overflowAction = undefined;
    }
    return changed;
  }

  #entryFor(
    occurrence: Occurrence,
    options: Parameters<ViolationEntries['entryFor']>[1],
  ): ViolationEntry | undefined {
    const entry = this.#entries.entryFor(occurrence, options);
    if (entry !== undefined) return entry;
    const displaced = this.#entries.displaceFor(occurrence, this.container);
    if (displaced.length === 0) return undefined;
    for (const each of displaced) this.#retire(each);
    return this.#entries.entryFor(occurrence, options);
  }

  /**
   * Drops a violation to make room for another: reports it for the last time, and forgets its kernel counters. If the
   * violation occurs again, the kernel sends a new event, which is treated like that of any new executable.
   */
  #retire(entry: ViolationEntry): void {
    this.#displaced.push({ ...this.#toViolation(entry), displaced: true });
    if (entry.inTotal) this.#displacedCount += entry.count;
    for (const [exec, inherited] of this.#inherited)
      if (inherited.entry === entry) this.#inherited.delete(exec);
    for (const [key, counter] of this.#counters) {
      if (counter.entry !== entry) continue;
      this.#counters.delete(key);
      this.#source?.resend(key);
    }
  }

  #updateTotal(kernelTotal: bigint): void {
    if (this.#inheritedTotal > kernelTotal) this.#totalOfEarlierSlots = this.#inheritedTotal - kernelTotal;
    this.#inheritedTotal = 0n;
    const total = this.#totalOfEarlierSlots + kernelTotal;
    if (total > this.#total) this.#total = total;
  }

  #updateCounter(reading: SeenEntry): void {
    const { key, count } = reading;
    const counter = this.#counters.get(key) ?? { entry: undefined, count: 0n };
    const previous = counter.count;
    counter.count = count;
    if (previous === undefined || count === previous) return;
    if (counter.entry !== undefined) {
      // If the count has decreased, the kernel evicted the counter and started again, so the whole count is new.
      addRepeats(counter.entry, reading, count > previous ? count - previous : count);
      return;
    }
    if (reading.lastMs >= this.#overflowMs) {
      this.#overflowAction = reading.mode;
      this.#overflowMs = reading.lastMs;
    }
    if (!this.#counters.has(key) && this.#counters.size >= MAX_KEYS_PER_CONTAINER) return;
    this.#counters.set(key, counter);
    this.#orphans.set(key, { latest: reading, readings: this.#orphans.get(key)?.readings ?? 0 });
  }

  /**
   * Handles the kernel counters whose executable is unknown, because the event with its path never arrived. For
   * example, the agent may have read the event and restarted before saving it.
   * - If the same violation was saved under another counter before the restart, and this counter began after the last
   *   saved occurrence, the count is added to that violation.
   * - Otherwise the counter is deleted, so that the kernel sends a new event at the next occurrence. A violation for
   *   which the agent had no room earlier then also gets another chance to be tracked.
   */
  #resolveOrphans(): void {
    for (const [key, orphan] of this.#orphans) {
      orphan.readings++;
      if (orphan.readings < READINGS_WITHOUT_RECORD) continue;
      this.#orphans.delete(key);
      const { latest } = orphan;
      const inherited = this.#inherited.get(execOfKey(key));
      // `inherited` is the same violation as it was saved before the agent restarted. Its count may already include a
      // kernel counter that began before the last saved occurrence. So only a counter that began later is added.
      if (inherited !== undefined && latest.firstMs > inherited.untilMs) {
        this.#counters.set(key, { entry: inherited.entry, count: latest.count });
        addRepeats(inherited.entry, latest, latest.count);
      } else {
        this.#counters.delete(key);
        this.#source?.resend(key);
      }
    }
  }

  /**
   * Updates `#overflow`, the number of violations that the kernel has counted but that the agent cannot attribute to an
   * executable. A lower number is stored at once. When such violations first appear, their number is stored only at the
   * next read, because the kernel's event that names the executable may still arrive. That wait is skipped once the
   * agent has had no room for an executable of this container.
   */
  #updateOverflow(): void {
    let explained = this.#displacedCount;
    for (const { inTotal, count } of this.#entries.values()) if (inTotal) explained += count;
    const unexplained = this.#total > explained ? this.#total - explained : 0n;
    this.#readingsWithoutRecord = unexplained > 0n ? this.#readingsWithoutRecord + 1 : 0;
    const expectsRecord = !this.#isOverQuota && this.#readingsWithoutRecord < READINGS_WITHOUT_RECORD;
    if (!expectsRecord || unexplained < this.#overflow) this.#overflow = unexplained;
  }

  /**
   * Starts tracking a kernel counter. If too many counters are tracked already, the oldest spare one is forgotten. A
   * counter is spare unless it is the one that its violation used most recently. If no counter is spare, the new
   * counter is not tracked.
   */
  #trackCounter(key: RecordKey, counter: Counter): void {
    if (this.#counters.size >= MAX_KEYS_PER_CONTAINER) {
      const spare = this.#counters.entries().find(([each, { entry }]) => entry?.keys[0] !== each);
      if (spare === undefined) return;
      this.#counters.delete(spare[0]);
    }
    this.#counters.set(key, counter);
  }

  #toViolation(entry: ViolationEntry): NodeViolation {
    const { timeMs: _, ...latest } = entry.latest;
    const violation: Writable<NodeViolation> = {
      ...this.container,
      ...latest,
      occurrences: Number(entry.count),
      firstObservedTimestamp: new Date(entry.firstMs).toISOString(),
      lastObservedTimestamp: new Date(entry.lastMs).toISOString(),
    };
    // Save the kernel's counter values with the violation, so that the agent can continue counting after a restart.
    if (this.#displacedCount > 0n) violation.displacedCount = Number(this.#displacedCount);
    const [recordKey, ...otherKeys] = entry.keys;
    if (recordKey === undefined) return violation;
    violation.recordKey = recordKey;
    const recordCount = this.#counters.get(recordKey)?.count;
    if (recordCount !== undefined) violation.recordCount = Number(recordCount);
    const otherRecords: (readonly [RecordKey, number])[] = [];
    for (const key of otherKeys) {
      const count = this.#counters.get(key)?.count;
      if (count !== undefined) otherRecords.push([key, Number(count)]);
    }
    if (otherRecords.length > 0) violation.otherRecords = otherRecords;
    return violation;
  }

  #latestAction(): ViolationAction | undefined {
    const [newest] = [...this.#entries.values()].sort((one, other) => other.lastMs - one.lastMs);
    return newest?.latest.action;
  }
}

function addOccurrences(entry: ViolationEntry, occurrence: Occurrence, count: bigint): void {
  entry.count += count;
  entry.firstMs = Math.min(entry.firstMs, occurrence.timeMs);
  if (occurrence.timeMs >= entry.lastMs) entry.latest = reduceTo(entry.latest, occurrence);
  entry.lastMs = Math.max(entry.lastMs, occurrence.timeMs);
  entry.changed = true;
}

function addRepeats(entry: ViolationEntry, { key, lastMs }: SeenEntry, count: bigint): void {
  addOccurrences(entry, { ...entry.latest, timeMs: Math.max(lastMs, entry.lastMs) }, count);
  useKey(entry, key);
}

function useKey(entry: ViolationEntry, key: RecordKey): void {
  if (entry.keys[0] !== key)
    entry.keys = [key, ...entry.keys.filter((each) => each !== key)].slice(0, MAX_STORED_KEYS);
}

export function toContainerFields(
  container: BoundContainer,
  policy: string,
  nodeName: string,
): ContainerFields {
  const { namespace, podName, containerName, containerId, image, workload } = container;
  return {
    namespace,
    podName,
    podUid: container.podUid,
    containerName,
    containerId,
    image,
    nodeName,
    workloadKind: workload.kind,
    workloadName: workload.name,
    policyName: parsePolicyKey(policy).name,
  };
}
