import { expect, it } from 'vitest';
import { finishSteps, type Steps } from '../base/steps.ts';
import { readAcceptance } from '../status/acceptance.ts';
import { API_VERSION, WORKLOAD_POLICY_KIND } from './api-names.ts';
import type { PolicyException } from './policy-exception.ts';
import { toStoredExceptions, withStoredExceptions } from './temporary-exceptions.ts';
import { parsePolicyInSteps, parseWorkloadPolicy } from './workload-policy.ts';

const listing = (...allowedShellCommands: string[]) => ({ executables: { allowedShellCommands } });
const WORKLOADS = 150;
const TEMPORARY = { until: '2099-01-01T00:00:00Z', temporary: true } as const;

/** Too many for one table together, so that each workload's is checked. */
function ofWorkloads(program: string): PolicyException[] {
  return Array.from({ length: WORKLOADS }, (_, index) => ({
    workload: { kind: 'Deployment', name: `app-${index}` },
    ...listing(`${program}${index} {}`),
  }));
}

function toObject(spec: object, exceptions: readonly PolicyException[] = []) {
  const stored = toStoredExceptions(exceptions.map((each) => ({ ...each, ...TEMPORARY })));
  const metadata = withStoredExceptions({ name: 'web', namespace: 'shop', labels: {} }, stored);
  const whole = { mode: 'protect', defaultRules: {}, ...spec };
  return {
    digest: stored?.digest,
    object: { apiVersion: API_VERSION, kind: WORKLOAD_POLICY_KIND, metadata, spec: whole },
  };
}

const countSteps = (steps: Steps<unknown>): number => [...steps].length;

it.each([
  ['the spec', toObject({ exceptions: ofWorkloads('lasting') })],
  ['temporary exceptions', toObject({}, ofWorkloads('temporary'))],
])(
  'compiles the shell commands of %s in steps, and only for the first version that has them',
  (_, { object }) => {
    const first = countSteps(parsePolicyInSteps(object));
    const next = countSteps(parsePolicyInSteps({ ...object, spec: { ...object.spec, mode: 'monitor' } }));
    expect(first - next).toBeGreaterThan(WORKLOADS);
  },
);

it('compiles nothing that the controller has accepted', () => {
  const { object, digest } = toObject({ exceptions: ofWorkloads('accepted') }, ofWorkloads('granted'));
  const read = () => parsePolicyInSteps(object, { temporaryDigest: digest });
  const withoutCache = countSteps(read());
  expect(finishSteps(read())).toEqual(parseWorkloadPolicy(object));
  expect(countSteps(read())).toBe(withoutCache);
});

it('checks the temporary exceptions that the controller has not seen', () => {
  const tooMany = Array.from({ length: 101 }, (_, index) => listing(`echo ${index}`));
  const parsed = finishSteps(
    parsePolicyInSteps(toObject({}, tooMany).object, { temporaryDigest: 'earlier' }),
  );
  expect(parsed).toMatchObject({ value: { spec: { exceptions: [] } } });
  expect(parsed.ok && parsed.value.exceptionProblem).toContain('has 101 entries');
});

it.each([
  { allowed: ['/a', 'relative', '/a', 7] },
  { denied: Array.from({ length: 1_001 }, (_, index) => `/${index}`) },
  { allowedPatterns: Array.from({ length: 40 }, (_, index) => `/opt/${'a'.repeat(index)}*`) },
  { allowedCommands: [{ command: [] }], allowedShellCommands: ['id', '{} -c1', '-x'] },
  {
    allowed: Array.from({ length: 70 }, (_, index) => `/\\xC3\\xA9${index}`),
    allowedShellCommands: ['id {}'],
  },
])('comes to the same result in steps: %#', (executables) => {
  const { object } = toObject({ defaultRules: { executables } });
  const [inSteps, atOnce] = [finishSteps(parsePolicyInSteps(object)), parseWorkloadPolicy(object)].map(
    (each) => (each.ok ? each.value : new Set(each.errors)),
  );
  expect(inSteps).toEqual(atOnce);
});

it.each([
  [{ reason: 'NodesTransitioning', observedGeneration: 2 }, 2, { temporaryDigest: 'digest' }],
  [{ reason: 'InvalidPolicy', observedGeneration: 2 }, 2, undefined],
  [{ reason: 'AllNodesReady', observedGeneration: 1 }, 2, undefined],
  [{ reason: 'AllNodesReady', observedGeneration: 1 }, 1, undefined],
  [{ type: 'Degraded', observedGeneration: 2 }, 2, undefined],
])(
  'reads the condition %j of generation %d as the acceptance %j of generation 2',
  (condition, observedGeneration, expected) => {
    const conditions = [{ type: 'Ready', ...condition }];
    expect(
      readAcceptance({ observedGeneration, conditions, observedTemporaryExceptions: 'digest' }, 2),
    ).toEqual(expected);
  },
);
