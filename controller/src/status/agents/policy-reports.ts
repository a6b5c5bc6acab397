// The state of each policy on each node, without a table of policies times nodes. It keeps the recent changes of the
// wanted state. For each node it keeps a position in those changes, and the policies that differ from the wanted state
// at that position. A change of the wanted state therefore never changes what is known of a node.

import { randomUUID } from 'node:crypto';
import type { PolicyFacts, WantedPolicy } from '@runtime-enforcer/api/status/nodes/node-status';
import { versionTerm } from '@runtime-enforcer/rpc/policy-version';
import type { PolicySummary, ReportedPolicies, ReportedPolicy } from '@runtime-enforcer/rpc/reported';

/** Most policies that are kept for one agent in addition to the wanted ones. */
export const MAX_POLICIES_OF_AGENT = 50_000;
/** A summary is recognized if it is at most this many changes old. Up to twice as many are kept. */
const HISTORY = 4_096;
/** An agent whose summary is older than this lists its policies instead. */
const HISTORY_MS = 3_600_000;

export interface PolicyReports {
  /** For the agents' summaries. */
  readonly salt: string;
  /**
   * @param wanted undefined for a deleted or invalid policy
   * @returns whether the wanted state has changed
   */
  setWanted(policy: string, wanted: WantedVersion | undefined): boolean;
  /** A node has no policy until its first list or summary is complete. */
  addNode(): NodeReports;
  removeNode(node: NodeReports): void;
  /** Returns true if the page ends a full list. */
  applyPage(node: NodeReports, page: ReportedPolicies): boolean;
  /** Replaces the state of a node. Returns false, and changes nothing, if no recent wanted state has this version. */
  applySummary(node: NodeReports, summary: PolicySummary): boolean;
  /**
   * Returns a function that reads the state of the policy on a node, until the wanted state changes. A node that does not
   * need the policy has the wanted state if it knows the wanted revision.
   */
  of(policy: string): (node: NodeReports) => PolicyFacts | undefined;
  /** Returns the policies whose state may have changed on a node since the previous call. */
  takeChanged(): ReadonlySet<string>;
  /** Forgets the old changes, and with them the deleted policies. */
  expire(): void;
}

type WantedVersion = Pick<WantedPolicy, 'mode' | 'digest'> & { readonly revision?: string };

/** Whether a policy without a difference is `loaded` on a node, or only `listed` with its revision as the digest. */
type Basis = (typeof BASES)[number];
const BASES = ['loaded', 'listed'] as const;

/** Only {@link PolicyReports} changes it. */
export interface NodeReports {
  position: number;
  basis: Basis;
  /** Undefined for a policy that the node lacks. */
  readonly differences: Map<string, PolicyFacts | undefined>;
  /** The policies of the full list that is being read. */
  listed: Set<string> | undefined;
  isComplete: boolean;
}

interface Change {
  readonly position: number;
  /** On the monotonic clock. */
  readonly atMs: number;
  readonly policy: string;
  readonly facts: Readonly<Record<Basis, PolicyFacts>> | undefined;
  /** The policy's part of the version; 0 without facts. */
  readonly terms: Readonly<Record<Basis, bigint>>;
  /** The previous change of this policy. Cleared when this one leaves the history. */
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
  /** The version of the current wanted state, for each basis. */
  readonly #versions = { loaded: 0n, listed: 0n };
  /** The policies for the next `takeChanged`. */
  #changed = new Set<string>();
  /** The policies of all changes after this position count as changed too. */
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
      if (facts !== undefined) terms[basis] = versionTerm(this.salt, policy, facts[basis]);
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
      // The state of a node is not read before its first list is complete.
      if (!node.isComplete && policies.values().some(({ revision }) => revision !== undefined))
        node.basis = 'listed';
      // A list does not follow the order of the history, so it is compared with the current wanted state.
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
      // Most nodes have these policies as wanted. Sharing the key and the state with the history saves memory.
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

  /** Moves a node forward without changing the state of any policy on it. */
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
    // A node that has this change has usually loaded the earlier ones too, so moving it there leaves few differences.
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

  /** The latest position at which the wanted policies, without the exceptions, had the version of the summary. */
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

  /** Marks the policies whose state a summary has changed. */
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

/** A node that knows the wanted revision of a policy that it does not need counts as having loaded it. */
function asLoaded(facts: PolicyFacts | undefined, latest: Change | undefined): PolicyFacts | undefined {
  const wanted = latest?.facts;
  return wanted !== undefined && isSame(facts, wanted.listed) ? wanted.loaded : facts;
}

/** Over the limit, a policy that is not wanted counts as missing. */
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
