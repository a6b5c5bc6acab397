import { describe, expect, it } from 'vitest';
import { type ExplainedExec, explainExec } from './explain.ts';
import { API_VERSION, POLICY_LABEL } from '../resources/api-names.ts';
import { parseWorkloadPolicy, type WorkloadPolicy } from '../resources/workload-policy.ts';

function policy(spec: object, status?: object): WorkloadPolicy {
  const parsed = parseWorkloadPolicy({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web', namespace: 'shop' },
    spec: {
      mode: 'protect',
      rulesByContainer: { app: { executables: { allowed: ['/usr/bin/ls', '/app'] } } },
      ...spec,
    },
    ...(status && { status }),
  });
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  return parsed.value;
}

type Case = Partial<ExplainedExec> & { readonly policy?: WorkloadPolicy | 'missing' };

const explain = ({ policy: named = policy({}), ...exec }: Case) =>
  explainExec({
    podName: 'web-0',
    labels: new Map([[POLICY_LABEL, 'web']]),
    nodeName: 'node-1',
    agent: 'ready',
    container: 'app',
    path: '/usr/bin/ls',
    nowMs: 0,
    policies: named === 'missing' ? [] : [named],
    ...exec,
  });

describe('explainExec', () => {
  it.each<[string, string, Case]>([
    ['a path on the allow-list', 'allowed', {}],
    ['a path that is not', 'denied', { path: '/usr/bin/ps' }],
    ['the same in monitor', 'reported', { path: '/usr/bin/ps', policy: policy({ mode: 'monitor' }) }],
    ['the same without an agent', 'unenforced', { path: '/usr/bin/ps', agent: 'none' }],
    ['the same for who sees no agents', 'denied', { path: '/usr/bin/ps', agent: 'unknown' }],
    ['a path on the allow-list without an agent', 'allowed', { agent: 'none' }],
    ['a container that is not named', 'unrestricted', { container: 'debugger' }],
    [
      'a container that must be named',
      'denied',
      { container: 'debugger', policy: policy({ unlistedContainers: 'deny' }) },
    ],
    ['a pod without the label', 'unrestricted', { labels: new Map() }],
    ['a pod with an empty label', 'unrestricted', { labels: new Map([[POLICY_LABEL, '']]) }],
    ['a label that no policy can match', 'unbound', { labels: new Map([[POLICY_LABEL, 'A B']]) }],
    ['a policy that does not exist', 'unbound', { policy: 'missing' }],
  ])('%s is %s', (_, outcome, exec) => {
    const explanation = explain(exec);
    expect(explanation.outcome).toBe(outcome);
    expect(explanation.steps.length).toBeGreaterThan(0);
  });

  it('lists the steps in evaluation order', () => {
    expect(explain({ path: '/bin/ls' }).steps).toEqual([
      { question: 'Does pod web-0 name a policy in its label?', answer: 'yes: web' },
      { question: 'Does WorkloadPolicy web exist?', answer: 'yes, in mode protect' },
      { question: 'Does an agent run on node node-1?', answer: 'yes' },
      { question: 'Does the policy name container app?', answer: 'yes, with 2 allowed paths' },
      { question: 'Is /bin/ls one of them?', answer: 'no' },
    ]);
  });

  it('finds a file of a volume under another date, and without one', () => {
    const allowed = ['/health/..2026_03_01_08_00_00.1/ping.sh'];
    const volume = policy({ rulesByContainer: { app: { executables: { allowed } } } });
    for (const path of ['/health/ping.sh', '/health/..2026_03_02_08_00_00.2/ping.sh']) {
      const { outcome, steps } = explain({ policy: volume, path: path });
      expect([outcome, steps.at(-1)?.answer]).toEqual(['allowed', 'yes']);
    }
    expect(explain({ policy: volume, path: '/health/pong.sh' }).outcome).toBe('denied');
  });

  it('suggests allowed paths with the same file name', () => {
    expect(explain({ path: '/bin/ls' }).sameName).toEqual(['/usr/bin/ls']);
    expect(explain({ path: '/s' }).sameName).toEqual([]);
  });

  it('reports a node that has not loaded the policy', () => {
    const status = {
      nodesWithIssues: { 'node-1': { code: 'Failed', message: 'the table is full' } },
      nodesTransitioning: [{ nodeName: 'node-2', code: 'Transitioning' }],
    };
    const loading = policy({}, status);
    expect(explain({ policy: loading }).nodeIssue).toEqual({ code: 'Failed', message: 'the table is full' });
    expect(explain({ policy: loading, nodeName: 'node-2' }).nodeIssue?.code).toBe('Transitioning');
    expect(explain({ policy: loading, nodeName: 'node-3' })).not.toHaveProperty('nodeIssue');
    expect(explain({ policy: loading, nodeName: undefined }).steps).toHaveLength(4);
  });
});
