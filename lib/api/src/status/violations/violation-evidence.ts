// What the stored violations show of one exec, and of what else its containers tried at that time.
import { recordsOf } from '../../policy/links.ts';
import { mergeViolation, type ViolationRecord, violationVariant } from '../../resources/violation.ts';
import type { WorkloadPolicy } from '../../resources/workload-policy.ts';
import { mergeAcrossPolicies, withRecordedArguments } from './violation-rows.ts';

/** What a container has tried within this time of a violation may belong to the same attack. */
const NEARBY_MS = 10 * 60_000;

/** An exec counts once in each list, however many policies have recorded it. */
export interface ViolationEvidence {
  /** The latest comes first. */
  readonly records: readonly [ViolationRecord, ...ViolationRecord[]];
  /** The other violations of the same containers, summed over the pods. The earliest comes first. */
  readonly nearby: readonly ViolationRecord[];
}

/** Finds the evidence in the active and the acknowledged violations of one namespace. */
export class NamespaceEvidence {
  readonly #rows: readonly {
    readonly record: ViolationRecord;
    readonly stored: readonly ViolationRecord[];
  }[];
  readonly #active: ReadonlySet<ViolationRecord>;

  constructor(policies: readonly WorkloadPolicy[]) {
    this.#active = new Set(policies.flatMap(({ status }) => status?.violations ?? []));
    const rows = policies.flatMap((policy) =>
      recordsOf(policy).map((record) => ({ namespace: '', policy: policy.metadata.name, record })),
    );
    this.#rows = mergeAcrossPolicies(rows).map(({ record, others }) => {
      const ofOthers = others.map((each) => each.record);
      return { record: withRecordedArguments(record, ofOthers), stored: [record, ...ofOthers] };
    });
  }

  /** @param stored records of the policies' statuses. Without any, there is no evidence. */
  find(stored: readonly ViolationRecord[]): ViolationEvidence | undefined {
    // An acknowledged incident is over, and must not make a new one look old.
    const active = stored.filter((each) => this.#active.has(each));
    const wanted = new Set(active.length > 0 ? active : stored);
    const { own = [], other = [] } = Object.groupBy(this.#rows, (row) =>
      row.stored.some((each) => wanted.has(each)) ? 'own' : 'other',
    );
    const records = own.map(({ record }) => record).sort((one, next) => lastMsOf(next) - lastMsOf(one));
    const [latest, ...earlier] = records;
    if (latest === undefined) return undefined;
    const nearby = other
      .map(({ record }) => record)
      .filter((each) => records.some((one) => isNear(one, each)));
    return {
      records: [latest, ...earlier],
      nearby: sumOverPods(nearby).sort((one, next) => firstMsOf(one) - firstMsOf(next)),
    };
  }
}

/** Joins the records that differ only in their pod. Keeps the order. */
export function sumOverPods(records: readonly ViolationRecord[]): ViolationRecord[] {
  const groups = Map.groupBy(records, (each) =>
    JSON.stringify([each.executablePath, each.action, each.loadedAs, each.caller, violationVariant(each)]),
  );
  return Array.from(groups.values(), (same) => same.reduce((known, repeat) => mergeViolation(known, repeat)));
}

function isNear(one: ViolationRecord, other: ViolationRecord): boolean {
  return (
    one.podName === other.podName &&
    one.containerName === other.containerName &&
    firstMsOf(other) <= lastMsOf(one) + NEARBY_MS &&
    lastMsOf(other) >= firstMsOf(one) - NEARBY_MS
  );
}

function firstMsOf(record: ViolationRecord): number {
  return Date.parse(record.firstObservedTimestamp);
}

function lastMsOf(record: ViolationRecord): number {
  return Date.parse(record.lastObservedTimestamp);
}
