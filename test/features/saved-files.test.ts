// A file that was saved with `kubectl get -o yaml` during an opening.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { withStoredExceptions } from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

const MINER = ['/tmp/miner', { fileState: 'Created' }] as const;
const openingOf = (name: string) =>
  `temporary monitor mode for every container of Deployment ${name} in namespace shop, until 20`;

async function save(object: KubeObject): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'saved-files-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const path = join(directory, 'policy.json');
  await writeFile(path, JSON.stringify(object));
  return path;
}

describe.each(['cluster', 'namespace shop'])('of the policy of the %s', (scope) => {
  async function startWithSavedOpening() {
    const cluster = await startCluster();
    const [web, cart] = [await cluster.deploy('web'), await cluster.deploy('cart')];
    await cluster.run(`protect ${scope} --mode protect --yes`);
    expect(await cluster.run('unprotect deploy/web --for 1h --reason first')).not.toContain('warning');
    const stored = cluster.clusterPolicy('only-images') ?? cluster.policy('only-images') ?? expect.fail();
    const { resourceVersion: _version, managedFields: _fields, ...metadata } = stored.metadata;
    const file = { ...stored, metadata };
    const messagesOf = async (reason: string) => {
      await cluster.untilQuiet();
      return cluster
        .events()
        .flatMap((event) => (event['reason'] === reason ? [String(event['message'])] : []));
    };
    return { cluster, web, cart, file, messagesOf };
  }

  it('reopens one workload and closes another, and the diff, admission and Events report it', async () => {
    const { cluster, web, cart, file, messagesOf } = await startWithSavedOpening();
    expect(await cluster.run('unprotect deploy/web --for 0')).not.toContain('warning');
    await cluster.run('unprotect deploy/cart --for 1h --reason second');
    const path = await save(file);
    for (const line of [`policy diff -f ${path}`, `policy diff only-images -f ${path}`]) {
      const { code, stdout, stderr } = await cluster.tryRun(line);
      expect(code).toBe(3);
      expect(stdout).toContain(`+ adds ${openingOf('web')}`);
      expect(stdout).toContain(`- removes ${openingOf('cart')}`);
      expect(stderr).toContain('does not belong in git');
      expect((await cluster.tryRun(`${line} -o json`)).stdout).toContain(openingOf('web'));
    }

    expect(await cluster.apply(file)).toEqual([
      expect.stringContaining(`this write adds ${openingOf('web')}`),
      expect.stringContaining(`this write removes ${openingOf('cart')}`),
      expect.stringMatching(/does not belong in git.* export$/),
    ]);
    expect(await messagesOf('ExceptionGranted')).toContainEqual(
      expect.stringMatching(/Deployment web .* added by git/),
    );
    expect(await messagesOf('ExceptionWithdrawn')).toContainEqual(expect.stringContaining('Deployment cart'));
    expect([web.exec(...MINER), cart.exec(...MINER)]).toEqual(['reported', 'denied']);
    expect(await cluster.apply(file)).toEqual([]);
  });

  it('extends an opening that was shortened', async () => {
    const { cluster, file, messagesOf } = await startWithSavedOpening();
    await cluster.run('unprotect deploy/web --for 10m');
    expect(await cluster.apply(file)).toContainEqual(expect.stringContaining(`extends ${openingOf('web')}`));
    expect(await messagesOf('ExceptionExtended')).toEqual([expect.stringContaining('added by git')]);
  });

  it('makes the next clean file remove the openings, which a clean file otherwise keeps', async () => {
    const { cluster, file } = await startWithSavedOpening();
    const clean = { ...file, metadata: withStoredExceptions(file.metadata, undefined) };
    const diff = `policy diff -f ${await save(clean)}`;
    expect(await cluster.run(diff)).toContain('No differences found');
    await cluster.apply(file);
    expect((await cluster.tryRun(diff)).stdout).toContain(`- removes ${openingOf('web')}`);
    expect(await cluster.apply(clean)).toEqual([expect.stringContaining(`removes ${openingOf('web')}`)]);
  });

  it('does not belong in git, says check', async () => {
    const { cluster, file } = await startWithSavedOpening();
    const template = { spec: { containers: [] } };
    const workload = {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { name: 'web' },
      spec: { template },
    };
    const policyOnly = `check -f ${await save(file)}`;
    expect((await cluster.tryRun(policyOnly)).stderr).toContain('does not belong in git');
    const { stdout } = await cluster.tryRun(`${policyOnly} -f ${await save(workload)} -n shop`);
    expect(stdout).toMatch(/warn .*does not belong in git/);
    expect(stdout).toContain(`the file has ${openingOf('web')}`);
  });
});

it.each([
  ['Cronjob', 'CronJob'],
  ['Statefulset', 'StatefulSet'],
  ['Deploy', 'Deployment'],
  ['Deployments', 'Deployment'],
])('an exception for the kind %s loads, with a warning that names %s', async (kind, meant) => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  const exceptions = [kind, meant, 'Rollout'].map((each) => ({
    workload: { kind: each, name: 'x' },
    mode: 'monitor',
  }));
  const spec = {
    mode: 'protect',
    binding: { allPods: true },
    defaultRules: { executables: { imageFiles: 'All' } },
    exceptions,
  };
  const policy = { apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name: 'own' }, spec };
  const warning = expect.stringContaining(
    `"${kind}"; if you mean the built-in kind, write ${meant}`,
  ) as string;
  expect((await cluster.apply(policy)).filter((each) => each.includes('has no effect'))).toEqual([warning]);
  expect((await cluster.tryRun(`check -f ${await save(policy)}`)).stderr).toEqual(warning);
  await cluster.untilQuiet();
  expect(web.exec(...MINER)).toBe('denied');
});
