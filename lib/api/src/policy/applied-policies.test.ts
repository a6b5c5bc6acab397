import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { CLUSTER_POLICY_LABEL, MODE_LABEL, POLICY_LABEL } from '../resources/api-names.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import { policyWith } from '../testing/rules-example.ts';
import { selectAmong, type SelectedContainer } from './applied-policies.ts';
import { rulesOf } from './binding.ts';
import { describePodLosses, describePolicyLosses } from './changes/losses.ts';
import { toAttempt, decideUnderAll } from './matcher.ts';
import { finishSteps } from '../base/steps.ts';
import { policyDigest, toNodeRules } from './policy-digest.ts';

const IMAGE_ONLY = { drift: 'Deny', imageFiles: 'All' };
const FOR_EVER = '2999-01-01T00:00:00Z';

function named(name: string, spec: object = {}, metadata: object = {}): WorkloadPolicy {
  const policy = policyWith({ executables: { allowed: [`/${name}`, '/all'] } }, spec);
  return { ...policy, metadata: { ...policy.metadata, name, ...metadata } };
}
const own = named('own');
const fallback = named('default', { binding: { namespaceDefault: true }, defaultRules: {} });
const wide = named('wide', { binding: { allPods: true }, allowPodMonitorUntil: FOR_EVER });
const younger = named('a-younger', { binding: { allPods: true } }, { creationTimestamp: FOR_EVER });
const managed = { labels: new Map([[CLUSTER_POLICY_LABEL, 'images']]) };
const cluster = named('cluster', { binding: { allPods: true }, mode: 'monitor' }, managed);
const ALL = [own, fallback, wide, younger, cluster];

const labelled = (name?: string) => new Map(name === undefined ? [] : [[POLICY_LABEL, name]]);
const select = (label: string | undefined, more: Partial<SelectedContainer> = {}, policies = ALL) =>
  selectAmong({ container: 'app', labels: labelled(label), ...more }, policies);

describe('selectPolicies', () => {
  it.each<[string | undefined, Partial<SelectedContainer>, string]>([
    [undefined, {}, 'default:default namespace:wide cluster:cluster'],
    ['', {}, 'default:default namespace:wide cluster:cluster'],
    ['own', {}, 'named:own namespace:wide cluster:cluster'],
    ['own', { container: 'debugger' }, 'default:default'],
    ['wide', {}, 'default:default namespace:wide cluster:cluster'],
    ['cluster', {}, 'default:default namespace:wide cluster:cluster'],
    ['a-younger', {}, 'named:a-younger namespace:wide cluster:cluster'],
    ['missing', {}, 'namespace:wide cluster:cluster'],
    ['A B', {}, 'namespace:wide cluster:cluster'],
    ['own', { isProductPod: true }, ''],
  ])('label %j, %j: %s', (label, more, expected) => {
    const { applied, unresolved } = select(label, more);
    expect(applied.map(({ role, policy }) => `${role}:${policy.metadata.name}`).join(' ')).toBe(expected);
    expect(unresolved !== undefined).toBe(label === 'missing' || label === 'A B');
  });

  it('counts a policy once that is both the default and for all pods', () => {
    const both = named('both', { binding: { allPods: true, namespaceDefault: true } });
    expect(select('both', {}, [both]).applied.map(({ role }) => role)).toEqual(['namespace']);
  });

  it.each<[string | undefined, Partial<SelectedContainer>, WorkloadPolicy[], boolean]>([
    [undefined, {}, [wide], true],
    [undefined, {}, [cluster], false],
    [undefined, { isStatic: true }, ALL, false],
    [undefined, { hostNetwork: true }, ALL, false],
    ['own', { isStatic: true }, ALL, true],
    ['missing', {}, [], true],
    ['missing', { isProductPod: true }, [], false],
  ])('refusal %#', (label, more, policies, expected) => {
    expect(select(label, more, policies).isRefusable).toBe(expected);
  });

  it('lets no label of a pod weaken a policy for all pods', async () => {
    const label = fc.constantFrom('', 'missing', 'A B', ...ALL.map(({ metadata }) => metadata.name));
    await fc.assert(
      fc.property(label, fc.subarray([own, fallback, younger, cluster]), (name, others) => {
        const labels = labelled(name).set(MODE_LABEL, 'monitor');
        const { applied } = select(name, { labels, nowMs: 0 }, [...others, wide]);
        const { decision } = decideUnderAll(
          applied.map(({ rules }) => rules),
          toAttempt('/own' as ExecutablePath),
        );
        expect(decision).toMatchObject({ action: 'protect' });
      }),
    );
    expect(finishSteps(toNodeRules(wide.spec))[0]?.settings).toEqual({ enabled: [] });
  });
});

it.each([
  ['/all', 'allowed', ['allowed', 'allowed']],
  ['/own', 'monitor', ['allowed', 'monitor']],
  ['/other', 'protect', ['protect', 'monitor']],
])('decideUnderAll: %s is %s', (path, strictest, each) => {
  const attempt = toAttempt(path as ExecutablePath);
  const { decision, decisions } = decideUnderAll(
    select('own', {}, [own, cluster]).applied.map(({ rules }) => rules),
    attempt,
  );
  expect(
    [decision, ...decisions].map((one) => (one.outcome === 'violation' ? one.action : one.outcome)),
  ).toEqual([strictest, ...each]);
});

describe('extendsDefault', () => {
  const defaults = { ...IMAGE_ONLY, allowed: ['/a'], denied: ['/d'], otherMountNamespaces: 'unchecked' };
  const specOf = (executables: object, base: object = defaults) =>
    policyWith(
      { extendsDefault: true, executables },
      { defaultRules: { mode: 'monitor', executables: base } },
    ).spec;

  it('equals the entry written out', () => {
    const spec = specOf({ allowed: ['/b', '/a'], memoryFiles: 'Allow', otherMountNamespaces: 'deny' });
    const executables = { ...defaults, allowed: ['/a', '/b'], memoryFiles: 'Allow' };
    const written = policyWith({ mode: 'monitor', executables }, { defaultRules: spec.defaultRules }).spec;
    expect(rulesOf(spec, 'app')).toEqual(rulesOf(written, 'app'));
    expect(policyDigest(spec)).toBe(policyDigest(written));
  });

  it('applies the limits to the joined lists', () => {
    const paths = (count: number, stem = '/p') => Array.from({ length: count }, (_, i) => `${stem}${i}`);
    const shapes = (count: number, from = 0) =>
      Array.from({ length: count }, (_, i) => `/usr/bin/${'x'.repeat(from + i)}*`);
    expect(() => specOf({ allowed: ['/p0'] }, { allowed: paths(1000) })).not.toThrow();
    expect(() => specOf({ allowed: ['/q'] }, { allowed: paths(1000) })).toThrow('has 1001 entries');
    expect(() => specOf({ allowedPatterns: shapes(1, 16) }, { allowedPatterns: shapes(16) })).toThrow(
      'already has too many such positions',
    );
    expect(() => specOf({}, { allowedLibraries: shapes(16), denied: shapes(1, 16) })).toThrow(
      'already has too many such positions',
    );
    const rulesByContainer = Object.fromEntries(
      paths(64, 'c').map((name) => [name, { extendsDefault: true }]),
    );
    const defaultRules = { executables: { allowed: paths(100, `/${'x'.repeat(250)}`) } };
    expect(() => policyWith({}, { rulesByContainer, defaultRules })).toThrow('too large');
  });
});

describe('losses', () => {
  const images = (binding: object) =>
    named('images', {
      binding,
      rulesByContainer: {},
      defaultRules: { executables: { ...IMAGE_ONLY, denied: ['/d'] } },
    });
  const bind = (...policies: WorkloadPolicy[]) =>
    describePodLosses(
      { labels: labelled(), policies },
      { labels: labelled('own'), policies },
      [{ container: 'app' }, { container: 'side' }],
      0,
    );

  it('names what binding takes away under a namespace default, and nothing under a policy for all pods', () => {
    const [line, ...others] = bind(named('own', { mode: 'monitor' }), images({ namespaceDefault: true }));
    expect(line).toMatch(
      /^in container app, violations are only reported.*\(drift\).*\(memoryFiles\); the denied list no longer contains \/d$/,
    );
    expect(others).toEqual([]);
    expect(bind(named('own', { mode: 'monitor' }), images({ allPods: true }))).toEqual([]);
  });

  it('compares two versions of a policy', () => {
    const { spec } = images({ allPods: true });
    const withEntry = (app: object) => ({ ...spec, rulesByContainer: policyWith(app).spec.rulesByContainer });
    expect(
      describePolicyLosses(spec, withEntry({ extendsDefault: true, executables: { allowed: ['/x'] } }), 0),
    ).toEqual([]);
    expect(describePolicyLosses(spec, withEntry({}), 0)).toEqual([
      expect.stringMatching(/^in container app, .*\(drift\)/),
    ]);
    expect(describePolicyLosses(spec, { ...spec, mode: 'monitor' }, 0)).toEqual([
      'in all containers, violations are only reported, and no longer denied',
    ]);
    expect(describePolicyLosses({ ...spec, mode: 'monitor' }, spec, 0)).toEqual([]);
    expect(describePolicyLosses(spec, images({}).spec, 0)).toEqual([expect.stringContaining('all pods')]);
  });
});
