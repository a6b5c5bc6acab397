// Summarizes the states of all policies on this node in one hash, plus a list of the policies that the hash does not
// cover. A node then need not send thousands of states that the controller already expects.

import { fillPage } from '@runtime-enforcer/rpc/page-size';
import { policyBytesAtMost } from '@runtime-enforcer/rpc/policy-codec';
import { policyHash } from '@runtime-enforcer/rpc/policy-version';
import { NO_CURSOR, type PolicySummary, type ReportedPolicy } from '@runtime-enforcer/rpc/reported';
import { nextTurn } from '../base/event-loop.ts';
import { PAGE_BYTES, type PolicyRevisions } from './policy-revisions.ts';

/**
 * Returns a function that summarizes the current states of all policies as one hash, plus a list of the policies that
 * the hash does not cover, such as failed ones. The function returns undefined if that list exceeds one page, or if the
 * client is too old to understand the summary. It processes only the policies that changed since its previous call, and
 * its calls must not overlap.
 */
export function createPolicySummarizer(
  revisions: PolicyRevisions,
  { salt, takesRevisions }: { readonly salt: string; readonly takesRevisions: boolean },
): () => Promise<PolicySummary | undefined> {
  /** The hash of the policies that are loaded and ready. `unloaded` is the hash of those that no pod here needs. */
  const loaded = createVersion();
  const unloaded = createVersion();
  const withoutRevision = new Map<string, ReportedPolicy>();
  const notReady = new Map<string, ReportedPolicy>();
  let cursor = NO_CURSOR;

  function record(key: string, policy: ReportedPolicy | undefined): void {
    for (const each of [loaded, unloaded, withoutRevision, notReady]) each.delete(key);
    if (policy === undefined) return;
    if (policy.revision !== undefined) {
      unloaded.set(key, policyHash(salt, key, { mode: policy.mode, digest: policy.revision }));
      return;
    }
    withoutRevision.set(key, policy);
    if (policy.state === 'ready') loaded.set(key, policyHash(salt, key, policy));
    else notReady.set(key, policy);
  }

  return async () => {
    for (
      let page = revisions.changedSince(cursor);
      page !== undefined;
      page = revisions.changedSince(cursor)
    ) {
      if (page.resync)
        for (const key of [...unloaded.terms.keys(), ...withoutRevision.keys()]) record(key, undefined);
      for (const [key, policy] of page.policies) record(key, policy);
      for (const key of page.removed) record(key, undefined);
      cursor = page.cursor;
      if (page.more) await nextTurn();
    }
    const byRevision = unloaded.terms.size > 0;
    if (byRevision && !takesRevisions) return undefined;
    const { version } = byRevision ? unloaded : loaded;
    const { page, full } = fillPage(byRevision ? withoutRevision : notReady, (entry) => entry, {
      maxBytes: PAGE_BYTES,
      bytesOf: ([key, policy]) => policyBytesAtMost(key, policy),
    });
    if (full) return undefined;
    const summary = { cursor, version, exceptions: new Map(page) };
    return byRevision ? { ...summary, byRevision } : summary;
  };
}

/** Creates a hash over a set of policies. It is the XOR of one value for each policy, so it can be updated cheaply. */
function createVersion() {
  const terms = new Map<string, bigint>();
  return {
    terms,
    version: 0n,
    /** Adds a policy's value to the hash. If the policy already has a value, call `delete` first. */
    set(key: string, term: bigint): void {
      terms.set(key, term);
      this.version ^= term;
    },
    delete(key: string): void {
      this.version ^= terms.get(key) ?? 0n;
      terms.delete(key);
    },
  };
}
