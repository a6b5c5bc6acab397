// Numbers the changes of policy states, so that each client gets only new ones. No call visits unchanged policies.

import { randomUUID } from 'node:crypto';
import { fillPage } from '@runtime-enforcer/rpc/page-size';
import { policyBytesAtMost } from '@runtime-enforcer/rpc/policy-codec';
import type { Cursor, ReportedPolicies, ReportedPolicy } from '@runtime-enforcer/rpc/reported';
import type { PolicyState } from '../policies/policy-state.ts';
import { isSameState, toReportedPolicy } from './policy-report.ts';

/** Removed policies that are kept for clients that do not know it yet. */
const MAX_REMOVED = 10_000;
/** A client that has been absent for longer reads the whole list again. */
const REMOVED_MS = 3_600_000;
/** Policies per page. All nodes report a change at the same time, and a controller buffers a page of each. */
export const PAGE_BYTES = 16 * 1024;

interface Revision {
  readonly key: string;
  readonly sequence: number;
  /** Undefined for a removed policy. */
  readonly state: PolicyState | undefined;
}

export interface PolicyRevisions {
  /** Records the state of a policy, or its removal. Returns whether it changed. */
  record(key: string, state: PolicyState | undefined): boolean;
  /** Returns one page of changes after a cursor; undefined if there are none. */
  changedSince(cursor: Cursor): ReportedPolicies | undefined;
}

export function createPolicyRevisions({
  maxRemoved = MAX_REMOVED,
  incarnation = randomUUID(),
}: { maxRemoved?: number; incarnation?: string } = {}): PolicyRevisions {
  const latest = new Map<string, Revision>();
  /** Ordered by sequence. At most half of them are superseded. */
  let log: Revision[] = [];
  /** The latest revisions without a state, oldest first. */
  const removals = new Map<Revision, number>();
  // Starts at 1: cursor 0 stands for a client that has read nothing.
  let sequence = 1;
  /** Sequence of the latest removal that is no longer kept. */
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
      // Within a list, a cursor also holds the sequence at which the list began: earlier removals do not concern it.
      const [cursorIncarnation, listedAt = '0'] = cursor.incarnation.split('@');
      const isOurs = cursorIncarnation === incarnation && cursor.sequence <= sequence;
      const hasAllRemovals = Math.max(cursor.sequence, Number(listedAt)) >= forgotten;
      const after = isOurs && hasAllRemovals ? cursor.sequence : 0;
      const resync = after === 0;
      if (!resync && after === sequence) return undefined;
      const { page, full: more } = fillPage(
        // During its first list a client needs no removals.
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

/** The index of the first revision with a higher sequence, by binary search. */
function indexAfter(log: readonly Revision[], sequence: number): number {
  let [low, high] = [0, log.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((log[middle]?.sequence ?? 0) > sequence) high = middle;
    else low = middle + 1;
  }
  return low;
}
