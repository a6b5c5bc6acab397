// Writes learned paths into proposals on the API server. The paths of a workload are collected for a moment and written
// together, and the node's writes are rate limited. A path stays pending until the proposal covers it, is full, or is
// promoted, or until the namespace or the workload turns out to be deleted.
//
// The writer does not watch proposals, but it must notice when a user has deleted one. So it reads the proposal once
// for each new container, and holds back the report of that container's first execs until then. If the proposal is
// missing or has a new UID, the agent forgets the execs that it had recorded for the old proposal.

import { isDeepStrictEqual } from 'node:util';
import { describeError } from '@runtime-enforcer/api/base/errors';
import type { RulesByContainer } from '@runtime-enforcer/api/resources/container-rules';
import { type LearnedPath, pathKey } from '@runtime-enforcer/api/learning/learned-paths';
import { MAX_LEARNED_PATHS } from '@runtime-enforcer/api/resources/limits';
import { isCovered } from '@runtime-enforcer/api/policy/matcher';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import type { BackOffSettings } from '@runtime-enforcer/api/base/back-off';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { AgentCounters } from '../base/metrics.ts';
import type { OwnedWorkload } from '../pods/owner-chain.ts';
import {
  TerminatingProposalError,
  type ProposalUpdate,
  UnusableProposalError,
  writeProposal,
} from './proposal-object.ts';
import { createRateLimiter } from '../base/rate-limiter.ts';

const UNPROCESSABLE = 422;
/** The admission webhook answers 410 Gone if the owner of a proposal does not exist. */
const OWNER_MISSING = 410;
const NAMESPACE_TERMINATING = 'NamespaceTerminating';
const NOT_FOUND = 'NotFound';
/** The maximum number of paths that wait to be written for one workload. */
const MAX_PENDING = 4 * MAX_LEARNED_PATHS;
/** How many paths that did not fit into a proposal are remembered, so that they cause no further requests. */
const MAX_REFUSED = 1_000;
/** The maximum number of workloads that are learned on one node. A tenant could create any number of them. */
const MAX_WORKLOADS = 2_000;
/**
 * The API server rejects a write of a proposal if the proposal's workload does not exist. After this many such
 * rejections in a row, the agent drops the paths that it wanted to write.
 */
const MAX_OWNER_MISSING = 5;
const MAX_CONCURRENT = 2;

export interface WriterTimings {
  /**
   * How long the agent collects learned paths before it writes them, so that paths that are learned in quick succession
   * share one write. The actual delay is random, between 0.5 and 1.5 times this value.
   */
  readonly debounceMs: number;
  /** Minimum interval between two writes of one proposal. */
  readonly intervalMs: number;
  readonly writesPerSecond: number;
  readonly burst: number;
  /**
   * The delay before the agent tries again to write an invalid proposal. `terminatingRetryMs` is the delay for a
   * proposal that is being deleted.
   */
  readonly invalidRetryMs: number;
  readonly terminatingRetryMs: number;
  /**
   * If a write finds that a proposal has been promoted, the agent makes no further write to that proposal for this
   * long, or until a watch reports a change of its promote label. This gives the agent's watches time to show the
   * promotion, which then keeps the writes stopped.
   */
  readonly promotedMs: number;
  /**
   * How long the agent relies on its cached copy of a proposal. After that, the next exec makes the agent read the
   * proposal again, because a user may have removed paths from it.
   */
  readonly freshMs: number;
  readonly backOff: BackOffSettings;
  /** Time limit for writing pending paths at shutdown. */
  readonly flushMs: number;
}

const WRITER_TIMINGS: WriterTimings = {
  debounceMs: 1_000,
  intervalMs: 5_000,
  writesPerSecond: 1,
  burst: 5,
  invalidRetryMs: 5 * 60_000,
  terminatingRetryMs: 15_000,
  promotedMs: 30_000,
  freshMs: 10 * 60_000,
  backOff: { baseMs: 500, maxMs: 30_000, jitter: 1 },
  flushMs: 5_000,
};

/**
 * What has become of a learned path.
 * - `listed`: the proposal lists the path.
 * - `matched`: a pattern in the proposal covers the path.
 * - `pending`: the path waits for a read or write of the proposal.
 * - `refused`: the path was not added, because a limit is reached or the writer is stopping.
 * - `stopped`: the proposal is promoted or marked for promotion.
 */
export type PathOutcome = 'listed' | 'matched' | 'pending' | 'refused' | 'stopped';

interface Proposal {
  readonly name: string;
  workload: OwnedWorkload;
  /** The UID that the workload had when a write last needed to read it. It can be newer than `workload.uid`. */
  confirmedUid: string | undefined;
  pending: Map<string, LearnedPath>;
  /** The proposal's allow-lists as of the last read or write. */
  listed: RulesByContainer | undefined;
  /** The `performance.now()` time at which `listed` was last discarded because the workload's UID had changed. */
  discardedAtMs: number;
  readonly refused: Set<string>;
  /** The proposal's UID as of the last read or write. */
  uid: string | undefined;
  readAtMs: number;
  /** Whether a container that started after the last read is waiting for the proposal to be read again. */
  isReadAwaited: boolean;
  nextWriteMs: number;
  stoppedUntilMs: number;
  ownerMissingCount: number;
  hasLoggedFull: boolean;
  /** The last error that was logged for this proposal. It is kept so that the same error is not logged again. */
  lastError: string;
}

interface ProposalWriterOptions {
  readonly client: ApiClient;
  /** Returns whether the proposal is promoted or marked for promotion. */
  readonly isStopped: (namespace: string, name: string) => boolean;
  /**
   * Called with a proposal's `namespace/name` when the paths that were waiting to be written to it may no longer be
   * waiting, because they were written, did not fit, or were dropped.
   */
  readonly onChange: (key: string) => void;
  /**
   * Called before `onChange` when a proposal turns out to be deleted. `readAtMs` is the `performance.now()` time at
   * which the proposal was last seen.
   */
  readonly onDeleted: (key: string, readAtMs: number) => void;
  /**
   * Called before `onChange` when the writer gives up, because the workload or its namespace is deleted. The caller
   * must forget that workload's buffered paths. If it offered them again, the writes would be retried for ever.
   */
  readonly onDropped: (key: string, workloadUid: string) => void;
  readonly log: Logger;
  readonly counters: AgentCounters;
  readonly timings?: Partial<WriterTimings>;
}

export class ProposalWriter {
  readonly #options: ProposalWriterOptions;
  readonly #log: Logger;
  readonly #counters: AgentCounters;
  readonly #timings: WriterTimings;
  readonly #limiter: ReturnType<typeof createRateLimiter>;
  readonly #queue: WorkQueue;
  /** The state of each proposal, by `namespace/name`. */
  readonly #proposals = new Map<string, Proposal>();
  #isStopping = false;
  /** No proposal is written before this time, because the API server has answered with `Retry-After`. */
  #heldUntilMs = 0;

  constructor(options: ProposalWriterOptions) {
    const timings = { ...WRITER_TIMINGS, ...options.timings };
    this.#options = options;
    this.#log = options.log;
    this.#counters = options.counters;
    this.#timings = timings;
    this.#limiter = createRateLimiter({ perSecond: timings.writesPerSecond, burst: timings.burst });
    this.#queue = createWorkQueue({
      concurrency: MAX_CONCURRENT,
      backOff: timings.backOff,
      maxFailures: Number.POSITIVE_INFINITY,
      process: (key, signal) => this.#writeWhenDue(key, signal),
      onFailure: (key, error, retryMs = 0) => this.#onFailure(key, error, retryMs),
    });
  }

  start(): void {
    this.#queue.start();
  }

  /**
   * Queues a path for writing, unless the proposal already covers it, and returns what has become of the path. After
   * the result `pending`, call this method again when `onChange` is called.
   * @param containerCreatedMs the `performance.now()` time of the container's first exec; the proposal is read again if
   * it was last read before that
   */
  offer(name: string, workload: OwnedWorkload, path: LearnedPath, containerCreatedMs: number): PathOutcome {
    if (this.#options.isStopped(workload.namespace, name)) return 'stopped';
    const key = `${workload.namespace}/${name}`;
    const proposal = this.#proposalOf(key, name, workload, containerCreatedMs);
    if (proposal === undefined) return 'refused';
    if (performance.now() < proposal.stoppedUntilMs) return 'stopped';
    const id = pathKey(path);
    if (proposal.listed !== undefined && performance.now() - proposal.readAtMs >= this.#timings.freshMs) {
      proposal.refused.clear();
      this.#schedule(key, proposal);
    }
    const cached = findCachedOutcome(proposal, path);
    if (cached !== undefined) {
      if (proposal.readAtMs >= containerCreatedMs || this.#isStopping) return cached;
      // The cached copy says that this path needs no write, but the copy is older than the container. A user may have
      // deleted the proposal since then, so read the proposal again first. Otherwise a program that runs only at the
      // container's start would be missing from the new proposal.
      proposal.isReadAwaited = true;
      this.#schedule(key, proposal);
      return 'pending';
    }
    if (proposal.pending.has(id)) return 'pending';
    if (proposal.pending.size >= MAX_PENDING || this.#isStopping) return 'refused';
    proposal.pending.set(id, path);
    this.#schedule(key, proposal);
    return 'pending';
  }

  /**
   * Returns whether the agent may now report an exec to the controller, for an exec that adds no path to the proposal.
   * - `listed`: the exec may be reported.
   * - `pending`: the report must wait, because the proposal is about to be created or read again.
   * - `stopped`: the exec is not reported, because the proposal is promoted or marked for promotion.
   */
  stateOf(namespace: string, name: string): 'listed' | 'pending' | 'stopped' {
    if (this.#options.isStopped(namespace, name)) return 'stopped';
    const proposal = this.#proposals.get(`${namespace}/${name}`);
    if (proposal?.isReadAwaited === true && !this.#isStopping) return 'pending';
    return proposal?.listed === undefined && (proposal?.pending.size ?? 0) > 0 ? 'pending' : 'listed';
  }

  /** Returns a proposal's UID. It is undefined before the first read, and after a promotion or a deletion. */
  uidOf(namespace: string, name: string): string | undefined {
    const proposal = this.#proposals.get(`${namespace}/${name}`);
    return proposal?.listed === undefined ? undefined : proposal.uid;
  }

  /** Forgets every proposal whose `namespace/name` is not in `inUse`, unless it still has paths to write. */
  retain(inUse: ReadonlySet<string>): void {
    for (const [key, { pending }] of this.#proposals) {
      if (pending.size === 0 && !inUse.has(key)) this.#proposals.delete(key);
    }
  }

  /** Stops or resumes learning after a change of the promotion label. */
  promotionChanged(key: string): void {
    const proposal = this.#proposals.get(key);
    if (proposal === undefined) return;
    proposal.stoppedUntilMs = 0;
    if (this.#options.isStopped(proposal.workload.namespace, proposal.name))
      this.#stopLearning(key, proposal);
    else this.#options.onChange(key);
  }

  /** Stops the writer, after trying for at most `flushMs` to write the pending paths. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#queue.stop();
    const signal = AbortSignal.timeout(this.#timings.flushMs);
    const left = [...this.#proposals].filter(([, { pending }]) => pending.size > 0);
    const flushNext = async (): Promise<void> => {
      for (let next = left.shift(); next !== undefined && !signal.aborted; next = left.shift()) {
        const [key, proposal] = next;
        await this.#attempt(key, signal).catch((error: unknown) =>
          this.#logFailure(key, proposal, error, 'warn'),
        );
      }
    };
    await Promise.all(Array.from({ length: MAX_CONCURRENT }, flushNext));
  }

  /** Writes a proposal as soon as the rate limits allow. Returns the delay until the next attempt, if one is needed. */
  async #writeWhenDue(key: string, signal: AbortSignal): Promise<number | undefined> {
    const proposal = this.#proposals.get(key);
    if (proposal === undefined) return undefined;
    const earlyMs = Math.max(proposal.nextWriteMs, this.#heldUntilMs) - performance.now();
    if (earlyMs > 0) return earlyMs;
    await this.#limiter.wait(signal);
    proposal.nextWriteMs = performance.now() + this.#timings.intervalMs;
    return await this.#attempt(key, signal);
  }

  #onFailure(key: string, error: unknown, retryMs: number): void {
    const proposal = this.#proposals.get(key);
    this.#counters.add('proposal_failures');
    const hasRetryAfter = error instanceof ApiError && error.retryAfterMs !== undefined;
    if (hasRetryAfter) this.#heldUntilMs = Math.max(this.#heldUntilMs, performance.now() + retryMs);
    if (proposal === undefined) return;
    // Record the time of the retry, or a new path would trigger a write before the backoff has passed.
    proposal.nextWriteMs = performance.now() + retryMs;
    // Give up writing the proposal if its namespace is terminating or deleted. A deleted namespace causes a 404 with
    // the reason `NotFound`. A missing CRD causes a 404 without a reason, and the write is then retried.
    const isNamespaceEnding =
      error instanceof ApiError &&
      (error.causes.includes(NAMESPACE_TERMINATING) || error.reason === NOT_FOUND);
    if (isNamespaceEnding) {
      this.#drop(key, proposal, 'the namespace is terminating');
      return;
    }
    proposal.ownerMissingCount =
      error instanceof ApiError && error.code === OWNER_MISSING ? proposal.ownerMissingCount + 1 : 0;
    if (proposal.ownerMissingCount >= MAX_OWNER_MISSING)
      this.#drop(key, proposal, 'the workload was deleted');
    else this.#logFailure(key, proposal, error, 'warn');
  }

  #logFailure(key: string, proposal: Proposal, error: unknown, level: 'warn' | 'error'): void {
    const text = describeError(error);
    if (proposal.lastError === text) return;
    proposal.lastError = text;
    this.#log[level]({ err: error, proposal: key }, 'writing the proposal failed; its paths stay pending');
  }

  #drop(key: string, proposal: Proposal, why: string): void {
    this.#counters.add('learned_paths_lost', proposal.pending.size);
    this.#log.warn({ proposal: key, paths: proposal.pending.size, why }, 'dropped learned paths');
    proposal.pending.clear();
    this.#options.onDropped(key, proposal.workload.uid);
    this.#options.onChange(key);
  }

  #setUid(key: string, proposal: Proposal, uid: string | undefined): void {
    if (proposal.uid !== undefined && proposal.uid !== uid) {
      proposal.refused.clear();
      this.#options.onDeleted(key, proposal.readAtMs);
    }
    proposal.uid = uid;
  }

  #applyUpdate(key: string, proposal: Proposal, update: ProposalUpdate): void {
    const { added, refused, rules, uid } = update;
    this.#setUid(key, proposal, uid);
    proposal.confirmedUid = update.confirmedUid ?? proposal.confirmedUid;
    // If the proposal's allow-lists have changed, a user may have made space in them. So forget which paths did not
    // fit, or a restart of the workload could not add those paths.
    if (!isDeepStrictEqual(proposal.listed, rules)) proposal.refused.clear();
    proposal.listed = rules;
    proposal.isReadAwaited = false;
    proposal.readAtMs = performance.now();
    proposal.lastError = '';
    proposal.ownerMissingCount = 0;
    for (const path of refused) {
      if (proposal.refused.size < MAX_REFUSED) proposal.refused.add(pathKey(path));
      proposal.pending.delete(pathKey(path));
    }
    for (const [id, { containerName, executablePath }] of proposal.pending) {
      if (isCovered(rules.get(containerName)?.executables, executablePath)) proposal.pending.delete(id);
    }
    if (added.length > 0) {
      this.#counters.add('proposal_writes');
      this.#log.info({ proposal: key, added: added.map(pathKey) }, 'proposal has new paths');
    }
    if (refused.length > 0 && !proposal.hasLoggedFull) {
      proposal.hasLoggedFull = true;
      this.#log.warn(
        { proposal: key, refused: refused.length },
        'the proposal is full; add the missing executables manually',
      );
    }
    this.#options.onChange(key);
  }

  #stopLearning(key: string, proposal: Proposal): void {
    proposal.pending.clear();
    proposal.listed = undefined;
    proposal.isReadAwaited = false;
    proposal.refused.clear();
    this.#options.onChange(key);
  }

  /**
   * Makes one attempt to write a proposal. Returns a retry delay if the proposal is invalid or is being deleted. Throws
   * any other error, which the queue retries with backoff.
   */
  async #attempt(key: string, signal: AbortSignal): Promise<number | undefined> {
    const proposal = this.#proposals.get(key);
    if (proposal === undefined) return undefined;
    const isStale = performance.now() - proposal.readAtMs >= this.#timings.freshMs;
    if (proposal.pending.size === 0 && !isStale && !proposal.isReadAwaited) return undefined;
    const { namespace } = proposal.workload;
    if (this.#options.isStopped(namespace, proposal.name)) {
      this.#stopLearning(key, proposal);
      return undefined;
    }
    try {
      const result = await writeProposal(this.#options.client, proposal, signal);
      if (result === 'marked') proposal.stoppedUntilMs = performance.now() + this.#timings.promotedMs;
      if (result === 'absent') this.#setUid(key, proposal, undefined);
      if (result === 'marked' || result === 'absent') this.#stopLearning(key, proposal);
      else this.#applyUpdate(key, proposal, result);
      return undefined;
    } catch (error) {
      return this.#postponeUnusable(key, proposal, error);
    }
  }

  /** Returns the retry delay for a proposal that is invalid or is being deleted. Throws any other error. */
  #postponeUnusable(key: string, proposal: Proposal, error: unknown): number {
    const isInvalid =
      error instanceof UnusableProposalError || (error instanceof ApiError && error.code === UNPROCESSABLE);
    if (!isInvalid && !(error instanceof TerminatingProposalError)) throw error;
    if (isInvalid) this.#counters.add('proposal_failures');
    this.#logFailure(key, proposal, error, isInvalid ? 'error' : 'warn');
    const retryMs = isInvalid ? this.#timings.invalidRetryMs : this.#timings.terminatingRetryMs;
    proposal.nextWriteMs = performance.now() + retryMs;
    return retryMs;
  }

  #proposalOf(
    key: string,
    name: string,
    workload: OwnedWorkload,
    containerCreatedMs: number,
  ): Proposal | undefined {
    const known = this.#proposals.get(key);
    if (known !== undefined) {
      if (known.workload.uid !== workload.uid) {
        known.workload = workload;
        known.ownerMissingCount = 0;
        // If a workload was created again while its pods kept running, containers with the old and the new UID take
        // turns. Discard the cached copy only once for each container, or their paths would stay pending for ever.
        if (containerCreatedMs > known.discardedAtMs) {
          known.discardedAtMs = performance.now();
          known.confirmedUid = undefined;
          known.listed = undefined;
          known.refused.clear();
        }
      }
      return known;
    }
    if (this.#proposals.size >= MAX_WORKLOADS) return undefined;
    const created: Proposal = {
      name,
      workload,
      confirmedUid: undefined,
      pending: new Map<string, LearnedPath>(),
      listed: undefined,
      discardedAtMs: Number.NEGATIVE_INFINITY,
      refused: new Set<string>(),
      uid: undefined,
      readAtMs: Number.NEGATIVE_INFINITY,
      isReadAwaited: false,
      nextWriteMs: 0,
      stoppedUntilMs: 0,
      ownerMissingCount: 0,
      hasLoggedFull: false,
      lastError: '',
    };
    this.#proposals.set(key, created);
    return created;
  }

  #schedule(key: string, { nextWriteMs }: Proposal): void {
    const debounceMs = this.#timings.debounceMs * (0.5 + Math.random());
    this.#queue.addAfter(key, Math.max(debounceMs, nextWriteMs - performance.now()));
  }
}

/**
 * Looks a path up in the cached copy of a proposal. Returns `listed` if the allow-list has the path, `matched` if a
 * pattern covers it, and `refused` if it did not fit at an earlier write. Returns undefined if the path must still be
 * written.
 */
function findCachedOutcome({ listed, refused }: Proposal, path: LearnedPath): PathOutcome | undefined {
  const rules = listed?.get(path.containerName)?.executables;
  if (rules?.allowed.includes(path.executablePath) === true) return 'listed';
  if (isCovered(rules, path.executablePath)) return 'matched';
  return refused.has(pathKey(path)) ? 'refused' : undefined;
}
