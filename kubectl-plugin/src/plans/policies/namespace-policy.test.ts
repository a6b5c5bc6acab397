import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { describe, expect, it } from 'vitest';
import { uncheckedPolicy } from '../../base/kube-types.ts';
import { PODS, POLICIES } from '../../cluster/objects.ts';
import { createFakeCluster } from '../../testing/fake-cluster.ts';
import { createStoredDefault } from '../../testing/namespace-default.ts';
import { NAMESPACE_POLICY } from './namespace-policy.ts';

const POD = {
  metadata: { name: 'web', namespace: 'shop' },
  spec: {
    containers: [
      {
        name: 'app',
        volumeMounts: [
          { name: 'probes', mountPath: '/var/run/probes/' },
          { name: 'start', mountPath: '/start.sh', subPath: 'start.sh' },
          { name: 'settings', mountPath: '/etc/app' },
          { name: 'tools', mountPath: '/tools' },
        ],
      },
    ],
    volumes: [
      { name: 'probes', configMap: { defaultMode: 0o755 } },
      {
        name: 'start',
        projected: { defaultMode: 0o644, sources: [{ secret: { items: [{ mode: 0o500 }] } }] },
      },
      { name: 'settings', secret: { defaultMode: 0o644 } },
      { name: 'tools', emptyDir: {} },
    ],
  },
};
const VOLUME_PATTERNS = ['/run/probes/**', '/start.sh/**', '/var/run/probes/**'];

function createCluster(policy = createStoredDefault('protect', VOLUME_PATTERNS)) {
  const cluster = createFakeCluster();
  cluster.put(PODS, POD);
  cluster.put(POLICIES, policy);
  const spec = () => uncheckedPolicy(cluster.get(POLICIES, NAMESPACE_POLICY)).spec;
  return { cluster, spec };
}

describe('a stored default policy', () => {
  it('is known to explain and status', async () => {
    const { cluster } = createCluster();
    const codes = [];
    for (const operands of ['/usr/bin/ls', '/usr/bin/ls --changed', '/tools/wrapper', '/run/probes/ready'])
      codes.push((await cluster.run(`explain web ${operands}`)).code);
    expect(codes).toEqual([0, 3, 3, 0]);
    expect((await cluster.run('policy deny namespace-default app /usr/bin/ls')).stderr).toContain(
      'imageFiles: All still allows',
    );
    expect((await cluster.run('status --pods')).stdout).toMatch(/web .*namespace-default/);
  });

  it('loses only the rules for script volumes in a conversion, also without the annotation', async () => {
    const stored = createStoredDefault('protect', [...VOLUME_PATTERNS, '/etc/app/**', '/tools/**']);
    const { cluster, spec } = createCluster({ ...stored, metadata: { name: NAMESPACE_POLICY } });
    await cluster.run('policy allow namespace-default * /start.sh /shared/tool');
    await cluster.run('protect namespace shop --convert --no-wait');
    expect(spec()?.defaultRules?.executables).toMatchObject({
      readOnlyVolumes: 'Allow',
      allowed: ['/shared/tool'],
      allowedPatterns: ['/etc/app/**', '/tools/**'],
    });
  });

  it.each([
    ['namespace shop', { allowed: ['/bin/app'] }, false],
    ['cluster', { allowed: ['/bin/app'] }, false],
    ['namespace shop', { imageFiles: 'All' }, true],
    ['namespace shop', { imageFiles: 'All', readOnlyVolumes: 'Allow' }, true],
    ['namespace shop', { imageFiles: 'All', readOnlyVolumes: 'Deny' }, false],
  ])(
    'is converted by protect %s with the rules %j, or named as skipped',
    async (scope, executables, isConverted) => {
      const binding = { namespaceDefault: true };
      const { cluster, spec } = createCluster({
        ...createStoredDefault('protect'),
        spec: { mode: 'protect', binding, defaultRules: { executables } },
      });
      cluster.put(NAMESPACES, { metadata: { name: 'shop' } });
      const { code, stderr } = await cluster.run(`protect ${scope} --convert --no-wait`);
      expect([code, spec()?.binding?.allPods === true]).toEqual([0, isConverted]);
      expect(stderr.includes('"namespace-default" in namespace "shop" is not converted')).toBe(!isConverted);
    },
  );

  it("keeps a container's explicit readOnlyVolumes: Deny and its patterns in a conversion", async () => {
    const stored = createStoredDefault('protect', VOLUME_PATTERNS);
    const executables = { imageFiles: 'All', readOnlyVolumes: 'Deny', allowedPatterns: VOLUME_PATTERNS };
    const { cluster, spec } = createCluster({
      ...stored,
      spec: { ...uncheckedPolicy(stored).spec, rulesByContainer: { app: { executables } } },
    });
    await cluster.run('protect namespace shop --convert --no-wait');
    expect(spec()).toMatchObject({
      defaultRules: { executables: { readOnlyVolumes: 'Allow' } },
      rulesByContainer: { app: { executables } },
    });
  });

  it('is deleted by unprotect namespace only after a conversion', async () => {
    const { cluster, spec } = createCluster();
    expect((await cluster.run('unprotect namespace shop')).stderr).toContain(
      'remove its field spec.binding.namespaceDefault',
    );
    expect(spec()?.binding?.namespaceDefault).toBe(true);
    await cluster.run('protect namespace shop --convert --no-wait');
    await cluster.run('unprotect namespace shop');
    expect(spec()).toBeUndefined();
  });
});
