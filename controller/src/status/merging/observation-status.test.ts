import { expect, it } from 'vitest';
import { executablePathFromBytes } from '@runtime-enforcer/api/paths/executable-path';
import { MAX_LEARNED_PATHS } from '@runtime-enforcer/api/resources/limits';
import { type ObservationBatch, proposalStatus } from './observation-status.ts';
import type {
  Observation,
  WorkloadPolicyProposal,
} from '@runtime-enforcer/api/resources/workload-policy-proposal';

const NOW = '2026-01-31T12:00:00Z';
const LATER = '2026-01-31T13:00:00Z';

function pathOf(text: string) {
  const parsed = executablePathFromBytes(new TextEncoder().encode(text));
  if (!parsed.ok) throw new Error(text);
  return parsed.value;
}
const observation = (path: string, changed: Partial<Observation> = {}): Observation => ({
  containerName: 'app',
  executablePath: pathOf(path),
  count: 1,
  firstSeen: NOW,
  lastSeen: NOW,
  origins: ['entrypoint'],
  pods: ['web-1'],
  nodes: ['n1'],
  ...changed,
});
const spec = (...paths: string[]): WorkloadPolicyProposal['spec'] => ({
  rulesByContainer: new Map([
    ['app', { executables: { allowed: paths.map(pathOf), otherMountNamespaces: 'deny' } }],
  ]),
});
const batch = (nodeName: string, ...entries: [number, Observation, number?][]): ObservationBatch => ({
  nodeName,
  incarnation: 'i',
  entries: entries.map(([sequence, each, previousCount = 0]) => ({
    sequence,
    observation: each,
    previousCount,
  })),
});

it('counts each entry once', () => {
  const first = proposalStatus(
    { spec: spec('/a') },
    [
      batch(
        'n1',
        [1, observation('/a', { count: 2 })],
        [2, observation('/a', { count: 5, lastSeen: LATER })],
      ),
    ],
    NOW,
  );
  // These entries have no previous count, so both count in full.
  expect(first.observations).toMatchObject([{ count: 7, firstSeen: NOW, lastSeen: LATER }]);
  const second = proposalStatus(
    { spec: spec('/a'), status: first },
    [
      batch('n1', [2, observation('/a', { count: 5 })], [3, observation('/a', { count: 6 }), 5]),
      batch('n2', [1, observation('/a', { nodes: ['n2'], pods: ['web-2'], origins: ['exec'] })]),
    ],
    NOW,
  );
  expect(second.observations).toMatchObject([
    { count: 9, pods: ['web-1', 'web-2'], nodes: ['n1', 'n2'], origins: ['entrypoint', 'exec'] },
  ]);
  expect(second.mergedFrom).toEqual([
    { nodeName: 'n1', incarnation: 'i', sequence: 3 },
    { nodeName: 'n2', incarnation: 'i', sequence: 1 },
  ]);
});

it('a path beyond the limit sets Full, and listed paths displace its observation', () => {
  const listed = Array.from({ length: MAX_LEARNED_PATHS }, (_, index) => `/bin/${index}`);
  const full = { spec: spec(...listed) };
  const status = proposalStatus(full, [batch('n1', [1, observation('/more')])], NOW);
  expect(status.conditions).toMatchObject([{ type: 'Full', status: 'True', lastTransitionTime: NOW }]);
  expect(status.observations.length).toBe(1);
  const entries = listed.map((path, index): [number, Observation] => [index + 2, observation(path)]);
  const all = proposalStatus({ ...full, status }, [batch('n1', ...entries)], LATER);
  expect(all.observations.map(({ executablePath }) => executablePath)).toEqual(listed);
  expect(all.conditions).toEqual(status.conditions);
});

it('a path that is not yet listed but fits does not set Full', () => {
  const status = proposalStatus({ spec: spec() }, [batch('n1', [1, observation('/a')])], NOW);
  expect(status.conditions).toEqual([]);
  expect(status.observations).toEqual([observation('/a')]);
});

it('forgets the nodes without an agent, except one whose entries may be merged again', () => {
  const batches = ['n1', 'n2', 'n3'].map((name) => batch(name, [1, observation('/a')]));
  const hasAgent = (nodeName: string) => nodeName === 'n1';
  let status = proposalStatus({ spec: spec('/a') }, batches, NOW);
  // The answer to a write can be lost, and the write is then repeated.
  for (let attempt = 0; attempt < 2; attempt++)
    status = proposalStatus({ spec: spec('/a'), status }, batches.slice(2), NOW, hasAgent);
  expect(status.mergedFrom.map(({ nodeName }) => nodeName)).toEqual(['n1', 'n3']);
  status = proposalStatus({ spec: spec('/a'), status }, batches.slice(0, 1), NOW, hasAgent);
  expect(status).toMatchObject({ observations: [{ count: 3 }], mergedFrom: [{ nodeName: 'n1' }] });
});
