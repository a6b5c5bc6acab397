import { parsePolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { fileUseOf, violationVariant, type ViolationAction } from '@runtime-enforcer/api/resources/violation';
import { shellTextOf } from '@runtime-enforcer/api/shell/shell-entry';
import { MAX_TEXTS_OF_SHAPE, shapeOf } from '@runtime-enforcer/api/policy/shell-texts';
import type { BoundContainer } from '../base/bound-container.ts';
import type { ExecEvent, RecordKey, SeenEntry } from '../kernel/enforcer.ts';
import { execOfKey, rulesOfKey } from '../kernel/record-key.ts';
import type { NodeViolation } from './node-violation.ts';
import {
  latestOccurrence,
  type Occurrence,
  reduceTo,
  REDUCTIONS,
  toOccurrence,
  withoutCaller,
} from './occurrence.ts';

/** Limit of distinct violations per container. Further ones are counted without a path. */
export const MAX_VIOLATIONS_PER_CONTAINER = 100;
/**
 * Limits of the entries that differ from another one only in caller or arguments: of one executable, and of the container.
 * They have their own quota, so that changing arguments cannot displace other executables. Further occurrences are counted
 * without their arguments, and then without their caller.
 *
 * The texts that an application passes to a shell are the evidence for its exception, so they are counted apart. One
 * varying text gets `ofOneShape` entries for each version of the rules, and so leaves room for the other texts.
 */
export const MAX_VARIANTS = {
  withArguments: 8,
  withCaller: 16,
  withShellText: 64,
  ofOneShape: MAX_TEXTS_OF_SHAPE,
  perContainer: 100,
} as const;
/** The previous agent has applied the limits to what it left. */
const NO_LIMITS = {
  withArguments: Infinity,
  withCaller: Infinity,
  withShellText: Infinity,
  ofOneShape: Infinity,
  perContainer: Infinity,
};
/** Counters of the kernel that are tracked for one container: a violation has one for each allow-list, caller and command. */
const MAX_KEYS_PER_CONTAINER = 4 * MAX_VIOLATIONS_PER_CONTAINER;
/** Violations without a record are reported after this many readings, because their record may still arrive. */
const READINGS_WITHOUT_RECORD = 2;
/** Counters of one violation that are stored for the next agent. */
const MAX_STORED_KEYS = 8;

interface Entry {
  count: bigint;
  firstMs: number;
  lastMs: number;
  latest: Occurrence;
  /** Its counters, the most recently used one first. */
  keys: readonly RecordKey[];
  /** Whether the kernel's total includes its occurrences. */
  inTotal: boolean;
  changed: boolean;
}

/** The number of entries of one executable. */
interface Variants {
  withShellText: number;
  others: number;
  readonly byShape: Map<string, number>;
}

interface Counted {
  /** Undefined until the record arrives. */
  entry: Entry | undefined;
  /** The part of the kernel's counter that the entry includes; undefined: not known, continue with the next reading. */
  count: bigint | undefined;
}

/** What the counting of one container needs of the kernel. */
export interface ViolationSource {
  /** Makes the next occurrence of a counter send its record again. Must not throw. */
  readonly resend: (key: RecordKey) => void;
  /** What a violation would cause now; undefined if the policy is not known. */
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

/** Counts the violations of one container. */
export interface ContainerViolations {
  /** Adds a record of the kernel. Returns whether its violation has an entry. */
  event(event: ExecEvent): 'new' | 'repeat' | 'over quota';
  /** Adds an occurrence that the kernel did not count. */
  found(occurrence: Occurrence): void;
  /** Adds a reading. `total`, the number of all violations, was read before the counters. */
  counts(seen: readonly SeenEntry[], total: bigint): void;
  /** Continues a violation of the previous agent. */
  recover(violation: NodeViolation): void;
  /** The violations that changed since the last call. `time` is that of the entry for further violations. */
  changed(time: string): NodeViolation[];
  container: ContainerFields;
}

export function createContainerViolations(
  container: ContainerFields,
  source?: ViolationSource,
): ContainerViolations {
  const entries = new Map<string, Entry>();
  const variants = new Map<string, Variants>();
  const counted = new Map<RecordKey, Counted>();
  /** Counters whose record has not arrived, with the number of readings since they were found. */
  const orphans = new Map<RecordKey, { latest: SeenEntry; readings: number }>();
  /** The entries of the previous agent by {@link execOfKey}, with the time up to which it had counted them. */
  const inherited = new Map<string, { readonly entry: Entry; readonly untilMs: number }>();
  /** What the previous agent had counted, until the first reading. */
  let inheritedTotal = 0n;
  /** The part of that which the kernel's total lacks, because the container was in another slot. */
  let earlierTotal = 0n;
  /** The action of the latest violation without an entry, until it is reported. */
  let overflowAction: ViolationAction | undefined;
  /** The latest time of a counter without an entry. */
  let overflowMs = 0;
  let total = 0n;
  let isOverQuota = false;
  let readingsWithoutRecord = 0;
  let overflow = 0n;
  let reportedOverflow = 0n;

  const withoutEntry = (): bigint => {
    let sum = 0n;
    for (const { inTotal, count } of entries.values()) if (inTotal) sum += count;
    return total > sum ? total - sum : 0n;
  };

  const entryFor = (
    occurrence: Occurrence,
    inTotal: boolean,
    limits: typeof NO_LIMITS = MAX_VARIANTS,
    rulesVersion = '',
  ): Entry | undefined => {
    const { action, executablePath } = occurrence;
    const executable = JSON.stringify([action, executablePath, fileUseOf(occurrence), inTotal]);
    const isKnown = variants.has(executable);
    if (!isKnown && variants.size >= MAX_VIOLATIONS_PER_CONTAINER) return undefined;
    const siblings = variants.get(executable) ?? {
      withShellText: 0,
      others: 0,
      byShape: new Map<string, number>(),
    };
    const isFull = isKnown && entries.size - variants.size >= limits.perContainer;
    for (const reduce of REDUCTIONS) {
      const latest = reduce(occurrence);
      const variant = violationVariant(latest);
      const id = `${executable}${JSON.stringify(variant)}`;
      const known = entries.get(id);
      if (known !== undefined) return known;
      const limit = latest.arguments === undefined ? limits.withCaller : limits.withArguments;
      const isLast = variant.length === 0 || reduce === withoutCaller;
      const shape = shapeOfShellText(latest, rulesVersion);
      const similar = siblings.byShape.get(shape ?? '') ?? 0;
      const hasRoom =
        shape === undefined
          ? siblings.others < limit
          : siblings.withShellText < limits.withShellText && similar < limits.ofOneShape;
      if (!isLast && (isFull || !hasRoom)) continue;
      const { timeMs } = occurrence;
      const entry = {
        count: 0n,
        firstMs: timeMs,
        lastMs: timeMs,
        latest,
        keys: [],
        inTotal,
        changed: false,
      };
      entries.set(id, entry);
      variants.set(executable, siblings);
      if (shape === undefined) siblings.others++;
      else {
        siblings.withShellText++;
        siblings.byShape.set(shape, similar + 1);
      }
      return entry;
    }
    return undefined;
  };

  /** When the table is full, a key replaces the oldest one that is not the latest of an entry. */
  const remember = (key: RecordKey, value: Counted): void => {
    if (counted.size >= MAX_KEYS_PER_CONTAINER) {
      const spare = counted.entries().find(([each, { entry }]) => entry?.keys[0] !== each);
      if (spare === undefined) return;
      counted.delete(spare[0]);
    }
    counted.set(key, value);
  };

  const add = (entry: Entry, occurrence: Occurrence, count: bigint): void => {
    entry.count += count;
    entry.firstMs = Math.min(entry.firstMs, occurrence.timeMs);
    if (occurrence.timeMs >= entry.lastMs) entry.latest = reduceTo(entry.latest, occurrence);
    entry.lastMs = Math.max(entry.lastMs, occurrence.timeMs);
    entry.changed = true;
  };

  const violationOf = (entry: Entry): NodeViolation => {
    const { timeMs: _, ...latest } = entry.latest;
    const [recordKey, ...otherKeys] = entry.keys;
    const recordCount = recordKey === undefined ? undefined : counted.get(recordKey)?.count;
    const otherRecords = otherKeys.flatMap((key) => {
      const count = counted.get(key)?.count;
      return count === undefined ? [] : [[key, Number(count)] as const];
    });
    return {
      ...violations.container,
      ...latest,
      occurrences: Number(entry.count),
      firstObservedTimestamp: new Date(entry.firstMs).toISOString(),
      lastObservedTimestamp: new Date(entry.lastMs).toISOString(),
      ...(recordKey !== undefined && { recordKey }),
      ...(recordCount !== undefined && { recordCount: Number(recordCount) }),
      ...(otherRecords.length > 0 && { otherRecords }),
    };
  };

  const addRepeats = (entry: Entry, { key, lastMs }: SeenEntry, count: bigint): void => {
    add(entry, { ...entry.latest, timeMs: Math.max(lastMs, entry.lastMs) }, count);
    useKey(entry, key);
  };

  /**
   * The kernel sends one record for each counter. If an agent read it and ended before it had stored it, nothing names the
   * counter's violation any more, unless the same exec had another counter earlier.
   */
  const resolveOrphans = (): void => {
    for (const [key, orphan] of orphans) {
      const { latest } = orphan;
      const earlier = inherited.get(execOfKey(key));
      // An older counter is already part of the entry.
      const entry = earlier !== undefined && latest.firstMs > earlier.untilMs ? earlier.entry : undefined;
      if (++orphan.readings < READINGS_WITHOUT_RECORD) continue;
      orphans.delete(key);
      if (entry !== undefined) {
        counted.set(key, { entry, count: latest.count });
        addRepeats(entry, latest, latest.count);
      } else if (!isOverQuota) {
        counted.delete(key);
        source?.resend(key);
      }
    }
  };

  const latestAction = (): ViolationAction | undefined =>
    [...entries.values()].sort((one, other) => other.lastMs - one.lastMs)[0]?.latest.action;

  const violations: ContainerViolations = {
    container,
    event(event) {
      const occurrence = toOccurrence(event);
      const known = counted.get(event.key);
      const entry = known?.entry ?? entryFor(occurrence, true, MAX_VARIANTS, rulesOfKey(event.key));
      if (entry === undefined) {
        isOverQuota = true;
        overflowAction = occurrence.action;
        return 'over quota';
      }
      orphans.delete(event.key);
      const isNew = entry.count === 0n;
      if (known === undefined || known.entry !== undefined) {
        // A second record of a known key: the kernel has evicted its counter and started again.
        add(entry, occurrence, 1n);
        if (known !== undefined) known.count = 1n;
        else remember(event.key, { entry, count: 1n });
      } else {
        known.entry = entry;
        add(entry, occurrence, known.count ?? 1n);
        known.count ??= 1n;
      }
      useKey(entry, event.key);
      return isNew ? 'new' : 'repeat';
    },
    found(occurrence) {
      const entry = entryFor(occurrence, false);
      if (entry === undefined) isOverQuota = true;
      else if (entry.count === 0n) add(entry, occurrence, 1n);
    },
    counts(seen, newTotal) {
      if (inheritedTotal > newTotal) earlierTotal = inheritedTotal - newTotal;
      inheritedTotal = 0n;
      if (earlierTotal + newTotal > total) total = earlierTotal + newTotal;
      for (const each of seen) {
        const { key, count } = each;
        const known = counted.get(key) ?? { entry: undefined, count: 0n };
        const previous = known.count;
        known.count = count;
        if (previous === undefined || count === previous) continue;
        if (known.entry !== undefined) {
          addRepeats(known.entry, each, count > previous ? count - previous : count);
          continue;
        }
        if (each.lastMs >= overflowMs) [overflowAction, overflowMs] = [each.mode, each.lastMs];
        if (!counted.has(key) && counted.size >= MAX_KEYS_PER_CONTAINER) continue;
        counted.set(key, known);
        orphans.set(key, { latest: each, readings: orphans.get(key)?.readings ?? 0 });
      }
      resolveOrphans();
      const rest = withoutEntry();
      readingsWithoutRecord = rest > 0n ? readingsWithoutRecord + 1 : 0;
      if (isOverQuota || readingsWithoutRecord >= READINGS_WITHOUT_RECORD || rest < overflow) overflow = rest;
    },
    recover(violation) {
      const { recordKey, recordCount, otherRecords = [], occurrences } = violation;
      if (violation.overflow === true || recordKey !== undefined) inheritedTotal += BigInt(occurrences);
      if (violation.overflow === true) {
        overflow = reportedOverflow = BigInt(occurrences);
        return;
      }
      const occurrence = latestOccurrence(violation);
      const entry = entryFor(occurrence, recordKey !== undefined, NO_LIMITS);
      if (entry === undefined) return;
      entry.count = BigInt(occurrences);
      entry.firstMs = Date.parse(violation.firstObservedTimestamp);
      entry.lastMs = occurrence.timeMs;
      entry.latest = occurrence;
      if (recordKey === undefined) return;
      const records = [[recordKey, recordCount] as const, ...otherRecords];
      entry.keys = records.map(([key]) => key);
      for (const [key, count] of records) {
        remember(key, { entry, count: count === undefined ? undefined : BigInt(count) });
        inherited.set(execOfKey(key), { entry, untilMs: entry.lastMs });
      }
    },
    changed(time) {
      const changed: NodeViolation[] = [];
      for (const entry of entries.values()) {
        if (!entry.changed) continue;
        entry.changed = false;
        changed.push(violationOf(entry));
      }
      if (overflow !== reportedOverflow) {
        reportedOverflow = overflow;
        changed.push({
          ...violations.container,
          executablePath: '',
          action: overflowAction ?? source?.action(violations.container) ?? latestAction() ?? 'monitor',
          overflow: true,
          occurrences: Number(overflow),
          firstObservedTimestamp: time,
          lastObservedTimestamp: time,
        });
        overflowAction = undefined;
      }
      return changed;
    },
  };
  return violations;
}

/** Undefined unless a program of the container has passed a text to a shell. */
function shapeOfShellText({ reason, caller, arguments: given }: Occurrence, rulesVersion: string) {
  const text = reason === 'Caller' && given !== undefined ? shellTextOf(given) : undefined;
  return text === undefined ? undefined : JSON.stringify([rulesVersion, caller, shapeOf(text)]);
}

function useKey(entry: Entry, key: RecordKey): void {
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
