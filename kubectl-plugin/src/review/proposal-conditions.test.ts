import { PROMOTE_LABEL, PROMOTED_FROM_LABEL, API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { workloadPolicyProposalObject } from '@runtime-enforcer/api/resources/plain-object';
import { CHAINS, learnChain, podSpecOf, type Chain } from '@runtime-enforcer/api/testing/learned-chains';
import { describe, expect, it } from 'vitest';
import { POLICIES, PROPOSALS } from '../cluster/objects.ts';
import { WORKLOADS } from '../cluster/workloads.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';

function clusterWith(chain: Chain) {
  const cluster = createFakeCluster();
  cluster.put(PROPOSALS, workloadPolicyProposalObject(learnChain(chain)));
  for (const resource of WORKLOADS.filter(({ kind }) => kind === 'Deployment'))
    cluster.put(resource, { metadata: { name: 'web' }, spec: { template: { spec: podSpecOf(chain) } } });
  return cluster;
}

describe('the conditions of a proposal', () => {
  it('are left to review -o wide', async () => {
    const { stderr } = await clusterWith(CHAINS.valkey).run('proposal review deploy-web');
    expect(stderr).toContain(
      'Add -o wide to see why a path is marked, which program starts which, and what --restrict',
    );
    expect(stderr).not.toMatch(/└─|With --restrict/);
  });

  it('are shown as a tree by review -o wide', async () => {
    const { stderr } = await clusterWith(CHAINS.valkey).run('proposal review deploy-web -o wide');
    expect(stderr).toContain('With --restrict, the application may not start /bin/dash, /bin/find, ');
    expect(stderr).toContain(`Programs of container app:
  start-up
  ├─ /entry.sh
  └─ /bin/dash (runs a script)
     ├─ /bin/id
     ├─ /bin/find
     │  └─ /bin/chown
`);
    expect(stderr).toContain(`  probes and hooks
  └─ /bin/dash ["sh","-c","valkey-cli ping | grep PONG"]
     ├─ /bin/valkey-cli
     └─ /bin/grep
  application
  └─ /bin/valkey-server (keeps running)
`);
  });

  it.each([
    [{ ...CHAINS.valkey, execs: CHAINS.valkey.execs.slice(0, 7) }, false],
    [CHAINS.web, true],
  ] as const)(
    'mark a shell in the list of proposals only if the application starts it (%#)',
    async (chain, isMarked) => {
      const { stdout } = await clusterWith(chain).run('proposal list');
      expect(stdout.includes('dangerous')).toBe(isMarked);
    },
  );

  it('name the program that needs a shell', async () => {
    const { stderr } = await clusterWith(CHAINS.web).run('proposal review deploy-web -o wide');
    expect(stderr).toContain(
      'the application can still run /bin/dash and every program that it starts, because /app/server runs it with commands',
    );
  });

  it('that somebody else wrote, and that are no single paths, are warnings', async () => {
    const cluster = createFakeCluster();
    const executables = { allowedInScripts: ['/**'], violationArguments: 'Record' };
    const spec = { rulesByContainer: { app: { executables } } };
    cluster.put(PROPOSALS, { ...workloadPolicyProposalObject(learnChain(CHAINS.web)), spec });
    const { code, stderr } = await cluster.run('proposal review deploy-web');
    expect(stderr).toMatch(/warning: .* every program that matches \/\*\*\nwarning: .* can hold secrets/);
    expect(code).toBe(3);
  });

  it('are not written without --restrict', async () => {
    const cluster = clusterWith(CHAINS.valkey);
    const before = cluster.get(PROPOSALS, 'deploy-web');
    const { stderr } = await cluster.run('promote deploy-web --no-wait');
    expect(stderr).not.toContain('--restrict');
    expect(cluster.get(PROPOSALS, 'deploy-web')?.['spec']).toEqual(before?.['spec']);
  });

  it('are written in one update with the label', async () => {
    const cluster = clusterWith(CHAINS.postgres);
    let writes = 0;
    cluster.written = () => {
      writes++;
    };
    const { code, stderr } = await cluster.run('promote deploy-web --restrict --no-wait');
    expect([code, writes]).toEqual([0, 1]);
    expect(stderr).toContain('This shell command stays allowed: locale -a');
    const executables = { allowed: ['/pg/postgres'], drift: 'Deny', unlistedCommands: 'Deny' };
    expect(cluster.get(PROPOSALS, 'deploy-web')).toMatchObject({
      metadata: { labels: { [PROMOTE_LABEL]: 'monitor' } },
      spec: { rulesByContainer: { app: { executables } } },
    });
  });

  it('fail the promotion if they cannot be derived, or come too late', async () => {
    const cluster = clusterWith({ ...CHAINS.valkey, execs: CHAINS.valkey.execs.slice(1) });
    const early = await cluster.run('promote deploy-web --restrict');
    expect(early.stderr).toContain(
      'cannot be restricted: container app: learning did not see this container start',
    );
    expect(cluster.get(PROPOSALS, 'deploy-web')?.metadata.labels).toBeUndefined();
    cluster.put(POLICIES, {
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      spec: { ...(cluster.get(PROPOSALS, 'deploy-web')?.['spec'] as object), mode: 'monitor' },
      metadata: { name: 'deploy-web', labels: { [PROMOTED_FROM_LABEL]: 'deploy-web' } },
    });
    const late = await cluster.run('promote deploy-web --restrict');
    expect(late.stderr).toContain('was already promoted without --restrict');
    expect([early.code, late.code]).toEqual([1, 1]);
  });
});
