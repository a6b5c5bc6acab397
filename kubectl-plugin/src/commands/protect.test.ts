import { toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { describe, expect, it } from 'vitest';
import { CLUSTER_POLICIES, clusterPolicyOf, PODS, POLICIES } from '../cluster/objects.ts';
import { createFakeCluster, type FakeCluster } from '../testing/fake-cluster.ts';
import { createStoredDefault } from '../testing/namespace-default.ts';

const SETTINGS = { imageFiles: 'All', drift: 'Deny', readOnlyVolumes: 'Allow' };
const MINER = {
  id: 0,
  podName: 'web',
  containerName: 'app',
  nodeName: 'node-1',
  executablePath: '/tmp/miner',
  action: 'monitor',
  reason: 'Changed',
  fileState: 'Created',
  occurrences: 3,
  lastObservedTimestamp: '2026-01-01T00:00:00Z',
};

const specOf = (cluster: FakeCluster, name = 'only-images') => cluster.get(POLICIES, name)?.['spec'];
const clusterPolicy = (cluster: FakeCluster) => cluster.get(CLUSTER_POLICIES, 'only-images');

const lastCommand = (text: string) => /kubectl runtime-enforcer (.*)\n$/.exec(text)?.[1] ?? '';

function putPod(cluster: FakeCluster, name: string, container: object = {}, spec: object = {}): void {
  cluster.put(PODS, { metadata: { name }, spec: { containers: [{ name: 'app', ...container }], ...spec } });
}

describe('protect namespace', () => {
  it('creates a policy for all pods of each namespace, and keeps its mode when it runs again', async () => {
    const cluster = createFakeCluster();
    expect((await cluster.run('protect namespace shop --dry-run')).stdout).toContain('Would create');
    expect(specOf(cluster)).toBeUndefined();
    const { stdout, stderr } = await cluster.run('protect namespace shop ns/bank --no-wait');
    expect(stdout).toContain(
      'Successfully created WorkloadPolicy "only-images" in namespace "bank" in "monitor"',
    );
    expect(stderr).toContain('protect namespace shop bank --mode protect');
    expect(specOf(cluster)).toMatchObject({
      binding: { allPods: true },
      defaultRules: { executables: SETTINGS },
    });
    await cluster.run('protect namespace shop --mode protect --no-wait');
    await cluster.run('protect namespace shop --no-wait');
    expect(specOf(cluster)).toMatchObject({ mode: 'protect' });
    expect((await cluster.run('policy canary only-images')).stderr).toContain(
      'a label cannot put single pods into monitor mode',
    );
    expect((await cluster.run('unprotect namespace shop')).stdout).toContain('Successfully deleted');
    expect(specOf(cluster)).toBeUndefined();
  });

  it('shows what it denies, asks on a terminal, and continues elsewhere', async () => {
    const command = 'protect namespace shop --mode protect --no-wait';
    const cluster = createFakeCluster();
    await cluster.run('protect namespace shop --no-wait');
    cluster.put(POLICIES, { ...cluster.get(POLICIES, 'only-images'), status: { violations: [MINER] } });
    const declined = await cluster.run(command, 'n');
    expect(declined.stderr).toContain(
      'Pod shop/web: container app starts /tmp/miner, which the container may have written, seen 3 times',
    );
    expect(declined.code).toBe(1);
    expect(specOf(cluster)).toMatchObject({ mode: 'monitor' });
    expect((await cluster.run(command)).stderr).toContain(
      'warning: a file that the container may have written',
    );
    expect(specOf(cluster)).toMatchObject({ mode: 'protect' });
  });

  it('"policy protect" shows what it denies, and does not ask', async () => {
    const cluster = createFakeCluster();
    cluster.put(POLICIES, { ...createStoredDefault('monitor'), status: { violations: [MINER] } });
    const { code, stderr } = await cluster.run('policy protect namespace-default', 'n');
    expect(stderr).toContain('In Pod shop/web (container app):\n    /tmp/miner, seen 3 times\n');
    expect([code, specOf(cluster, 'namespace-default')]).toMatchObject([0, { mode: 'protect' }]);
  });

  it('says that monitor mode denies nothing, and ends with the next step', async () => {
    const cluster = createFakeCluster();
    const first = await cluster.run('protect namespace shop --no-wait');
    expect(first.stdout).toContain('Monitor mode denies nothing yet');
    const second = await cluster.run(`${lastCommand(first.stderr)} --no-wait`);
    expect([specOf(cluster), second.stdout.includes('denies nothing')]).toMatchObject([
      { mode: 'protect' },
      false,
    ]);
    expect((await cluster.run(`${lastCommand(second.stderr)} --no-wait`, 'n')).code).toBe(1);
    const third = await cluster.run(`${lastCommand(second.stderr)} --no-wait`, 'y');
    expect(specOf(cluster)).toMatchObject({ mode: 'monitor' });
    await cluster.run(`${lastCommand(third.stderr)} --no-wait`);
    expect(specOf(cluster)).toMatchObject({ mode: 'protect' });
  });

  it('fails if the mode is set back while it waits', async () => {
    const cluster = createFakeCluster();
    await cluster.run('protect namespace shop --mode protect --no-wait');
    const stored = cluster.get(POLICIES, 'only-images');
    cluster.written = () =>
      cluster.put(POLICIES, { ...stored, status: { phase: 'Ready', observedGeneration: 1 } });
    const { code, stderr } = await cluster.run('unprotect namespace shop --mode monitor');
    expect([code, stderr]).toEqual([1, expect.stringContaining('was undone')]);
  });

  it.each([
    [' --convert', undefined],
    ['', 'y'],
  ])('converts a default with its exceptions, and without the patterns for volumes', async (flag, answer) => {
    const cluster = createFakeCluster();
    const volumes = [{ name: 'probes', configMap: { defaultMode: 0o755 } }];
    putPod(cluster, 'web', { volumeMounts: [{ name: 'probes', mountPath: '/probes' }] }, { volumes });
    cluster.put(POLICIES, createStoredDefault('protect', ['/probes/**']));
    await cluster.run('policy allow namespace-default * /data/tool');
    expect((await cluster.run('protect namespace shop --dry-run')).stderr).toContain(
      'keep its exceptions, add --convert',
    );
    expect((await cluster.run(`protect namespace shop --no-wait${flag}`, answer)).stdout).toContain(
      'converted',
    );
    expect(specOf(cluster)).toBeUndefined();
    expect(specOf(cluster, 'namespace-default')).toMatchObject({
      mode: 'protect',
      defaultRules: { executables: { ...SETTINGS, allowed: ['/data/tool'], allowedPatterns: [] } },
    });
    expect(specOf(cluster, 'namespace-default')).toHaveProperty('binding', {
      autoBind: false,
      allPods: true,
    });
  });

  it.each([
    ['protect', 1],
    ['monitor', 0],
  ])('asks before --restrict in monitor mode only if an exception denies: %s', async (mode, code) => {
    const cluster = createFakeCluster();
    const exceptions = [{ workload: { kind: 'Deployment', name: 'web' }, mode }];
    cluster.put(POLICIES, {
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name: 'only-images' },
      spec: {
        mode: 'monitor',
        binding: { allPods: true },
        defaultRules: { executables: SETTINGS },
        exceptions,
      },
    });
    const result = await cluster.run('protect namespace shop --restrict --no-wait', 'n');
    expect([result.code, result.stderr.includes('enforced at once')]).toEqual([code, code === 1]);
    expect(JSON.stringify(specOf(cluster)).includes('shells')).toBe(code === 0);
  });

  it('does not take over a policy that only has its name', async () => {
    const cluster = createFakeCluster();
    const spec = { mode: 'monitor' };
    cluster.put(POLICIES, {
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name: 'only-images' },
      spec,
    });
    expect((await cluster.run('protect namespace bank shop')).stderr).toContain('does not apply to all pods');
    expect((await cluster.run('policy list -A -o name')).stdout.trim().split('\n')).toHaveLength(1);
  });
});

describe('the preview', () => {
  function clusterWithVolumes(): FakeCluster {
    const cluster = createFakeCluster();
    const add = (name: string, source: object, mountPath: string, container: object) =>
      putPod(
        cluster,
        name,
        { volumeMounts: [{ name: 'files', mountPath }], ...container },
        { volumes: [{ name: 'files', ...source }] },
      );
    add('builder', { image: {} }, '/kit', { command: ['/kit/make'] });
    add('game', { persistentVolumeClaim: {} }, '/srv', {
      command: ['tini', '--'],
      args: ['/srv/play', '/srv/map'],
    });
    add('traced', { csi: { readOnly: true } }, '/trace', {
      env: [{ name: 'LD_PRELOAD', value: 'libm.so:/trace/hook.so' }],
    });
    add('step', { emptyDir: {} }, '/var/run/ci', {
      livenessProbe: { exec: { command: ['sh', '-c', '/var/run/ci/alive'] } },
    });
    add('network', { hostPath: { path: '/proc' } }, '/node', {
      command: ['sh', '-ec', 'cp /fix /host/fix; nsenter --mount=/node/1/ns/mnt "$DIRECTORY/fix"'],
    });
    add('jailer', { hostPath: { path: '/process' } }, '/node', {
      command: ['nsenter', '-t', '7', '-n', 'ip'],
    });
    putPod(cluster, 'tuner', { command: ['nsenter', '-t', '1', '-m', 'sysctl'] }, { hostPID: true });
    const mounts = ['/a', '/b', '/c'].map((mountPath) => ({ name: 'scratch', mountPath }));
    putPod(
      cluster,
      'quiet',
      { volumeMounts: mounts },
      { initContainers: [{ name: 'fill', volumeMounts: mounts }] },
    );
    return cluster;
  }
  const warned = (text: string) =>
    Array.from(text.matchAll(/^warning: Pod shop\/(\w+)/gm), ([, name]) => name);

  it('names each workload with a command that allows it', async () => {
    const command = 'protect namespace shop';
    const cluster = clusterWithVolumes();
    const { stderr } = await cluster.run(`${command} --no-wait`);
    expect(warned(stderr)).toEqual(['game', 'network', 'step', 'tuner']);
    expect(stderr).not.toContain('quiet');
    expect(stderr).toContain(' app /var/run/ci/alive /run/ci/alive -n shop');
    expect(stderr).not.toContain('/srv/map');
    for (const [, remedy = ''] of stderr.matchAll(/^ +kubectl runtime-enforcer (.*)/gm))
      expect(await cluster.run(remedy), remedy).toMatchObject({ code: 0 });
    expect(warned((await cluster.run(`${command} --no-wait`)).stderr)).toEqual([]);
  });

  it.each([
    ['an emptyDir that a sidecar writes', { emptyDir: {} }, {}, true],
    ['a claim that a sidecar writes', { persistentVolumeClaim: { claimName: 'data' } }, {}, true],
    ['a volume that both only read', { emptyDir: {} }, { readOnly: true }, false],
    ['another directory of the volume', { emptyDir: {} }, { subPath: 'inbox' }, false],
    ['a ConfigMap', { configMap: {} }, {}, false],
  ])('knows whether a second container can supply programs through %s', async (_, source, mount, isNamed) => {
    const cluster = createFakeCluster();
    const containers = [
      { name: 'app', volumeMounts: [{ name: 'site', mountPath: '/srv', subPath: 'pages', readOnly: true }] },
      { name: 'sync', volumeMounts: [{ name: 'site', mountPath: '/out', ...mount }] },
    ];
    putPod(cluster, 'blog', {}, { containers, volumes: [{ name: 'site', ...source }] });
    const { stderr } = await cluster.run('protect namespace shop --dry-run');
    expect(stderr.includes('writes there can be run in: Pod shop/blog (volume site)')).toBe(isNamed);
  });

  it("says that the product's own pods are exempt", async () => {
    const cluster = createFakeCluster();
    const labels = {
      'app.kubernetes.io/part-of': 'runtime-enforcer',
      'app.kubernetes.io/component': 'agent',
    };
    cluster.put(PODS, {
      metadata: { name: 'agent', namespace: 'security', labels },
      spec: { containers: [] },
    });
    expect((await cluster.run('protect namespace security --dry-run')).stderr).toContain(
      'own pods in security are exempt',
    );
    expect((await cluster.run('protect namespace shop --dry-run')).stderr).not.toContain('exempt');
  });

  it('says that it lacks what was learned, after one refused request', async () => {
    const cluster = createFakeCluster();
    for (const name of ['shop', 'lab']) cluster.put(NAMESPACES, { metadata: { name } });
    let refused = 0;
    cluster.api.intercept = (_moment, { path }) => {
      if (!path.endsWith('/workloadpolicyproposals')) return;
      refused++;
      throw new ApiError(path, 403, { reason: 'Forbidden' });
    };
    const { code, stderr } = await cluster.run('protect cluster --dry-run');
    expect([code, refused]).toEqual([0, 1]);
    expect(stderr).toContain('so the preview does not include the programs that were learned');
  });

  it('is cautious about kube-system', async () => {
    const { stderr } = await createFakeCluster().run('protect namespace kube-system --dry-run');
    expect(stderr).toContain('warning: kube-system runs the network');
  });
});

describe('protect cluster', () => {
  function clusterOfThree(): FakeCluster {
    const cluster = createFakeCluster();
    for (const [name, stage] of [
      ['shop', 'live'],
      ['lab', 'test'],
      ['kube-system', 'live'],
    ])
      cluster.put(NAMESPACES, { metadata: { name, labels: { stage } } });
    return cluster;
  }

  it('creates one policy, and says which namespaces a narrower selector releases', async () => {
    const cluster = clusterOfThree();
    expect((await cluster.run('protect cluster --no-wait')).stderr).not.toContain('warning');
    expect(clusterPolicy(cluster)?.['spec']).toEqual({
      mode: 'monitor',
      namespaceSelector: {},
      priority: 0,
      executables: { ...SETTINGS, initFiles: 'Allow', otherMountNamespaces: 'deny' },
    });
    const declined = await cluster.run('protect cluster -l stage=live --no-wait', 'n');
    expect(declined.stderr).toContain('the policy no longer applies to 1 namespace: lab');
    expect(clusterPolicy(cluster)).toHaveProperty('spec.namespaceSelector', {});
    await cluster.run('protect cluster -l stage=live --no-wait');
    await cluster.run('protect cluster --mode protect --no-wait');
    expect(clusterPolicy(cluster)?.['spec']).toMatchObject({
      mode: 'protect',
      namespaceSelector: { matchExpressions: [{ key: 'stage', operator: 'In', values: ['live'] }] },
    });
    expect((await cluster.run('unprotect cluster', 'n')).code).toBe(1);
    expect((await cluster.run('unprotect cluster')).stdout).toContain('Successfully deleted');
    expect(clusterPolicy(cluster)).toBeUndefined();
  });

  it.each(['size>3', 'a=(', '=b'])('rejects the selector %s', async (selector) => {
    expect(await clusterOfThree().run(`protect cluster -l ${selector}`)).toMatchObject({ code: 2 });
  });

  it.each([
    [
      'name notin (lab)',
      'label name. To match the namespace lab by its name, use the key kubernetes.io/metadata.name',
    ],
    ['namespace!=lab', 'label namespace. To match the namespace lab by'],
    ['stage notin (lab,test)', 'label stage=lab. To match the namespace lab by'],
    ['stage!=tset', 'label stage=tset\n'],
    ['!legacy', 'label legacy\n'],
    ['kubernetes.io/metadata.name!=lap', 'label kubernetes.io/metadata.name=lap\n'],
  ])('warns that the selector %s excludes less than it seems to', async (selector, warning) => {
    const { stderr } = await clusterOfThree().run(['protect', 'cluster', '-l', selector, '--dry-run']);
    expect(stderr).toContain(
      `warning: the selector may contain a mistake, because no namespace has the ${warning}`,
    );
  });

  it('names the namespaces that a selector leaves', async () => {
    const { stderr } = await clusterOfThree().run(
      'protect cluster -l kubernetes.io/metadata.name!=lab --dry-run',
    );
    expect(stderr).toBe('The policy applies to 1 namespace: shop\n');
  });

  it('stops denying at one scope, and fails with the command for the others', async () => {
    const cluster = clusterOfThree();
    await cluster.run('protect cluster --mode protect --no-wait');
    await cluster.run('protect namespace shop --mode protect --no-wait');
    const managed = toPolicyCopy(
      clusterPolicyOf(clusterPolicy(cluster) ?? { metadata: { name: '' } }),
      'shop',
    );
    cluster.put(POLICIES, workloadPolicyObject(managed));
    putPod(cluster, 'web', {});
    const first = await cluster.run('unprotect cluster --mode monitor --dry-run');
    expect([first.code, clusterPolicy(cluster)]).toMatchObject([0, { spec: { mode: 'protect' } }]);
    const second = await cluster.run('unprotect cluster --mode monitor --no-wait');
    expect([clusterPolicy(cluster), specOf(cluster)]).toMatchObject([
      { spec: { mode: 'monitor' } },
      { mode: 'protect' },
    ]);
    expect([second.code, lastCommand(second.stderr)]).toEqual([
      1,
      'unprotect namespace shop --for 1h --reason incident',
    ]);
  });

  it('does not warn that a container with an exception loses what the namespace is denied', async () => {
    const cluster = clusterOfThree();
    await cluster.run('protect cluster --no-wait');
    const stored = clusterPolicyOf(clusterPolicy(cluster) ?? { metadata: { name: '' } });
    const exceptions = [
      { namespace: 'shop', container: 'app', executables: { memoryFiles: 'Allow' } },
    ] as const;
    cluster.put(
      POLICIES,
      workloadPolicyObject(toPolicyCopy({ ...stored, spec: { ...stored.spec, exceptions } }, 'shop')),
    );
    putPod(cluster, 'web');
    const { code, stderr } = await cluster.run('policy set cluster-policy * denied+=/usr/bin/apt');
    expect([code, stderr]).toEqual([
      0,
      'The exception covers every container in namespace shop. At present, it applies to 1 container. To limit an exception to fewer containers, use --workload or --image.\n',
    ]);
  });

  it('prints the command that denies a path which policy deny cannot remove', async () => {
    const cluster = createFakeCluster();
    await cluster.run('protect namespace shop --no-wait');
    const { code, stderr } = await cluster.run('policy deny only-images * /usr/bin/apt');
    const [, command = ''] = /To deny \S+ kubectl runtime-enforcer (.*)/.exec(stderr) ?? [];
    expect([code, (await cluster.run(command.replaceAll("'", ''))).code]).toEqual([0, 0]);
    expect(specOf(cluster)).toHaveProperty('defaultRules.executables.denied', ['/usr/bin/apt']);
  });

  it.each([
    ['Ready', false],
    ['Transitioning', true],
  ])('stops the denials before it deletes the policy, and then finds it %s', async (phase, warns) => {
    const cluster = clusterOfThree();
    await cluster.run('protect cluster --mode protect --no-wait');
    const report = () => {
      const policy = clusterPolicy(cluster);
      cluster.put(CLUSTER_POLICIES, {
        ...policy,
        status: { phase, observedGeneration: policy?.metadata['generation'] },
      });
    };
    report();
    const specs: unknown[] = [];
    cluster.written = ({ spec }) => {
      specs.push(spec);
      report();
    };
    const { code, stderr } = await cluster.run('unprotect cluster --timeout 0s');
    expect([code, specs, clusterPolicy(cluster)]).toMatchObject([0, [{ mode: 'monitor' }], undefined]);
    expect(stderr.includes('and may still deny programs')).toBe(warns);
  });

  it('fails if no controller reports the policy', async () => {
    const { code, stderr } = await clusterOfThree().run('protect cluster --timeout 10ms');
    expect(stderr).toContain('check the controller');
    expect(code).toBe(1);
  });

  it('has managed policies that the other commands show as such', async () => {
    const cluster = clusterOfThree();
    await cluster.run('protect cluster --no-wait');
    const managed = toPolicyCopy(
      clusterPolicyOf(clusterPolicy(cluster) ?? { metadata: { name: '' } }),
      'shop',
    );
    cluster.put(POLICIES, { ...workloadPolicyObject(managed), status: { violations: [MINER] } });
    putPod(cluster, 'web');
    cluster.put(PODS, {
      metadata: { name: 'db', labels: { [POLICY_LABEL]: 'absent' } },
      spec: { containers: [{ name: 'db' }] },
    });
    expect((await cluster.run('policy list')).stdout).toMatch(
      /PODS +CLUSTER POLICY.*\ncluster-policy .* 2 +only-images/,
    );
    expect((await cluster.run('policy show cluster-policy')).stdout).toContain(
      'Managed by:  ClusterWorkloadPolicy only-images',
    );
    expect((await cluster.run('status --pods')).stdout).toMatch(/db .* absent,cluster-policy /);
    expect((await cluster.run('unprotect namespace shop')).stderr).toContain('"only-images" still applies');
    const { code, stderr } = await cluster.run('policy protect cluster-policy');
    expect(code).toBe(1);
    const [, remedy = ''] = /kubectl runtime-enforcer (.*)/.exec(stderr) ?? [];
    expect((await cluster.run(`${remedy} --no-wait`)).stderr).toContain('/tmp/miner');
    expect(clusterPolicy(cluster)).toHaveProperty('spec.mode', 'protect');
  });
});
