import { isJsonObject, type KubeObject } from './kube-object.ts';

const MAX_LEASE_SECONDS = 3_600;

/** The leader election record of a Lease. */
export interface LeaseRecord {
  /** The identity of the leader, or an empty string if the lease is free. */
  readonly holder: string;
  readonly leaseSeconds: number;
  readonly acquireTime: string;
  readonly renewTime: string;
  readonly transitions: number;
}

/** Reads a Lease. Missing or malformed fields get the values of a free lease. */
export function leaseRecordOf(lease: KubeObject): LeaseRecord {
  const spec = isJsonObject(lease['spec']) ? lease['spec'] : {};
  const text = (field: string): string => (typeof spec[field] === 'string' ? spec[field] : '');
  const number = (field: string): number => (Number.isSafeInteger(spec[field]) ? (spec[field] as number) : 0);
  return {
    holder: text('holderIdentity'),
    // Cap the duration, because a huge value from another client could keep every candidate from leading.
    leaseSeconds: Math.min(Math.max(number('leaseDurationSeconds'), 0), MAX_LEASE_SECONDS),
    acquireTime: text('acquireTime'),
    renewTime: text('renewTime'),
    transitions: Math.max(number('leaseTransitions'), 0),
  };
}

/** Converts a record to the spec of a Lease. */
export function leaseSpecOf(record: LeaseRecord): Record<string, unknown> {
  return {
    holderIdentity: record.holder,
    leaseDurationSeconds: record.leaseSeconds,
    acquireTime: record.acquireTime,
    renewTime: record.renewTime,
    leaseTransitions: record.transitions,
  };
}

/** Formats a date as a Kubernetes MicroTime, which has six fractional digits. */
export function microTime(date: Date): string {
  return date.toISOString().replace('Z', '000Z');
}

/** The record of a Lease, with the time at which this process first saw that record, by its own monotonic clock. */
export interface ObservedLease {
  readonly record: LeaseRecord;
  readonly seenAtMs: number;
}

/**
 * Returns the record together with the local time at which it last changed. The expiry of a lease is measured from that
 * time and not from `renewTime`, because the holder's clock may differ from the local clock.
 */
export function observe(
  before: ObservedLease | undefined,
  record: LeaseRecord,
  nowMs: number,
): ObservedLease {
  const isSame = before !== undefined && JSON.stringify(before.record) === JSON.stringify(record);
  return isSame ? before : { record, seenAtMs: nowMs };
}

/** Returns whether another candidate holds the lease and the lease has not expired yet. */
export function isHeldByOther({ record, seenAtMs }: ObservedLease, identity: string, nowMs: number): boolean {
  if (record.holder === '' || record.holder === identity) return false;
  return nowMs < seenAtMs + record.leaseSeconds * 1_000;
}

/** Returns the record that the claimant must write to acquire or renew the lease. */
export function claim(
  before: LeaseRecord | undefined,
  claimant: { readonly identity: string; readonly leaseSeconds: number; readonly now: Date },
): LeaseRecord {
  const time = microTime(claimant.now);
  const isRenewal = before?.holder === claimant.identity;
  const isTransition = before !== undefined && !isRenewal;
  return {
    holder: claimant.identity,
    leaseSeconds: claimant.leaseSeconds,
    acquireTime: isRenewal && before.acquireTime !== '' ? before.acquireTime : time,
    renewTime: time,
    transitions: (before?.transitions ?? 0) + (isTransition ? 1 : 0),
  };
}
