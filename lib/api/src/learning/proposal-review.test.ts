import { describe, expect, it } from 'vitest';
import { API_VERSION } from '../resources/api-names.ts';
import { findSessionPaths, reviewProposal } from './proposal-review.ts';
import { parseWorkloadPolicyProposal } from '../resources/workload-policy-proposal.ts';

const observation = (path: string, more: object = {}) => ({
  containerName: 'app',
  executablePath: path,
  count: 7,
  firstSeen: '2026-01-01T00:00:00Z',
  lastSeen: '2026-01-02T00:00:00Z',
  origins: ['entrypoint'],
  nodes: ['n1', 'n2'],
  ...more,
});

function review(
  paths: readonly string[],
  observations: readonly object[],
  conditions: readonly object[] = [],
) {
  const parsed = parseWorkloadPolicyProposal({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicyProposal',
    metadata: { name: 'deploy-web' },
    spec: { rulesByContainer: { app: { executables: { allowed: paths } } } },
    status: { observations, conditions },
  });
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  return reviewProposal(parsed.value);
}

describe('reviewProposal', () => {
  it.each<[string, string, object, readonly string[]]>([
    ['nothing', '/app/server', {}, []],
    ['a shell', '/bin/sh', {}, ['dangerous']],
    ['a path from kubectl exec alone', '/usr/bin/id', { origins: ['exec'] }, ['interactive']],
    ['a path from the entrypoint as well', '/usr/bin/id', { origins: ['exec', 'entrypoint'] }, []],
    ['a path that was seen once', '/usr/bin/id', { count: 1 }, ['once']],
    ['a path of one node', '/usr/bin/id', { nodes: ['n1'] }, ['oneNode']],
    ['a path in /tmp', '/tmp/x', {}, ['writable']],
    [
      'all at once',
      '/tmp/bash',
      { origins: ['exec'], count: 1 },
      ['dangerous', 'writable', 'interactive', 'once'],
    ],
  ])('finds %s', (_, path, more, concerns) => {
    const result = review([path, '/other'], [observation(path, more), observation('/other')]);
    expect(result.paths[0]?.concerns).toEqual(concerns);
    expect(result.paths[1]?.concerns).toEqual([]);
  });

  it('raises no oneNode concern if all paths ran on one node', () => {
    expect(review(['/a'], [observation('/a', { nodes: ['n1'] })]).paths[0]?.concerns).toEqual([]);
  });

  it('reports paths without evidence, and counts only warnings', () => {
    const result = review(['/a', '/bin/sh', '/c'], [observation('/c', { count: 1 })]);
    expect(result.paths.map(({ concerns }) => concerns)).toEqual([
      ['noEvidence'],
      ['dangerous', 'noEvidence'],
      ['once'],
    ]);
    expect(result.warnings).toBe(1);
  });

  it('merges the observations of a volume file across dated directories', () => {
    const dated = (day: number) => `/health/..2026_03_0${day}_08_00_00.${day}/ping.sh`;
    const seen = [observation(dated(1), { count: 1 }), observation(dated(2), { count: 1 })];
    const counts = (allowed: readonly string[]) =>
      review(allowed, seen).paths.map(({ observation: known }) => [known?.executablePath, known?.count]);
    expect(counts(['/health/ping.sh'])).toEqual([['/health/ping.sh', 2]]);
    expect(counts([dated(3)])).toEqual([[dated(3), 2]]);
    expect(counts([dated(1), dated(2)])).toEqual([
      [dated(1), 1],
      [dated(2), 1],
    ]);
  });

  it('reports a full proposal', () => {
    const full = { type: 'Full', status: 'True', reason: 'PathLimitReached', message: 'full' };
    const at = { lastTransitionTime: '2026-01-01T00:00:00Z' };
    expect(review(['/a'], [], [{ ...full, ...at }]).full).toBe(true);
    expect(review(['/a'], [], [{ ...full, ...at, status: 'False' }]).full).toBe(false);
  });
});

describe('findSessionPaths', () => {
  const CHECK = '/usr/bin/curl';
  const calledByScript = { origins: ['exec'], callers: [{ caller: '/usr/bin/dash', outside: true }] };

  it.each<[string, readonly string[], readonly string[], readonly string[]]>([
    ['has no probe', ['app'], [], [CHECK]],
    ['is a sidecar that the template lacks', ['main'], ['/ready.sh'], []],
    ['is such a sidecar, and no agent has reported its probe', ['main'], [], []],
    ['has a probe that the template lacks', ['app'], ['/ready.sh'], []],
  ])('if the container %s', (_, inTemplate, probes, expected) => {
    const parsed = parseWorkloadPolicyProposal({
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicyProposal',
      metadata: { name: 'deploy-web' },
      spec: { rulesByContainer: { app: { executables: { allowed: [CHECK] } } } },
      status: {
        observations: [observation(CHECK, calledByScript)],
        hookCommands: [{ containerName: 'app', commands: probes.map((command) => ({ command })) }],
      },
    });
    if (!parsed.ok) expect.fail(JSON.stringify(parsed.errors));
    const podSpec = { containers: inTemplate.map((name) => ({ name })) };
    expect(findSessionPaths(parsed.value, podSpec).get('app') ?? []).toEqual(expected);
  });
});
