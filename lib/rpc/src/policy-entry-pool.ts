// Caches the policy states that agents report, keyed by their encoded bytes. Nearly all nodes report the same state for
// a policy, so that state is usually decoded and stored only once, and can then be compared by reference. Whole pages
// of policies are often equal too, and are cached in the same way.

import type { ReportedPolicy } from './reported.ts';

/**
 * The most policy states in the cache. When the cache is full, a new one is started. The full cache stays in use until
 * the new one is full too.
 */
const MAX_ENTRIES = 32_768;
/**
 * The size limit for a cached policy state. A longer state contains an error message that differs between nodes, so
 * caching it would not help.
 */
const MAX_ENTRY_BYTES = 512;
/** The number of pages that are cached. A further page replaces the oldest page. */
const MAX_PAGES = 64;
/** Pages with fewer bytes are not cached. */
const MIN_PAGE_BYTES = 4_096;
/** Larger pages are not cached. A correct agent sends no page above this size. */
const MAX_PAGE_BYTES = 65_536;

/** A policy's `namespace/name`, together with the policy's state on one node. */
export type PolicyEntry = readonly [key: string, policy: ReportedPolicy];

/**
 * The content of one page of the policy states that an agent reports. The page's cursor is left out, so that the
 * content can be equal on many nodes, and can be cached.
 */
export interface PolicyPageEntries {
  readonly policies: ReadonlyMap<string, ReportedPolicy>;
  /** The remaining fields of the page, still encoded. */
  readonly others: Uint8Array;
}

export interface PolicyEntryPool {
  /**
   * Returns the cached policy state for these encoded bytes, or else calls `read` to decode them. If `read` returns
   * undefined, the result is undefined too.
   */
  take(bytes: string, read: () => PolicyEntry | undefined): PolicyEntry | undefined;
  /** Returns the cached page for these bytes, or calls `read` to decode it. */
  takePage(bytes: Uint8Array, read: () => PolicyPageEntries): PolicyPageEntries;
}

export function createPolicyEntryPool(): PolicyEntryPool {
  let entries = new Map<string, PolicyEntry>();
  let earlier: typeof entries = new Map();
  // Pages are kept in a list and not in a map, because comparing bytes is faster than creating and hashing a string
  // key.
  const pages: { readonly bytes: Buffer; readonly page: PolicyPageEntries }[] = [];
  return {
    take(bytes, read) {
      const known = entries.get(bytes);
      if (known !== undefined) return known;
      const entry = earlier.get(bytes) ?? read();
      if (entry === undefined || bytes.length > MAX_ENTRY_BYTES) return entry;
      if (entries.size >= MAX_ENTRIES) {
        earlier = entries;
        entries = new Map();
      }
      entries.set(bytes, entry);
      return entry;
    },
    takePage(bytes, read) {
      if (bytes.length < MIN_PAGE_BYTES || bytes.length > MAX_PAGE_BYTES) return read();
      const known = pages.find((each) => each.bytes.length === bytes.length && each.bytes.equals(bytes));
      if (known !== undefined) return known.page;
      const page = read();
      // Copy the bytes, or the cache would keep the larger buffer alive that they are a part of.
      pages.push({ bytes: Buffer.from(bytes), page });
      if (pages.length > MAX_PAGES) pages.shift();
      return page;
    },
  };
}
