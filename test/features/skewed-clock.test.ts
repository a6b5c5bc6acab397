import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import { policyOf } from '../../kubectl-plugin/src/cluster/objects.ts';

const HOUR_MS = 3_600_000;
const DROPPED = { fileState: 'Created' } as const;

describe.each([8, -2])('on a machine whose clock is off by %i hours', (hours) => {
  const options = { skewMs: hours * HOUR_MS };

  async function startProtected() {
    const cluster = await startCluster();
    const web = await cluster.deploy('web');
    await cluster.run('protect cluster --mode protect --yes');
    return { cluster, web };
  }

  it('an opening lasts as long as it says, and can be closed', async () => {
    const { cluster, web } = await startProtected();
    expect(await cluster.run('unprotect deploy/web --for 10m --reason incident', options)).toContain(
      '(in 10 minutes)',
    );
    await cluster.advance('9m');
    expect(web.exec('/tmp/miner', DROPPED)).toBe('reported');
    expect(await cluster.run('workloads', options)).toMatch(/web .* monitored .* ends in [56]\d seconds/);
    await cluster.advance('65s');
    expect(web.exec('/tmp/miner', DROPPED)).toBe('denied');

    await cluster.run('unprotect namespace shop --for 1h --reason incident');
    expect(await cluster.run('unprotect namespace shop --for 0', options)).toContain(
      'Ended the temporary monitor mode',
    );
    expect(web.exec('/tmp/miner', DROPPED)).toBe('denied');
  });

  it('an exception ends in time, and --since finds a recent violation', async () => {
    const { cluster, web } = await startProtected();
    await cluster.run(
      'policy allow only-images app /tmp/tool --workload deploy/web --for 5m --wait',
      options,
    );
    expect(web.exec('/tmp/tool', { fileState: 'Volume' })).toBe('allowed');
    await cluster.advance('305s');
    expect(web.exec('/tmp/tool', { fileState: 'Volume' })).toBe('denied');
    await cluster.untilQuiet();
    expect((await cluster.tryRun('violations --since 1m', options)).stdout).toContain('/tmp/tool');
    expect((await cluster.tryRun('violations --since 1s', options)).stdout).not.toContain('/tmp/tool');
  });

  it("a canary's window ends by the cluster's clock", async () => {
    const cluster = await startCluster();
    await cluster.apply({
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name: 'web' },
      spec: { mode: 'protect' },
    });
    await cluster.run('policy canary web --for 1h', options);
    const { allowPodMonitorUntil = '' } = policyOf(cluster.policy('web') ?? expect.fail()).spec;
    expect(Math.abs(Date.parse(allowPodMonitorUntil) - Date.now() - HOUR_MS)).toBeLessThan(2_000);
  });
});
