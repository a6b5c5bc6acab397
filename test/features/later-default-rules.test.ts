// A policy that was promoted without `--deny-drift` has no default rules. It must get them together with `drift: Deny`.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { policyOf, withSpec } from '../../kubectl-plugin/src/cluster/objects.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';

const SIDECAR = { name: 'helper', image: 'shop/helper:1' };
const APP = { name: 'app', image: 'shop/web:1' };
const MINER = ['/tmp/miner', { fileState: 'Created', container: SIDECAR.name }] as const;

async function startPromoted() {
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web');
  web.exec('/data/backup', { fileState: 'Volume', caller: '/app/server' });
  await cluster.untilQuiet();
  await cluster.run('promote deploy-web --mode protect --yes');
  await cluster.run('bind deploy/web deploy-web --yes --wait');
  return { cluster, web };
}

function defaultsOf(cluster: MemoryCluster) {
  return policyOf(cluster.policy('deploy-web') ?? expect.unreachable()).spec.defaultRules;
}

describe.each(['policy set deploy-web app drift=Deny --wait', 'protect deploy/web --restrict --yes'])(
  '%s',
  (line) => {
    it('denies a downloaded program in a new sidecar, and allows what was learned', async () => {
      const { cluster, web } = await startPromoted();
      expect(await cluster.run(line)).toContain('also gets defaultRules');
      await web.changeTemplate({ spec: { containers: [APP, SIDECAR] } });
      expect(web.exec(...MINER)).toBe('denied');
      expect(web.exec('/usr/bin/ls', { container: SIDECAR.name })).toBe('allowed');
      expect(web.exec('/data/backup', { fileState: 'Volume', container: SIDECAR.name })).toBe('allowed');
      expect(web.exec('/usr/bin/ls')).toBe('denied');
    });

    it('does not displace the default policy of the namespace', async () => {
      const { cluster } = await startPromoted();
      await cluster.apply({
        apiVersion: API_VERSION,
        kind: 'WorkloadPolicy',
        metadata: { name: 'fallback', namespace: 'shop' },
        spec: {
          mode: 'protect',
          binding: { namespaceDefault: true },
          defaultRules: { executables: { allowed: [] } },
        },
      });
      await cluster.untilQuiet();
      expect(await cluster.run(line)).not.toContain('also gets defaultRules');
      expect(defaultsOf(cluster)).toBeUndefined();
    });

    it('does not loosen a policy that denies everything to the containers that it does not name', async () => {
      const { cluster } = await startPromoted();
      const stored = cluster.policy('deploy-web') ?? expect.unreachable();
      await cluster.apply(withSpec(stored, { unlistedContainers: 'deny' }));
      await cluster.untilQuiet();
      await cluster.run(line);
      expect(defaultsOf(cluster)).toBeUndefined();
    });
  },
);

it('adds no default rules with another setting', async () => {
  const { cluster } = await startPromoted();
  await cluster.run('policy set deploy-web app memoryFiles=Allow');
  expect(defaultsOf(cluster)).toBeUndefined();
});
