// Collects the stored violations of one exec, and the other violations of the same containers at about that time.
import { recordsOf } from './links.ts';
import {
  mergeViolation,
  type ViolationRecord,
  violationVariant,
} from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import {
  firstMsOf,
  lastMsOf,
  mergeAcrossPolicies,
  withRecordedArguments,
} from '@runtime-enforcer/api/status/violations/violation-rows';

/** Violations of a container that are at most this far apart are shown together, as they may belong to one attack. */
const NEARBY_MS = 10 * 60_000;

/**
 * The violations of one exec, and the other violations of the same containers at about that time. Records of several
 * policies that appear to describe one exec are merged.
 */
export interface ViolationEvidence {
  /** The violations of the exec itself, the latest first. */
  readonly records: readonly [ViolationRecord, ...ViolationRecord[]];
  /** The other violations of the same containers at about that time, summed over the pods, the earliest first. */
  readonly nearby: readonly ViolationRecord[];
}

interface Row {
  readonly record: ViolationRecord;
  /** The records of the policies that were merged into `record`. */
  readonly stored: readonly ViolationRecord[];
}

/** Searches the active and the acknowledged violations of a namespace for those that belong to one incident. */
export class NamespaceEvidence {
  /** The rows of each container, by {@link toPlace}. */
  readonly #rows: ReadonlyMap<string, readonly Row[]>;
  readonly #active: ReadonlySet<ViolationRecord>;

  constructor(policies: readonly WorkloadPolicy[]) {
    this.#active = new Set(policies.flatMap(({ status }) => status?.violations ?? []));
    const rows = policies.flatMap((policy) =>
      recordsOf(policy).map((record) => ({ namespace: '', policy: policy.metadata.name, record })),
    );
    const merged = mergeAcrossPolicies(rows).map(({ record, others }) => {
      const ofOthers = others.map((each) => each.record);
      return { record: withRecordedArguments(record, ofOthers), stored: [record, ...ofOthers] };
    });
    this.#rows = Map.groupBy(merged, ({ record }) => toPlace(record));
  }

  /**
   * Returns the given violations together with the other violations of the same containers at about that time. Returns
   * undefined if none of the given violations is found.
   * @param stored violations from the policies' statuses. They are compared by identity, so do not pass copies.
   */
  find(stored: readonly ViolationRecord[]): ViolationEvidence | undefined {
    // Acknowledged records are ignored if there are active ones. Otherwise a new incident would appear to have begun at
    // the time of an old one that was already handled.
    const active = stored.filter((each) => this.#active.has(each));
    const wanted = new Set(active.length > 0 ? active : stored);
    const rows = [...new Set(Array.from(wanted, toPlace))].flatMap((place) => this.#rows.get(place) ?? []);
    const { own = [], other = [] } = Object.groupBy(rows, (row) =>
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

/** Merges the violations that describe the same exec in different pods, and keeps their order. */
export function sumOverPods(records: readonly ViolationRecord[]): ViolationRecord[] {
  const groups = Map.groupBy(records, (each) =>
    JSON.stringify([each.executablePath, each.action, each.loadedAs, each.caller, violationVariant(each)]),
  );
  return Array.from(groups.values(), (same) => same.reduce((known, repeat) => mergeViolation(known, repeat)));
}

function toPlace({ podName, containerName }: ViolationRecord): string {
  return `${podName}/${containerName}`;
}

function isNear(one: ViolationRecord, other: ViolationRecord): boolean {
  return (
    one.podName === other.podName &&
    one.containerName === other.containerName &&
    firstMsOf(other) <= lastMsOf(one) + NEARBY_MS &&
    lastMsOf(other) >= firstMsOf(one) - NEARBY_MS
  );
}
