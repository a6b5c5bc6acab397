import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { PROPOSALS } from '../../cluster/objects.ts';
import { uncheckedPolicy } from '../../base/kube-types.ts';
import { createFakeCluster } from '../../testing/fake-cluster.ts';

const LEARNED = ['/bin/sh', '/opt/1/run', '/opt/2/run'];

async function run(line: string) {
  const cluster = createFakeCluster();
  const spec = { rulesByContainer: { app: { executables: { allowed: LEARNED } } } };
  cluster.put(PROPOSALS, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicyProposal',
    metadata: { name: 'web' },
    spec,
  });
  const result = await cluster.run(`proposal ${line}`);
  return {
    ...result,
    ...uncheckedPolicy(cluster.get(PROPOSALS, 'web')).spec?.rulesByContainer?.['app']?.executables,
  };
}

describe('proposal allow and deny', () => {
  it.each([
    ['allow web app /app/a', { allowed: [...LEARNED, '/app/a'] }],
    ['allow web app /opt/*/run --pattern', { allowed: ['/bin/sh'], allowedPatterns: ['/opt/*/run'] }],
    ['allow web app /usr/bin/* --pattern', { stderr: 'warning: /usr/bin/* allows nearly every program\n' }],
    ['deny web app /bin/sh', { allowed: LEARNED.slice(1) }],
    ['deny web app /opt/*/run --pattern', { allowed: LEARNED }],
    ['deny web app /bin/sh --dry-run', { allowed: LEARNED }],
    ['deny web app /bin/sh --dry-run=client', { allowed: LEARNED }],
    ['allow web other /bin/ls', { code: 1, allowed: LEARNED }],
    ['allow web app ls', { code: 2, allowed: LEARNED }],
  ])('%s', async (line, expected) => {
    expect(await run(line)).toMatchObject({ code: 0, ...expected });
  });
});
