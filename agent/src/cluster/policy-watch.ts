// Keeps the policies in the kernel equal to those in the API server.
//
// The agent watches all policies of the cluster in table form, with one "row" of a few columns for each policy. It
// fetches only the policies that the node needs (`policy-needs.ts`), fetches them again when their row shows another
// version, and loads them (`policy-load-queue.ts`). For any other policy, it only reports which version it has seen.
//
// Each policy is in one stage (`policy-stages.ts`), and `#onTransition` does what a new stage requires. If the CRD
// lacks the columns, the watch delivers whole policies, and all of them count as fetched.
//
// While a namespace lacks the copy of its cluster policy, the agent adds a "stand-in" to the rows. That is the copy
// which the namespace should have (`expected-copies.ts`), and it is treated like a whole policy from the watch.

import { describeError } from '@runtime-enforcer/api/base/errors';
import { finishSteps, type Steps } from '@runtime-enforcer/api/base/steps';
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import { hasProtectMode } from '@runtime-enforcer/api/policy/binding';
import { POLICY_COPY_NAME } from '@runtime-enforcer/api/policy/cluster-policy';
import type { GatedPolicy } from '../gate/gate-list.ts';
import { toRevision } from '@runtime-enforcer/api/policy/policy-digest';
import { MANAGED_POLICY_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { type PolicyIdentity, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore, type ObjectStore, type StoreChange } from '@runtime-enforcer/kube/object-store';
import { createReflector, type Reflector, type ReflectorTimings } from '@runtime-enforcer/kube/reflector';
import type { ReflectorCounters } from '@runtime-enforcer/kube/reflector-counters';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { endsWithin } from '../base/event-loop.ts';
import type { PolicyApplier } from '../node/policy-applier.ts';
import type { PolicyExistence, PolicySource, PolicyUser, UnreadPolicy } from '../node/policy-source.ts';
import { createPathSharing } from '../policies/path-interner.ts';
import type { LoadedPolicies, PolicyState } from '../policies/policy-table.ts';
import { ExpectedCopies } from './expected-copies.ts';
import {
  isSameVersion,
  type ListedPolicy,
  POLICY_ROWS,
  selectRows,
  toListedPolicy,
  toStoredPolicy,
} from './listed-policy.ts';
import { PolicyFetcher, type PolicyRequest } from './policy-fetcher.ts';
import { PolicyLoadQueue } from './policy-load-queue.ts';
import { namedKey, PolicyNeeds } from './policy-needs.ts';
import {
  ANY_STAGE,
  IDLE,
  policyOf,
  type PolicyStage,
  PolicyStages,
  WITHOUT_POLICY,
} from './policy-stages.ts';
import type { Urgency } from './request-scheduler.ts';

const RESYNC_MS = 3_600_000;
/** The agent is not ready while a policy has been waiting longer than this to be loaded. */
const OVERDUE_MS = 5_000;
/**
 * How long a starting container waits for its policies to be fetched from the API server. The limit leaves enough time
 * to bind the container within the runtime's default timeout of 2 s.
 */
const GET_TIMEOUT_MS = 700;
const UNREAD = 'the API server has not returned it';

type RowIndex = 'promotedFrom' | 'implicit';

/**
 * How far the agent's start has got. It is `listing` until the API server has listed the policies, then `fetching`
 * until the agent has every policy that the node needs, and then `complete`.
 */
type Phase = 'listing' | 'fetching' | 'complete';

interface PolicyWatchParts {
  readonly client: ApiClient;
  readonly table: Pick<LoadedPolicies, 'complete' | 'state' | 'states'>;
  readonly applier: PolicyApplier;
  /** Returns the containers of the node, whose policies must stay loaded. */
  readonly users: () => Iterable<PolicyUser>;
  /**
   * Called with the state that the agent should report to the controller for a policy that is not loaded into the
   * kernel. If `state` is undefined, the state from an earlier call is withdrawn.
   */
  readonly onUnloaded: (key: string, state: PolicyState | undefined) => void;
  /** Called when the result of `listForGate` may have changed. With a key, only that policy is affected. */
  readonly onChange?: (key?: string) => void;
  /**
   * The chart value `admission.exemptNamespaces`. Without it, the agent cannot tell which namespaces a cluster policy
   * selects, and so enforces only the controller's copies.
   */
  readonly exemptNamespaces?: readonly string[] | undefined;
  readonly log: Logger;
  readonly failures: (place: string) => void;
  readonly timings?: Partial<ReflectorTimings>;
  /** The clock by which unused policies expire. Only tests replace it. */
  readonly now?: () => number;
}

export class PolicyWatch implements PolicySource {
  readonly #parts: PolicyWatchParts;
  readonly #rows: ObjectStore<ListedPolicy, RowIndex>;
  readonly #reflector: Reflector;
  readonly #needs: PolicyNeeds;
  readonly #stages = new PolicyStages((key, previous, next) => this.#onTransition(key, previous, next));
  readonly #fetcher: PolicyFetcher;
  readonly #loader: PolicyLoadQueue;
  readonly #expected: ExpectedCopies | undefined;
  /** The rows for the objects that `#updateStandIn` puts into `#rows`. They need no parsing. */
  readonly #standIns = new WeakMap<KubeObject, ListedPolicy>();

  /**
   * The policies and namespaces that have changed in the API server, and that `#reconcile` has not handled yet. They
   * are handled in one batch, because a new list from the API server changes many of them at once.
   */
  readonly #dirty = { policies: new Set<string>(), namespaces: new Set<string>() };
  /**
   * For each namespace, the name of a cluster policy's copy that the agent knows of but could not get. The admission
   * webhook has named the copy in a pod's annotation, so it should exist. But the watch has not delivered it, and
   * fetching it has failed.
   */
  readonly #announced = new Map<string, string>();

  /** The results of {@link widenedAtMs}, by `namespace/name`. */
  readonly #widenedAtMs = new Map<string, number>();

  readonly #stopped = new AbortController();
  #phase: Phase = 'listing';
  #lastProblem = '';

  readonly #loaded = Promise.withResolvers<undefined>();
  readonly #complete = Promise.withResolvers<undefined>();
  readonly #failed = Promise.withResolvers<undefined>();
  /**
   * Resolves when the agent has received the list of policies from the API server, and has tried to load each policy
   * that it has fetched so far into the kernel.
   */
  readonly loaded: Promise<void> = this.#loaded.promise;
  readonly complete: Promise<void> = this.#complete.promise;
  /** Resolves when listing or watching the policies fails for the first time. */
  readonly failed: Promise<void> = this.#failed.promise;

  constructor(parts: PolicyWatchParts) {
    const { client, log, failures, timings } = parts;
    const share = createPathSharing();
    this.#parts = parts;
    this.#needs = new PolicyNeeds((namespace) => this.#select(namespace), parts.now);
    this.#rows = createObjectStore<ListedPolicy, RowIndex>({
      transform: (object) =>
        this.#standIns.get(object) ??
        finishSteps(toListedPolicy(object, this.#rows.get(objectKey(object)), share)),
      indexes: {
        promotedFrom: ({ namespace, promotedFrom }) =>
          promotedFrom === undefined ? [] : [`${namespace}/${promotedFrom}`],
        implicit: ({ namespace, roles }) => (roles.length > 0 ? [namespace] : []),
      },
    });
    this.#loader = new PolicyLoadQueue({
      fetched: (key) => this.#stages.policy(key),
      applier: parts.applier,
      neededIn: (namespace) => this.#needs.neededIn(namespace),
      onApplied: (key) => parts.onUnloaded(key, undefined),
      onIdle: () => this.#advance(),
      log,
    });
    this.#fetcher = new PolicyFetcher({
      client,
      share,
      log,
      backOff: timings?.backOff,
      requestFor: (key) => this.#requestFor(key),
      onFetched: (key, policy, row) => this.#onFetched(key, policy, row),
      onFailure: (key, problem) => {
        failures('policy_watch');
        this.#onFetchFailure(key, problem);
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
    const { exemptNamespaces } = parts;
    this.#expected =
      exemptNamespaces &&
      new ExpectedCopies({
        client,
        exemptNamespaces,
        log,
        failures,
        timings,
        onChange: (namespace) => {
          if (namespace === undefined) parts.onChange?.();
          for (const each of namespace === undefined ? this.#needs.namespaces() : [namespace])
            this.#updateStandIn(each);
        },
      });
  }

  /**
   * Loads the policies that were stored on the node, so that they apply before the API server answers. Call it before
   * `start`.
   */
  async restore(policies: readonly WorkloadPolicy[]): Promise<void> {
    for (const policy of policies) this.#stages.restore(toPolicyKey(policy.metadata), toStoredPolicy(policy));
    await this.#loader.restore(policies);
  }

  start(): void {
    this.#reflector.start();
    void Promise.all([this.#reflector.synced, this.#expected?.start()]).then(() => this.#onSynced());
  }

  /** Stops watching and fetching. The loaded policies stay in the kernel. */
  async stop(): Promise<void> {
    this.#stopped.abort();
    const parts = [this.#loader.queue, this.#reflector, this.#fetcher, this.#expected];
    await Promise.all(parts.map(async (part) => await part?.stop()));
  }

  async prepare(pod: PolicyUser): Promise<void> {
    const announced = announcedPolicy(pod);
    await Promise.all([
      this.#awaitPolicies([pod], 'urgent'),
      announced && endsWithin(GET_TIMEOUT_MS, this.#fetchAnnounced(announced)),
    ]);
    // The wait above has a short time limit, and a large policy can take longer to load into the kernel. So wait again
    // below for the policies that the pod asks for: the one in its label, and the cluster policy in its annotation.
    const askedFor = [namedKey(pod), announced && toPolicyKey(announced)].filter((key) => key !== undefined);
    // Also wait for the policies that apply to the whole namespace and are not in the kernel yet. Otherwise the agent
    // might accept the container's creation now, and have to reject its start later. The kubelet always retries a
    // failed creation, but not always a failed start.
    const unloaded = this.#needs
      .selectionOf(pod.namespace)
      .map(toPolicyKey)
      .filter((key) => this.#parts.table.state(key) === undefined);
    await Promise.all([...askedFor, ...unloaded].map((key) => this.#loader.queue.flush(key)));
  }

  async prepareRunning(pods: readonly PolicyUser[]): Promise<void> {
    await this.#awaitPolicies(pods, 'background');
  }

  onPodsKnown(): void {
    this.#needs.arePodsKnown = true;
    this.#advance();
  }

  anticipate(containers: Iterable<PolicyUser>): void {
    const known = this.#needs.unboundWorkloads;
    for (const container of containers) this.#needs.add(container);
    if (this.#needs.unboundWorkloads === known) return;
    for (const [key, { namespace, workload }] of this.#rows.entries()) {
      if (this.#needs.hasUnboundWorkload(namespace, workload) && this.#requestFor(key) !== undefined)
        void this.#fetcher.fetch(key, 'background');
    }
  }

  policy(key: string): WorkloadPolicy | undefined {
    return this.#loader.accepted(key);
  }

  widenedAtMs(key: string): number {
    return this.#widenedAtMs.get(key) ?? 0;
  }

  existence(key: string): PolicyExistence {
    const isListed = this.#rows.get(key) !== undefined;
    const reading = isListed ? this.#stages.policy(key)?.reading : undefined;
    // `reading` is the result of parsing the fetched policy. If the policy is invalid, return the parse error, unless
    // the kernel still enforces an earlier valid version.
    if (reading !== undefined)
      return reading.ok || this.#loader.accepted(key) !== undefined ? 'exists' : reading;
    if (this.#phase !== 'listing' && !isListed) return 'missing';
    // A starting agent may not have fetched the policy yet. If the previous agent left the policy in the kernel, assume
    // that it still exists.
    if (this.#phase !== 'complete' && this.#parts.table.state(key) !== undefined) return 'exists';
    return isListed ? { problem: UNREAD } : 'not known';
  }

  unreadIn(namespace: string): readonly UnreadPolicy[] {
    const unread: UnreadPolicy[] = [];
    for (const row of this.#needs.selectionOf(namespace)) {
      if (!this.#hasPolicy(toPolicyKey(row)))
        unread.push({ name: row.name, protects: row.mode === 'protect' });
    }
    const name = this.#announced.get(namespace);
    if (name !== undefined && !this.#hasRowOrPolicy(toPolicyKey({ namespace, name })))
      unread.push({ name, protects: false });
    return unread;
  }

  isPromoted(namespace: string, proposal: string): boolean {
    if (this.#rows.get(`${namespace}/${proposal}`) !== undefined) return true;
    return this.#rows.byIndex('promotedFrom', `${namespace}/${shortName(proposal)}`).length > 0;
  }

  /**
   * Returns what the agent knows about the policies with these keys, or about all policies of the cluster. Returns
   * undefined until the API server has listed them.
   */
  *listForGate(keys?: ReadonlySet<string>): Steps<GatedPolicy[] | undefined> {
    if (this.#phase === 'listing') return undefined;
    const policies: GatedPolicy[] = [];
    const selections = new Map<string, readonly ListedPolicy[]>();
    const rows =
      keys === undefined
        ? this.#rows.entries()
        : Array.from(keys, (key) => [key, this.#rows.get(key)] as const);
    for (const [key, row] of rows) {
      yield;
      if (row === undefined) continue;
      const { namespace, name, mode } = row;
      if (row.roles.length > 0 && !selections.has(namespace))
        selections.set(namespace, this.#select(namespace));
      const reading = this.#stages.policy(key)?.reading;
      // If the latest version is invalid, the version that was accepted before stays in force.
      const fetched = reading?.ok === true ? reading.policy : this.#loader.accepted(key);
      const spec = fetched?.spec ?? this.#expectedModesOf(row);
      const roles = selections.get(namespace)?.includes(row) === true ? row.roles : [];
      const hasTemporaryExceptions = row.temporaryDigest !== undefined;
      policies.push({ namespace, name, mode, spec, roles, hasTemporaryExceptions });
    }
    return policies;
  }

  /**
   * Returns false if the pods of a namespace that have this policy label have policies, and none of them sets protect
   * mode anywhere. It reads policies that the node does not need, but does not load them.
   */
  async mayProtect(namespace: string, label: string): Promise<boolean> {
    const names = this.#select(namespace).map(({ name }) => name);
    if (label !== '') names.push(label);
    for (const name of names) {
      const key = toPolicyKey({ namespace, name });
      if (this.#rows.get(key) === undefined) return true;
      const { reading } =
        this.#stages.policy(key) ??
        (await this.#fetcher
          .get({ namespace, name }, { signal: this.#stopped.signal })
          .catch(() => undefined)) ??
        {};
      if (reading?.ok !== true || hasProtectMode(reading.policy.spec)) return true;
    }
    return names.length === 0;
  }

  /**
   * Returns the reason why the policies keep the agent from being ready, such as "3 policies are not loaded yet".
   * Returns undefined if there is no such reason.
   */
  waitingFor(): string | undefined {
    if (this.#phase === 'listing') return 'the policy cache is not synced';
    const overdue = this.countOverdue() + this.unfetched().length;
    return overdue === 0 ? undefined : `${overdue} policies are not loaded yet`;
  }

  /** Counts the policies that the agent has fetched, and that have waited too long to be loaded into the kernel. */
  countOverdue(): number {
    return this.#loader.queue.countOlderThan(OVERDUE_MS);
  }

  /** Returns the keys of the listed policies that a starting agent needs, and has yet to get from the API server. */
  unfetched(): readonly string[] {
    return this.#phase === 'fetching' ? this.#findMissing() : [];
  }

  /**
   * Unloads the policies that no pod needs any more, and makes the kernel's policies match the API server's. Returns
   * the number of mismatches that it found. A mismatch is a fetched policy that is missing from the kernel, or a
   * deleted policy that is still in the kernel.
   */
  compare(): number {
    if (this.#phase === 'listing') return 0;
    this.anticipate(this.#parts.users());
    for (const namespace of this.#needs.expire()) this.#updateStandIn(namespace);
    if (this.#needs.arePodsKnown) this.#unloadUnneeded();
    for (const [namespace, name] of this.#announced) void this.#fetchAnnounced({ namespace, name });

    const states = this.#parts.table.states();
    let differing = 0;
    for (const [key] of this.#stages.entries()) {
      if (!this.#hasPolicy(key) || states.has(key) || this.#loader.isPending(key)) continue;
      this.#loader.queue.add(key);
      differing++;
    }
    for (const [key, { state }] of states) {
      if (state === 'retained' || this.#rows.get(key) !== undefined || this.#loader.isPending(key)) continue;
      this.#stages.transition(key, ANY_STAGE, IDLE);
      differing++;
    }
    this.#loader.resumePostponed();
    return differing;
  }

  counters(): Readonly<ReflectorCounters> {
    return this.#reflector.counters();
  }

  #onTransition(key: string, previous: PolicyStage, next: PolicyStage): void {
    const { table, onUnloaded } = this.#parts;
    const previousPolicy = policyOf(previous);
    if (previousPolicy !== policyOf(next)) this.#parts.onChange?.(key);
    switch (next.name) {
      case 'idle': {
        const row = this.#rows.get(key);
        onUnloaded(key, row && toRevisionState(row));
        const isDeletedInTable = row === undefined && table.state(key) !== undefined;
        if (previousPolicy !== undefined || isDeletedInTable) this.#loader.queue.add(key);
        break;
      }
      case 'failed': {
        const message = `${UNREAD}: ${next.problem}`;
        onUnloaded(key, { state: 'failed', mode: next.mode, message, paths: 0, digest: '' });
        break;
      }
      case 'fetched':
      case 'ahead': {
        const { policy } = next;
        if (policy === previousPolicy) break;
        this.#loader.queue.add(key);
        // If several policies compete to apply to a whole namespace, the oldest valid one wins. So choose again if such
        // a policy has become invalid, or valid again.
        const isValidityNew = (previousPolicy?.reading?.ok ?? true) !== policy.reading?.ok;
        if (isValidityNew && policy.roles.length > 0) this.#selectAgain(policy.namespace);
        break;
      }
      case 'stale':
        this.#reconcileSoon(key);
        break;
    }
  }

  // The following methods handle the events of the watch.

  #onRowChange(change: StoreChange<ListedPolicy>): void {
    const { key, value } = change;
    const previous = change.type === 'updated' ? change.previous : undefined;
    if (value === previous) return;
    if ((value.generation ?? 0) < (previous?.generation ?? 0)) this.#onEtcdRestored();
    // A policy for all pods can take the place of another policy of its namespace.
    const hasRoles = value.roles.length > 0 || (previous?.roles.length ?? 0) > 0;
    this.#parts.onChange?.(hasRoles ? undefined : key);
    this.#noteWidening(change);
    this.#reconcileSoon(key);
    if (hasRoles) this.#selectAgain(value.namespace);
  }

  /** Records the time for {@link widenedAtMs}, for each policy that may cover further containers after this change. */
  #noteWidening(change: StoreChange<ListedPolicy>): void {
    if (change.type === 'added') return;
    const { key, value } = change;
    const before = change.type === 'updated' ? change.previous : value;
    const after = change.type === 'updated' && value.uid === before.uid ? value : undefined;
    if (after === undefined) {
      this.#widenedAtMs.delete(key);
    } else {
      // An edit of the rules counts only if the agent has loaded an earlier version. A watch that catches up can
      // deliver the creation of a policy together with its first edits, and the policy is then still late.
      const hasNewRole = after.roles.some((role) => !before.roles.includes(role));
      if (hasNewRole || this.#loader.hasApplied(key)) this.#widenedAtMs.set(key, Date.now());
    }

    const vacated = before.roles.filter((role) => after?.roles.includes(role) !== true);
    if (vacated.length === 0) return;
    for (const row of this.#rows.byIndex('implicit', value.namespace)) {
      const isSuccessor = row.name !== value.name && row.roles.some((role) => vacated.includes(role));
      if (isSuccessor) this.#widenedAtMs.set(toPolicyKey(row), Date.now());
    }
  }

  /**
   * Handles a new list of all policies from the API server. A policy in the stage `ahead` was fetched in a version that
   * the watch had not shown yet. Such a policy now moves to `fetched`, so that it is fetched again if the new list
   * shows another version.
   */
  #onListed(isOlder: boolean): void {
    if (isOlder) this.#onEtcdRestored();
    for (const [key, stage] of this.#stages.entries()) {
      if (stage.name !== 'ahead') continue;
      this.#stages.transition(key, ['ahead'], { name: 'fetched', policy: stage.policy });
      this.#reconcileSoon(key);
    }
    this.#announced.clear();
  }

  #onEtcdRestored(): void {
    let count = 0;
    for (const [key, stage] of this.#stages.entries()) {
      const policy = policyOf(stage);
      if (policy === undefined) continue;
      if (this.#stages.transition(key, ['fetched', 'ahead'], { name: 'stale', policy })) count++;
    }
    if (count > 0)
      this.#parts.log.warn({}, 'the API server has returned to an earlier state; reading all policies again');
  }

  #onSynced(): void {
    this.#phase = 'fetching';
    this.#parts.onChange?.();
    // The previous agent may have enforced a stand-in, and this agent does not know the node's pods yet.
    for (const [key] of this.#expected === undefined ? [] : this.#stages.entries()) {
      const stored = this.#stages.policy(key);
      if (stored?.manager !== undefined && this.#rows.get(key) === undefined)
        this.#needs.add({ namespace: stored.namespace, labels: new Map() });
    }
    for (const namespace of this.#needs.namespaces()) this.#updateStandIn(namespace);
    this.#unloadDeleted();
    this.#parts.log.info({ policies: this.#rows.size }, 'WorkloadPolicy cache synced');
    this.#advance();
  }

  #onWatchError(err: unknown, waitMs: number): void {
    this.#failed.resolve(undefined);
    this.#parts.failures('policy_watch');
    // The API server may be unreachable, so restart the timers after which unused policies are unloaded. If a pod
    // needed an unloaded policy during the outage, the agent could not fetch it.
    this.#needs.renew();
    const problem = describeError(err);
    const level = problem === this.#lastProblem ? 'debug' : 'warn';
    this.#parts.log[level](
      { err, waitMs },
      'failed to watch WorkloadPolicies; loaded policies stay in force',
    );
    this.#lastProblem = problem;
  }

  // The following methods reconcile the policies that have changed.

  #reconcileSoon(key: string): void {
    this.#schedule();
    this.#dirty.policies.add(key);
  }

  #selectAgain(namespace: string): void {
    this.#needs.invalidate(namespace);
    this.#schedule();
    this.#dirty.namespaces.add(namespace);
  }

  #schedule(): void {
    const { policies, namespaces } = this.#dirty;
    if (policies.size + namespaces.size === 0) queueMicrotask(() => this.#reconcile());
  }

  #reconcile(): void {
    const { policies, namespaces } = this.#dirty;
    // This comes first, so that a deleted copy is replaced before it would be unloaded.
    for (const namespace of namespaces) this.#updateStandIn(namespace);
    for (const key of policies) this.#reconcilePolicy(key);
    for (const row of [...namespaces].flatMap((namespace) => this.#needs.neededIn(namespace))) {
      const key = toPolicyKey(row);
      if (this.#stages.of(key).name !== 'idle' || policies.has(key)) continue;
      // This policy was not edited, but now applies to the namespace, for example because a competing policy was
      // deleted. Report it with generation 0 until it is loaded. Otherwise the controller would believe that this node
      // already enforces it.
      this.#parts.onUnloaded(key, toRevisionState({ ...row, generation: 0 }));
      void this.#fetcher.fetch(key, 'background');
    }
    if (namespaces.size > 0) this.#loader.resumePostponed();
    policies.clear();
    namespaces.clear();
    this.#advance();
  }

  /** Adds, replaces or removes the stand-in for a namespace's copy of a cluster policy. */
  #updateStandIn(namespace: string): void {
    if (this.#expected === undefined || this.#phase === 'listing') return;
    const copies = this.#rows
      .byIndex('implicit', namespace)
      .filter((row) => row.roles.includes('clusterWide'));
    const current = copies.find(isStandIn);
    const isMissing = copies.every(isStandIn) && this.#needs.hasNamespace(namespace);
    const expected = isMissing ? this.#expected.of(namespace) : undefined;
    if (current?.uid === expected?.metadata.uid) return;

    const changes =
      current === undefined ? [] : this.#rows.remove({ metadata: { namespace, name: current.name } });
    if (expected !== undefined) {
      // A tenant must not be able to keep the stand-in out by taking its name.
      let name = POLICY_COPY_NAME;
      for (let count = 2; this.#rows.get(toPolicyKey({ namespace, name })) !== undefined; count++)
        name = `${POLICY_COPY_NAME}-${count}`;
      const object = { metadata: { namespace, name, uid: expected.metadata.uid ?? '' } };
      this.#standIns.set(object, toStoredPolicy({ ...expected, metadata: { ...expected.metadata, name } }));
      changes.push(...this.#rows.put(object));
      this.#parts.log.info(
        { namespace },
        'the namespace has no copy of its cluster policy; enforcing the cluster policy itself',
      );
    }
    for (const change of changes) this.#onRowChange(change);
  }

  /**
   * Fetches a policy if the API server has a new version of it, provided that the node needs the policy or has an older
   * copy. Unloads the policy if it was deleted. If the policy was deleted and created again, the previous version stays
   * in force until the new one is fetched.
   */
  #reconcilePolicy(key: string): void {
    const row = this.#rows.get(key);
    const stage = this.#stages.of(key);
    if (row === undefined) {
      this.#stages.transition(key, ANY_STAGE, IDLE);
    } else if (row.reading !== undefined) {
      this.#stages.transition(key, ANY_STAGE, { name: 'fetched', policy: row });
    } else if (this.#requestFor(key) !== undefined) {
      void this.#fetcher.fetch(key, 'background');
    } else if (stage.name === 'ahead' && stage.row !== row) {
      this.#stages.transition(key, ['ahead'], { name: 'fetched', policy: stage.policy });
    } else if (this.#stages.transition(key, WITHOUT_POLICY, IDLE) && this.#phase !== 'listing') {
      this.#parts.log.info({ policy: key, generation: row.generation }, 'policy not needed on this node');
    }
  }

  /**
   * Unloads the policies that are in the kernel but no longer exist in the API server. Such policies were left by the
   * previous agent, or restored from the node's disk.
   */
  #unloadDeleted(): void {
    for (const key of this.#parts.table.states().keys()) {
      if (this.#rows.get(key) === undefined) this.#stages.transition(key, ANY_STAGE, IDLE);
    }
  }

  #unloadUnneeded(): void {
    for (const [key] of this.#stages.entries()) {
      const row = this.#rows.get(key);
      if (row === undefined || row.reading !== undefined || this.#needs.has(key, row)) continue;
      this.#stages.transition(key, ANY_STAGE, IDLE);
    }
  }

  /**
   * Checks whether the starting agent has fetched and loaded its policies by now. If so, it resolves the promises
   * `loaded` and `complete`.
   */
  #advance(): void {
    if (this.#phase === 'listing') return;
    if (this.#phase === 'fetching' && this.#hasAllNeeded()) {
      this.#phase = 'complete';
      this.#parts.table.complete();
      if (this.#needs.arePodsKnown) {
        this.#unloadDeleted();
        this.#unloadUnneeded();
      }
    }
    if (!this.#loader.queue.isIdle()) return;
    this.#loaded.resolve(undefined);
    if (this.#phase === 'complete') this.#complete.resolve(undefined);
  }

  // The following methods fetch policies.

  async #awaitPolicies(pods: readonly PolicyUser[], urgency: Urgency): Promise<void> {
    const keys = new Set<string>();
    for (const pod of pods) {
      this.#needs.add(pod);
      this.#updateStandIn(pod.namespace);
      const named = namedKey(pod);
      if (named !== undefined) keys.add(named);
      for (const row of this.#needs.selectionOf(pod.namespace)) keys.add(toPolicyKey(row));
    }
    // A new stand-in is queued for loading only when the changed rows are reconciled.
    if (this.#dirty.policies.size > 0) await Promise.resolve();
    const pending = [...keys].filter(
      (key) => this.#requestFor(key) !== undefined || this.#loader.queue.has(key),
    );
    if (pending.length === 0) return;
    const load = async (key: string): Promise<void> => {
      if (this.#requestFor(key) !== undefined) await this.#fetcher.fetch(key, urgency);
      await this.#loader.queue.flush(key);
    };
    if (await endsWithin(GET_TIMEOUT_MS, Promise.all(pending.map(load)))) return;
    // The policies did not load in time, so a container may now run without them. Mark them as failed, so that the
    // controller does not count them as enforced on this node. A policy that was fetched earlier keeps its state.
    for (const key of pending) this.#onFetchFailure(key, 'timeout');
  }

  /**
   * Fetches the copy of a cluster policy that a pod's annotation names, if the watch has not delivered that policy yet.
   */
  async #fetchAnnounced(identity: PolicyIdentity): Promise<void> {
    const { namespace, name } = identity;
    const key = toPolicyKey(identity);
    try {
      const policy = this.#hasRowOrPolicy(key)
        ? undefined
        : await this.#fetcher.get(identity, { timeoutMs: GET_TIMEOUT_MS });
      if (this.#announced.get(namespace) === name) this.#announced.delete(namespace);
      if (policy?.reading?.ok === true)
        this.#stages.transition(key, WITHOUT_POLICY, { name: 'ahead', policy, row: undefined });
    } catch (err) {
      this.#announced.set(namespace, name);
      this.#parts.failures('policy_watch');
      this.#parts.log.warn({ err, policy: key }, 'failed to get the policy of a starting container');
    }
  }

  /**
   * Records a fetched policy.
   * @param row what the watch showed of the policy when the request was sent
   */
  #onFetched(key: string, policy: ListedPolicy, row: ListedPolicy): void {
    const request = this.#requestFor(key);
    if (request === undefined) return;
    const isAhead = !isSameVersion(policy, row) && !isSameVersion(policy, request.row);
    this.#stages.transition(
      key,
      ANY_STAGE,
      isAhead ? { name: 'ahead', policy, row } : { name: 'fetched', policy },
    );
  }

  /**
   * Marks a policy as `failed` because it could not be fetched from the API server. If the agent has fetched an earlier
   * version, nothing changes, and that version stays in force.
   */
  #onFetchFailure(key: string, problem: string): void {
    const mode = this.#requestFor(key)?.row.mode;
    if (mode !== undefined) this.#stages.transition(key, WITHOUT_POLICY, { name: 'failed', mode, problem });
  }

  // The following methods only read the state.

  /**
   * Returns what to request from the API server for a policy, or undefined if no request is needed. A request is needed
   * if the agent lacks the policy's current version, and either the node needs the policy or the agent has an older
   * copy.
   */
  #requestFor(key: string): PolicyRequest | undefined {
    const row = this.#rows.get(key);
    if (row === undefined || row.reading !== undefined || this.#stages.isCurrent(key, row)) return undefined;
    if (!this.#hasPolicy(key) && !this.#needs.has(key, row)) return undefined;
    const { name } = this.#stages.of(key);
    return { row, mayUseCache: name !== 'ahead' && name !== 'stale' };
  }

  #select(namespace: string): readonly ListedPolicy[] {
    return selectRows(this.#rows.byIndex('implicit', namespace), (row) => {
      const key = toPolicyKey(row);
      return this.#stages.policy(key)?.reading?.ok === false && this.#loader.accepted(key) === undefined;
    });
  }

  /** Works out the modes of a cluster policy's copy from the cluster policy, so that the copy need not be fetched. */
  #expectedModesOf({ manager, namespace, mode, roles }: ListedPolicy): WorkloadPolicySpec | undefined {
    if (manager === undefined || !roles.includes('clusterWide')) return undefined;
    const spec = this.#expected?.modesOf(manager, namespace);
    // While the controller is down, a copy can differ from its cluster policy, and the agent enforces the copy.
    return spec?.mode === mode ? spec : undefined;
  }

  #hasPolicy(key: string): boolean {
    return this.#stages.policy(key) !== undefined;
  }

  #hasRowOrPolicy(key: string): boolean {
    return this.#rows.get(key) !== undefined || this.#hasPolicy(key);
  }

  /** Returns the keys of the policies that the node needs, and of which the agent has fetched no version. */
  #findMissing(): string[] {
    const missing: string[] = [];
    for (const [key, row] of this.#rows.entries())
      if (!this.#hasPolicy(key) && this.#needs.has(key, row)) missing.push(key);
    return missing;
  }

  #hasAllNeeded(): boolean {
    if (this.#needs.arePodsKnown) return this.#findMissing().length === 0;
    return Iterator.from(this.#rows.entries()).every(([key]) => this.#hasPolicy(key));
  }
}

/** The API server counts generations from 1. */
function isStandIn({ generation }: ListedPolicy): boolean {
  return generation === 0;
}

/**
 * Returns the state that the agent reports to the controller for a policy that it has not fetched, usually because this
 * node does not need the policy. The state only says which version the agent has seen.
 */
function toRevisionState(row: ListedPolicy): PolicyState {
  return { state: 'ready', mode: row.mode, paths: 0, digest: '', revision: toRevision(row) };
}

/**
 * Returns the copy of a cluster policy that existed when the pod was admitted. The webhook names it in an annotation.
 */
function announcedPolicy({ namespace, annotations }: PolicyUser): PolicyIdentity | undefined {
  const name = annotations?.get(MANAGED_POLICY_ANNOTATION);
  return name !== undefined && isDnsSubdomain(name) ? { namespace, name } : undefined;
}
