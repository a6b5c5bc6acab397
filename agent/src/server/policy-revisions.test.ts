import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { NO_CURSOR, type Cursor, type ReportedPolicies } from '@runtime-enforcer/rpc/reported';
import type { PolicyState } from '../policies/policy-state.ts';
import { examplePolicy } from '../testing/observer-example.ts';
import { createPolicyRevisions, type PolicyRevisions } from './policy-revisions.ts';

/** Applies pages as a reader does. */
function createReader(revisions: PolicyRevisions) {
  let cursor: Cursor = NO_CURSOR;
  let known = new Map<string, string>();
  const take = (page: ReportedPolicies): void => {
    if (page.resync) known = new Map();
    for (const [key, { digest }] of page.policies) known.set(key, digest);
    for (const key of page.removed) known.delete(key);
    cursor = page.cursor;
  };
  return {
    known: () => known,
    readPage(): ReportedPolicies | undefined {
      const page = revisions.changedSince(cursor);
      if (page !== undefined) take(page);
      return page;
    },
    readAll(): number {
      let pages = 0;
      while (this.readPage() !== undefined) pages++;
      return pages;
    },
  };
}

describe('createPolicyRevisions', () => {
  it('reports a node without policies once', () => {
    const reader = createReader(createPolicyRevisions());
    expect(reader.readPage()).toMatchObject({ resync: true, more: false });
    expect(reader.readPage()).toBeUndefined();
  });

  it('forgets a removal after an hour, and then sends a reader that has missed it the whole list', () => {
    vi.useFakeTimers({ toFake: ['performance'] });
    onTestFinished(() => void vi.useRealTimers());
    const revisions = createPolicyRevisions();
    const reader = createReader(revisions);
    for (const key of ['shop/first', 'shop/second']) revisions.record(key, examplePolicy());
    reader.readAll();
    revisions.record('shop/first', undefined);
    vi.advanceTimersByTime(3_600_000);
    revisions.record('shop/second', undefined);
    expect(reader.readPage()).toMatchObject({ resync: true });
    expect(reader.known().size).toBe(0);
  });

  it.each<Partial<PolicyState>>([
    { state: 'failed' },
    { mode: 'protect' },
    { message: 'other' },
    { digest: 'other' },
    { revision: 'other' },
    { paths: 12_345 },
  ])('reports the change %j once, and no repeated state', (change) => {
    const revisions = createPolicyRevisions();
    const reader = createReader(revisions);
    const pages = [{}, {}, change, change].map((each) => {
      revisions.record('shop/web', { ...examplePolicy(), ...each });
      return reader.readAll();
    });
    expect(pages).toEqual([1, 0, 1, 0]);
  });

  it('resyncs for an expired cursor or one of another incarnation', () => {
    const revisions = createPolicyRevisions({ maxRemoved: 2, incarnation: 'now' });
    for (const key of ['a', 'b', 'c', 'd']) revisions.record(`shop/${key}`, examplePolicy());
    const read = createReader(revisions);
    read.readAll();
    for (const key of ['a', 'b', 'c']) revisions.record(`shop/${key}`, undefined);
    expect(revisions.changedSince({ incarnation: 'before', sequence: 5 })).toMatchObject({ resync: true });
    expect(revisions.changedSince({ incarnation: 'now', sequence: 999 })).toMatchObject({ resync: true });
    expect(read.readPage()).toMatchObject({ resync: true, removed: [] });
    expect([...read.known().keys()]).toEqual(['shop/d']);
  });

  it('completes a list of several pages whose policies are older than a forgotten removal', () => {
    const revisions = createPolicyRevisions({ maxRemoved: 0 });
    for (let index = 0; index < 1_000; index++) revisions.record(`shop/policy-${index}`, examplePolicy());
    revisions.record('shop/policy-0', undefined);
    const reader = createReader(revisions);
    for (let page = 0; page < 10; page++) reader.readPage();
    expect(reader.known().size).toBe(999);
    expect(reader.readPage()).toBeUndefined();
  });

  it('starts a list again if a removal during the list is forgotten', () => {
    const revisions = createPolicyRevisions({ maxRemoved: 0 });
    for (let index = 0; index < 1_000; index++) revisions.record(`shop/policy-${index}`, examplePolicy());
    const reader = createReader(revisions);
    reader.readPage();
    revisions.record('shop/policy-0', undefined);
    expect(reader.readPage()).toMatchObject({ resync: true });
  });

  it('brings every reader to the current state, whenever it reads', async () => {
    const key = fc.nat({ max: 9 }).map((index) => `shop/policy-${index}`);
    const change = fc.oneof(
      fc.record({ kind: fc.constant('set' as const), key, digest: fc.string({ maxLength: 3 }) }),
      fc.record({ kind: fc.constant('delete' as const), key }),
      fc.record({ kind: fc.constant('read' as const), reader: fc.nat({ max: 1 }) }),
    );
    await fc.assert(
      fc.property(
        fc.array(change, { maxLength: 80 }),
        fc.integer({ min: 0, max: 3 }),
        (changes, maxRemoved) => {
          const states = new Map<string, PolicyState>();
          const revisions = createPolicyRevisions({ maxRemoved });
          const readers = [createReader(revisions), createReader(revisions)];
          for (const made of changes) {
            if (made.kind === 'set') states.set(made.key, examplePolicy({ digest: made.digest }));
            if (made.kind === 'delete') states.delete(made.key);
            if (made.kind !== 'read') revisions.record(made.key, states.get(made.key));
            if (made.kind === 'read') readers[made.reader]?.readPage();
          }
          const expected = new Map(Array.from(states, ([name, { digest }]) => [name, digest]));
          for (const reader of readers) {
            expect(reader.readAll()).toBeLessThan(5);
            expect(reader.known()).toEqual(expected);
          }
        },
      ),
    );
  });
});
