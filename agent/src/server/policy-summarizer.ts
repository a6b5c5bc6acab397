import { fillPage } from '@runtime-enforcer/rpc/page-size';
import { policyBytesAtMost } from '@runtime-enforcer/rpc/policy-codec';
import { versionTerm } from '@runtime-enforcer/rpc/policy-version';
import { NO_CURSOR, type PolicySummary, type ReportedPolicy } from '@runtime-enforcer/rpc/reported';
import { nextTurn } from '../base/event-loop.ts';
import { PAGE_BYTES, type PolicyRevisions } from './policy-revisions.ts';

/**
 * Creates a function that summarizes the current states of all policies, or returns undefined if those that are not ready
 * exceed one page. It visits only the policies that changed since its previous call. Calls must not overlap.
 */
export function createPolicySummarizer(
  revisions: PolicyRevisions,
  salt: string,
): () => Promise<PolicySummary | undefined> {
  const terms = new Map<string, bigint>();
  const exceptions = new Map<string, ReportedPolicy>();
  let version = 0n;
  let cursor = NO_CURSOR;

  function record(key: string, policy: ReportedPolicy | undefined): void {
    version ^= terms.get(key) ?? 0n;
    exceptions.delete(key);
    if (policy?.state === 'ready') {
      const term = versionTerm(salt, key, policy);
      terms.set(key, term);
      version ^= term;
      return;
    }
    terms.delete(key);
    if (policy !== undefined) exceptions.set(key, policy);
  }

  return async () => {
    for (
      let page = revisions.changedSince(cursor);
      page !== undefined;
      page = revisions.changedSince(cursor)
    ) {
      if (page.resync) {
        terms.clear();
        exceptions.clear();
        version = 0n;
      }
      for (const [key, policy] of page.policies) record(key, policy);
      for (const key of page.removed) record(key, undefined);
      cursor = page.cursor;
      if (page.more) await nextTurn();
    }
    const { page, full } = fillPage(exceptions, (entry) => entry, {
      maxBytes: PAGE_BYTES,
      bytesOf: ([key, policy]) => policyBytesAtMost(key, policy),
    });
    return full ? undefined : { cursor, version, exceptions: new Map(page) };
  };
}
