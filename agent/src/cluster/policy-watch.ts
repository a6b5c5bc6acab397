// Reconciles the policies in the kernel with the API server.
//
// The agent watches one row for each policy. A policy that the node needs passes three stages: it is listed (it has a
// row), held (it was read whole), and applied (the policy table has loaded or rejected it). A held policy that differs
// from its row is read again. Any other policy is only reported, by its revision. If the resource definition lacks the
// columns, the watch delivers whole policies, and all of them are held.

import { describeError } from '@runtime-enforcer/api/base/errors';
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import { toRevision } from '@runtime-enforcer/api/policy/policy-digest';
import { MANAGED_POLICY_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { type PolicyIdentity, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore, type ObjectStore, type StoreChange } from '@runtime-enforcer/kube/object-store';
import { createReflector, type Reflector, type ReflectorTimings } from '@runtime-enforcer/kube/reflector';
import type { ReflectorCounters } from '@runtime-enforcer/kube/reflector-counters';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createPacer } from '../base/pacer.ts';
import type { PolicyApplier } from '../node/policy-applier.ts';
import type { PolicyExistence, PolicySource, PolicyUser, UnreadPolicy } from '../node/policy-source.ts';
import { createPathSharing } from '../policies/path-interner.ts';
import type { LoadedPolicies, PolicyState } from '../policies/policy-table.ts';
import {
  isSameVersion,
  type ListedPolicy,
  POLICY_ROWS,
  selectRows,
  toListedPolicy,
  toStoredPolicy,
} from './listed-policy.ts';
import { namedKey, PolicyDemand } from './policy-demand.ts';
import { PolicyFetcher, type WantedPolicy } from './policy-fetcher.ts';
import type { Urgency } from './request-turns.ts';

const RESYNC_MS = 3_600_000;
/** The agent is not ready while a policy has been pending for longer. */
const OVERDUE_MS = 5_000;
/** A policy takes about 10 KiB while it is loading. */
const CONCURRENCY = 64;
/** A policy that takes longer to load does not delay others. */
const SLOW_MS = 250;
/** Leaves time to bind the container before the runtime's default deadline. */
const GET_TIMEOUT_MS = 700;
const UNREAD = 'the API server has not returned it';

type RowIndex = 'promotedFrom' | 'implicit';

interface PolicyWatchParts {
  readonly client: ApiClient;
  readonly table: Pick<LoadedPolicies, 'complete' | 'state' | 'states'>;
  readonly applier: PolicyApplier;
  /** The containers of the node. */
  readonly users: () => Iterable<PolicyUser>;
  /** Receives the state of each policy that is not in the table, and undefined when it has none. */
  readonly onUnloaded: (key: string, state: PolicyState | undefined) => void;
  readonly log: Logger;
  readonly failures: (place: string) => void;
  readonly timings?: Partial<ReflectorTimings>;
  /** For tests. */
  readonly now?: () => number;
}

export class PolicyWatch implements PolicySource {
  readonly #parts: PolicyWatchParts;
  readonly #rows: ObjectStore<ListedPolicy, RowIndex>;
  readonly #reflector: Reflector;
  readonly #demand: PolicyDemand;
  readonly #fetcher: PolicyFetcher;
  /** Writes held policies to the table, and removes the others from it. */
  readonly #loader: WorkQueue;

  /** The rows that are to be reviewed. A list changes many at once. */
  readonly #changedRows = new Set<string>();
  /** The namespaces whose selection is to be reviewed. */
  readonly #changedNamespaces = new Set<string>();
  /** By namespace, the rows of the policies that apply without being named. */
  readonly #selections = new Map<string, readonly ListedPolicy[]>();

  /** The latest version of each policy that was read whole. It is kept current until it is unloaded. */
  readonly #held = new Map<string, ListedPolicy>();
  /** The held policies that are newer than the watch, each with the row that it had when it was read. */
  readonly #ahead = new Map<string, ListedPolicy | undefined>();
  /** The policies that were read before a restore of etcd. Afterwards, a generation can name another spec. */
  readonly #distrusted = new Set<string>();
  /** The policies whose state says that they could not be read. */
  readonly #unread = new Set<string>();
  /** By namespace, the name of a copy of a cluster policy that a pod has announced, and that could not be read. */
  readonly #announced = new Map<string, string>();

  /** The latest valid version of each policy in the table. */
  readonly #accepted = new Map<string, WorkloadPolicy>();
  readonly #applied = new Set<string>();
  /** The policies that keep their role until the policy that takes it over is applied. */
  readonly #postponed = new Set<string>();

  readonly #loaded = Promise.withResolvers<undefined>();
  readonly #complete = Promise.withResolvers<undefined>();
  readonly #failed = Promise.withResolvers<undefined>();
  #isSynced = false;
  #arePodsKnown = false;
  #isComplete = false;
  #lastProblem = '';

  /** Resolves when the cache is synced and every policy that came with it has been loaded or has failed. */
  readonly loaded: Promise<void> = this.#loaded.promise;
  readonly complete: Promise<void> = this.#complete.promise;
  /** Resolves at the first failure to list or watch. */
  readonly failed: Promise<void> = this.#failed.promise;

  constructor(parts: PolicyWatchParts) {
    const { client, log, failures, timings } = parts;
    const share = createPathSharing();
    this.#parts = parts;
    this.#demand = new PolicyDemand(parts.now);
    this.#rows = createObjectStore<ListedPolicy, RowIndex>({
      transform: (object) => toListedPolicy(object, this.#rows.get(objectKey(object)), share),
      indexes: {
        promotedFrom: ({ namespace, promotedFrom }) =>
          promotedFrom === undefined ? [] : [`${namespace}/${promotedFrom}`],
        implicit: ({ namespace, roles }) => (roles.length > 0 ? [namespace] : []),
      },
    });
    this.#loader = createWorkQueue({
      concurrency: CONCURRENCY,
      slowMs: SLOW_MS,
      beforeProcess: createPacer(),
      process: (key) => this.#load(key),
      onIdle: () => this.#advance(),
      onFailure: (policy, err) => log.error({ err, policy }, 'failed to reconcile the policy'),
    });
    this.#loader.start();
    this.#fetcher = new PolicyFetcher({
      client,
      share,
      log,
      backOff: timings?.backOff,
      wanted: (key) => this.#wanted(key),
      onRead: (key, policy, row) => this.#onRead(key, policy, row),
      onFailure: (key, problem) => {
        failures('policy_watch');
        this.#reportUnread(key, problem);
      },
    });
    this.#reflector = createReflector({
      client,
      resource: WORKLOAD_POLICIES,
      view: POLICY_ROWS,
      store: this.#rows,
      timings: { resyncMs: RESYNC_MS, ...timings },
      onChange: (change) => this.#onRowChange(change),
      onListed: ({ isOlder }) => this.#onListed(isOlder),
      onError: (error, waitMs) => this.#onWatchError(error, waitMs),
    });
    void this.#reflector.synced.then(() => this.#onSynced());
  }

  /** Loads stored policies, which apply until the cache is synced. Call before `start`. */
  async restore(policies: readonly WorkloadPolicy[]): Promise<void> {
    for (const policy of policies) {
      const key = toPolicyKey(policy.metadata);
      this.#held.set(key, toStoredPolicy(policy));
      this.#accepted.set(key, policy);
      this.#applied.add(key);
    }
    await Promise.all(policies.map((policy) => this.#parts.applier.apply(policy, { stored: true })));
  }

  start(): void {
    this.#reflector.start();
  }

  /** Loaded policies stay in the kernel. */
  async stop(): Promise<void> {
    await Promise.all([this.#loader.stop(), this.#reflector.stop(), this.#fetcher.stop()]);
  }

  async prepare(pod: PolicyUser, limitMs = Infinity): Promise<void> {
    const startMs = performance.now();
    const announced = announcedPolicy(pod);
    const readMs = Math.min(limitMs, GET_TIMEOUT_MS);
    await Promise.all([
      this.#awaitPolicies([pod], 'urgent', readMs),
      announced && endsWithin(readMs, this.#getAnnounced(announced)),
    ]);
    // A large policy that the pod asks for may take longer to load than the API server may take to return it.
    const askedFor = [namedKey(pod), announced && toPolicyKey(announced)].filter((key) => key !== undefined);
    const loading = Promise.all(askedFor.map((key) => this.#loader.flush(key)));
    await endsWithin(limitMs - (performance.now() - startMs), loading);
  }

  async prepareRunning(pods: readonly PolicyUser[]): Promise<void> {
    await this.#awaitPolicies(pods, 'background', GET_TIMEOUT_MS);
  }

  onPodsKnown(): void {
    this.#arePodsKnown = true;
    this.#advance();
  }

  anticipate(containers: Iterable<PolicyUser>): void {
    const known = this.#demand.unboundWorkloads;
    for (const container of containers) this.#demand.add(container);
    if (this.#demand.unboundWorkloads === known) return;
    for (const [key, { namespace, workload }] of this.#rows.entries()) {
      if (this.#demand.hasUnboundWorkload(namespace, workload) && this.#wanted(key) !== undefined)
        void this.#fetcher.fetch(key, 'background');
    }
  }

  policy(key: string): WorkloadPolicy | undefined {
    return this.#accepted.get(key);
  }

  existence(key: string): PolicyExistence {
    const isListed = this.#rows.get(key) !== undefined;
    const reading = isListed ? this.#held.get(key)?.reading : undefined;
    // The previous valid version stays in force.
    if (reading !== undefined) return reading.ok || this.#accepted.has(key) ? 'exists' : reading;
    if (this.#isSynced && !isListed) return 'missing';
    // Inherited policies apply until those of the node are read.
    if (!this.#isComplete && this.#parts.table.state(key) !== undefined) return 'exists';
    return isListed ? { problem: UNREAD } : 'not known';
  }

  unreadIn(namespace: string): readonly UnreadPolicy[] {
    const unread: UnreadPolicy[] = [];
    for (const row of this.#selectionOf(namespace)) {
      if (!this.#held.has(toPolicyKey(row)))
        unread.push({ name: row.name, protects: row.mode === 'protect' });
    }
    const name = this.#announced.get(namespace);
    if (name !== undefined && !this.#isKnown(toPolicyKey({ namespace, name })))
      unread.push({ name, protects: false });
    return unread;
  }

  isPromoted(namespace: string, proposal: string): boolean {
    if (this.#rows.get(`${namespace}/${proposal}`) !== undefined) return true;
    return this.#rows.byIndex('promotedFrom', `${namespace}/${shortName(proposal)}`).length > 0;
  }

  /** The reason why the agent is not ready, if any. */
  waitingFor(): string | undefined {
    if (!this.#isSynced) return 'the policy cache is not synced';
    const overdue = this.#loader.countOlderThan(OVERDUE_MS) + (this.#isComplete ? 0 : this.#countUnread());
    return overdue === 0 ? undefined : `${overdue} policies are not loaded yet`;
  }

  /**
   * Unloads the policies that no pod needs any more. Queues those that are needed and not in the table, or only in the
   * table, and returns their number.
   */
  compare(): number {
    if (!this.#isSynced) return 0;
    this.anticipate(this.#parts.users());
    this.#demand.expire();
    this.#selections.clear();
    if (this.#arePodsKnown) this.#unloadUnneeded();
    for (const [namespace, name] of this.#announced) void this.#getAnnounced({ namespace, name });

    const states = this.#parts.table.states();
    const isPending = (key: string): boolean => this.#loader.has(key) || this.#postponed.has(key);
    const differing = [...this.#held.keys()].filter((key) => !states.has(key) && !isPending(key));
    for (const [key, { state }] of states) {
      if (state === 'retained' || this.#rows.get(key) !== undefined || isPending(key)) continue;
      this.#forget(key);
      differing.push(key);
    }
    for (const key of differing) this.#loader.add(key);
    this.#resumePostponed();
    return differing.length;
  }

  counters(): Readonly<ReflectorCounters> {
    return this.#reflector.counters();
  }

  // Rows

  #onRowChange(change: StoreChange<ListedPolicy>): void {
    const { key, value } = change;
    const previous = change.type === 'updated' ? change.previous : undefined;
    if (value === previous) return;
    if ((value.generation ?? 0) < (previous?.generation ?? 0)) this.#distrustHeld();
    this.#reviewSoon(key);
    if (value.roles.length > 0 || (previous?.roles.length ?? 0) > 0) this.#selectAgain(value.namespace);
  }

  /** A list is as new as anything that was read before it. Whatever differs from its row now is outdated. */
  #onListed(isOlder: boolean): void {
    if (isOlder) this.#distrustHeld();
    for (const key of this.#ahead.keys()) this.#reviewSoon(key);
    this.#ahead.clear();
    this.#announced.clear();
  }

  #distrustHeld(): void {
    if (this.#distrusted.size === this.#held.size) return;
    this.#parts.log.warn({}, 'the API server has returned to an earlier state; reading all policies again');
    for (const key of this.#held.keys()) {
      this.#distrusted.add(key);
      this.#reviewSoon(key);
    }
  }

  #onSynced(): void {
    this.#isSynced = true;
    this.#removeDeleted();
    this.#parts.log.info({ policies: this.#rows.size }, 'WorkloadPolicy cache synced');
    this.#advance();
  }

  #onWatchError(err: unknown, waitMs: number): void {
    this.#failed.resolve(undefined);
    this.#parts.failures('policy_watch');
    // A policy that is unloaded now could not be read again.
    this.#demand.renew();
    const problem = describeError(err);
    const level = problem === this.#lastProblem ? 'debug' : 'warn';
    this.#parts.log[level](
      { err, waitMs },
      'failed to watch WorkloadPolicies; loaded policies stay in force',
    );
    this.#lastProblem = problem;
  }

  #reviewSoon(key: string): void {
    this.#scheduleReview();
    this.#changedRows.add(key);
  }

  #selectAgain(namespace: string): void {
    this.#selections.delete(namespace);
    this.#scheduleReview();
    this.#changedNamespaces.add(namespace);
  }

  #scheduleReview(): void {
    if (this.#changedRows.size + this.#changedNamespaces.size === 0) queueMicrotask(() => this.#review());
  }

  #review(): void {
    for (const key of this.#changedRows) this.#reviewRow(key);
    for (const namespace of this.#changedNamespaces) {
      if (!this.#demand.hasNamespace(namespace)) continue;
      for (const row of this.#selectionOf(namespace)) {
        const key = toPolicyKey(row);
        if (this.#held.has(key) || this.#unread.has(key) || this.#changedRows.has(key)) continue;
        // It takes over a role without a change of its own. The node has confirmed its revision, and no longer does.
        this.#reportRevision(key, { ...row, generation: 0 });
        void this.#fetcher.fetch(key, 'background');
      }
    }
    if (this.#changedNamespaces.size > 0) this.#resumePostponed();
    this.#changedRows.clear();
    this.#changedNamespaces.clear();
    this.#advance();
  }

  /** A policy that was created again keeps its previous version until the next one is read. */
  #reviewRow(key: string): void {
    const row = this.#rows.get(key);
    if (row === undefined) {
      this.#parts.onUnloaded(key, undefined);
      if (this.#forget(key) || this.#parts.table.state(key) !== undefined) this.#loader.add(key);
    } else if (row.reading !== undefined) {
      this.#hold(key, row);
    } else if (this.#wanted(key) !== undefined) {
      void this.#fetcher.fetch(key, 'background');
    } else if (!this.#held.has(key)) {
      this.#reportRevision(key, row);
      if (this.#isSynced)
        this.#parts.log.info({ policy: key, generation: row.generation }, 'policy not needed on this node');
    } else if (this.#ahead.get(key) !== row) {
      // The watch has caught up.
      this.#ahead.delete(key);
    }
  }

  // What the node needs

  #selectionOf(namespace: string): readonly ListedPolicy[] {
    const known = this.#selections.get(namespace);
    if (known !== undefined) return known;
    const selection = selectRows(this.#rows.byIndex('implicit', namespace), (row) => {
      const key = toPolicyKey(row);
      return this.#held.get(key)?.reading?.ok === false && !this.#accepted.has(key);
    });
    this.#selections.set(namespace, selection);
    return selection;
  }

  #isDemanded(key: string, row: ListedPolicy): boolean {
    const { namespace, workload, roles } = row;
    if (this.#demand.hasPolicy(key) || this.#demand.hasUnboundWorkload(namespace, workload)) return true;
    return (
      roles.length > 0 && this.#demand.hasNamespace(namespace) && this.#selectionOf(namespace).includes(row)
    );
  }

  /** Undefined unless the node needs the policy and lacks the version of its row. */
  #wanted(key: string): WantedPolicy | undefined {
    const row = this.#rows.get(key);
    if (row === undefined || row.reading !== undefined) return undefined;
    const held = this.#held.get(key);
    if (held === undefined) return this.#isDemanded(key, row) ? { row, mayUseCache: true } : undefined;
    const isCurrent = isSameVersion(held, row) || this.#ahead.get(key) === row;
    if (isCurrent && !this.#distrusted.has(key)) return undefined;
    return { row, mayUseCache: !this.#ahead.has(key) };
  }

  #isKnown(key: string): boolean {
    return this.#rows.get(key) !== undefined || this.#held.has(key);
  }

  /** The needed policies of which no version was read. */
  #countUnread(): number {
    let count = 0;
    for (const [key, row] of this.#rows.entries())
      if (!this.#held.has(key) && this.#isDemanded(key, row)) count++;
    return count;
  }

  // Reading

  async #awaitPolicies(pods: readonly PolicyUser[], urgency: Urgency, limitMs: number): Promise<void> {
    const keys = new Set<string>();
    for (const pod of pods) {
      this.#demand.add(pod);
      const named = namedKey(pod);
      if (named !== undefined) keys.add(named);
      for (const row of this.#selectionOf(pod.namespace)) keys.add(toPolicyKey(row));
    }
    const pending = [...keys].filter((key) => this.#wanted(key) !== undefined || this.#loader.has(key));
    if (pending.length === 0) return;
    const load = async (key: string): Promise<void> => {
      if (this.#wanted(key) !== undefined) await this.#fetcher.fetch(key, urgency);
      await this.#loader.flush(key);
    };
    if (await endsWithin(limitMs, Promise.all(pending.map(load)))) return;
    // A container may run without them now, so the node no longer confirms them.
    for (const key of pending) this.#reportUnread(key, 'timeout');
  }

  /** Gets the copy of a cluster policy whose row the watch has not delivered yet. */
  async #getAnnounced(identity: PolicyIdentity): Promise<void> {
    const key = toPolicyKey(identity);
    try {
      const policy = this.#isKnown(key)
        ? undefined
        : await this.#fetcher.get(identity, { timeoutMs: GET_TIMEOUT_MS });
      if (this.#announced.get(identity.namespace) === identity.name)
        this.#announced.delete(identity.namespace);
      if (policy?.reading?.ok !== true || this.#held.has(key)) return;
      this.#ahead.set(key, undefined);
      this.#hold(key, policy);
    } catch (err) {
      this.#announced.set(identity.namespace, identity.name);
      this.#parts.failures('policy_watch');
      this.#parts.log.warn({ err, policy: key }, 'failed to get the policy of a starting container');
    }
  }

  #onRead(key: string, policy: ListedPolicy, row: ListedPolicy): void {
    if (this.#wanted(key) === undefined) return;
    const isAhead = !isSameVersion(policy, row) && !isSameVersion(policy, this.#rows.get(key) ?? row);
    if (isAhead) this.#ahead.set(key, row);
    else this.#ahead.delete(key);
    this.#hold(key, policy);
  }

  #hold(key: string, policy: ListedPolicy): void {
    const isValidityNew = (this.#held.get(key)?.reading?.ok ?? true) !== policy.reading?.ok;
    this.#unread.delete(key);
    this.#distrusted.delete(key);
    this.#held.set(key, policy);
    this.#loader.add(key);
    if (isValidityNew && policy.roles.length > 0) this.#selectAgain(policy.namespace);
  }

  /** Returns whether the policy was held. */
  #forget(key: string): boolean {
    this.#unread.delete(key);
    this.#ahead.delete(key);
    this.#distrusted.delete(key);
    return this.#held.delete(key);
  }

  // Loading

  async #load(key: string): Promise<undefined> {
    const { applier, onUnloaded } = this.#parts;
    if (this.#awaitsSuccessor(key)) {
      this.#postponed.add(key);
      return;
    }
    this.#postponed.delete(key);
    const { generation, reading } = this.#held.get(key) ?? {};
    if (reading === undefined) {
      this.#accepted.delete(key);
      this.#applied.delete(key);
      await applier.remove(key);
      return;
    }
    if (reading.ok) {
      this.#accepted.set(key, reading.policy);
      await applier.apply(reading.policy, { generation });
    } else {
      await applier.reject(key, reading.problem, { generation });
    }
    this.#applied.add(key);
    if (this.#held.has(key)) onUnloaded(key, undefined);
    this.#resumePostponed();
  }

  /** Whether the change would leave the containers of a namespace unchecked until the next oldest policy is loaded. */
  #awaitsSuccessor(key: string): boolean {
    const accepted = this.#accepted.get(key);
    if (accepted === undefined) return false;
    const { namespace, uid, roles } = toStoredPolicy(accepted);
    const next = this.#held.get(key);
    const vacated = roles.filter((role) => next?.uid !== uid || next?.roles.includes(role) !== true);
    if (vacated.length === 0 || !this.#demand.hasNamespace(namespace)) return false;
    return this.#selectionOf(namespace).some(
      (row) => !this.#applied.has(toPolicyKey(row)) && vacated.some((role) => row.roles.includes(role)),
    );
  }

  #resumePostponed(): void {
    for (const key of this.#postponed) this.#loader.add(key);
  }

  /** Removes the inherited and the stored policies that were deleted in the meantime. */
  #removeDeleted(): void {
    for (const key of this.#parts.table.states().keys()) {
      if (this.#rows.get(key) !== undefined) continue;
      this.#forget(key);
      this.#loader.add(key);
    }
  }

  #unloadUnneeded(): void {
    for (const key of [...this.#held.keys(), ...this.#unread]) {
      const row = this.#rows.get(key);
      if (row === undefined || row.reading !== undefined || this.#isDemanded(key, row)) continue;
      this.#reportRevision(key, row);
      if (this.#forget(key)) this.#loader.add(key);
    }
  }

  // Reporting

  #reportRevision(key: string, row: ListedPolicy): void {
    this.#unread.delete(key);
    this.#parts.onUnloaded(key, {
      state: 'ready',
      mode: row.mode,
      paths: 0,
      digest: '',
      revision: toRevision(row),
    });
  }

  #reportUnread(key: string, cause: string): void {
    const mode = this.#wanted(key)?.row.mode;
    if (mode === undefined || this.#held.has(key)) return;
    this.#unread.add(key);
    const message = `${UNREAD}: ${cause}`;
    this.#parts.onUnloaded(key, { state: 'failed', mode, message, paths: 0, digest: '' });
  }

  /** Resolves `loaded` and `complete` when they are due. */
  #advance(): void {
    if (!this.#isSynced) return;
    if (!this.#isComplete && this.#hasReadAllNeeded()) {
      this.#isComplete = true;
      this.#parts.table.complete();
      if (this.#arePodsKnown) {
        this.#removeDeleted();
        this.#unloadUnneeded();
      }
    }
    if (!this.#loader.isIdle()) return;
    this.#loaded.resolve(undefined);
    if (this.#isComplete) this.#complete.resolve(undefined);
  }

  /** Until the pods are known, any policy may be needed. */
  #hasReadAllNeeded(): boolean {
    if (this.#arePodsKnown) return this.#countUnread() === 0;
    return Iterator.from(this.#rows.entries()).every(([key]) => this.#held.has(key));
  }
}

/** The copy of a cluster policy that existed when admission saw the pod. */
function announcedPolicy({ namespace, annotations }: PolicyUser): PolicyIdentity | undefined {
  const name = annotations?.get(MANAGED_POLICY_ANNOTATION);
  return name !== undefined && isDnsSubdomain(name) ? { namespace, name } : undefined;
}

/** Waits for `work`, which must not reject, and returns false if `limitMs` pass first. */
async function endsWithin(limitMs: number, work: Promise<unknown>): Promise<boolean> {
  const ended = Promise.withResolvers<boolean>();
  const timer = Number.isFinite(limitMs) ? setTimeout(ended.resolve, Math.max(0, limitMs), false) : undefined;
  void work.then(() => ended.resolve(true));
  const isInTime = await ended.promise;
  clearTimeout(timer);
  return isInTime;
}
