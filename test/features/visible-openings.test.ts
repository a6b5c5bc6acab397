import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

const HOUR_MS = 3_600_000;

it.each(['cluster', 'namespace shop'])(
  'names the opening in an alert under the policy of the %s, also after it is closed',
  async (scope) => {
    const cluster = await startCluster();
    const web = await cluster.deploy('web');
    const other = await cluster.deploy('other');
    await cluster.run(`protect ${scope} --mode protect --yes`);
    const opened = await cluster.run('unprotect deploy/web --for 1h --reason incident', {
      user: 'ann@example.com',
    });
    const until = /only reports until (\S+),/.exec(opened)?.[1];
    for (const workload of [web, other]) workload.exec('/tmp/miner', { fileState: 'Created' });
    const alerts = async () => {
      await cluster.untilQuiet();
      return (await cluster.alerts()).map(({ workload, outcome, open, opened_by, open_until }) =>
        [workload, outcome, open, opened_by, open_until].join(' ').trim(),
      );
    };
    const expected = ['other denied', `web ran true ann@example.com ${until}`];
    expect((await alerts()).toSorted()).toEqual(expected);

    const { stdout } = await cluster.tryRun('doctor');
    expect(stdout).toMatch(
      /Deployment web in namespace shop until .* made by ann@example.com\. The recorded reason is: incident/,
    );
    await cluster.run(/kubectl runtime-enforcer (unprotect .* --for 0)/.exec(stdout)?.[1] ?? 'no command');
    await cluster.advance('10m');
    expect((await alerts()).toSorted()).toEqual(expected);
    expect((await cluster.tryRun('doctor')).stdout).not.toContain('Temporary monitor mode applies to');

    web.exec('/tmp/later', { fileState: 'Created' });
    expect((await alerts()).toSorted()).toEqual(['other denied', 'web denied', expected[1]]);
  },
);

it.each([
  {
    kind: 'ClusterWorkloadPolicy',
    scope: { namespace: 'shop' },
    rules: { namespaceSelector: {}, executables: { imageFiles: 'All' } },
  },
  {
    kind: 'WorkloadPolicy',
    scope: {},
    rules: { binding: { allPods: true }, defaultRules: { executables: { imageFiles: 'All' } } },
  },
])(
  'announces the end of an exception in the spec of a $kind only if it was long',
  async ({ kind, scope, rules }) => {
    const cluster = await startCluster();
    await cluster.deploy('web');
    const exceptionOf = (reason: string, hours: number) => ({
      ...scope,
      reason,
      until: new Date(Date.now() + hours * HOUR_MS).toISOString(),
      executables: { allowed: [`/data/${reason}`] },
    });
    const apply = async (...exceptions: object[]) => {
      const spec = { mode: 'protect', ...rules, exceptions };
      await cluster.apply({ apiVersion: API_VERSION, kind, metadata: { name: 'rules' }, spec });
      await cluster.untilQuiet();
    };
    const announced = async () => {
      const series = await cluster.controller.series('runtime_enforcer_exception_end_timestamp_seconds');
      return series.map(({ labels }) => labels['announced'] ?? '').toSorted();
    };
    const long = exceptionOf('long', 25);
    await apply(long);
    await cluster.skip('2h');
    await apply(long, exceptionOf('short', 3));

    expect(await announced()).toEqual(['false', 'true']);
    const { stdout } = await cluster.tryRun('doctor');
    expect(stdout).toMatch(/The exception .* ends at .*: long/);
    expect(stdout).not.toMatch(/ends at .*: short/);
  },
);
