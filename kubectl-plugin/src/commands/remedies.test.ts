import { API_VERSION, CLUSTER_POLICY_LABEL, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { PODS, POLICIES } from '../cluster/objects.ts';
import { createFakeCluster, type FakeCluster } from '../testing/fake-cluster.ts';

const IMAGE_ONLY = { drift: 'Deny', imageFiles: 'All' };
const LIBRARY = { loadedAs: 'Library', fileState: 'Created', reason: 'Changed' };
const MEMFD = { loadedAs: 'Library', fileState: 'Volume', reason: 'Memfd' };
const CHANGED = { loadedAs: 'Program', fileState: 'Modified', reason: 'Changed' };

const record = (executablePath: string, more: object = {}) => ({
  executablePath,
  podName: 'web-0',
  containerName: 'app',
  nodeName: 'node-1',
  action: 'protect',
  lastObservedTimestamp: '2026-01-01T00:00:00Z',
  reason: 'Unlisted',
  ...more,
});

function put(
  cluster: FakeCluster,
  name: string,
  violations: readonly object[],
  spec: object = {},
  labels = {},
) {
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name, labels },
    spec: { mode: 'protect', binding: { allPods: true }, defaultRules: { executables: IMAGE_ONLY }, ...spec },
    status: { violations: violations.map((each, id) => ({ id, ...each })) },
  });
}

function clusterWith(violations: readonly object[], spec: object = {}) {
  const cluster = createFakeCluster();
  put(cluster, 'images', violations, spec);
  const volumeMounts = [{ name: 'flow', mountPath: '/var/run/flow', readOnly: true }];
  cluster.put(PODS, {
    metadata: { name: 'web-0', labels: { [POLICY_LABEL]: 'images' } },
    spec: { containers: [{ name: 'app', volumeMounts }], volumes: [{ name: 'flow', emptyDir: {} }] },
  });
  return { cluster, spec: () => cluster.get(POLICIES, 'images')?.['spec'] };
}

/** Runs the first command that a text suggests. */
async function follow(cluster: FakeCluster, text: string) {
  const [, line = ''] = /kubectl runtime-enforcer (policy .*)$/m.exec(text) ?? [];
  const result = await cluster.run(line.replaceAll("'", ''));
  expect(result.stdout).toContain('Successfully updated');
  return result;
}

describe('under a plain allow-list, whose violations do not say where a file comes from', () => {
  function clusterOf(path: string, readOnly: boolean) {
    const cluster = createFakeCluster();
    const rules = { defaultRules: { executables: { allowed: ['/app/server'] } } };
    put(cluster, 'images', [record(path, { action: 'monitor', reason: 'Unlisted' })], {
      mode: 'monitor',
      ...rules,
    });
    const volumeMounts = [{ name: 'data', mountPath: '/data', readOnly }];
    cluster.put(PODS, {
      metadata: { name: 'web-0' },
      spec: { containers: [{ name: 'app', volumeMounts }], volumes: [{ name: 'data', emptyDir: {} }] },
    });
    return cluster;
  }

  it('a file on a writable volume is a possible attack for every command', async () => {
    const cluster = clusterOf('/data/miner', false);
    const { stderr } = await cluster.run('violations');
    expect(stderr).toContain('/data/miner: the container may have written this file');
    expect(stderr).not.toContain('policy allow images');
    for (const options of ['', ' --id 0'])
      expect((await cluster.run(`policy allow images --from-violations${options}`)).stderr).toContain(
        'This may be an attack',
      );
  });

  it.each([
    ['/data/tool', true],
    ['/app/tool', false],
  ])('%s is not, if the volume has readOnly: %s', async (path, readOnly) => {
    const cluster = clusterOf(path, readOnly);
    const { stderr } = await cluster.run('violations');
    expect(stderr).not.toContain('attack');
    await follow(cluster, stderr);
  });
});

describe.each<[string, object, object]>([
  ['/tmp/_MEI00000001vDWYU2/libz.so.1', LIBRARY, { allowedLibraries: ['/tmp/_MEI*/**'] }],
  ['/memfd:doublemapper', MEMFD, { memoryFiles: 'Allow' }],
  ['/app/start', CHANGED, { allowed: ['/app/start'], allowedDrift: ['/app/start'] }],
])('the violation of %s', (path, facts, executables) => {
  it('is resolved by the command that explain prints', async () => {
    const { cluster, spec } = clusterWith([record(path, facts)]);
    expect((await cluster.run(`explain web-0 ${path}`)).code).toBe(3);
    const { stderr } = await follow(cluster, (await cluster.run(`explain web-0 ${path}`)).stderr);
    expect(stderr).toMatch(/^warning: .* may (be loaded|run)/m);
    expect(spec()).toMatchObject({ rulesByContainer: { app: { extendsDefault: true, executables } } });
    expect((await cluster.run(`explain web-0 ${path}`)).stdout).toContain(`${path} is allowed.`);
    expect((await cluster.run('explain web-0 /tmp/copy --changed')).code).toBe(3);
  });
});

describe.each(['violations', 'policy show images'])('%s', (line) => {
  it.each<[string, object]>([
    ['/tmp/_MEI00000001vDWYU2/libz.so.1', LIBRARY],
    ['/memfd:doublemapper', MEMFD],
    ['/app/start', CHANGED],
    ['/data/miner', { fileState: 'Volume' }],
    ['/data/miner', { fileState: 'Volume', action: 'monitor' }],
    ['/data/payload.so', { fileState: 'Volume', loadedAs: 'Library' }],
    ['/dev/shm/miner', {}],
  ])('does not offer to allow the dropped file %s with %j, and explain does', async (path, facts) => {
    const { cluster } = clusterWith([record(path, facts)], {
      defaultRules: { executables: { drift: 'Deny' } },
    });
    expect((await cluster.run(line)).stderr).not.toMatch(/policy (allow|set)/);
    expect((await cluster.run(`explain web-0 ${path}`)).stderr).toContain('To allow it:\n');
  });

  it('offers to allow only the file on a read-only volume', async () => {
    const { cluster } = clusterWith([
      record('/data/miner', { fileState: 'Volume' }),
      record('/tools/run', { fileState: 'Volume', readOnlyVolume: true }),
    ]);
    const { stderr } = await cluster.run(line);
    expect(stderr).toContain('The container may have written /data/miner.');
    expect(stderr).toMatch(/To allow \/tools\/run, .*\n.* --from-violations --id 1 -n shop/);
  });
});

describe('programs on a volume that differ only in their directories', () => {
  const onVolume = (path: string) => record(path, { fileState: 'Volume', action: 'monitor' });
  const VIOLATIONS = [
    ...['acme/shop', 'globex/wiki'].flatMap((site) => [`/data/${site}/start`, `/data/${site}/jobs/export`]),
    '/data/miner',
  ].map(onVolume);
  const allowedPatterns = ['/data/*/*/start', '/data/*/*/jobs/export'];

  it('get their patterns by the one command that explain prints', async () => {
    const { cluster, spec } = clusterWith(VIOLATIONS);
    const explained = await cluster.run('explain web-0 /data/acme/shop/start');
    expect(explained.stdout + explained.stderr).toContain('on a volume that the container can write to');
    const { stderr } = await follow(cluster, explained.stderr);
    for (const pattern of allowedPatterns)
      expect(stderr).toContain(`any file that matches ${pattern} may run`);
    expect(spec()).toMatchObject({ rulesByContainer: { app: { executables: { allowedPatterns } } } });
    expect((await cluster.run('explain web-0 /data/miner')).code).toBe(3);
  });

  it('get the same pattern from policy allow, also if it selects one violation', async () => {
    const { cluster } = clusterWith(VIOLATIONS);
    const { stdout } = await cluster.run('policy allow images --from-violations --id 0 --dry-run');
    expect(stdout).toContain('app: add /data/*/*/start\n');
  });
});

describe('a library that Kafka unpacks to a volume, and deletes', () => {
  const SNAPPY = '/tmp/snappy-1.1.10-123e4567-e89b-12d3-a456-426614174000-libsnappyjava.so';
  const ZSTD = '/tmp/libzstd-jni-1.5.6-1012345678901234567.so';
  const unpacked = (path: string) =>
    record(`${path} (deleted)`, { loadedAs: 'Library', fileState: 'Volume', reason: 'Unlinked' });

  it.each([`explain web-0 ${SNAPPY}`, 'policy allow images --from-violations --dry-run'])(
    'gets one command for all codecs from "%s"',
    async (line) => {
      const { cluster } = clusterWith([unpacked(SNAPPY)]);
      const { stderr } = await cluster.run(line);
      await follow(
        cluster,
        stderr.slice(stderr.indexOf('any process that can write to that directory can run any native code')),
      );
      expect((await cluster.run(`explain web-0 ${ZSTD} --library --changed`)).code).toBe(0);
      expect((await cluster.run('explain web-0 /tmp/miner.so --changed')).code).toBe(3);
    },
  );

  it('gets an entry for its next version from --from-violations, and never its directory', async () => {
    const { cluster, spec } = clusterWith([SNAPPY, '/tmp/8812345678901234567.so'].map(unpacked));
    expect((await cluster.run('policy allow images --from-violations --id 0 --id 1')).stderr).toContain(
      "'/tmp/*.so' --library",
    );
    expect(spec()).toHaveProperty('rulesByContainer.app.executables.allowedLibraries', [
      '/tmp/snappy-*-libsnappyjava.so',
    ]);
  });
});

describe('a file on a volume that init containers fill', () => {
  function clusterOf(violations: readonly object[], executables: object, emptyDir: object = {}) {
    const made = clusterWith(violations, {
      defaultRules: { executables: { ...IMAGE_ONLY, ...executables } },
    });
    const volumeMounts = [{ name: 'plugins', mountPath: '/plugins' }];
    made.cluster.put(PODS, {
      metadata: { name: 'web-0' },
      spec: {
        initContainers: [{ name: 'copy', volumeMounts }],
        containers: [{ name: 'app', volumeMounts }],
        volumes: [{ name: 'plugins', emptyDir }],
      },
    });
    return made;
  }
  const EXPLAIN = 'explain web-0 /plugins/aws';
  const found = (initFile: string) => [record('/plugins/aws', { fileState: 'Volume', initFile })];

  it.each([EXPLAIN, 'violations -o wide', 'policy show images'])('gets initFiles from "%s"', async (line) => {
    const { cluster, spec } = clusterOf(found('Left'), {});
    const { stdout, stderr } = await cluster.run(line);
    expect(stdout + stderr).not.toMatch(/may have written|payload/);
    expect(stderr).toContain('policy set images app initFiles=Allow');
    await follow(cluster, stderr);
    expect(JSON.stringify(spec())).not.toContain('/plugins');
    expect((await cluster.run(EXPLAIN)).code).toBe(0);
  });

  it('is explained with what the answer depends on', async () => {
    const { cluster } = clusterOf([], { initFiles: 'Allow' });
    expect((await cluster.run(EXPLAIN)).stdout).toContain(
      'is allowed, if an earlier init container left it, and no other container has changed it.',
    );
    expect((await cluster.run(`${EXPLAIN} --changed`)).code).toBe(3);
  });

  it.each([
    ['Changed', {}, 'initFiles does not cover this file, because it was written'],
    ['Unknown', {}, 'Replace the pod, which helps'],
    [undefined, { medium: 'Memory' }, 'initFiles covers only an emptyDir on disk'],
  ])('is denied with its cause, if it is %s on %j', async (initFile, emptyDir, cause) => {
    const { cluster } = clusterOf(
      initFile === undefined ? [] : found(initFile),
      { initFiles: 'Allow' },
      emptyDir,
    );
    const { code, stderr } = await cluster.run(EXPLAIN);
    expect([code, stderr]).toEqual([3, expect.stringContaining(cause)]);
  });
});

describe('an entry that cannot help', () => {
  const NO_SHELLS = { defaultRules: { executables: { ...IMAGE_ONLY, shells: 'Deny' } } };
  const OF_BUSYBOX = { image: 'docker.io/library/busybox:1', fileState: 'Image' };

  it('is refused for a denied shell, with a command for the same pods that works', async () => {
    const violations = [
      record('/usr/bin/dash', {
        ...OF_BUSYBOX,
        reason: 'Caller',
        caller: '/app/server',
        arguments: ['sh', '-c', 'id'],
      }),
    ];
    const { cluster, spec } = clusterWith(violations, NO_SHELLS);
    const { code, stderr } = await cluster.run('policy allow images app /usr/bin/dash --image busybox');
    expect([code, stderr]).toEqual([1, expect.not.stringContaining('allowedInScripts')]);
    await follow(cluster, stderr);
    const [exception] = (spec() as { exceptions: { image: string; executables: object }[] }).exceptions;
    expect(exception?.image).toBe('busybox');
    expect(exception?.executables).toHaveProperty('allowedShellCommands');
  });

  it('is refused for all namespaces if a violation in another one shows that the file was created', async () => {
    const cluster = createFakeCluster();
    const labels = { [CLUSTER_POLICY_LABEL]: 'only-images' };
    put(cluster, 'cluster-policy', [], {}, labels);
    const created = {
      id: 0,
      ...record('/tmp/plugin/date', { ...OF_BUSYBOX, ...CHANGED, fileState: 'Created' }),
    };
    cluster.put(POLICIES, {
      ...cluster.get(POLICIES, 'cluster-policy'),
      metadata: { name: 'cluster-policy', namespace: 'team', labels },
      status: { violations: [created] },
    });
    const { code, stderr } = await cluster.run(
      'policy allow cluster-policy app /tmp/plugin/date --image busybox -A',
    );
    expect([code, stderr]).toEqual([
      1,
      expect.stringContaining('allowedDrift+=/tmp/plugin/date --image busybox -A'),
    ]);
  });

  it('gets a warning for a temporary file that no violation shows', async () => {
    const { cluster } = clusterWith([]);
    const { stderr } = await cluster.run('policy allow images app /tmp/plugin/date');
    expect(stderr).toContain('/tmp/plugin/date is still not allowed if the container creates it');
  });
});

describe('policy allow', () => {
  const steps = Array.from({ length: 70 }, (_, n) =>
    record('/runner/start', { containerName: `step-${n}`, fileState: 'Volume' }),
  );
  const library = record('/tmp/libcodec8812345678901234567.so', {
    ...LIBRARY,
    fileState: 'Volume',
    reason: 'Unlisted',
  });

  it('puts what many containers share into the default rules', async () => {
    const { cluster, spec } = clusterWith([...steps, library]);
    const ids = [...steps, library].map((_, id) => `--id ${id}`).join(' ');
    expect((await cluster.run(`policy allow images --from-violations ${ids}`)).stdout).toContain(
      '*: added /runner/start\napp: added /tmp/libcodec*.so (allowedLibraries)\n',
    );
    expect(spec()).toHaveProperty('defaultRules.executables.allowed', ['/runner/start']);
  });

  it("names the containers that '*' does not reach", async () => {
    const { cluster, spec } = clusterWith([library, ...steps.slice(0, 1)], {
      rulesByContainer: { 'step-0': {} },
    });
    const { stderr } = await cluster.run('policy allow images * --from-violations --id 0 --id 1');
    expect(stderr).toContain(
      "step-0: /runner/start was not allowed, because this container has its own rules, and a change of '*' does not apply to it. Name the container instead of '*",
    );
    expect(spec()).toMatchObject({
      defaultRules: { executables: { allowed: [], allowedLibraries: ['/tmp/libcodec*.so'] } },
    });
  });

  it('allows changed programs only with consent, and says that it resolved nothing', async () => {
    const { cluster } = clusterWith([record('/tmp/xmrig', { ...CHANGED, fileState: 'Created' })]);
    const { stdout, stderr } = await cluster.run('policy allow images --from-violations');
    expect(stdout).toContain('is unchanged: no violation was resolved');
    expect(stderr).toContain('--from-violations --id 0 --allow-drift');
    expect((await cluster.run('policy allow images --from-violations --allow-drift')).stderr).toContain(
      'world-writable',
    );
  });

  it.each(['/tmp/_MEI123456/a.so', '/tmp/_MEI*/** --pattern'])(
    'refuses %s for a library, and names what helps',
    async (entry) => {
      const { cluster } = clusterWith([record('/tmp/_MEI123456/a.so', LIBRARY)]);
      const { code, stdout, stderr } = await cluster.run(`policy allow images app ${entry}`);
      expect([code, stdout]).toEqual([1, '']);
      await follow(cluster, stderr);
    },
  );

  it('refuses a denied path until policy set removes it', async () => {
    const { cluster, spec } = clusterWith([]);
    await cluster.run('policy set images * denied+=/usr/bin/apt* readOnlyVolumes=Allow');
    expect((await cluster.run('policy allow images app /usr/bin/apt-get')).stderr).toContain(
      'the policy lists /usr/bin/apt* under denied',
    );
    expect((await cluster.run('policy set images app denied-=/usr/bin/apt*')).stderr).toContain(
      'the denied list no longer contains',
    );
    expect(spec()).toHaveProperty('rulesByContainer.app', {
      executables: { ...IMAGE_ONLY, readOnlyVolumes: 'Allow', allowed: [], otherMountNamespaces: 'deny' },
    });
    await cluster.run('policy set images app extendsDefault=true');
    expect((await cluster.run('explain web-0 /usr/bin/apt-get')).code).toBe(3);
    for (const text of ['drift=deny', 'drift+=Deny', 'denied=/a', 'constructor=x'])
      expect((await cluster.run(`policy set images app ${text}`)).code, text).toBe(2);
  });
});

describe('explain', () => {
  it('advises an entry that matches whether or not /bin is a link, and none for /bin/sh', async () => {
    const { cluster } = clusterWith([], { defaultRules: { executables: { allowed: ['/app'] } } });
    await follow(cluster, (await cluster.run('explain web-0 /bin/cat')).stderr);
    for (const path of ['/bin/cat', '/usr/bin/cat'])
      expect((await cluster.run(`explain web-0 ${path}`)).code).toBe(0);
    expect((await cluster.run('explain web-0 /bin/sh')).stderr).not.toContain('policy allow');
  });

  it('keeps its questions for -o wide', async () => {
    const executables = { ...IMAGE_ONLY, shells: 'Deny', denied: ['/usr/bin/apt'] };
    const { cluster } = clusterWith([], {
      defaultRules: { executables: { imageFiles: 'All', allowed: ['/x'] } },
    });
    put(cluster, 'managed', [], { defaultRules: { executables } }, { [CLUSTER_POLICY_LABEL]: 'only-images' });
    const questions = async (flags: string) =>
      (await cluster.run(`explain web-0 /x --changed${flags}`)).stdout.match(/^.*\? .*$/gm);
    expect(await questions('')).toBeNull();
    const { steps } = JSON.parse((await cluster.run('explain web-0 /x --changed -o json')).stdout) as {
      steps: object[];
    };
    expect(steps.length).toBeGreaterThan(8);
    expect(await questions(' -o wide')).toHaveLength(steps.length);
  });

  it('finds the violation of an image whose /var/run is no link', async () => {
    const { cluster } = clusterWith([record('/var/run/x', CHANGED)]);
    expect((await cluster.run('explain web-0 /var/run/x')).code).toBe(3);
  });

  it('says where it only assumes, and knows that /var/run is /run', async () => {
    const { cluster } = clusterWith([]);
    expect((await cluster.run('explain web-0 /tmp/x')).stdout).toContain(
      'is allowed, if it is an unchanged file of the image.',
    );
    for (const path of ['/run/flow/runner', '/var/run/flow/runner'])
      expect((await cluster.run(`explain web-0 ${path}`)).stderr).toContain(
        'policy allow images app /run/flow/runner',
      );
    await cluster.run('policy set images * readOnlyVolumes=Allow denied+=/usr/bin/dpkg');
    expect((await cluster.run('explain web-0 /run/flow/runner')).stdout).toContain('runner is allowed.');
    expect((await cluster.run('explain web-0 /bin/dpkg')).stdout).toContain(
      '/usr/bin/dpkg is denied, if /bin/dpkg is a link to it',
    );
  });
});

describe('an exec that violates two policies', () => {
  it('is listed once, as denied, and explained for both', async () => {
    const { cluster } = clusterWith([record('/x', { ...CHANGED, action: 'monitor' })], { mode: 'monitor' });
    put(cluster, 'managed', [record('/x', CHANGED)], {}, { [CLUSTER_POLICY_LABEL]: 'only-images' });
    expect((await cluster.run('violations --no-headers')).stdout).toMatch(
      /^managed,images +0,0 .* protect .*\/x\n$/,
    );
    const own = await cluster.run('violations images --no-headers');
    expect(own.stdout).toMatch(/^images +0 .* protect .*\/x\n$/);
    expect(own.stderr).toContain('policy managed denied them');
    expect((await cluster.run('explain web-0 /x -o wide')).stdout).toContain(
      'yes: only-images, through its copy managed',
    );
    const { stdout } = await cluster.run('explain web-0 /x -o json');
    expect(JSON.parse(stdout)).toMatchObject({ outcome: 'denied', violates: ['images', 'managed'] });
  });
});

it.each(['violations', 'violations web', 'explain web-0 /usr/bin/id'])(
  '%s offers no command while another policy would still deny the exec',
  async (line) => {
    const { cluster } = clusterWith([record('/usr/bin/id', { reason: 'Denied' })], {
      defaultRules: { executables: { ...IMAGE_ONLY, denied: ['/usr/bin/id'] } },
    });
    put(cluster, 'web', [record('/usr/bin/id')], { binding: {}, defaultRules: {} });
    cluster.put(PODS, {
      ...cluster.get(PODS, 'web-0'),
      metadata: { name: 'web-0', labels: { [POLICY_LABEL]: 'web' } },
    });
    const { stdout, stderr } = await cluster.run(line);
    expect(stdout).toMatch(/protect .*\/usr\/bin\/id|is denied/);
    expect(stderr).not.toContain('policy allow');
  },
);

describe('a status of a newer version', () => {
  it.each([{ reason: 'BadParent', parentPath: '/bin/sh' }, { loadedAs: 'Module' }])(
    'is shown with %j, and does not pass',
    async (more) => {
      const { cluster } = clusterWith([record('/usr/bin/id', more)]);
      expect((await cluster.run('violations -o wide')).stdout).toMatch(/BadParent|\(module\)/);
      expect((await cluster.run('explain web-0 /usr/bin/id')).code).toBe(3);
    },
  );

  it.each(['violations', 'policy allow images --from-violations'])(
    'fails %s if it cannot be read',
    async (line) => {
      const { code, stderr } = await clusterWith([record('/a', { occurrences: 'many' })]).cluster.run(line);
      expect(code).toBe(1);
      expect(stderr).toContain('cannot be read');
      expect(stderr).not.toContain('No violations');
    },
  );
});
