// Keeps the state of every policy on every node, without a table of all policies times all nodes.
//
// The "wanted state" is the mode and the hash that each policy has in the controller's cache. This file keeps a
// numbered history of the recent changes to that state. For each node it keeps a position in the history, and only
// those policies that differ from the wanted state at that position. An edit of a policy therefore adds to the history,
// and never changes what is known about a node.
//
// Instead of listing its policies, an agent can send a "summary": one hash over all its ready policies, called the
// version, and a list of the other policies. An agent that loads only the policies that its pods need hashes the
// unneeded policies instead, and lists the loaded ones. The controller looks for the position in the history that has
// the reported version.

import { randomUUID } from 'node:crypto';
import type { PolicyFacts, WantedPolicy } from '@runtime-enforcer/api/status/nodes/node-status';
import { policyHash } from '@runtime-enforcer/rpc/policy-version';
import type { PolicySummary, ReportedPolicies, ReportedPolicy } from '@runtime-enforcer/rpc/reported';

/**
 * Once this many policy states are stored for one agent, the controller ignores the agent's reports about policies that
 * it does not know. A faulty agent could otherwise use up the controller's memory.
 */
export const MAX_POLICIES_OF_AGENT = 50_000;
/**
 * The number of recent policy changes that the controller remembers. An agent reports one hash over all its policies.
 * With these changes, the controller can recognize that hash even if the agent has not loaded the latest edits. The
 * history is cut back to this length when it has grown twice as long.
 */
const HISTORY = 4_096;
/**
 * The time after which a policy change is forgotten. If an agent has still not loaded such a change, the controller may
 * no longer recognize the agent's hash over all policies. The agent must then list its policies one by one.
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
  /**
   * Stores the states of policies that a node's agent has reported. An agent can send its full list of policies in
   * several pages. Returns true if this page is the last of such a list.
   */
  applyPage(node: NodeReports, page: ReportedPolicies): boolean;
  /**
   * Updates the states of all policies on a node from a summary, in which the agent reports one hash over the policies
   * that it does not list one by one. The hash must match the cluster's policies as they are now or were recently.
   * Otherwise the method changes nothing and returns false.
   */
  applySummary(node: NodeReports, summary: PolicySummary): boolean;
  /**
   * Returns a function that looks up the state of `policy` on a node. Do not use that function after the next call of
   * `setWanted`. An agent loads only the policies that its pods need. An unneeded policy counts as ready if the agent
   * has seen its current revision.
   */
  of(policy: string): (node: NodeReports) => PolicyFacts | undefined;
  /** Returns the policies whose state may have changed on some node since the previous call. */
  takeChanged(): ReadonlySet<string>;
  /**
   * Removes the changes that are more than an hour old from the history of policy changes. A deleted policy is
   * forgotten when its deletion leaves the history.
   */
  expire(): void;
}

type WantedVersion = Pick<WantedPolicy, 'mode' | 'digest'> & { readonly revision?: string };

/**
 * How an agent identifies the version of each policy that it has:
 * - `loaded`: by the hash of the rules that it has loaded into the kernel.
 * - `listed`: by the revision of the policy object that it has seen. Such an agent loads a policy only when a pod on
 *   its node needs it.
 */
type Basis = (typeof BASES)[number];
const BASES = ['loaded', 'listed'] as const;

/** What is known about the policies on one node. Only {@link PolicyReports} may change it. */
export interface NodeReports {
  position: number;
  basis: Basis;
  /**
   * To save memory, a node is assumed to have the cluster's policies as they were at `position` in the history of
   * policy changes. This map holds the policies for which the node has reported something else. A value is undefined if
   * the node lacks the policy.
   */
  readonly differences: Map<string, PolicyFacts | undefined>;
  /** An agent can send its full list of policies in several pages. This set has the policies of the pages so far. */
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
   * The hash over all policies is the XOR of one number for each policy. This is the number for this version of the
   * policy, or 0 if the policy was deleted.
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
  /**
   * The hash over all policies that an up-to-date agent reports. There are two values, because agents hash either the
   * rules that they have loaded or the revisions that they have seen.
   */
  readonly #versions = { loaded: 0n, listed: 0n };
  /** The policies that the next call of `takeChanged` returns. */
  #changed = new Set<string>();
  /**
   * A position in the history of policy changes. The next call of `takeChanged` returns every policy that was changed
   * after this position, in addition to those in `#changed`.
   */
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
      // An agent that reports revisions loads only the policies that its pods need, and `basis = 'listed'` records
      // that. Changing `basis` is safe here, because no status uses the node's state until its first list of policies
      // is complete.
      if (!node.isComplete && policies.values().some(({ revision }) => revision !== undefined))
        node.basis = 'listed';
      // A node's state is stored as its differences from one position in the history of policy changes. A full list
      // does not show which position fits the node. So the latest position is used, and each listed policy is compared
      // with its current version.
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
      // Most nodes report the current version of the policies that their summary lists separately. In that case the
      // name and the state object of the latest change are reused, so that the nodes share them in memory.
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
   * Moves a node to the later position `end` in the history of policy changes. A node's state is stored as its
   * `differences` from the policies at its position. Those differences are recomputed, so that the state of each policy
   * on the node stays the same.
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
    // Only a node's differences from one position in the history of policy changes are stored. A node that has loaded
    // this change has usually loaded the earlier changes too. Moving the node to the position of this change therefore
    // leaves few differences to store.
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
   * Finds the latest position in the history of policy changes at which the hash over all policies was the one that an
   * agent reports. `exceptions` are the policies that the agent lists one by one, and they are left out of the hash.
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
   * Compares the state of each policy on a node before and after a report of the node's agent. The policies whose state
   * differs are returned by the next call of `takeChanged`.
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
 * Returns the state that a policy's status should show for one node. An agent does not load a policy that none of its
 * pods needs. If the agent has seen the current revision of such a policy, the policy is shown as loaded. Any other
 * state is returned unchanged.
 */
function asLoaded(facts: PolicyFacts | undefined, latest: Change | undefined): PolicyFacts | undefined {
  const wanted = latest?.facts;
  return wanted !== undefined && isSame(facts, wanted.listed) ? wanted.loaded : facts;
}

/**
 * Stores the `actual` state of a policy on a node, but only if it differs from the `wanted` state. To limit memory, a
 * policy that the controller does not know is ignored once the node has `MAX_POLICIES_OF_AGENT` stored states.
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
