import { expect, it } from 'vitest';
import { statusOf } from '../../controller/src/status/known-policy.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { CONTROLLER_USER } from '../harness/memory-cluster/cluster-parts.ts';

const PROTECT = 'protect cluster --mode protect --yes';
const RESTRICT = 'protect cluster --restrict --mode protect --yes';
const TRIAL = [PROTECT, 'protect cluster --restrict --yes'];
const NAMESPACE = 'protect namespace shop --restrict --mode protect --yes';
const WARNING = /this deletes the records of 1 violation:\n +\S*sh in pod shop\/web-\S+, 1 time until /;

function countViolations(cluster: MemoryCluster): number {
  const policies = ['cluster-policy', 'cluster-policy-trial', 'only-images'].flatMap(
    (name) => cluster.policy(name) ?? [],
  );
  return policies.flatMap((policy) => statusOf(policy).violations).length;
}

/** Returns a cluster with the record of one injection. */
async function startAttacked(setUp: readonly string[]): Promise<MemoryCluster> {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  for (const line of setUp) await cluster.run(line);
  web.exec('/bin/sh', { command: ['sh', '-c', 'ping x;id'] });
  await cluster.untilQuiet();
  expect(countViolations(cluster)).toBe(1);
  return cluster;
}

it.each([
  ['unprotect cluster --restrict', [RESTRICT]],
  ['unprotect cluster --yes', [RESTRICT]],
  ['unprotect cluster --trial', TRIAL],
  ['protect cluster --mode protect', TRIAL],
  ['protect cluster -l team=other', [RESTRICT]],
  ['policy set cluster-policy app shellCallers+=/app/server --workload deploy/web', [RESTRICT]],
  ['policy set cluster-policy app shellCallers+=/app/server --workload deploy/web -A', [RESTRICT]],
  ['policy set only-images * shells=Allow', [NAMESPACE]],
  ['unprotect namespace shop --yes', [NAMESPACE]],
])('%s lists the violation that it deletes, also in a dry run', async (line, setUp) => {
  const cluster = await startAttacked(setUp);
  expect((await cluster.tryRun(`${line} --dry-run=server`)).stderr).toMatch(WARNING);
  expect(countViolations(cluster)).toBe(1);
  expect((await cluster.tryRun(line)).stderr).toMatch(WARNING);
  await cluster.untilQuiet();
  expect(countViolations(cluster)).toBe(0);
});

it.each(['unprotect cluster --mode monitor', PROTECT, 'policy allow cluster-policy app /data/tool'])(
  '%s keeps the violation, and warns of no deletion',
  async (line) => {
    const cluster = await startAttacked([RESTRICT]);
    expect(await cluster.tryRun(line)).toMatchObject({
      code: 0,
      stderr: expect.not.stringContaining('deletes') as unknown,
    });
    await cluster.untilQuiet();
    expect(countViolations(cluster)).toBe(1);
  },
);

it('lists no violation that an earlier change of another cluster policy deletes', async () => {
  const cluster = await startAttacked([RESTRICT]);
  cluster.api.holdEvents(
    ({ path }, user) => user === CONTROLLER_USER && path.endsWith('/clusterworkloadpolicies'),
  );
  await cluster.run('policy set only-images app shellCallers+=/app/server --workload deploy/web');
  const printed = await cluster.run('protect cluster --name other -l team=other --no-wait');
  expect(countViolations(cluster)).toBe(1);
  expect(printed).not.toContain('deletes');
});
