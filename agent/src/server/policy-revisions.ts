// Gives each change of a policy's state a sequence number, so that a client can ask for only the changes that it has
// not seen. Those changes are found without going through the unchanged policies.

import { randomUUID } from 'node:crypto';
import { fillPage } from '@runtime-enforcer/rpc/page-size';
import { policyBytesAtMost } from '@runtime-enforcer/rpc/policy-codec';
import type { Cursor, ReportedPolicies, ReportedPolicy } from '@runtime-enforcer/rpc/reported';
import type { PolicyState } from '../policies/policy-state.ts';
import { isSameState, toReportedPolicy } from './policy-report.ts';

/** How many removed policies are remembered, for clients that have not yet been sent the removal. */
const MAX_REMOVED = 10_000;
/**
 * The age after which the removal of a policy may be forgotten. The age is checked only when another policy is removed.
 * A client that has missed a forgotten removal gets the whole list of policies again.
 */
const REMOVED_MS = 3_600_000;
/**
 * The maximum size of one page of policy states. It is small, because all nodes report a change at the same time, and
 * the controller buffers one page for each node.
 */
export const PAGE_BYTES = 16 * 1024;

interface Revision {
  readonly key: string;
  readonly sequence: number;
  /** The policy's new state, or undefined if the policy was removed. */
  readonly state: PolicyState | undefined;
}

export interface PolicyRevisions {
  /** Records the state of a policy, or its removal. Returns whether it changed. */
  record(key: string, state: PolicyState | undefined): boolean;
  /**
   * Returns one page of the changes after `cursor`, or undefined if there are none. If the cursor is from another agent
   * or is too old, the result is the first page of all policies, with `resync` set, even if that page is empty.
   */
  changedSince(cursor: Cursor): ReportedPolicies | undefined;
}

export function createPolicyRevisions({
  maxRemoved = MAX_REMOVED,
  incarnation = randomUUID(),
}: { maxRemoved?: number; incarnation?: string } = {}): PolicyRevisions {
  const latest = new Map<string, Revision>();
  /**
   * The changes of the policies' states, in the order of their sequence numbers. A change is outdated when the same
   * policy changes again. The outdated changes are deleted when they make up more than half of the array.
   */
  let log: Revision[] = [];
  /** The removals that are still remembered, oldest first, each with the `performance.now()` time of the removal. */
  const removals = new Map<Revision, number>();
  // The sequence starts at 1, because a cursor of 0 stands for a client that has read nothing.
  let sequence = 1;
  /** The sequence number of the latest removal that has been forgotten. */
  let forgotten = 0;

  const isLatest = (revision: Revision): boolean => latest.get(revision.key) === revision;

  function forgetRemovals(): void {
    for (const [oldest, removedAtMs] of removals) {
      if (removals.size <= maxRemoved && performance.now() - removedAtMs < REMOVED_MS) return;
      removals.delete(oldest);
      latest.delete(oldest.key);
      forgotten = oldest.sequence;
    }
  }

  function* changedAfter(after: number): Generator<Revision> {
    for (let index = indexAfter(log, after); index < log.length; index++) {
      const revision = log[index];
      if (revision !== undefined && isLatest(revision)) yield revision;
    }
  }

  return {
    record(key, state) {
      const previous = latest.get(key);
      if (isSameState(previous?.state, state)) return false;
      const revision = { key, sequence: ++sequence, state };
      latest.set(key, revision);
      log.push(revision);
      if (previous !== undefined) removals.delete(previous);
      if (state === undefined) {
        removals.set(revision, performance.now());
        forgetRemovals();
      }
      if (log.length > 2 * latest.size) log = log.filter(isLatest);
      return true;
    },
    changedSince(cursor) {
      // While a client fetches the whole list of policies page by page, `cursor.incarnation` has the form `ID@N`. N is
      // the sequence number at which it fetched the first page. The client has never seen a policy that was removed
      // before N. So it need not start again if the agent has forgotten such a removal.
      const [cursorIncarnation, listedAt = '0'] = cursor.incarnation.split('@');
      const isOurs = cursorIncarnation === incarnation && cursor.sequence <= sequence;
      const hasAllRemovals = Math.max(cursor.sequence, Number(listedAt)) >= forgotten;
      const after = isOurs && hasAllRemovals ? cursor.sequence : 0;
      const resync = after === 0;
      if (!resync && after === sequence) return undefined;
      const { page, full: more } = fillPage(
        // A client that starts from scratch knows no policies yet, so it needs no removals.
        changedAfter(after).filter(({ state }) => !resync || state !== undefined),
        ({ key, state, sequence: at }) => [key, state && toReportedPolicy(state), at] as const,
        { maxBytes: PAGE_BYTES, bytesOf: ([key, policy]) => policyBytesAtMost(key, policy) },
      );
      const policies = new Map<string, ReportedPolicy>();
      const removed: string[] = [];
      for (const [key, policy] of page) {
        if (policy === undefined) removed.push(key);
        else policies.set(key, policy);
      }
      const last = more ? page.at(-1)?.[2] : undefined;
      const listIncarnation = resync ? `${incarnation}@${sequence}` : cursor.incarnation;
      const next =
        last === undefined ? { incarnation, sequence } : { incarnation: listIncarnation, sequence: last };
      return { cursor: next, resync, policies, removed, more };
    },
  };
}

/** Returns the index of the first element of `log` whose sequence number is higher than `sequence`. */
function indexAfter(log: readonly Revision[], sequence: number): number {
  let [low, high] = [0, log.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((log[middle]?.sequence ?? 0) > sequence) high = middle;
    else low = middle + 1;
  }
  return low;
}
