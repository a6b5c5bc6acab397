import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { POLICIES } from '../../cluster/objects.ts';
import { createFakeCluster } from '../../testing/fake-cluster.ts';
import { uncheckedPolicy } from '../../base/kube-types.ts';

const violation = (id: number, executablePath: string) => ({
  id,
  executablePath,
  podName: 'web-0',
  containerName: 'app',
  nodeName: 'node-1',
  action: 'monitor',
  occurrences: 1,
  lastObservedTimestamp: '2026-01-01T00:00:00Z',
  reason: 'Unlisted',
});

function policy(...violated: readonly string[]) {
  return {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web' },
    spec: { mode: 'monitor', rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } } },
    status: { violations: violated.map((path, id) => violation(id, path)) },
  };
}

describe('a path that is a link', () => {
  const allowedIn = (cluster: ReturnType<typeof createFakeCluster>) =>
    uncheckedPolicy(cluster.get(POLICIES, 'web')).spec?.rulesByContainer?.['app']?.executables?.allowed;

  it.each([
    ['policy allow web app /bin/cat', '/usr/bin/cat'],
    ['policy set web app allowed+=/bin/sh', '/usr/bin/dash'],
  ])('in "%s" gets the command for the target that a violation shows', async (command, target) => {
    const cluster = createFakeCluster();
    cluster.put(POLICIES, policy(target));
    const { stderr } = await cluster.run(command);
    await cluster.run(
      /is a link to .* To allow the target of the link: kubectl runtime-enforcer (.*)/.exec(stderr)?.[1] ??
        '',
    );
    expect(allowedIn(cluster)).toContain(target);
  });

  it('gets a warning without violations, unless its usual target is given too', async () => {
    const cluster = createFakeCluster();
    cluster.put(POLICIES, policy());
    expect((await cluster.run('policy allow web app /sbin/ldconfig')).stderr).toContain('in many images');
    expect((await cluster.run('policy allow web app /bin/date /usr/bin/date')).stderr).toBe('');
  });

  it('selects the violation of its target', async () => {
    const cluster = createFakeCluster();
    cluster.put(POLICIES, policy('/usr/bin/cat', '/usr/bin/id'));
    await cluster.run('policy allow web app /bin/cat --from-violations');
    expect(allowedIn(cluster)).toEqual(['/app/server', '/usr/bin/cat']);
  });
});

describe('policy allow --from-violations', () => {
  it('prints the added paths and their dangers', async () => {
    const cluster = createFakeCluster();
    cluster.put(POLICIES, policy('/usr/bin/ps', '/bin/sh'));
    const { code, stdout, stderr } = await cluster.run('policy allow web --from-violations --id 0 --id 1');
    expect(stdout).toBe(
      'Successfully updated executables for WorkloadPolicy "web" in namespace "shop".\n' +
        'app: added /usr/bin/ps, /bin/sh\n',
    );
    expect(stderr).toMatch(
      /^warning: \/bin\/sh starts any program that it is given \(https:.*\)\nwarning: this deletes the records of 1 violation:\n {2}\/bin\/sh in pod shop\/web-0, .*\n$/,
    );
    expect(code).toBe(0);
  });

  it('ignores violations that arrive before the write', async () => {
    const cluster = createFakeCluster();
    cluster.put(POLICIES, policy('/usr/bin/ps'));
    cluster.conflict = () => cluster.put(POLICIES, policy('/usr/bin/ps', '/bin/sh'));
    const { stdout } = await cluster.run('policy allow web --from-violations');
    expect(stdout).toContain('app: added /usr/bin/ps\n');
    const written = cluster.get(POLICIES, 'web');
    expect(uncheckedPolicy(written).spec?.rulesByContainer?.['app']?.executables?.allowed).toEqual([
      '/app/server',
      '/usr/bin/ps',
    ]);
  });
});

describe('patterns, host files, images and modes', () => {
  function createCluster(...violations: readonly object[]) {
    const cluster = createFakeCluster();
    cluster.put(POLICIES, { ...policy(), status: { violations } });
    return {
      cluster,
      app: () => uncheckedPolicy(cluster.get(POLICIES, 'web')).spec?.rulesByContainer?.['app'],
    };
  }

  it('allows only the violations of --image', async () => {
    const { cluster, app } = createCluster(
      { ...violation(0, '/old'), image: 'web:1' },
      { ...violation(1, '/new'), image: 'web:2' },
    );
    expect((await cluster.run('policy allow web --from-violations --image web:3')).stderr).toContain(
      'web:1, web:2',
    );
    await cluster.run('policy allow web --from-violations --image web:2');
    expect(app()).toHaveProperty('executables.allowed', ['/app/server', '/new']);
  });

  it('names a host file, and allows it only with --foreign-root', async () => {
    const { cluster, app } = createCluster({
      ...violation(0, '/bin/ip'),
      reason: 'ForeignMount',
      foreignRoot: true,
    });
    const { stdout, stderr } = await cluster.run('policy allow web --from-violations');
    expect(stdout).not.toContain('No changes required');
    expect(stderr).toContain(
      '/bin/ip was not allowed, because it is a file of the host. To allow all files of the host, add --foreign-root',
    );
    await cluster.run('policy allow web --from-violations --foreign-root');
    expect(app()).toMatchObject({ executables: { allowed: ['/app/server'], foreignRoot: 'Allow' } });
    await cluster.run('policy deny web app --foreign-root');
    expect(app()).not.toHaveProperty('executables.foreignRoot');
  });

  it('warns about a star in an exact path', async () => {
    const { stderr } = await createCluster().cluster.run('policy allow web app /app/*');
    expect(stderr).toContain('/app/* contains "*"');
  });

  it('warns if a pattern still allows a denied path', async () => {
    const { cluster, app } = createCluster();
    await cluster.run('policy allow web app /app/* --pattern');
    expect((await cluster.run('policy deny web app /app/server')).stderr).toContain(
      '/app/* still allows /app/server',
    );
    await cluster.run('policy deny web app /app/* --pattern');
    expect(app()).not.toHaveProperty('executables.allowedPatterns');
  });

  it("keeps a container's mode through other edits, and warns that it stays", async () => {
    const { cluster, app } = createCluster();
    await cluster.run('policy protect web --container app');
    await cluster.run('policy allow web app /app/other');
    expect((await cluster.run('policy monitor web')).stderr).toContain(
      'container "app" stays in "protect" mode',
    );
    await cluster.run('policy monitor web --container app');
    expect(app()?.mode).toBeUndefined();
  });
});

it('names the change of a dry run apart from the resulting rules', async () => {
  const cluster = createFakeCluster();
  cluster.put(POLICIES, policy());
  const settings = 'drift=Deny denied+=/usr/bin/dpkg allowed-=/app/server';
  const { stdout } = await cluster.run(`policy set web app ${settings} --dry-run`);
  expect(stdout.split('\n').slice(1, 3)).toEqual([
    'app: add drift: Deny, /usr/bin/dpkg (denied); remove /app/server',
    '  resulting rules: drift: Deny; denied: /usr/bin/dpkg',
  ]);
});
