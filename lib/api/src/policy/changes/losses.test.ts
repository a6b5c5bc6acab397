import { describe, expect, it } from 'vitest';
import { finishSteps } from '../../base/steps.ts';
import { API_VERSION, POLICY_LABEL } from '../../resources/api-names.ts';
import { policyWith } from '../../testing/rules-example.ts';
import { readClusterPolicy } from '../cluster-policy.ts';
import { findClusterLosses, describePodLosses, describePolicyLosses } from './losses.ts';
import { pathWarnings } from './path-warnings.ts';

const [NOON, NIGHT] = ['2026-01-31T12:00:00Z', '2026-01-31T23:00:00Z'];
const WEB = { kind: 'Deployment', name: 'web' };
const OPEN = { mode: 'monitor' };
const REPORTED = 'violations are only reported, and no longer denied';

const withExceptions = (exceptions: object[]) =>
  policyWith({ executables: { shells: 'Deny' } }, { exceptions });

describe('a change of exceptions', () => {
  it.each<[object[], object[], string[]]>([
    [[], [OPEN], [`in container app, ${REPORTED}`]],
    [
      [],
      [{ ...OPEN, workload: WEB, until: NOON }],
      [`in container app of Deployment web, ${REPORTED}, until ${NOON}`],
    ],
    [
      [{ ...OPEN, until: NOON }],
      [{ ...OPEN, until: NIGHT }],
      [`in container app, ${REPORTED}, until ${NIGHT}`],
    ],
    [[{ ...OPEN, until: NOON }], [OPEN], [`in container app, ${REPORTED}`]],
    [[OPEN, { mode: 'protect' }], [{ mode: 'protect' }, OPEN], [`in container app, ${REPORTED}`]],
    [
      [],
      [{ image: 'nginx', executables: { shells: 'Allow' } }],
      ['in container app with the image nginx, the application may start every shell (shells)'],
    ],
    [[{ executables: { denied: ['/a'] } }], [], ['in container app, the denied list no longer contains /a']],
    [
      [{ executables: { denied: ['/a', '/b', '/c', '/d'] } }],
      [],
      ['in container app, the denied list no longer contains /a, /b, /c and 1 more (see the previous rules)'],
    ],
    [[], [{ executables: { allowed: ['/a'] } }], []],
    [[], [{ ...OPEN, until: '1960-01-01T00:00:00Z' }], []],
    [[OPEN], [], []],
    [
      [],
      [{ ...OPEN, workload: { kind: 'Pod', name: 'Rollout/web' } }],
      [`in container app of Rollout web, ${REPORTED}`],
    ],
  ])('from %j to %j loses %j', (before, after, losses) => {
    expect(describePolicyLosses(withExceptions(before).spec, withExceptions(after).spec, 0)).toEqual(losses);
  });

  it('is compared only up to a limit, which the result names', () => {
    const many = Array.from({ length: 300 }, (_, index) => ({ ...OPEN, image: `image${index}` }));
    const losses = describePolicyLosses(withExceptions([]).spec, withExceptions(many).spec, 0);
    expect(losses.at(-1)).toBe(
      'so many exceptions change that not all of them were compared, so further protection may be lost',
    );
  });

  it('names the namespace in a cluster policy', () => {
    const cluster = (...exceptions: object[]) => {
      const spec = { mode: 'protect', executables: { imageFiles: 'All' }, exceptions };
      const metadata = { name: 'base' };
      const parsed = readClusterPolicy({
        apiVersion: API_VERSION,
        kind: 'ClusterWorkloadPolicy',
        metadata,
        spec,
      });
      return parsed.ok ? parsed.value : expect.fail(JSON.stringify(parsed.errors));
    };
    const after = cluster({ ...OPEN, namespace: 'shop' }, { ...OPEN, image: 'nginx' });
    expect(finishSteps(findClusterLosses(cluster(), after, 0))).toEqual([
      { namespace: undefined, loss: `in all containers with the image nginx, ${REPORTED}` },
      { namespace: 'shop', loss: `in all containers, ${REPORTED}` },
    ]);
  });
});

it('names what a workload loses by an exception of the policy that it is bound to', () => {
  const opened = withExceptions([{ ...OPEN, workload: WEB }]);
  const strict = { metadata: { ...opened.metadata, name: 'strict' }, spec: withExceptions([]).spec };
  const bound = (name: string) => ({ labels: new Map([[POLICY_LABEL, name]]), policies: [opened, strict] });
  const lossesOf = (name: string) =>
    describePodLosses(bound('strict'), bound('web'), [{ container: 'app', workload: { ...WEB, name } }], 0);
  expect([lossesOf('web'), lossesOf('other')]).toEqual([[`in container app, ${REPORTED}`], []]);
});

it('counts a written memoryFiles: Deny as stricter than an absent one', () => {
  const absent = policyWith({ executables: { drift: 'Deny' } }).spec;
  const written = policyWith({ executables: { drift: 'Deny', memoryFiles: 'Deny' } }).spec;
  expect(describePolicyLosses(written, absent, 0)).toEqual([
    'in container app, code may be loaded from a memory file that is mapped as shared (memoryFiles)',
  ]);
  expect(describePolicyLosses(absent, written, 0)).toEqual([]);
  const defaultRules = written.rulesByContainer.get('app') ?? expect.fail();
  expect([...pathWarnings({ ...absent, defaultRules })].join()).toContain('loses memoryFiles: Deny');
});
