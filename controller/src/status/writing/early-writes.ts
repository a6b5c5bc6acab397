// The status of a policy is normally written at most once per update interval. This file writes it earlier for changes
// that a user is waiting to see. There are two kinds of such early writes.
//
// A "requested" write is made for a new violation, for example. write-budget.ts limits these writes for each workload
// of a policy, for each namespace and for the cluster.
//
// A "reserved" write follows a change of the spec, because the plugin's commands wait until the status confirms their
// change. It is made when each ready agent has loaded the change or failed to load it. If only exceptions have changed,
// one more write is made while the agents are still loading, which shows that the other workloads stay confirmed.
// Violations can neither reserve these writes nor use them up.

import {
  executableKey,
  type ViolationIdentity,
  type ViolationRecord,
  violationVariant,
} from '@runtime-enforcer/api/resources/violation';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { type KnownPolicy, statusOf } from '../known-policy.ts';
import { findRequested } from '../merging/acknowledgement.ts';
import { WriteBudget } from './write-budget.ts';

/** The time for which a requested write is delayed, so that further requests for the same policy can share it. */
const BATCH_MS = 1_000;
const ROLLOUT_CONCURRENCY = 16;
/** The time after a change of the spec by which the nodes have normally reported that they loaded it. */
const FIRST_CHECK_MS = 1_000;

interface EarlyWriteOptions {
  readonly log: Logger;
  readonly intervalMs: number;
  /** Returns whether every ready agent has either loaded the current version of the policy or failed to load it. */
  readonly hasRolloutEnded: (policy: string) => boolean;
  /** The queue that performs the status writes. */
  readonly writes: Pick<WorkQueue, 'add' | 'flush'>;
}

/** The status writes that a policy may still make before the regular interval, because its spec has changed. */
interface Reservation {
  /** Whether the status is still to be written when all ready agents have loaded the change. */
  finalWrite: boolean;
  /**
   * Whether one more status write is due while the agents are still loading the edit. It is set if the edit changed
   * only exceptions.
   */
  interimWrite: boolean;
  /**
   * Whether the repeat of a violation that the status does not list, such as an acknowledged one, may still cause the
   * status to be written ahead of its update interval. That is allowed once after each edit of the spec. See
   * {@link EarlyWrites.requestForRepeat}.
   */
  repeatRequest: boolean;
  /**
   * Whether the status may still be written once even though the workload or the namespace has reached its rate limit.
   * That is allowed once after each edit of the spec, so that the first violation under the new rules appears at once.
   */
  extraWrite: boolean;
}

export class EarlyWrites {
  readonly #options: EarlyWriteOptions;
  readonly #budget: WriteBudget;
  /**
   * The policies whose status is about to be written before the regular interval. Further requests for such a policy
   * share that write, and do not count against the rate limit.
   */
  readonly #batches = new Set<string>();
  /** For each policy whose spec has changed, by `namespace/name`, the extra status writes that it may still make. */
  readonly #reservations = new Map<string, Reservation>();
  readonly #requests: WorkQueue;
  readonly #rollouts: WorkQueue;

  constructor(options: EarlyWriteOptions) {
    const onFailure = (policy: string, err: unknown): void =>
      options.log.error({ err, policy }, 'scheduling a status update failed; will retry');
    this.#options = options;
    this.#budget = new WriteBudget(options.intervalMs);
    this.#requests = createWorkQueue({ process: (policy) => this.#writeBatch(policy), onFailure });
    this.#rollouts = createWorkQueue({
      concurrency: ROLLOUT_CONCURRENCY,
      process: (policy) => this.#writeIfReserved(policy),
      onFailure,
    });
  }

  start(): void {
    this.#requests.start();
    this.#rollouts.start();
  }

  async stop(): Promise<void> {
    await Promise.all([this.#requests.stop(), this.#rollouts.stop()]);
  }

  /**
   * Asks to write a policy's status soon, instead of at the end of its update interval. Such writes are rate-limited.
   * If the limit is reached, the status is normally written at the usual time.
   * @param workload the workload whose violation causes the request. Each workload has its own limit per policy. All
   *   requests without a workload share one limit per policy.
   * @returns true if this request has scheduled a write. If a write was already scheduled, the result says whether the
   * workload is still below its limit.
   */
  request(policy: string, workload = ''): boolean {
    if (this.#options.intervalMs <= BATCH_MS) return false;
    const nowMs = performance.now();
    if (this.#batches.has(policy)) return this.#budget.noteRequest(policy, workload, nowMs);
    if (!this.#budget.take(policy, workload, nowMs)) {
      const reserved = this.#reservations.get(policy);
      if (reserved?.extraWrite !== true || !this.#budget.takeShared(nowMs)) return false;
      reserved.extraWrite = false;
    }
    this.#batches.add(policy);
    this.#requests.addAfter(policy, BATCH_MS);
    return true;
  }

  /**
   * Handles the repeat of a violation that the policy's status does not list, usually because a user has acknowledged
   * it. Such a repeat normally waits for the next regular update of the status. Only the first repeat after an edit of
   * the spec asks for an early write, so that the user sees the effect of the edit.
   */
  requestForRepeat(policy: string, workload: string): void {
    const reserved = this.#reservations.get(policy);
    if (reserved?.repeatRequest !== true) return;
    reserved.repeatRequest = false;
    this.request(policy, workload);
  }

  specChanged(policy: string, changed: 'rules' | 'exceptions'): void {
    const interimWrite = changed === 'exceptions' || this.#reservations.get(policy)?.interimWrite === true;
    this.#reservations.set(policy, { finalWrite: true, interimWrite, repeatRequest: true, extraWrite: true });
    // The nodes can report a change before the controller's own watch delivers it. No further report would then arrive,
    // so a timer also checks whether the nodes have loaded the change.
    this.#rollouts.addAfter(policy, FIRST_CHECK_MS);
  }

  nodesChanged(policy: string): void {
    if (this.#reservations.get(policy)?.finalWrite === true) this.#rollouts.add(policy);
  }

  /** Drops the reserved writes of a policy that was deleted. */
  forget(policy: string): void {
    this.#reservations.delete(policy);
  }

  #writeBatch(policy: string): undefined {
    this.#batches.delete(policy);
    void this.#options.writes.flush(policy);
  }

  async #writeIfReserved(policy: string): Promise<undefined> {
    const { hasRolloutEnded, writes } = this.#options;
    const reserved = this.#reservations.get(policy);
    if (reserved?.finalWrite !== true) return;
    const hasEnded = hasRolloutEnded(policy);
    if (!hasEnded && !reserved.interimWrite) return;
    reserved.interimWrite = false;
    if (hasEnded) reserved.finalWrite = false;
    writes.add(policy);
    await writes.flush(policy);
  }
}

const storedKeys = new WeakMap<KnownPolicy, ReadonlySet<string>>();

type WorkloadViolation = ViolationIdentity & Pick<ViolationRecord, 'workloadKind' | 'workloadName'>;

/**
 * Returns whether the policy's status already lists this violation for some pod of the same workload. If arguments are
 * recorded, or a rule on callers or arguments was violated, the caller and the arguments must match too.
 */
export function isStored(policy: KnownPolicy, violation: WorkloadViolation): boolean {
  const keys = storedKeys.getOrInsertComputed(
    policy,
    () => new Set(statusOf(policy.object).violations.map(workloadViolationKey)),
  );
  return keys.has(workloadViolationKey(violation));
}

function workloadViolationKey(violation: WorkloadViolation): string {
  const { workloadKind, workloadName } = violation;
  return JSON.stringify([workloadKind, workloadName, executableKey(violation), violationVariant(violation)]);
}

/** Returns whether an annotation of the policy asks for an acknowledgement that the status does not show yet. */
export function hasOpenRequest({ object, requests }: KnownPolicy): boolean {
  if (requests.length === 0) return false;
  const status = statusOf(object);
  return requests.some((request) => findRequested(status, request) !== undefined);
}
