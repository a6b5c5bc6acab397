// What 0.5.0 denies again, as `doctor --rollback-to` names it, and the printed commands.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import type { Finding } from '@runtime-enforcer/kubectl-plugin/doctor/facts';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { applyEarlierPolicy } from '../harness/memory-cluster/earlier-policy.ts';

const TOOL = '/plugins/tool';
const LEFT = { fileState: 'Volume', initFile: 'Left' } as const;
const FILLED = {
  initContainers: [
    { name: 'copy', image: 'shop/tools:1', volumeMounts: [{ name: 'plugins', mountPath: '/plugins' }] },
  ],
  volumes: [{ name: 'plugins', emptyDir: {} }],
};

async function examine(cluster: MemoryCluster, version = '0.5.0'): Promise<Finding[]> {
  return JSON.parse((await cluster.tryRun(`doctor --rollback-to ${version} -o json`)).stdout) as Finding[];
}

async function problemsOf(cluster: MemoryCluster): Promise<Finding[]> {
  return (await examine(cluster)).filter(({ severity }) => severity !== 'note');
}

async function runPrinted(cluster: MemoryCluster, command = ''): Promise<string> {
  const output = await cluster.run(command.replace('kubectl runtime-enforcer ', ''));
  await cluster.untilQuiet();
  return output;
}

it.each(['cluster', 'namespace shop'])(
  'names the workloads with files of init containers (%s)',
  async (scope) => {
    const cluster = await startCluster();
    const web = await cluster.deploy('web', { podSpec: FILLED });
    const cart = await cluster.deploy('cart');
    await cluster.run(`protect ${scope} --mode protect --yes`);
    const findings = await examine(cluster);
    expect(findings.map(({ severity, subject }) => `${severity} ${subject}`)).toEqual([
      expect.stringMatching(/^error .*only-images$/),
      'warning Deployment shop/web',
      'note Files of init containers',
      'note Shared mappings of memory files',
    ]);
    const [field, workload] = findings;
    expect(field?.message).toMatch(/needs 0.6.0 for spec.*initFiles/);
    expect(workload?.message).toContain("that this workload's init containers leave in plugins");

    await runPrinted(cluster, workload?.repair);
    expect(await problemsOf(cluster)).toEqual([field]);
    await cluster.run("policy set only-images '*' initFiles=Deny --wait");
    expect(web.exec(TOOL, LEFT)).toBe('reported');
    expect(cart.exec(TOOL, LEFT)).toBe('denied');
  },
);

it.each(['', '--for 1h'])('removes only initFiles from an exception %s', async (end) => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web', { podSpec: FILLED });
  await applyEarlierPolicy(cluster, 'cluster', 'protect');
  await cluster.untilQuiet();
  await runPrinted(
    cluster,
    `policy set only-images app initFiles=Allow allowed+=/data/tool --workload deploy/web ${end}`.trim(),
  );
  expect(web.exec(TOOL, LEFT)).toBe('allowed');
  const [error] = await problemsOf(cluster);
  expect(error).toMatchObject({ severity: 'error' });

  const output = await runPrinted(cluster, `${error?.repair ?? ''} --yes`);
  expect(output).toContain('WILL BE DENIED: Deployment shop/web, container app loses initFiles: Allow');
  expect(await problemsOf(cluster)).toEqual([]);
  expect(JSON.stringify(cluster.clusterPolicy('only-images'))).not.toContain('initFiles');
  expect([web.exec(TOOL, LEFT), web.exec('/data/tool', { fileState: 'Volume' })]).toEqual([
    'denied',
    'allowed',
  ]);

  await runPrinted(cluster, /does not support initFiles.*: (kubectl .*)/.exec(output)?.[1]);
  expect(web.exec(TOOL, LEFT)).toBe('reported');
});

/** The proposal of a workload that has mapped a memory file. */
function putProposal(cluster: MemoryCluster, workload: string, sharedMapping: boolean): void {
  const name = `deploy-${workload}`;
  const time = new Date().toISOString();
  const file = { path: '/memfd:doublemapper', loadedAs: 'Library', fileState: 'Volume', sharedMapping };
  const observation = {
    containerName: 'app',
    executablePath: '/app/server',
    count: 1,
    firstSeen: time,
    lastSeen: time,
  };
  cluster.api.put(objectPath({ resource: WORKLOAD_POLICY_PROPOSALS, namespace: 'shop', name }), {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicyProposal',
    spec: { rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } } },
    status: { observations: [{ ...observation, loads: { files: [file] } }] },
  });
}

it('names the workloads that were learned with a shared mapping, until memoryFiles is written', async () => {
  const cluster = await startCluster();
  for (const name of ['dotnet', 'loader']) await cluster.deploy(name);
  await applyEarlierPolicy(cluster, 'cluster', 'protect');
  await cluster.untilQuiet();
  putProposal(cluster, 'dotnet', true);
  putProposal(cluster, 'loader', false);
  const findings = await examine(cluster);
  expect(findings).toMatchObject([
    { severity: 'warning', subject: 'Deployment shop/dotnet, container app' },
    { severity: 'note', message: expect.stringContaining('ClusterWorkloadPolicy only-images') as string },
  ]);
  expect(await examine(cluster, '0.6.0')).toEqual([]);

  await runPrinted(cluster, findings[0]?.repair);
  expect(cluster.clusterPolicy('only-images')).toMatchObject({
    spec: {
      exceptions: [{ workload: { name: 'dotnet' }, container: 'app', executables: { memoryFiles: 'Allow' } }],
    },
  });
  expect(await cluster.run('doctor --rollback-to 0.5.0')).toContain('No problems found');
});
