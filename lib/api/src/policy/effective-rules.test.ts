import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { API_VERSION, MODE_LABEL } from '../resources/api-names.ts';
import { parseWorkloadPolicy, type WorkloadPolicySpec } from '../resources/workload-policy.ts';
import type { Parsed } from '../schema/field-error.ts';
import {
  DRAWN_CONTAINERS,
  DRAWN_IMAGES,
  DRAWN_PATHS,
  DRAWN_TIMES,
  DRAWN_WORKLOADS,
  PolicyDraw,
} from '../testing/drawn-policies.ts';
import { policyWith } from '../testing/rules-example.ts';
import { readClusterPolicy, toPolicyCopy, toTrialPolicy } from './cluster-policy.ts';
import { AFTER_ALL_ENDS, resolveRules } from './effective-rules.ts';
import { decidePath } from './matcher.ts';
import { policyDigest } from './policy-digest.ts';

const NOON = '2026-01-31T12:00:00Z';
const NOON_MS = Date.parse(NOON);
const CANARY = new Map([[MODE_LABEL, 'monitor']]);

function valueOf<T>(parsed: Parsed<T>): T {
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  return parsed.value;
}

describe('the order of exceptions', () => {
  const namespace = 'shop';
  const modeOfPay = (...exceptions: object[]) => {
    const object = {
      apiVersion: API_VERSION,
      kind: 'ClusterWorkloadPolicy',
      metadata: { name: 'base' },
      spec: { mode: 'protect', executables: { imageFiles: 'All' }, exceptions },
    };
    const { spec } = toPolicyCopy(valueOf(readClusterPolicy(object)), namespace);
    return resolveRules(spec, { container: 'pay', image: 'pay:1' }, 0).mode;
  };
  const groups = [{ namespace }, { namespace, container: 'pay' }, { namespace, until: NOON }];

  it.each([
    [groups[0], groups[1]],
    [groups[1], groups[2]],
    [groups[1], { image: 'pay' }],
  ])('puts %j before %j, wherever they are written', (first, second) => {
    const [early, late] = [
      { ...first, mode: 'protect' },
      { ...second, mode: 'monitor' },
    ];
    expect([modeOfPay(early, late), modeOfPay(late, early)]).toEqual(['monitor', 'monitor']);
  });

  it.each(groups)('is the written one among those like %j', (scope) => {
    const [protect, monitor] = [
      { ...scope, mode: 'protect' },
      { ...scope, mode: 'monitor' },
    ];
    expect([modeOfPay(protect, monitor), modeOfPay(monitor, protect)]).toEqual(['monitor', 'protect']);
  });
});

it('applies the monitor window after the exceptions, and only until its end', () => {
  const { spec } = policyWith({}, { allowPodMonitorUntil: NOON, exceptions: [{ mode: 'protect' }] });
  const modeAt = (nowMs: number) => resolveRules(spec, { container: 'app', labels: CANARY }, nowMs).mode;
  expect([NOON_MS - 1, NOON_MS, AFTER_ALL_ENDS].map(modeAt)).toEqual(['monitor', 'protect', 'protect']);
});

describe('the policies that release 0.3.0 accepts', () => {
  const SEEDS = 200;

  function* describeDecisions(spec: WorkloadPolicySpec, draw: PolicyDraw): Generator<string> {
    yield policyDigest(spec);
    for (const container of DRAWN_CONTAINERS) {
      for (const time of DRAWN_TIMES) {
        const workload = draw.pick(DRAWN_WORKLOADS);
        const image = `${draw.pick(DRAWN_IMAGES)}:1`;
        const labels = draw.pick([CANARY, new Map<string, string>()]);
        const rules = resolveRules(spec, { container, workload, image, labels }, Date.parse(time));
        for (const path of DRAWN_PATHS) {
          const fileState = draw.pick(['Image', 'Created'] as const);
          const decision = decidePath(rules, path as ExecutablePath, { fileState });
          yield decision.outcome === 'violation' ? `${decision.action} ${decision.reason}` : decision.outcome;
        }
      }
    }
  }

  it(`keep their digests and decisions, also as managed policies, for ${SEEDS} seeds`, () => {
    const all = createHash('sha256');
    for (let seed = 0; seed < SEEDS; seed++) {
      const draw = new PolicyDraw(seed);
      const own = valueOf(parseWorkloadPolicy(draw.policy()));
      const cluster = valueOf(readClusterPolicy(draw.clusterPolicy()));
      for (const policy of [own, toPolicyCopy(cluster, 'shop'), toTrialPolicy(cluster, 'shop')])
        if (policy !== undefined) all.update([...describeDecisions(policy.spec, draw)].join());
    }
    // Computed with the matcher, the exceptions and the managed policies of that release.
    expect(all.digest('hex')).toBe('ee00cd01567d57ee2158f4bf36248370876e2e5d6663b0c2d777aa4cda918d2e');
  });
});
