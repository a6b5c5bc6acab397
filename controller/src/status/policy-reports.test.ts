import type { PolicyFacts } from '@runtime-enforcer/api/status/node-status';
import { expect, it } from 'vitest';
import type { AgentPod } from './pod-index.ts';
import { MAX_POLICIES_OF_AGENT, type PolicyReports, createPolicyReports } from './policy-reports.ts';

const agent = (name: string): AgentPod => ({
  uid: name,
  name,
  nodeName: name,
  address: '192.0.2.1',
  isDeleting: false,
  createdAt: 0,
});
const READY: PolicyFacts = { state: 'ready', mode: 'protect', message: '', digest: 'd' };
const ERROR: PolicyFacts = { ...READY, state: 'error' };

const report = (reports: PolicyReports, who: AgentPod, policy: string, facts: PolicyFacts): boolean =>
  reports.set(who, new Map([[policy, facts]]));

it("keeps each agent's last report on each policy, and returns whether it changed", () => {
  const reports = createPolicyReports();
  const [one, other] = [agent('one'), agent('other')];
  expect(report(reports, one, 'shop/web', READY)).toBe(true);
  expect(report(reports, one, 'shop/web', READY)).toBe(false);
  expect(report(reports, one, 'shop/web', ERROR)).toBe(true);
  expect(report(reports, other, 'shop/web', READY)).toBe(true);
  expect([one, other].map((each) => reports.of('shop/web').get(each))).toEqual([ERROR, READY]);
  reports.delete(one, 'shop/web');
  reports.delete(one, 'shop/none');
  expect([one, other].map((each) => reports.of('shop/web').get(each))).toEqual([undefined, READY]);
  expect(reports.of('shop/none').get(other)).toBeUndefined();
});

it('deletes all reports of an agent, or those missing from its list', () => {
  const reports = createPolicyReports();
  const [one, other] = [agent('one'), agent('other')];
  for (const policy of ['a', 'b', 'c']) for (const each of [one, other]) report(reports, each, policy, READY);
  reports.forget(one, new Set(['b']));
  const factsOf = (who: AgentPod): unknown[] => ['a', 'b', 'c'].map((policy) => reports.of(policy).get(who));
  expect(factsOf(one)).toEqual([undefined, READY, undefined]);
  expect(factsOf(other)).toEqual([READY, READY, READY]);
  reports.forget(one);
  expect(factsOf(one)).toEqual([undefined, undefined, undefined]);
  expect(factsOf(other)).toEqual([READY, READY, READY]);
});

it('keeps agents apart when their indexes are reused', () => {
  const reports = createPolicyReports();
  const digests = new Map<AgentPod, string>();
  const come = (count: number, round: number): void => {
    for (let index = 0; index < count; index++) {
      const digest = `${round}-${index}`;
      const each = agent(digest);
      digests.set(each, digest);
      report(reports, each, 'shop/web', { ...READY, digest });
    }
  };
  come(200, 0);
  for (const each of [...digests.keys()].filter((_, index) => index % 3 === 0)) {
    reports.forget(each);
    digests.delete(each);
    expect(reports.of('shop/web').get(each)).toBeUndefined();
  }
  come(100, 1);
  for (const [each, digest] of digests) expect(reports.of('shop/web').get(each)?.digest).toBe(digest);
  expect(digests.size).toBe(233);
});

it('limits the policies of an agent, and frees capacity on deletion', () => {
  const reports = createPolicyReports();
  const one = agent('one');
  for (let index = 0; index < MAX_POLICIES_OF_AGENT; index++) report(reports, one, `p-${index}`, READY);
  expect(report(reports, one, 'more', READY)).toBe(false);
  expect(reports.of('more').get(one)).toBeUndefined();
  expect(report(reports, one, 'p-0', ERROR)).toBe(true);
  expect(report(reports, agent('other'), 'more', READY)).toBe(true);
  reports.delete(one, 'p-1');
  expect(report(reports, one, 'more', READY)).toBe(true);
});
