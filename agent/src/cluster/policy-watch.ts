// Keeps the policies in the kernel equal to those in the API server.
//
// The catalog (`policy-catalog.ts`) has a "row" of a few columns for each policy of the cluster. When a row changes,
// this file has the policy fetched (`policy-fetcher.ts`) and loaded (`policy-load-queue.ts`), provided that the node
// needs the policy (`policy-needs.ts`). For any other policy, the agent only reports which version it has seen.
//
// Each policy is in one stage (`policy-stages.ts`), and `#onTransition` does what a new stage requires.

import { toRevision } from '@runtime-enforcer/api/policy/policy-digest';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { StoreChange } from '@runtime-enforcer/kube/object-store';
import { endsWithin } from '../base/event-loop.ts';
import type { PolicyApplier } from '../node/policy-applier.ts';
import type { PolicyExistence, PolicySource, PolicyUser, UnreadPolicy } from '../node/policy-source.ts';
import type { LoadedPolicies, PolicyState } from '../policies/policy-table.ts';
import { type ListedPolicy, toStoredPolicy } from './listed-policy.ts';
import { type CatalogOptions, PolicyCatalog } from './policy-catalog.ts';
import { announcedPolicy, GET_TIMEOUT_MS, PolicyFetcher } from './policy-fetcher.ts';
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

/** The agent is not ready while a policy has been waiting longer than this to be loaded. */
const OVERDUE_MS = 5_000;
const UNREAD = 'the API server has not returned it';

/**
 * How far the agent's start has got. It is `listing` until the API server has listed the policies, then `fetching`
 * until the agent has every policy that the node needs, and then `complete`.
 */
type Phase = 'listing' | 'fetching' | 'complete';

interface PolicyWatchParts extends CatalogOptions {
  /** The policies in the kernel. An agent that does not own its node yet has none. */
  readonly table?: Pick<LoadedPolicies, 'complete' | 'state' | 'states'>;
  readonly applier: PolicyApplier;
  /** Returns the containers of the node, whose policies must stay loaded. */
  readonly users?: () => Iterable<PolicyUser>;
  /**
   * Called with the state that the agent should report to the controller for a policy that is not loaded into the
   * kernel. If `state` is undefined, the state from an earlier call is withdrawn.
   */
  readonly onUnloaded?: (key: string, state: PolicyState | undefined) => void;
  /** The clock by which unused policies expire. Only tests replace it. */
  readonly now?: () => number;
}

export class PolicyWatch implements PolicySource {
  readonly catalog: PolicyCatalog;
  readonly fetcher: PolicyFetcher;
  readonly #parts: PolicyWatchParts;
  readonly #needs: PolicyNeeds;
  readonly #stages = new PolicyStages((key, previous, next) => this.#onTransition(key, previous, next));
  readonly #loader: PolicyLoadQueue;

  /**
   * The policies and namespaces that have changed in the API server, and that `#reconcile` has not handled yet. They
   * are handled in one batch, because a new list from the API server changes many of them at once.
   */
  readonly #dirty = { policies: new Set<string>(), namespaces: new Set<string>() };
  #phase: Phase = 'listing';

  readonly #loaded = Promise.withResolvers<undefined>();
  readonly #complete = Promise.withResolvers<undefined>();
  /**
   * Resolves when the agent has received the list of policies from the API server, and has tried to load each policy
   * that it has fetched so far into the kernel.
   */
  readonly loaded: Promise<void> = this.#loaded.promise;
  readonly complete: Promise<void> = this.#complete.promise;

  constructor(parts: PolicyWatchParts) {
    this.#parts = parts;
    this.#needs = new PolicyNeeds((namespace) => this.catalog.select(namespace), parts.now);
    this.#loader = new PolicyLoadQueue({
      fetched: (key) => this.#stages.policy(key),
      applier: parts.applier,
      neededIn: (namespace) => this.#needs.neededIn(namespace),
      onApplied: (key) => parts.onUnloaded?.(key, undefined),
      onIdle: () => this.#advance(),
      log: parts.log,
    });
    const shared = { ...parts, needs: this.#needs, stages: this.#stages };
    this.catalog = new PolicyCatalog({
      ...shared,
      loader: this.#loader,
      onRowChange: (change) => this.#onRowChange(change),
      onListed: (list) => this.#onListed(list),
    });
    this.fetcher = new PolicyFetcher({ ...shared, catalog: this.catalog });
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
    void this.catalog.start().then(() => this.#onSynced());
  }

  /** Stops watching and fetching. The loaded policies stay in the kernel. */
  async stop(): Promise<void> {
    await Promise.all([this.#loader.queue.stop(), this.catalog.stop(), this.fetcher.stop()]);
  }

  async prepare(pod: PolicyUser): Promise<void> {
    const announced = announcedPolicy(pod);
    await Promise.all([
      this.#awaitPolicies([pod], 'urgent'),
      announced && endsWithin(GET_TIMEOUT_MS, this.fetcher.fetchAnnounced(announced)),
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
      .filter((key) => this.#parts.table?.state(key) === undefined);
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
    for (const [key, { namespace, workload }] of this.catalog.entries()) {
      if (this.#needs.hasUnboundWorkload(namespace, workload) && this.fetcher.isDue(key))
        void this.fetcher.fetch(key, 'background');
    }
  }

  policy(key: string): WorkloadPolicy | undefined {
    return this.#loader.accepted(key);
  }

  widenedAtMs(key: string): number {
    return this.catalog.widenedAtMs(key);
  }

  existence(key: string): PolicyExistence {
    const isListed = this.catalog.get(key) !== undefined;
    const reading = isListed ? this.#stages.policy(key)?.reading : undefined;
    // `reading` is the result of parsing the fetched policy. If the policy is invalid, return the parse error, unless
    // the kernel still enforces an earlier valid version.
    if (reading !== undefined)
      return reading.ok || this.#loader.accepted(key) !== undefined ? 'exists' : reading;
    if (this.#phase !== 'listing' && !isListed) return 'missing';
    // A starting agent may not have fetched the policy yet. If the previous agent left the policy in the kernel, assume
    // that it still exists.
    if (this.#phase !== 'complete' && this.#parts.table?.state(key) !== undefined) return 'exists';
    return isListed ? { problem: UNREAD } : 'not known';
  }

  unreadIn(namespace: string): readonly UnreadPolicy[] {
    const unread: UnreadPolicy[] = [];
    for (const row of this.#needs.selectionOf(namespace)) {
      if (!this.#stages.hasPolicy(toPolicyKey(row)))
        unread.push({ name: row.name, protects: row.mode === 'protect' });
    }
    const name = this.fetcher.missingCopyIn(namespace);
    if (name !== undefined) unread.push({ name, protects: false });
    return unread;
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
    const { table, users } = this.#parts;
    if (this.#phase === 'listing' || table === undefined) return 0;
    this.anticipate(users?.() ?? []);
    for (const namespace of this.#needs.expire()) this.catalog.updateStandIn(namespace);
    if (this.#needs.arePodsKnown) this.#unloadUnneeded();
    this.fetcher.retryAnnounced();

    const states = table.states();
    let differing = 0;
    for (const [key] of this.#stages.entries()) {
      if (!this.#stages.hasPolicy(key) || states.has(key) || this.#loader.isPending(key)) continue;
      this.#loader.queue.add(key);
      differing++;
    }
    for (const [key, { state }] of states) {
      if (state === 'retained' || this.catalog.get(key) !== undefined || this.#loader.isPending(key))
        continue;
      this.#stages.transition(key, ANY_STAGE, IDLE);
      differing++;
    }
    this.#loader.resumePostponed();
    return differing;
  }

  #onTransition(key: string, previous: PolicyStage, next: PolicyStage): void {
    const { table, onUnloaded } = this.#parts;
    const previousPolicy = policyOf(previous);
    if (previousPolicy !== policyOf(next)) this.#parts.onChange?.(key);
    switch (next.name) {
      case 'idle': {
        const row = this.catalog.get(key);
        onUnloaded?.(key, row && toRevisionState(row));
        const isDeletedInTable = row === undefined && table?.state(key) !== undefined;
        if (previousPolicy !== undefined || isDeletedInTable) this.#loader.queue.add(key);
        break;
      }
      case 'failed': {
        const message = `${UNREAD}: ${next.problem}`;
        onUnloaded?.(key, { state: 'failed', mode: next.mode, message, paths: 0, digest: '' });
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
    if ((value.generation ?? 0) < (previous?.generation ?? 0)) this.#onEtcdRestored();
    // A policy for all pods can take the place of another policy of its namespace.
    const hasRoles = value.roles.length > 0 || (previous?.roles.length ?? 0) > 0;
    this.#parts.onChange?.(hasRoles ? undefined : key);
    this.#reconcileSoon(key);
    if (hasRoles) this.#selectAgain(value.namespace);
  }

  /**
   * Handles a new list of all policies from the API server. A policy in the stage `ahead` was fetched in a version that
   * the watch had not shown yet. Such a policy now moves to `fetched`, so that it is fetched again if the new list
   * shows another version.
   */
  #onListed({ isOlder }: { isOlder: boolean }): void {
    if (isOlder) this.#onEtcdRestored();
    for (const [key, stage] of this.#stages.entries()) {
      if (stage.name !== 'ahead') continue;
      this.#stages.transition(key, ['ahead'], { name: 'fetched', policy: stage.policy });
      this.#reconcileSoon(key);
    }
    this.fetcher.forgetAnnounced();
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
    for (const [key] of this.#parts.exemptNamespaces === undefined ? [] : this.#stages.entries()) {
      const stored = this.#stages.policy(key);
      if (stored?.manager !== undefined && this.catalog.get(key) === undefined)
        this.#needs.add({ namespace: stored.namespace, labels: new Map() });
    }
    for (const namespace of this.#needs.namespaces()) this.catalog.updateStandIn(namespace);
    this.#unloadDeleted();
    const policies = this.catalog.entries().toArray().length;
    this.#parts.log.info({ policies }, 'WorkloadPolicy cache synced');
    this.#advance();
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
    for (const namespace of namespaces) this.catalog.updateStandIn(namespace);
    for (const key of policies) this.#reconcilePolicy(key);
    for (const row of [...namespaces].flatMap((namespace) => this.#needs.neededIn(namespace))) {
      const key = toPolicyKey(row);
      if (this.#stages.of(key).name !== 'idle' || policies.has(key)) continue;
      // This policy was not edited, but now applies to the namespace, for example because a competing policy was
      // deleted. Report it with generation 0 until it is loaded. Otherwise the controller would believe that this node
      // already enforces it.
      this.#parts.onUnloaded?.(key, toRevisionState({ ...row, generation: 0 }));
      void this.fetcher.fetch(key, 'background');
    }
    if (namespaces.size > 0) this.#loader.resumePostponed();
    policies.clear();
    namespaces.clear();
    this.#advance();
  }

  /**
   * Fetches a policy if the API server has a new version of it, provided that the node needs the policy or has an older
   * copy. Unloads the policy if it was deleted. If the policy was deleted and created again, the previous version stays
   * in force until the new one is fetched.
   */
  #reconcilePolicy(key: string): void {
    const row = this.catalog.get(key);
    const stage = this.#stages.of(key);
    if (row === undefined) {
      this.#stages.transition(key, ANY_STAGE, IDLE);
    } else if (row.reading !== undefined) {
      this.#stages.transition(key, ANY_STAGE, { name: 'fetched', policy: row });
    } else if (this.fetcher.isDue(key)) {
      void this.fetcher.fetch(key, 'background');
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
    for (const key of this.#parts.table?.states().keys() ?? []) {
      if (this.catalog.get(key) === undefined) this.#stages.transition(key, ANY_STAGE, IDLE);
    }
  }

  #unloadUnneeded(): void {
    for (const [key] of this.#stages.entries()) {
      const row = this.catalog.get(key);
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
      this.#parts.table?.complete();
      if (this.#needs.arePodsKnown) {
        this.#unloadDeleted();
        this.#unloadUnneeded();
      }
    }
    if (!this.#loader.queue.isIdle()) return;
    this.#loaded.resolve(undefined);
    if (this.#phase === 'complete') this.#complete.resolve(undefined);
  }

  async #awaitPolicies(pods: readonly PolicyUser[], urgency: Urgency): Promise<void> {
    const keys = new Set<string>();
    for (const pod of pods) {
      this.#needs.add(pod);
      this.catalog.updateStandIn(pod.namespace);
      const named = namedKey(pod);
      if (named !== undefined) keys.add(named);
      for (const row of this.#needs.selectionOf(pod.namespace)) keys.add(toPolicyKey(row));
    }
    // A new stand-in is queued for loading only when the changed rows are reconciled.
    if (this.#dirty.policies.size > 0) await Promise.resolve();
    const pending = [...keys].filter((key) => this.fetcher.isDue(key) || this.#loader.queue.has(key));
    if (pending.length === 0) return;
    const load = async (key: string): Promise<void> => {
      if (this.fetcher.isDue(key)) await this.fetcher.fetch(key, urgency);
      await this.#loader.queue.flush(key);
    };
    if (await endsWithin(GET_TIMEOUT_MS, Promise.all(pending.map(load)))) return;
    // The policies did not load in time, so a container may now run without them. Mark them as failed, so that the
    // controller does not count them as enforced on this node. A policy that was fetched earlier keeps its state.
    for (const key of pending) this.fetcher.markFailed(key, 'timeout');
  }

  /** Returns the keys of the policies that the node needs, and of which the agent has fetched no version. */
  #findMissing(): string[] {
    const missing: string[] = [];
    for (const [key, row] of this.catalog.entries())
      if (!this.#stages.hasPolicy(key) && this.#needs.has(key, row)) missing.push(key);
    return missing;
  }

  #hasAllNeeded(): boolean {
    if (this.#needs.arePodsKnown) return this.#findMissing().length === 0;
    return this.catalog.entries().every(([key]) => this.#stages.hasPolicy(key));
  }
}

/**
 * Returns the state that the agent reports to the controller for a policy that it has not fetched, usually because this
 * node does not need the policy. The state only says which version the agent has seen.
 */
function toRevisionState(row: ListedPolicy): PolicyState {
  return { state: 'ready', mode: row.mode, paths: 0, digest: '', revision: toRevision(row) };
}
