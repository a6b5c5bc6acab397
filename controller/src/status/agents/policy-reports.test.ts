import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { policyHash } from '@runtime-enforcer/rpc/policy-version';
import {
  NO_CURSOR,
  type PolicySummary,
  type ReportedPolicies,
  type ReportedPolicy,
} from '@runtime-enforcer/rpc/reported';
import * as fc from 'fast-check';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createPolicyReports, MAX_POLICIES_OF_AGENT } from './policy-reports.ts';

type States = ReadonlyMap<string, ReportedPolicy>;

const ready = (mode: PolicyMode, digest = 'd'): ReportedPolicy => ({
  state: 'ready',
  mode,
  digest,
  message: '',
  paths: 1,
});
const ERROR: ReportedPolicy = { ...ready('monitor'), state: 'error', message: 'the table is full' };

function page(policies: States, changed: Partial<ReportedPolicies> = {}): ReportedPolicies {
  return { cursor: NO_CURSOR, resync: false, more: false, removed: [], policies, ...changed };
}

function summarize(salt: string, states: States): PolicySummary {
  const all = [...states];
  const version = all
    .filter(([, { state }]) => state === 'ready')
    .reduce((sum, [key, policy]) => sum ^ policyHash(salt, key, policy), 0n);
  return {
    cursor: NO_CURSOR,
    version,
    exceptions: new Map(all.filter(([, { state }]) => state !== 'ready')),
  };
}

function wantAll(count: number) {
  const reports = createPolicyReports();
  const want = (mode: PolicyMode): Map<string, ReportedPolicy> => {
    const states = new Map(Array.from({ length: count }, (_, index) => [`shop/p-${index}`, ready(mode)]));
    for (const key of states.keys()) reports.setWanted(key, { mode, digest: 'd' });
    return states;
  };
  return { reports, want, node: reports.addNode() };
}

it('forgets the changes of more than an hour ago, and keeps what it knows of a node that lags', () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  onTestFinished(() => void vi.useRealTimers());
  const { reports, want, node } = wantAll(2);
  const first = summarize(reports.salt, want('monitor'));
  reports.applySummary(node, first);
  const second = summarize(reports.salt, want('protect'));
  const isRecognized = (summary: PolicySummary) => reports.applySummary(reports.addNode(), summary);
  reports.expire();
  expect(isRecognized(first)).toBe(true);
  vi.advanceTimersByTime(3_600_001);
  reports.expire();
  expect([isRecognized(first), isRecognized(second)]).toEqual([false, true]);
  expect(reports.of('shop/p-0')(node)).toMatchObject({ mode: 'monitor' });
});

it('knows no policy of a node until its first list is complete', () => {
  const { reports, want, node } = wantAll(2);
  want('monitor');
  const first = page(new Map([['shop/p-0', ready('monitor')]]), { resync: true, more: true });
  expect(reports.applyPage(node, first)).toBe(false);
  expect(reports.of('shop/p-1')(node)).toBeUndefined();
  expect(reports.applyPage(node, page(new Map()))).toBe(true);
  expect(reports.of('shop/p-0')(node)).toMatchObject({ state: 'ready' });
  expect(reports.of('shop/p-1')(node)).toBeUndefined();
});

it('stores nothing for a node that follows the wanted state in pages', () => {
  const { reports, want, node } = wantAll(100);
  reports.applyPage(node, page(want('monitor'), { resync: true }));
  for (const entry of want('protect')) {
    expect(reports.of(entry[0])(node)?.mode).toBe('monitor');
    reports.applyPage(node, page(new Map([entry])));
    expect(node.differences.size).toBe(0);
  }
});

it('recognizes the current version and an earlier one, and stores only the exceptions', () => {
  const { reports, want, node } = wantAll(100);
  const versions = { monitor: want('monitor'), protect: want('protect') };
  for (const [mode, states] of Object.entries(versions)) {
    expect(reports.applySummary(node, summarize(reports.salt, states.set('shop/p-7', ERROR)))).toBe(true);
    expect(reports.of('shop/p-99')(node)?.mode).toBe(mode);
    expect([...node.differences]).toEqual([['shop/p-7', ERROR]]);
  }
});

it.each(['summary', 'pages'])(
  'confirms a policy that a node does not need by its revision, in %s',
  (form) => {
    const reports = createPolicyReports();
    const node = reports.addNode();
    const want = (key: string, digest: string, revision: string) =>
      reports.setWanted(key, { mode: 'protect', digest, revision });
    const report = (revision: string, loadedDigest: string): void => {
      const exceptions = new Map([['shop/loaded', ready('protect', loadedDigest)]]);
      const version = policyHash(reports.salt, 'shop/listed', ready('protect', revision));
      const all = new Map(exceptions).set('shop/listed', { ...ready('protect', ''), revision });
      if (form === 'pages') reports.applyPage(node, page(all, { resync: !node.isComplete }));
      else
        expect(reports.applySummary(node, { cursor: NO_CURSOR, version, exceptions, byRevision: true })).toBe(
          true,
        );
    };
    const digests = () => ['shop/listed', 'shop/loaded'].map((key) => reports.of(key)(node)?.digest);
    want('shop/listed', 'a', 'u/1');
    want('shop/loaded', 'a', 'v/1');
    report('u/1', 'a');
    expect([digests(), [...node.differences.keys()]]).toEqual([['a', 'a'], ['shop/loaded']]);

    // Another policy changes their roles. Only the loaded one needs a report.
    want('shop/listed', 'b', 'u/1');
    want('shop/loaded', 'b', 'v/1');
    expect(digests()).toEqual(['b', 'a']);

    want('shop/listed', 'c', 'u/2');
    expect(digests()).toEqual(['u/1', 'a']);
    reports.takeChanged();
    report('u/2', 'b');
    expect([digests(), [...reports.takeChanged()].toSorted()]).toEqual([
      ['c', 'b'],
      ['shop/listed', 'shop/loaded'],
    ]);
  },
);

it('rejects a summary with other rules, a further policy, a missing one or another salt', () => {
  const { reports, want, node } = wantAll(3);
  const states = want('protect');
  for (const summary of [
    summarize(reports.salt, new Map(states).set('shop/p-0', ready('protect', 'other'))),
    summarize(reports.salt, new Map(states).set('shop/more', ready('protect'))),
    summarize(reports.salt, new Map([...states].slice(1))),
    summarize('salt of the previous leader', states),
  ])
    expect(reports.applySummary(node, summary)).toBe(false);
  expect(reports.of('shop/p-1')(node)).toBeUndefined();
});

it('limits the unwanted policies of an agent, and still records the failure of a wanted one', () => {
  const { reports, want, node } = wantAll(1);
  reports.applyPage(node, page(want('protect'), { resync: true }));
  const flood = Array.from(
    { length: MAX_POLICIES_OF_AGENT + 9 },
    (_, index) => [`x/${index}`, ERROR] as const,
  );
  reports.applyPage(node, page(new Map([...flood, ['shop/p-0', ERROR]])));
  expect(node.differences.size).toBe(MAX_POLICIES_OF_AGENT + 1);
  expect(reports.of('shop/p-0')(node)).toBe(ERROR);
});

it('returns what each node last reported, across edits, deletions, re-creations, restarts and a short history', async () => {
  const keys = ['shop/a', 'shop/b', 'shop/c', 'shop/d'];
  const key = fc.constantFrom(...keys);
  const valid = fc.constantFrom(ready('monitor'), ready('protect'), ready('protect', 'e'), undefined);
  const state = fc.oneof(valid, fc.constantFrom(ERROR, { ...ready('protect'), state: 'retained' as const }));
  const step = fc.oneof(
    fc.record({ kind: fc.constant('want' as const), key, state: valid }),
    fc.record({ kind: fc.constant('change' as const), node: fc.nat(1), key, state }),
    // The node has the wanted state of `age` edits ago, except for some policies.
    fc.record({
      kind: fc.constantFrom('summary' as const, 'list' as const),
      node: fc.nat(1),
      age: fc.nat(5),
      except: fc.array(fc.tuple(key, state), { maxLength: 2 }),
    }),
  );
  const withState = (states: States, [name, value]: readonly [string, ReportedPolicy | undefined]): States =>
    new Map(value ? [...states, [name, value]] : [...states].filter(([each]) => each !== name));
  const text = (facts?: Omit<ReportedPolicy, 'paths'>) =>
    facts && [facts.state, facts.mode, facts.digest].join();
  await fc.assert(
    fc.property(
      fc.array(step, { maxLength: 60, size: 'max' }),
      fc.integer({ min: 1, max: 8 }),
      (steps, length) => {
        const reports = createPolicyReports(length);
        const nodes = [reports.addNode(), reports.addNode()].map((node) => ({
          node,
          actual: new Map() as States,
        }));
        for (const { node } of nodes) reports.applyPage(node, page(new Map(), { resync: true }));
        const wanted: States[] = [new Map()];
        for (const each of steps) {
          const current: States = wanted[0] ?? new Map();
          const model = each.kind === 'want' ? undefined : nodes[each.node];
          const before = model?.actual;
          if (each.kind === 'want') {
            wanted.unshift(withState(current, [each.key, each.state]));
            reports.setWanted(
              each.key,
              each.state && { mode: each.state.mode as PolicyMode, digest: each.state.digest },
            );
          } else if (model !== undefined && each.kind === 'change') {
            model.actual = withState(model.actual, [each.key, each.state]);
            const removed = each.state ? [] : [each.key];
            reports.applyPage(model.node, page(withState(new Map(), [each.key, each.state]), { removed }));
          } else if (model !== undefined && each.kind !== 'change') {
            model.actual = each.except.reduce(withState, wanted[each.age] ?? current);
            const isKnown =
              each.kind === 'summary' &&
              reports.applySummary(model.node, summarize(reports.salt, model.actual));
            if (!isKnown) reports.applyPage(model.node, page(model.actual, { resync: true }));
          }
          const changed = reports.takeChanged();
          const unannounced = [...current.keys()].filter(
            (name) => text(before?.get(name)) !== text(model?.actual.get(name)) && !changed.has(name),
          );
          expect(unannounced).toEqual([]);
          expect(nodes.map(({ node }) => keys.map((name) => text(reports.of(name)(node))))).toEqual(
            nodes.map(({ actual }) => keys.map((name) => text(actual.get(name)))),
          );
        }
      },
    ),
  );
});
