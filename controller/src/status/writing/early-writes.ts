// Writes a status before its interval has passed, for changes that a user waits for. There are two kinds of such
// writes.
//
// A request, as for a new violation, is paid from the write budget. A storm uses up only its own part of it.
//
// A change of the spec reserves a write of its own, because commands wait until the status confirms their change. It is
// made when the rollout has ended, so that it is not spent on a status that still waits for a node. A change of
// exceptions alone reserves a second one, which shows during a slow rollout that the other workloads stay confirmed.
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
import { WriteBudget } from './write-budget.ts';

/** Requests within this time share a write. */
const BATCH_MS = 1_000;
const ROLLOUT_CONCURRENCY = 16;
/** Nodes normally report a change within this time. */
const FIRST_CHECK_MS = 1_000;

interface EarlyWriteOptions {
  readonly log: Logger;
  readonly intervalMs: number;
  /** Whether every ready agent has confirmed the policy, or has failed to load it. */
  readonly hasRolloutEnded: (policy: string) => boolean;
  /** The queue of status writes. */
  readonly writes: Pick<WorkQueue, 'add' | 'flush'>;
}

/** The writes that changes of a policy's spec have reserved, and that are not made yet. */
interface Reservation {
  /** A write at the end of the rollout. */
  finalWrite: boolean;
  /** A write during the rollout. */
  interimWrite: boolean;
  /** A request for a repeated violation. */
  repeatRequest: boolean;
  /** A write beyond the budget, so that the first violation under the new rules appears at once. */
  extraWrite: boolean;
}

export class EarlyWrites {
  readonly #options: EarlyWriteOptions;
  readonly #budget: WriteBudget;
  /** The policies whose write is paid for, and waits for further requests. */
  readonly #batches = new Set<string>();
  /** By policy. */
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
   * Does nothing if the budget is used up; the change is then written after the interval.
   * @param workload whose violation it is. Other requests share a budget of the policy.
   * @returns whether a write follows, and the workload is within its budget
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
   * For a repeat of a violation that the status lacks. Only the first one after a change of the spec counts, because it
   * shows what the change has caused. At other times such a violation has usually been acknowledged.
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
    // Nodes can report a change before the controller sees it, so the rollout is checked without a report too.
    this.#rollouts.addAfter(policy, FIRST_CHECK_MS);
  }

  nodesChanged(policy: string): void {
    if (this.#reservations.get(policy)?.finalWrite === true) this.#rollouts.add(policy);
  }

  /** The policy was deleted. */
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

/** Whether the status shows this violation, with its caller and text where they matter, for any pod of the workload. */
export function isStored(policy: KnownPolicy, violation: WorkloadViolation): boolean {
  const keys =
    storedKeys.get(policy) ?? new Set(statusOf(policy.object).violations.map(workloadViolationKey));
  storedKeys.set(policy, keys);
  return keys.has(workloadViolationKey(violation));
}

function workloadViolationKey(violation: WorkloadViolation): string {
  const { workloadKind, workloadName } = violation;
  return JSON.stringify([workloadKind, workloadName, executableKey(violation), violationVariant(violation)]);
}

/** Whether the policy has a request to acknowledge a violation that is still active. */
export function hasOpenRequest({ object, requests }: KnownPolicy): boolean {
  if (requests.length === 0) return false;
  const active = new Set(statusOf(object).violations.map(({ id }) => id));
  return requests.some(({ id }) => active.has(id));
}
