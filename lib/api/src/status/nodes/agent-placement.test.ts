import { expect, it } from 'vitest';
import { findExclusion, parseAgentPlacement } from './agent-placement.ts';

const LINUX = { 'kubernetes.io/os': 'linux' };
const term = (key: string, operator: string, ...values: string[]) => ({
  matchExpressions: [{ key, operator, values }],
});
const named = { matchFields: [{ key: 'metadata.name', operator: 'In', values: ['n1'] }] };
const FARGATE = 'eks.amazonaws.com/compute-type';

it.each<[string, Record<string, string>, object, string | undefined]>([
  ['a selected node', LINUX, { nodeSelector: LINUX }, undefined],
  ['Windows', { 'kubernetes.io/os': 'windows' }, { nodeSelector: LINUX }, 'Windows'],
  [
    'Fargate',
    { [FARGATE]: 'fargate' },
    { nodeSelectorTerms: [term(FARGATE, 'NotIn', 'fargate')] },
    'Fargate',
  ],
  [
    'a virtual kubelet',
    { type: 'virtual-kubelet' },
    { nodeSelectorTerms: [term('type', 'NotIn', 'virtual-kubelet')] },
    'VirtualKubelet',
  ],
  ['a selected node that claims to be virtual', { type: 'virtual-kubelet' }, {}, undefined],
  ['another pool', LINUX, { nodeSelector: { ...LINUX, pool: 'a' } }, 'NodeSelector'],
  ['no matching term', { cores: '4' }, { nodeSelectorTerms: [term('cores', 'Gt', '4')] }, 'Affinity'],
  [
    'one matching term',
    { a: '' },
    { nodeSelectorTerms: [term('b', 'Exists'), term('a', 'Exists')] },
    undefined,
  ],
  ['a term with its name', {}, { nodeSelectorTerms: [named] }, undefined],
  [
    'its name without the label',
    {},
    { nodeSelectorTerms: [{ ...named, ...term('a', 'Exists') }] },
    'Affinity',
  ],
  ['an empty term', LINUX, { nodeSelectorTerms: [{}] }, 'Affinity'],
])('decides on %s', (_, labels, placement, reason) => {
  const node = { name: 'n1', labels: new Map(Object.entries(labels)) };
  expect(findExclusion(node, parseAgentPlacement(JSON.stringify(placement)))).toBe(reason);
});

it.each([
  [{ selector: {} }, 'selector'],
  [{ nodeSelectorTerms: [term('a', 'Is', 'b')] }, 'operator'],
  [{ nodeSelectorTerms: [term('cores', 'Gt', 'many')] }, 'cores Gt: expected a whole number'],
])('rejects %j', (placement, message) => {
  expect(() => parseAgentPlacement(JSON.stringify(placement))).toThrow(message);
});
