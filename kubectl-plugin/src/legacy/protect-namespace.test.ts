import { describe, expect, it } from 'vitest';
import { PODS, POLICIES } from '../cluster/objects.ts';
import { createNamespacePolicy, NAMESPACE_POLICY } from '../plans/protect/namespace-policy.ts';
import { uncheckedPolicy } from '../base/kube-types.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';

const POD = {
  metadata: { name: 'web', namespace: 'shop' },
  spec: {
    nodeName: 'node-1',
    initContainers: [{ name: 'install', volumeMounts: [{ name: 'tools', mountPath: '/target' }] }],
    containers: [
      {
        name: 'app',
        command: ['/tools/wrapper'],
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

async function protectedCluster(flags = '--no-wait') {
  const cluster = createFakeCluster();
  cluster.put(PODS, POD);
  const result = await cluster.run(`protect-namespace shop ${flags}`);
  const spec = () => uncheckedPolicy(cluster.get(POLICIES, NAMESPACE_POLICY)).spec;
  return { cluster, result, spec };
}

describe('protect-namespace', () => {
  it('allows the images and executable volumes, and names what init containers provide', async () => {
    const { result, spec } = await protectedCluster();
    expect(spec()).toMatchObject({ mode: 'monitor', binding: { namespaceDefault: true } });
    expect(spec()?.defaultRules?.executables).toMatchObject({
      drift: 'Deny',
      imageFiles: 'All',
      allowed: ['/start.sh'],
      allowedPatterns: ['/run/probes/**', '/start.sh/**', '/var/run/probes/**'],
    });
    expect(result.stderr).toMatch(
      /Pod shop\/web .*\n.*Container app starts \/tools\/wrapper from volume tools/,
    );
  });

  it.each(['--dry-run', '--dry-run=client'])('writes nothing with %s', async (flag) => {
    const { result, spec } = await protectedCluster(flag);
    expect(result.stdout).toContain('Would create');
    expect(spec()).toBeUndefined();
  });

  it('keeps exceptions and the mode when it runs again', async () => {
    const { cluster, spec } = await protectedCluster('--no-wait --mode protect');
    await cluster.run('policy allow namespace-default app /tools/wrapper');
    await cluster.run('policy allow namespace-default * /shared/tool');
    expect((await cluster.run('protect-namespace shop --no-wait')).stdout).toContain('"protect" mode');
    expect(spec()?.rulesByContainer?.['app']).toMatchObject({
      extendsDefault: true,
      executables: { allowed: ['/tools/wrapper'] },
    });
    expect(spec()?.defaultRules?.executables?.allowed).toEqual(['/start.sh', '/shared/tool']);
  });

  it('does not add a pattern again that the user removed, and adds that of a new volume', async () => {
    const { cluster, spec } = await protectedCluster();
    await cluster.run('policy deny namespace-default * /run/probes/** /var/run/probes/** --pattern');
    const containers = [{ name: 'app', volumeMounts: [{ name: 'probes', mountPath: '/hooks' }] }];
    cluster.put(PODS, { metadata: { name: 'new' }, spec: { ...POD.spec, containers } });
    const { stdout } = await cluster.run('protect-namespace shop --mode protect --no-wait');
    expect(spec()?.defaultRules?.executables?.allowedPatterns).toEqual(['/start.sh/**', '/hooks/**']);
    expect(stdout).not.toContain('probes');
    cluster.put(PODS, { ...POD, spec: { ...POD.spec, nodeName: '' } });
    expect((await cluster.run('explain web /run/probes/dropped')).code).toBe(3);
  });

  it('adds no pattern over a writable volume to the policy of an earlier version', async () => {
    const { cluster, spec } = await protectedCluster('--dry-run');
    cluster.put(POLICIES, { ...createNamespacePolicy('shop'), metadata: { name: NAMESPACE_POLICY } });
    const containers = [{ name: 'app', volumeMounts: [{ name: 'tools', mountPath: '/run/probes' }] }];
    cluster.put(PODS, { metadata: { name: 'writer' }, spec: { ...POD.spec, containers } });
    await cluster.run('protect-namespace shop --no-wait');
    expect(spec()?.defaultRules?.executables?.allowedPatterns).toEqual(['/start.sh/**']);
  });

  it('is known to explain and status', async () => {
    const { cluster } = await protectedCluster('--no-wait --mode protect');
    cluster.put(PODS, { ...POD, spec: { ...POD.spec, nodeName: '' } });
    const codes = [];
    for (const operands of ['/usr/bin/ls', '/usr/bin/ls --changed', '/tools/wrapper', '/start.sh'])
      codes.push((await cluster.run(`explain web ${operands}`)).code);
    expect(codes).toEqual([0, 3, 3, 0]);
    expect((await cluster.run('policy deny namespace-default app /usr/bin/ls')).stderr).toContain(
      'imageFiles: All still allows',
    );
    expect((await cluster.run('status --pods')).stdout).toMatch(/web .*namespace-default/);
  });

  it('is taken back by unprotect-namespace, which deletes no other policy', async () => {
    const { cluster, spec } = await protectedCluster();
    cluster.put(POLICIES, {
      ...createNamespacePolicy('shop'),
      metadata: { name: 'base', namespace: 'shop', creationTimestamp: '1969-01-01T00:00:00Z' },
    });
    expect((await cluster.run('protect-namespace shop')).stderr).toContain(
      'is already the default policy of this namespace',
    );
    await cluster.run('unprotect-namespace shop --dry-run');
    expect(spec()?.binding?.namespaceDefault).toBe(true);
    await cluster.run('unprotect-namespace shop');
    expect(spec()).toBeUndefined();
    expect(uncheckedPolicy(cluster.get(POLICIES, 'base')).spec?.binding).toEqual({ autoBind: false });
  });
});
