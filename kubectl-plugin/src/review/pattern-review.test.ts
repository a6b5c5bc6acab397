import { describe, expect, it } from 'vitest';
import { findPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { reviewPatterns } from './pattern-review.ts';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';

const review = (executables: object, podSpec?: object) =>
  reviewPatterns(policyWith({ executables }).spec.rulesByContainer, podSpec);

describe('suggested patterns', () => {
  it.each([
    [
      '/git/.worktrees/*/jobs/nightly',
      ['/git/.worktrees/3f9a1c2e/jobs/nightly', '/git/.worktrees/0123456/jobs/nightly'],
    ],
    ['/usr/lib/erlang/erts-*/bin/beam.smp', ['/usr/lib/erlang/erts-14.2.5/bin/beam.smp']],
    ['/usr/bin/python3.*', ['/usr/bin/python3.11']],
    ['/usr/lib/postgresql/*/bin/postgres', ['/usr/lib/postgresql/16/bin/postgres']],
    ['/opt/jdk-*/bin/java', ['/opt/jdk-21.0.2+13/bin/java', '/opt/jdk-21.0.3+9/bin/java']],
    [
      '/opt/node-v*-linux-x86_64/node',
      ['/opt/node-v20.1.0-linux-x86_64/node', '/opt/node-v22.3.0-linux-x86_64/node'],
    ],
    ['/jobs/run-*.sh', ['/jobs/run-1.sh', '/jobs/run-22.sh']],
    ['/backup/*/dump', ['/backup/2026-03-01/dump', '/backup/2026-03-02/dump']],
    ['/r/*/lib-*/x', ['/r/123e4567-e89b-12d3-a456-426614174000/lib-1.2/x']],
  ])('%s', (pattern, allowed) => {
    const [only, ...others] = review({ allowed: ['/bin/sh', ...allowed] });
    expect([only, others]).toMatchObject([{ pattern, replaces: allowed }, []]);
    for (const path of only?.replaces ?? []) expect(findPattern(only && [only.pattern], path)).toBe(pattern);
  });

  it('leave ordinary names alone, and are never broad', () => {
    const names = ['base32', 'base64', 'sha1sum', 'sha256sum', 'mkfs.ext3', 'mkfs.ext4', 'x86_64', '1', '2'];
    expect(review({ allowed: [...names.map((name) => `/usr/bin/${name}`), '/opt/1.2/*'] })).toEqual([]);
  });
});

describe('the review of a pattern', () => {
  const pod = (securityContext: object) => ({
    volumes: [
      { name: 'git', emptyDir: {} },
      { name: 'scripts', configMap: {} },
      { name: 'tools', persistentVolumeClaim: { claimName: 'tools', readOnly: true } },
    ],
    containers: [
      {
        name: 'app',
        securityContext,
        volumeMounts: [
          { name: 'git', mountPath: '/srv/git' },
          { name: 'git', mountPath: '/checkout', readOnly: true },
          { name: 'scripts', mountPath: '/scripts/' },
          { name: 'tools', mountPath: '/tools' },
        ],
      },
    ],
  });

  it.each(['/**', '/usr/bin/*', '/usr/**', '/*/bin/*'])('%s is broad', (pattern) => {
    expect(review({ allowedPatterns: [pattern] })[0]?.broad).toBe(true);
  });

  it.each([
    ['/tmp/*.sh', {}, ['/tmp/']],
    ['/srv/git/*/job', {}, ['/srv/git/']],
    ['/srv/*/job', { runAsUser: 1000 }, ['/srv/git/']],
    ['/checkout/**', {}, []],
    ['/scripts/*.sh', {}, []],
    ['/tools/*/job', {}, []],
    ['/opt/*/job', {}, ['/']],
    ['/opt/*/job', { readOnlyRootFilesystem: true }, []],
  ])('%s with %j reaches %j', (pattern, context, writable) => {
    expect(review({ allowedPatterns: [pattern] }, pod(context))).toMatchObject([{ broad: false, writable }]);
  });
});
