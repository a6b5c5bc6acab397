// Keeps the state of every policy on every node, without a table of all policies times all nodes.
//
// The "wanted state" is the mode and the hash that each policy has in the controller's cache. This file keeps a
// numbered history of the recent changes to that state. For each node it keeps a position in the history, and only
// those policies that differ from the wanted state at that position. An edit of a policy therefore adds to the history,
// and never changes what is known about a node.
//
// Instead of listing its policies, an agent can send a "summary": one hash over all its ready policies, called the
// version, and a list of the other policies. The controller looks for the position in the history with that version.

import { randomUUID } from 'node:crypto';
import type { PolicyFacts, WantedPolicy } from '@runtime-enforcer/api/status/nodes/node-status';
import { policyHash } from '@runtime-enforcer/rpc/policy-version';
import type { PolicySummary, ReportedPolicies, ReportedPolicy } from '@runtime-enforcer/rpc/reported';

/**
 * The number of policy states that are kept for one agent, beyond which policies that the controller does not know are
 * ignored. It keeps a faulty agent from using up the controller's memory.
 */
export const MAX_POLICIES_OF_AGENT = 50_000;
/**
 * The number of recent policy changes that are always kept. They let the controller recognize the hash over all
 * policies from an agent that has not yet loaded the latest changes. The history is trimmed to this length when it has
 * grown to twice as much.
 */
const HISTORY = 4_096;
/**
 * The time after which a policy change is forgotten. If an agent has still not loaded such a change, the controller no
 * longer recognizes the agent's hash over all policies, and the agent must list its policies one by one.
 */
const HISTORY_MS = 3_600_000;

export interface PolicyReports {
  /** A random value that agents mix into the hash of their policies, so that tenants cannot construct equal hashes. */
  readonly salt: string;
  /**
   * Sets the version of a policy that the nodes should have, and returns whether it differs from the previous one.
   * @param wanted undefined if the policy was deleted or is invalid
   */
  setWanted(policy: string, wanted: WantedVersion | undefined): boolean;
  /** Starts tracking a node. The node counts as having no policy until its agent has reported all of them. */
  addNode(): NodeReports;
  removeNode(node: NodeReports): void;
  /** Applies one page of the policy states that an agent reports. Returns true if the page completes a full list. */
  applyPage(node: NodeReports, page: ReportedPolicies): boolean;
  /**
   * Sets the states of all policies on a node from a summary, in which the agent reports one hash over all its ready
   * policies. Returns false, and changes nothing, if the hash matches no recent state of the cluster's policies.
   */
  applySummary(node: NodeReports, summary: PolicySummary): boolean;
  /**
   * Returns a function that looks up the state of one policy on a node. It is valid until the next `setWanted`. A node
   * that has not loaded the policy, because no pod there needs it, counts as ready if it knows the current revision.
   */
  of(policy: string): (node: NodeReports) => PolicyFacts | undefined;
  /** Returns the policies whose state may have changed on some node since the previous call. */
  takeChanged(): ReadonlySet<string>;
  /** Forgets the policy changes that are more than an hour old, and with them the policies that were deleted. */
  expire(): void;
}

type WantedVersion = Pick<WantedPolicy, 'mode' | 'digest'> & { readonly revision?: string };

/**
 * How an agent reports the policies that are up to date on its node. With `loaded`, it reports the hash of the rules
 * that are in the kernel. With `listed`, it reports only the revision of the object that it has seen, because it loads
 * a policy only when a pod on the node needs it.
 */
type Basis = (typeof BASES)[number];
const BASES = ['loaded', 'listed'] as const;

/** What is known about the policies on one node. Only {@link PolicyReports} may change it. */
export interface NodeReports {
  position: number;
  basis: Basis;
  /**
   * The policies whose state on the node differs from what the cluster's policies were at `position` in the history of
   * changes. The value is undefined if the node does not have the policy at all.
   */
  readonly differences: Map<string, PolicyFacts | undefined>;
  /** The policies received so far, while the agent is sending a full list in several pages. */
  listed: Set<string> | undefined;
  isComplete: boolean;
}

interface Change {
  readonly position: number;
  /** The `performance.now()` time of the change. */
  readonly atMs: number;
  readonly policy: string;
  readonly facts: Readonly<Record<Basis, PolicyFacts>> | undefined;
  /**
   * What this version of the policy contributes, by XOR, to the hash over all policies. It is 0 for a deleted policy.
   */
  readonly terms: Readonly<Record<Basis, bigint>>;
  /** The previous change of the same policy. It is cleared when this change leaves the history, to free the memory. */
  previous: Change | undefined;
}

export function createPolicyReports(historyLength = HISTORY): PolicyReports {
  return new ReportHistory(historyLength);
}

class ReportHistory implements PolicyReports {
  readonly salt = randomUUID();

  readonly #historyLength: number;
  readonly #nodes = new Set<NodeReports>();
  /** The latest change of each policy. */
  readonly #latest = new Map<string, Change>();
  /** The recent changes of all policies, oldest first. */
  readonly #history: Change[] = [];
  /** The number of the latest change. */
  #position = 0;
  /** The hash that an agent reports if it has the current version of every policy, for each {@link Basis}. */
  readonly #versions = { loaded: 0n, listed: 0n };
  /** The policies that the next call of `takeChanged` returns. */
  #changed = new Set<string>();
  /** A position in the history. `takeChanged` also returns every policy that was changed after this position. */
  #changedAfter = Infinity;

  constructor(historyLength: number) {
    this.#historyLength = historyLength;
  }

  setWanted(policy: string, wanted: WantedVersion | undefined): boolean {
    const previous = this.#latest.get(policy);
    const ready = (mode: WantedPolicy['mode'], digest: string): PolicyFacts => ({
      state: 'ready',
      message: '',
      mode,
      digest,
    });
    const facts = wanted && {
      loaded: ready(wanted.mode, wanted.digest),
      listed: ready(wanted.mode, wanted.revision ?? wanted.digest),
    };
    if (BASES.every((basis) => isSame(previous?.facts?.[basis], facts?.[basis]))) return false;
    const terms = { loaded: 0n, listed: 0n };
    for (const basis of BASES) {
      if (facts !== undefined) terms[basis] = policyHash(this.salt, policy, facts[basis]);
      this.#versions[basis] ^= terms[basis] ^ (previous?.terms[basis] ?? 0n);
    }
    this.#position++;
    const change = { position: this.#position, atMs: performance.now(), policy, facts, terms, previous };
    this.#latest.set(policy, change);
    if (this.#history.push(change) > 2 * this.#historyLength) this.#trimHistory(this.#historyLength);
    return true;
  }

  addNode(): NodeReports {
    const node: NodeReports = {
      position: this.#position,
      basis: 'loaded',
      differences: new Map(),
      listed: undefined,
      isComplete: false,
    };
    this.#nodes.add(node);
    return node;
  }

  removeNode(node: NodeReports): void {
    this.#nodes.delete(node);
    node.isComplete = false;
  }

  applyPage(node: NodeReports, { resync, policies, removed, more }: ReportedPolicies): boolean {
    if (resync) {
      node.listed = new Set();
      // An agent that reports revisions loads only the policies that its pods need, which is the basis `listed`. The
      // basis can still be switched here, because nothing reads a node's state until its first list is complete.
      if (!node.isComplete && policies.values().some(({ revision }) => revision !== undefined))
        node.basis = 'listed';
      // The agent does not list its policies in the order in which they were changed. So the node is moved to the end
      // of the history of changes, and the list is compared with the current version of every policy.
      this.#advance(node, this.#position);
    }
    const { listed } = node;
    for (const [policy, facts] of policies) {
      this.#setState(node, policy, toFacts(facts));
      if (listed !== undefined && listed.size < MAX_POLICIES_OF_AGENT) listed.add(policy);
    }
    for (const policy of removed) {
      this.#setState(node, policy, undefined);
      listed?.delete(policy);
    }
    if (listed === undefined || more) return false;
    this.#endList(node, listed);
    return true;
  }

  applySummary(node: NodeReports, summary: PolicySummary): boolean {
    const basis = summary.byRevision ? 'listed' : 'loaded';
    const found = this.#findPosition(summary, basis);
    if (found === undefined) return false;
    if (found !== node.position) this.#changedAfter = Math.min(this.#changedAfter, node.position, found);
    const previous: NodeReports = { ...node, differences: new Map(node.differences) };
    node.differences.clear();
    for (const [policy, reported] of summary.exceptions) {
      // Most nodes report the current version of these policies. The policy's name and state object are then taken from
      // the history of changes, so that the nodes share them instead of each keeping a copy.
      const change = this.#latest.get(policy);
      const facts = toFacts(reported);
      const wanted = change?.facts?.loaded;
      node.differences.set(change?.policy ?? policy, isSame(facts, wanted) ? wanted : facts);
    }
    node.position = found;
    node.basis = basis;
    this.#markChanged(previous, node);
    node.listed = undefined;
    node.isComplete = true;
    return true;
  }

  of(policy: string): (node: NodeReports) => PolicyFacts | undefined {
    const change = this.#latest.get(policy);
    return (node) => (node.isComplete ? asLoaded(stateOn(node, policy, change), change) : undefined);
  }

  takeChanged(): ReadonlySet<string> {
    const taken = this.#changed;
    for (const { policy } of this.#changesAfter(this.#changedAfter)) taken.add(policy);
    this.#changed = new Set();
    this.#changedAfter = Infinity;
    return taken;
  }

  expire(): void {
    const limitMs = performance.now() - HISTORY_MS;
    const old = this.#history.findLastIndex(({ atMs }) => atMs < limitMs) + 1;
    if (old > 0) this.#trimHistory(this.#history.length - old);
  }

  #changesAfter(start: number, end = this.#position): Change[] {
    if (start >= end) return [];
    const forgotten = this.#position - this.#history.length;
    return this.#history.slice(start - forgotten, end - forgotten);
  }

  /**
   * Moves a node to a later position in the history of policy changes. The node's `differences` are adjusted to the new
   * position, so that every policy keeps the state that the node has reported.
   */
  #advance(node: NodeReports, end: number): void {
    for (const { policy, facts, previous } of this.#changesAfter(node.position, end)) {
      const actual = node.differences.has(policy)
        ? node.differences.get(policy)
        : previous?.facts?.[node.basis];
      storeDifference(node, policy, actual, facts?.[node.basis]);
    }
    node.position = Math.max(node.position, end);
  }

  #setState(node: NodeReports, policy: string, actual: PolicyFacts | undefined): void {
    const change = this.#latest.get(policy);
    if (
      change !== undefined &&
      !isSame(asLoaded(stateOn(node, policy, change), change), asLoaded(actual, change))
    )
      this.#changed.add(policy);
    // A node that has loaded this change has usually loaded the earlier changes too. Moving the node to this position
    // in the history therefore leaves few differences to store.
    if (
      change !== undefined &&
      change.position > node.position &&
      isSame(change.facts?.[node.basis], actual)
    ) {
      this.#advance(node, change.position - 1);
      node.position = change.position;
    }
    storeDifference(node, policy, actual, factsAt(change, node));
  }

  #endList(node: NodeReports, listed: ReadonlySet<string>): void {
    this.#advance(node, this.#position);
    for (const policy of [...this.#latest.keys(), ...node.differences.keys()]) {
      if (!listed.has(policy)) this.#setState(node, policy, undefined);
    }
    node.listed = undefined;
    node.isComplete = true;
  }

  /**
   * Returns the latest position in the history at which the policies had the hash that an agent reports. The policies
   * that the agent lists separately, in `exceptions`, are not part of that hash.
   */
  #findPosition({ version: reported, exceptions }: PolicySummary, basis: Basis): number | undefined {
    let candidate = this.#versions[basis];
    for (const policy of exceptions.keys()) candidate ^= this.#latest.get(policy)?.terms[basis] ?? 0n;
    if (candidate === reported) return this.#position;
    const next = this.#history.findLast(({ policy, terms, previous }) => {
      if (!exceptions.has(policy)) candidate ^= terms[basis] ^ (previous?.terms[basis] ?? 0n);
      return candidate === reported;
    });
    return next === undefined ? undefined : next.position - 1;
  }

  /**
   * Compares a node before and after its agent reported a new hash, and notes the changed policies for `takeChanged`.
   */
  #markChanged(previous: NodeReports, node: NodeReports): void {
    const isOtherBasis = previous.isComplete && previous.basis !== node.basis;
    const candidates = isOtherBasis
      ? this.#latest.keys()
      : [...previous.differences.keys(), ...node.differences.keys()];
    for (const policy of candidates) {
      const change = this.#latest.get(policy);
      if (change === undefined) continue;
      const before = asLoaded(stateOn(previous, policy, change), change);
      const after = asLoaded(stateOn(node, policy, change), change);
      if (!previous.isComplete || !isSame(before, after)) this.#changed.add(policy);
    }
  }

  #trimHistory(kept: number): void {
    const end = this.#position - kept;
    for (const node of this.#nodes) this.#advance(node, end);
    for (const { policy } of this.#changesAfter(this.#changedAfter, end)) this.#changed.add(policy);
    this.#changedAfter = Math.max(this.#changedAfter, end);
    for (const change of this.#history.splice(0, this.#history.length - kept)) {
      change.previous = undefined;
      if (change.facts !== undefined || this.#latest.get(change.policy) !== change) continue;
      this.#latest.delete(change.policy);
      this.#changed.delete(change.policy);
    }
  }
}

function stateOn(node: NodeReports, policy: string, latest: Change | undefined): PolicyFacts | undefined {
  const { differences } = node;
  return differences.size > 0 && differences.has(policy) ? differences.get(policy) : factsAt(latest, node);
}

function toFacts(policy: ReportedPolicy): PolicyFacts {
  return policy.revision === undefined ? policy : { ...policy, digest: policy.revision };
}

/**
 * Returns the state of a policy on a node for use in the status. A node that knows the policy's current revision, but
 * has not loaded it because none of its pods needs it, is treated as if it had loaded the policy. Any other state is
 * returned unchanged.
 */
function asLoaded(facts: PolicyFacts | undefined, latest: Change | undefined): PolicyFacts | undefined {
  const wanted = latest?.facts;
  return wanted !== undefined && isSame(facts, wanted.listed) ? wanted.loaded : facts;
}

/**
 * Stores the `actual` state of a policy on a node if it differs from the `wanted` state. Once the node has
 * `MAX_POLICIES_OF_AGENT` differences, policies that the controller does not know are no longer stored.
 */
function storeDifference(
  { differences }: NodeReports,
  policy: string,
  actual: PolicyFacts | undefined,
  wanted: PolicyFacts | undefined,
): void {
  differences.delete(policy);
  if (isSame(actual, wanted) || (wanted === undefined && differences.size >= MAX_POLICIES_OF_AGENT)) return;
  differences.set(policy, actual);
}

function factsAt(latest: Change | undefined, { position, basis }: NodeReports): PolicyFacts | undefined {
  let change = latest;
  while (change !== undefined && change.position > position) change = change.previous;
  return change?.facts?.[basis];
}

function isSame(one: PolicyFacts | undefined, other: PolicyFacts | undefined): boolean {
  if (one === undefined || other === undefined) return one === other;
  return (
    one.digest === other.digest &&
    one.mode === other.mode &&
    one.state === other.state &&
    one.message === other.message
  );
}
