import { hash } from 'node:crypto';
import { expect, it } from 'vitest';
import { API_VERSION, TEMPORARY_EXCEPTIONS_KEY as KEY } from './api-names.ts';
import { MAX_PATHS_PER_CONTAINER } from './limits.ts';
import { workloadPolicyObject } from './plain-object.ts';
import { MAX_TEMPORARY_BYTES } from './temporary-exceptions.ts';
import { parseWorkloadPolicy } from './workload-policy.ts';

const LASTING = { container: 'app', mode: 'protect' };
const OPENING = { mode: 'monitor', until: '2026-01-31T13:00:00Z', since: '2026-01-31T12:00:00Z' };

function digestOf(text: string): string {
  return hash('sha256', text).slice(0, 16);
}

function stored(text: string, labels: object = { [KEY]: digestOf(text) }, allowed = ['/app']) {
  return {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web', namespace: 'shop', labels: { ...labels }, annotations: { [KEY]: text } },
    spec: { mode: 'protect', rulesByContainer: { app: { executables: { allowed } } }, exceptions: [LASTING] },
  };
}

function read(object: object) {
  const parsed = parseWorkloadPolicy(object);
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  return parsed.value;
}

it('are read after the exceptions of the spec, and written beside the spec again', () => {
  const object = stored(JSON.stringify([OPENING]));
  const policy = read(object);
  expect(policy.spec.exceptions).toEqual([LASTING, { ...OPENING, temporary: true }]);
  expect(workloadPolicyObject(policy)).toEqual(object);
});

it.each([
  ['the label is missing', stored(JSON.stringify([OPENING]), {})],
  ['does not match the checksum', stored(JSON.stringify([OPENING]), { [KEY]: digestOf('[]') })],
  ['not JSON', stored('[{')],
  ['a list', stored('{}')],
  ['until: the field is missing', stored(JSON.stringify([OPENING, { mode: 'monitor' }]))],
  ['is not a time', stored(JSON.stringify([{ ...OPENING, until: null }]))],
  ['the field is unknown', stored(JSON.stringify([{ ...OPENING, pod: 'web-0' }]))],
  ['the field is unknown', stored(JSON.stringify([{ ...OPENING, namespace: 'other' }]))],
  ['larger than', stored(JSON.stringify([OPENING]).padEnd(MAX_TEMPORARY_BYTES + 1))],
])('have no effect, and leave the policy valid: %s', (cause, object) => {
  const { spec, exceptionProblem } = read(object);
  expect([spec.exceptions, exceptionProblem]).toEqual([[LASTING], expect.stringContaining(cause)]);
});

it('keep an opening if the spec leaves no room for further paths', () => {
  const full = Array.from({ length: MAX_PATHS_PER_CONTAINER }, (_, index) => `/bin/${index}`);
  const text = JSON.stringify([{ until: OPENING.until, executables: { allowed: ['/more'] } }, OPENING]);
  const { spec, exceptionProblem } = read(stored(text, { [KEY]: digestOf(text) }, full));
  expect(spec.exceptions).toEqual([LASTING, { ...OPENING, temporary: true }]);
  expect(exceptionProblem).toContain('allowed has 1001 entries');
});

it('cannot be claimed in the spec', () => {
  const object = stored('[]');
  const spec = { ...object.spec, exceptions: [{ ...LASTING, temporary: true }] };
  expect(parseWorkloadPolicy({ ...object, spec }).ok).toBe(false);
});
