// A StatefulSet mounts its claims without an entry in the `volumes` of its template.
import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

async function previewProbe(program: string): Promise<string> {
  const cluster = await startCluster();
  const volumeMounts = [
    { name: 'scripts', mountPath: '/scripts' },
    { name: 'data', mountPath: '/data' },
  ];
  await cluster.deploy('db', {
    kind: 'StatefulSet',
    containers: [
      { name: 'app', image: 'db:1', volumeMounts, readinessProbe: { exec: { command: [program] } } },
    ],
    podSpec: { volumes: [{ name: 'scripts', configMap: { name: 'scripts', defaultMode: 0o755 } }] },
    spec: { volumeClaimTemplates: [{ metadata: { name: 'data' } }] },
  });
  return await cluster.run('protect cluster --restrict --dry-run');
}

it('asks for no exception for a script of a ConfigMap beside a claim', async () => {
  expect(await previewProbe('/scripts/ping.sh')).not.toContain('ping.sh');
});

it('names a program on the claim itself', async () => {
  expect(await previewProbe('/data/ping.sh')).toContain('/data/ping.sh');
});
