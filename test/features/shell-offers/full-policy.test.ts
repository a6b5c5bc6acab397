// A command with two credentials gets 24 extra entries, for credentials that begin with a sign. They must not crowd the
// plain entries out of a policy.
import { expect, it } from 'vitest';
import { startCluster } from '../../harness/memory-cluster/cluster.ts';

const WORKLOADS = 65;

function backup(index: number, password = 'Zq7Xk2Vb-first') {
  const text = `AWS_SECRET_ACCESS_KEY=Nd8Yf5GjU1eKa6 RESTIC_PASSWORD=${password} restic backup /data/service-${index}`;
  return { command: ['sh', '-c', text], caller: '/app/server' };
}

it.each([1, 5])(
  'writes only the plain entries for 65 workloads in %i namespaces, and reports what is missing',
  async (namespaces) => {
    const cluster = await startCluster();
    const services = await Promise.all(
      Array.from({ length: WORKLOADS }, (_, index) =>
        cluster.deploy(`service-${index}`, { namespace: `team-${index % namespaces}` }),
      ),
    );
    await cluster.run('protect cluster --restrict --yes');
    await cluster.run("policy set only-images '*' violationArguments=Record -A --wait");
    for (const [index, service] of services.entries()) service.exec('/usr/bin/dash', backup(index));
    await cluster.untilQuiet();

    const output = await cluster.run('policy allow only-images --from-violations -A --yes --wait');
    expect(output).toContain('the policy has no room for');
    const onePlainEntry = {
      executables: { allowedShellCommands: [expect.stringContaining('restic backup')] },
    };
    expect(cluster.clusterPolicy('only-images')).toMatchObject({
      spec: { exceptions: services.map(() => onePlainEntry) },
    });
    const verdicts = services.map((service, index) =>
      service.exec('/usr/bin/dash', backup(index, 'rotated')),
    );
    expect(new Set(verdicts)).toEqual(new Set(['allowed']));
  },
  120_000,
);
