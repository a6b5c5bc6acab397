// Counts the violations of one policy in one container exactly. The kernel sends an event for the first occurrence of a
// violation. After that it only increments a counter, which the agent reads periodically. Each distinct violation has
// an entry here, but the number of entries is limited, so a new executable can displace an old entry.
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
 * The maximum number of kernel counters that are tracked for one container. One violation can have several counters,
 * because the kernel keeps one for each allow-list, caller and command.
 */
const MAX_KEYS_PER_CONTAINER = 4 * MAX_VIOLATIONS_PER_CONTAINER;
/**
 * The agent can find a new counter in the kernel before it has read the event that names the counter's executable.
 * After this many reads of the counters, it stops waiting for that event.
 */
const READINGS_WITHOUT_RECORD = 2;
/**
 * The maximum number of kernel counters that are saved with one violation, so that the next agent can continue them.
 */
const MAX_STORED_KEYS = 8;

/** The agent's view of one counter in the kernel's `seen` map. */
interface Counter {
  /** The violation that this counter belongs to. It is undefined until the kernel's event for the counter arrives. */
  entry: ViolationEntry | undefined;
  /** The counter's value at the last read. If it is undefined, the next read only sets the starting point. */
  count: bigint | undefined;
}

/** The operations on the kernel and the policies that {@link ContainerViolations} needs. */
export interface ViolationSource {
  /** Makes the kernel send an event again the next time this violation occurs. Must not throw. */
  readonly resend: (key: RecordKey) => void;
  /** Returns the mode that a violation of this container would have now, or undefined if the policy is unknown. */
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
   * The violations that the previous agent counted, each with the time of its last counted occurrence. The key is
   * {@link execOfKey}, which stays the same when the kernel starts a new counter for the same violation.
   */
  readonly #inherited = new Map<string, { readonly entry: ViolationEntry; readonly untilMs: number }>();

  /** The number of all violations that the kernel has counted for this container and policy. */
  #total = 0n;
  /** The number of violations that the previous agent had counted. It is reset at the first read of the counters. */
  #inheritedTotal = 0n;
  /**
   * The number of violations that the kernel counted under the container's earlier entries of the `containers` map. The
   * kernel's total restarts from zero with each new entry, so this number is added to it.
   */
  #totalOfEarlierSlots = 0n;

  /** The number of occurrences of those violations that were dropped to make room for more important ones. */
  #displacedCount = 0n;
  /**
   * The final states of the violations that were dropped to make room. They are kept until {@link changed} returns
   * them.
   */
  readonly #displaced: NodeViolation[] = [];

  /** The number of violations that the kernel has counted, but whose executable is not known or not tracked. */
  #overflow = 0n;
  #reportedOverflow = 0n;
  /**
   * The mode of the latest violation whose executable is not tracked. It is cleared once that count has been reported.
   */
  #overflowAction: ViolationAction | undefined;
  /** The time of the latest occurrence that was counted without an entry, in milliseconds since 1970. */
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
   * Adds a violation event from the kernel. Returns `over quota` if the container already has too many different
   * violations, so that this one is only counted, without its path.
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
      // The counter was read before its event arrived, so add everything that it has counted so far.
      counter.entry = entry;
      counter.count ??= 1n;
      addOccurrences(entry, occurrence, counter.count);
    } else {
      // A second event for the same key means that the kernel evicted the counter, and has started again from 1.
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
   * Applies one read of the kernel's counters. `total` counts all violations, and must have been read before `seen`.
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
   * Handles the kernel counters whose event never arrived, so that their executable is not known. That happens, for
   * example, if the previous agent read the event and exited before saving it. If the previous agent saved the same
   * violation under another counter, the count is added to that violation. Otherwise the counter is deleted, so that
   * the kernel sends a new event at the next occurrence. That also gives a violation that was over the container's
   * limit another chance to be tracked.
   */
  #resolveOrphans(): void {
    for (const [key, orphan] of this.#orphans) {
      orphan.readings++;
      if (orphan.readings < READINGS_WITHOUT_RECORD) continue;
      this.#orphans.delete(key);
      const { latest } = orphan;
      const inherited = this.#inherited.get(execOfKey(key));
      // Add the counter to the saved violation only if it began after that violation's last saved occurrence. An older
      // counter is already included in the saved count.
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
   * Recomputes how many occurrences the kernel has counted beyond those of the violations that the agent tracks. The
   * number decreases at once. It increases only after a wait, because the event that explains the difference may still
   * arrive.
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
   * Starts tracking a kernel counter. At the limit, it replaces the oldest counter that is not the most recently used
   * counter of its violation. If there is no such counter, the new one is not tracked.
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
