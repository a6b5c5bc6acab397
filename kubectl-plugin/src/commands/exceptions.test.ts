import { toManagedPolicy, toTrialPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import {
  workloadPolicyObject,
  workloadPolicyProposalObject,
} from '@runtime-enforcer/api/resources/plain-object';
import { CHAINS, learnChain } from '@runtime-enforcer/api/testing/learned-chains';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { expect, it } from 'vitest';
import { CLUSTER_POLICIES, clusterPolicyOf, POLICIES, PROPOSALS } from '../cluster/objects.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';

const WEB = { namespace: 'shop', workload: { kind: 'Deployment', name: 'web' } };

/** A cluster in protect mode. After each command, the managed policies follow the cluster policy. */
async function protectedCluster() {
  const cluster = createFakeCluster();
  cluster.put(NAMESPACES, { metadata: { name: 'shop' } });
  const policy = () =>
    clusterPolicyOf(cluster.get(CLUSTER_POLICIES, 'only-images') ?? { metadata: { name: '' } });
  async function run(line: string): Promise<string> {
    const { code, stdout, stderr } = await cluster.run(line);
    expect(code, stderr).toBe(0);
    for (const managed of [toManagedPolicy(policy(), 'shop'), toTrialPolicy(policy(), 'shop')])
      if (managed) cluster.put(POLICIES, workloadPolicyObject(managed));
    return stderr + stdout;
  }
  await run('protect cluster --mode protect --no-wait');
  return { cluster, run, spec: () => policy().spec };
}

it('tries --restrict beside the enforced rules, with the exception that the preview offers, and adopts it', async () => {
  const { cluster, run, spec } = await protectedCluster();
  cluster.put(PROPOSALS, workloadPolicyProposalObject(learnChain(CHAINS.npm)));
  const before = spec();
  const preview = await run('protect cluster --restrict --no-wait');
  expect(preview).toContain('container app of Deployment web in namespace shop: /bin/node starts /bin/dash');
  expect(spec()).toEqual({ ...before, trial: { executables: { shells: 'Deny' } } });

  await run(`${/these exceptions: kubectl runtime-enforcer (.*)/.exec(preview)?.[1] ?? ''} --no-wait`);
  await run('policy allow cluster-policy-trial app /data/tool');
  const exceptions = [
    { ...WEB, executables: { allowedCommands: [{ command: ['sh', '-c', 'node server.js'] }] } },
    { namespace: 'shop', container: 'app', executables: { allowed: ['/data/tool'] } },
  ];
  expect(spec()).toMatchObject({ ...before, trial: { exceptions } });

  await run('protect cluster --mode protect --no-wait');
  expect(spec()).toMatchObject({ mode: 'protect', executables: { shells: 'Deny' }, exceptions });
  expect(spec().trial).toBeUndefined();
  await run('unprotect cluster --restrict --no-wait');
  expect(spec().executables).toEqual({ ...before.executables, otherMountNamespaces: 'deny' });
});

it('tries a denied path, and drops the trial', async () => {
  const { run, spec } = await protectedCluster();
  const before = spec();
  await run('protect cluster --deny /usr/bin/apt --no-wait');
  expect(spec()).toEqual({ ...before, trial: { executables: { denied: ['/usr/bin/apt'] } } });
  await run('unprotect cluster --trial --no-wait');
  expect(spec()).toEqual(before);
});

it("writes a sidecar's exception once for all namespaces, and lists it with its end", async () => {
  const { run } = await protectedCluster();
  const printed = await run(
    'policy allow cluster-policy * /vault/agent --image hashicorp/vault:1.2 -A --for 1h --reason t7',
  );
  const covers = 'every container with the image hashicorp/vault in all namespaces';
  expect(printed).toContain(`The exception covers ${covers}, until 20`);
  expect(await run('policy exceptions')).toMatch(
    new RegExp(`${covers} +not recorded +in 60 minutes +t7 .* none\n`),
  );
});

it('opens a namespace with a reason, and closes it', async () => {
  const { cluster, run, spec } = await protectedCluster();
  expect((await cluster.run('unprotect namespace shop --for 1h')).stderr).toContain(
    '--for requires --reason',
  );
  for (const time of ['1h', '2h']) await run(`unprotect namespace shop --for ${time} --reason t7 --no-wait`);
  expect(spec().exceptions).toEqual([
    {
      namespace: 'shop',
      mode: 'monitor',
      reason: 't7',
      since: expect.any(String) as unknown,
      until: expect.any(String) as unknown,
      temporary: true,
    },
  ]);
  await run('unprotect namespace shop --for 0 --no-wait');
  expect(spec().exceptions).toEqual([]);
});
