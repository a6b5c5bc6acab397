// Knows which policies exist, and which of them apply to a namespace's pods although no pod label names them.
//
// The catalog watches all policies of the cluster in table form, with one "row" of a few columns for each policy. If
// the CRD lacks the columns, the watch delivers whole policies, and all of them count as fetched.
//
// While a namespace lacks the copy of its cluster policy, the catalog has a "stand-in" for it. That is the copy which
// the namespace should have (`expected-copies.ts`). Readers of the catalog get it like a whole policy from the watch.

import { describeError } from '@runtime-enforcer/api/base/errors';
import { finishSteps, type Steps } from '@runtime-enforcer/api/base/steps';
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import { POLICY_COPY_NAME } from '@runtime-enforcer/api/policy/cluster-policy';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { parsePolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore, type ObjectStore, type StoreChange } from '@runtime-enforcer/kube/object-store';
import { createReflector, type Reflector } from '@runtime-enforcer/kube/reflector';
import type { GatedPolicy } from '../gate/gate-list.ts';
import { createPathSharing } from '../policies/path-interner.ts';
import { type ClusterAccess, ExpectedCopies } from './expected-copies.ts';
import {
  type ListedPolicy,
  POLICY_ROWS,
  selectRows,
  toListedPolicy,
  toStoredPolicy,
} from './listed-policy.ts';
import type { PolicyLoadQueue } from './policy-load-queue.ts';
import type { PolicyNeeds } from './policy-needs.ts';
import type { PolicyStages } from './policy-stages.ts';

const RESYNC_MS = 3_600_000;

export interface CatalogOptions extends ClusterAccess {
  /**
   * The chart value `admission.exemptNamespaces`. Without it, the agent cannot tell which namespaces a cluster policy
   * selects, and so enforces only the controller's copies.
   */
  readonly exemptNamespaces?: readonly string[] | undefined;
  /** Called when the result of `listForGate` may have changed. With a key, only that policy is affected. */
  readonly onChange?: (key?: string) => void;
}

interface PolicyCatalogParts extends CatalogOptions {
  readonly needs: PolicyNeeds;
  readonly stages: Pick<PolicyStages, 'policy'>;
  readonly loader: Pick<PolicyLoadQueue, 'accepted' | 'hasApplied'>;
  /** Called when a row or a stand-in was added, changed or removed. */
  readonly onRowChange: (change: StoreChange<ListedPolicy>) => void;
  readonly onListed: (list: { isOlder: boolean }) => void;
}

export class PolicyCatalog {
  /** Lets the policies that are parsed for this catalog share the memory of equal paths. */
  readonly share = createPathSharing();
  readonly reflector: Reflector;
  readonly #failed = Promise.withResolvers<undefined>();
  /** Resolves when listing or watching the policies fails for the first time. */
  readonly failed: Promise<void> = this.#failed.promise;

  readonly #parts: PolicyCatalogParts;
  readonly #rows: ObjectStore<ListedPolicy, 'promotedFrom' | 'implicit'> = createObjectStore({
    transform: (object) => finishSteps(toListedPolicy(object, this.#rows.get(objectKey(object)), this.share)),
    indexes: {
      promotedFrom: ({ namespace, promotedFrom }) =>
        promotedFrom === undefined ? [] : [`${namespace}/${promotedFrom}`],
      implicit: ({ namespace, roles }) => (roles.length > 0 ? [namespace] : []),
    },
  });
  readonly #expected: ExpectedCopies | undefined;
  /** The stand-ins, by namespace. */
  readonly #standIns = new Map<string, ListedPolicy>();
  readonly #widenedAtMs = new Map<string, number>();
  #isListed = false;
  #lastProblem = '';

  constructor(parts: PolicyCatalogParts) {
    const { client, exemptNamespaces, needs, timings } = parts;
    this.#parts = parts;
    this.reflector = createReflector({
      client,
      resource: WORKLOAD_POLICIES,
      view: POLICY_ROWS,
      store: this.#rows,
      timings: { resyncMs: RESYNC_MS, ...timings },
      onChange: (change) => {
        const { namespace, name } = change.value;
        if (this.#standIns.get(namespace)?.name === name) this.#removeStandIn(namespace);
        this.#publish(change);
      },
      onListed: parts.onListed,
      onError: (error, waitMs) => this.#onWatchError(error, waitMs),
    });
    const onChange = (namespace: string | undefined): void => {
      if (namespace === undefined) parts.onChange?.();
      for (const each of namespace === undefined ? needs.namespaces() : [namespace]) this.updateStandIn(each);
    };
    this.#expected = exemptNamespaces && new ExpectedCopies({ ...parts, exemptNamespaces, onChange });
  }

  /** Resolves when the API server has listed the policies. */
  async start(): Promise<void> {
    this.reflector.start();
    await Promise.all([this.reflector.synced, this.#expected?.start()]);
    this.#isListed = true;
  }

  async stop(): Promise<void> {
    await Promise.all([this.reflector.stop(), this.#expected?.stop()]);
  }

  get(key: string): ListedPolicy | undefined {
    const row = this.#rows.get(key);
    if (row !== undefined) return row;
    const { namespace, name } = parsePolicyKey(key);
    const standIn = this.#standIns.get(namespace);
    return standIn?.name === name ? standIn : undefined;
  }

  *entries(): Generator<[key: string, row: ListedPolicy]> {
    yield* this.#rows.entries();
    for (const standIn of this.#standIns.values()) yield [toPolicyKey(standIn), standIn];
  }

  /** Returns the policies that apply to a namespace's pods although no pod label names them. */
  select(namespace: string): readonly ListedPolicy[] {
    return selectRows(this.#candidatesIn(namespace), (row) => {
      const key = toPolicyKey(row);
      return this.#parts.stages.policy(key)?.reading?.ok === false && this.#validVersionOf(key) === undefined;
    });
  }

  /** Whether the namespace has a policy that was promoted from this proposal, or that has the proposal's name. */
  isPromoted(namespace: string, proposal: string): boolean {
    if (this.get(`${namespace}/${proposal}`) !== undefined) return true;
    return this.#rows.byIndex('promotedFrom', `${namespace}/${shortName(proposal)}`).length > 0;
  }

  /** Returns the last time at which a known policy may have begun to cover further containers, or 0. */
  widenedAtMs(key: string): number {
    return this.#widenedAtMs.get(key) ?? 0;
  }

  /**
   * Returns what the agent knows about the policies with these keys, or about all policies of the cluster. Returns
   * undefined until the API server has listed them.
   */
  *listForGate(keys?: ReadonlySet<string>): Steps<GatedPolicy[] | undefined> {
    if (!this.#isListed) return undefined;
    const policies: GatedPolicy[] = [];
    const selections = new Map<string, readonly ListedPolicy[]>();
    const rows =
      keys === undefined ? this.entries() : Array.from(keys, (key) => [key, this.get(key)] as const);
    for (const [key, row] of rows) {
      yield;
      if (row === undefined) continue;
      const { namespace, name, mode } = row;
      if (row.roles.length > 0 && !selections.has(namespace))
        selections.set(namespace, this.select(namespace));
      const spec = this.#validVersionOf(key)?.spec ?? this.#expectedModesOf(row);
      const roles = selections.get(namespace)?.includes(row) === true ? row.roles : [];
      const hasTemporaryExceptions = row.temporaryDigest !== undefined;
      policies.push({ namespace, name, mode, spec, roles, hasTemporaryExceptions });
    }
    return policies;
  }

  /** Adds, replaces or removes the stand-in for a namespace's copy of a cluster policy. */
  updateStandIn(namespace: string): void {
    if (this.#expected === undefined || !this.#isListed) return;
    const hasCopy = this.#rows
      .byIndex('implicit', namespace)
      .some((row) => row.roles.includes('clusterWide'));
    const isMissing = !hasCopy && this.#parts.needs.hasNamespace(namespace);
    const expected = isMissing ? this.#expected.of(namespace) : undefined;
    if (this.#standIns.get(namespace)?.uid === expected?.metadata.uid) return;
    this.#removeStandIn(namespace);
    if (expected === undefined) return;

    // A tenant must not be able to keep the stand-in out by taking its name.
    let name = POLICY_COPY_NAME;
    for (let count = 2; this.#rows.get(toPolicyKey({ namespace, name })) !== undefined; count++)
      name = `${POLICY_COPY_NAME}-${count}`;
    const value = toStoredPolicy({ ...expected, metadata: { ...expected.metadata, name } });
    this.#standIns.set(namespace, value);
    this.#parts.log.info(
      { namespace },
      'the namespace has no copy of its cluster policy; enforcing the cluster policy itself',
    );
    this.#publish({ type: 'added', key: toPolicyKey(value), value });
  }

  #removeStandIn(namespace: string): void {
    const value = this.#standIns.get(namespace);
    this.#standIns.delete(namespace);
    if (value !== undefined) this.#publish({ type: 'deleted', key: toPolicyKey(value), value });
  }

  #publish(change: StoreChange<ListedPolicy>): void {
    if (change.type === 'updated' && change.value === change.previous) return;
    this.#noteWidening(change);
    this.#parts.onRowChange(change);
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
      if (hasNewRole || this.#parts.loader.hasApplied(key)) this.#widenedAtMs.set(key, Date.now());
    }

    const vacated = before.roles.filter((role) => after?.roles.includes(role) !== true);
    if (vacated.length === 0) return;
    for (const row of this.#candidatesIn(value.namespace)) {
      const isSuccessor = row.name !== value.name && row.roles.some((role) => vacated.includes(role));
      if (isSuccessor) this.#widenedAtMs.set(toPolicyKey(row), Date.now());
    }
  }

  #onWatchError(err: unknown, waitMs: number): void {
    this.#failed.resolve(undefined);
    this.#parts.failures('policy_watch');
    // The API server may be unreachable, so restart the timers after which unused policies are unloaded. If a pod
    // needed an unloaded policy during the outage, the agent could not fetch it.
    this.#parts.needs.renew();
    const problem = describeError(err);
    const level = problem === this.#lastProblem ? 'debug' : 'warn';
    this.#parts.log[level](
      { err, waitMs },
      'failed to watch WorkloadPolicies; loaded policies stay in force',
    );
    this.#lastProblem = problem;
  }

  #candidatesIn(namespace: string): readonly ListedPolicy[] {
    const rows = this.#rows.byIndex('implicit', namespace);
    const standIn = this.#standIns.get(namespace);
    return standIn === undefined ? rows : [...rows, standIn];
  }

  /** If the latest version of a fetched policy is invalid, the version that was accepted before stays in force. */
  #validVersionOf(key: string): WorkloadPolicy | undefined {
    const reading = this.#parts.stages.policy(key)?.reading;
    return reading?.ok === true ? reading.policy : this.#parts.loader.accepted(key);
  }

  /** Works out the modes of a cluster policy's copy from the cluster policy, so that the copy need not be fetched. */
  #expectedModesOf({ manager, namespace, mode, roles }: ListedPolicy): WorkloadPolicySpec | undefined {
    if (manager === undefined || !roles.includes('clusterWide')) return undefined;
    const spec = this.#expected?.modesOf(manager, namespace);
    // While the controller is down, a copy can differ from its cluster policy, and the agent enforces the copy.
    return spec?.mode === mode ? spec : undefined;
  }
}
