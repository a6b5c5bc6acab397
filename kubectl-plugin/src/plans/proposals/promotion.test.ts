import { API_VERSION, PROMOTE_LABEL, PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { POLICIES, PROPOSALS } from '../../cluster/objects.ts';
import { type FakeCluster, createFakeCluster } from '../../testing/fake-cluster.ts';

const rules = { rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } } };
const failure = (message: string) => ({
  conditions: [{ type: 'PromotionFailed', status: 'True', reason: 'PolicyExists', message }],
});

function proposal(label?: string, status?: object) {
  const labels = label === undefined ? {} : { [PROMOTE_LABEL]: label };
  return {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicyProposal',
    spec: rules,
    status,
    metadata: { name: 'deploy-web', labels },
  };
}

/** Simulates the controller's promotion. */
function promote(cluster: FakeCluster, mode: string): void {
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    spec: { mode, ...rules },
    metadata: { name: 'deploy-web', labels: { [PROMOTED_FROM_LABEL]: 'deploy-web' } },
  });
  cluster.remove(PROPOSALS, 'deploy-web');
}

describe('promote', () => {
  it('does not treat the label alone as a completed promotion', async () => {
    const cluster = createFakeCluster();
    cluster.put(PROPOSALS, proposal('monitor'));
    const waited = await cluster.run('promote deploy-web --timeout 10ms');
    expect(waited.stderr).toContain('timed out waiting for the WorkloadPolicy');
    expect(waited.code).toBe(1);
    cluster.put(PROPOSALS, proposal('monitor', failure('it exists')));
    const failed = await cluster.run('promote deploy-web --timeout 10ms');
    expect(failed.stderr).toContain('policy promotion failed: it exists\n');
    expect(failed.stderr).toContain('kubectl describe wpp deploy-web -n shop');
    expect(failed.code).toBe(1);
  });

  it('ignores the failure of a previous attempt', async () => {
    const cluster = createFakeCluster();
    cluster.put(PROPOSALS, proposal('monitor', failure('refused')));
    cluster.written = () => setTimeout(() => promote(cluster, 'protect'), 100);
    const { code, stdout, stderr } = await cluster.run('promote deploy-web --mode protect');
    expect(stderr).not.toContain('refused');
    expect(stderr).toMatch(/kubectl runtime-enforcer bind deployment\/web deploy-web -n shop\n$/);
    expect(stdout).toContain('WorkloadPolicy "deploy-web" in namespace "shop" has been created.\n');
    expect(code).toBe(0);
  });

  it('changes an existing label only with --mode', async () => {
    const cluster = createFakeCluster();
    cluster.put(PROPOSALS, proposal('protect'));
    const kept = await cluster.run('promote deploy-web --no-wait');
    expect(kept.stdout).toContain('to WorkloadPolicy in "protect" mode.\n');
    expect((await cluster.run('promote deploy-web --no-wait --mode monitor')).code).toBe(0);
    expect(cluster.get(PROPOSALS, 'deploy-web')?.metadata.labels).toEqual({ [PROMOTE_LABEL]: 'monitor' });
  });

  it('fails with a remedy if the policy is in a different mode', async () => {
    const cluster = createFakeCluster();
    promote(cluster, 'monitor');
    expect(await cluster.run('promote deploy-web')).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('is already promoted to WorkloadPolicy.\n') as unknown,
    });
    const { code, stderr } = await cluster.run('promote deploy-web --mode protect');
    expect(stderr).toBe(
      'error: the proposal was already promoted, and WorkloadPolicy "deploy-web" in namespace "shop" is in "monitor" mode\n' +
        'to change the mode: kubectl runtime-enforcer policy protect deploy-web -n shop\n',
    );
    expect(code).toBe(1);
    expect((await cluster.run('policy protect deploy-web -n shop')).code).toBe(0);
    expect((await cluster.run('promote deploy-web --mode protect')).code).toBe(0);
  });
});
