// What `unprotect --for` and the buttons Pause and End can reach: workloads without a running pod, and cluster policies
// whose copies are out of date.
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { describe, expect, it } from 'vitest';
import type { Action } from '../../kubectl-plugin/src/ui/server/actions.ts';
import { runAction } from '../../kubectl-plugin/src/ui/server/run-action.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { MINER } from './rounds/scene.ts';

const FOR_AN_HOUR = '--for 1h --reason incident';
const JOBS = { group: 'batch', version: 'v1', plural: 'jobs' };

async function actOnPage(cluster: MemoryCluster, action: Action): Promise<string> {
  const target = { client: cluster.api.client, signal: new AbortController().signal };
  const { changes, error } = await cluster.finish(runAction(target, action, { kind: 'preview' }));
  expect(error).toEqual([]);
  await cluster.advance('5s');
  const applied = await cluster.finish(runAction(target, action, { kind: 'apply', changes }));
  expect(applied.error).toEqual([]);
  return applied.output.join('\n');
}

describe('a Job without a running pod', () => {
  async function startFailedJob() {
    const cluster = await startCluster();
    await cluster.deploy('web');
    await cluster.run('protect cluster --mode protect --yes');
    const job = await cluster.deploy('migrate', { kind: 'Job' });
    expect(job.exec(...MINER)).toBe('denied');
    await job.pod.finish('Failed');
    await cluster.untilQuiet();
    const remove = async () => {
      const path = objectPath({ resource: JOBS, namespace: 'shop', name: 'migrate' });
      await cluster.request({ method: 'DELETE', path });
      await cluster.untilQuiet();
    };
    return { cluster, remove };
  }

  it.each(['failed', 'deleted'])('can be paused for its next attempt after it has %s', async (state) => {
    const { cluster, remove } = await startFailedJob();
    if (state === 'deleted') await remove();
    expect(await cluster.run(`unprotect job/migrate ${FOR_AN_HOUR}`)).toContain('Switched');
    if (state === 'failed') await remove();
    const next = await cluster.deploy('migrate', { kind: 'Job' });
    expect(next.exec(...MINER)).toBe('reported');
    await cluster.run('unprotect job/migrate --for 0');
    expect(next.exec(...MINER)).toBe('denied');
  });

  it('is not found under a mistyped name', async () => {
    const { cluster } = await startFailedJob();
    for (const options of [FOR_AN_HOUR, '--for 0'])
      expect((await cluster.tryRun(`unprotect job/migrat ${options}`)).stderr).toContain('not found');
  });
});

it('ends the pause of a workload that has been deleted since', async () => {
  const cluster = await startCluster();
  await cluster.deploy('web');
  await cluster.run('protect cluster --mode protect --yes');
  await cluster.run(`unprotect deploy/web ${FOR_AN_HOUR}`);
  const resource = { group: 'apps', version: 'v1', plural: 'deployments' };
  await cluster.request({ method: 'DELETE', path: objectPath({ resource, namespace: 'shop', name: 'web' }) });
  await cluster.untilQuiet();
  expect(await cluster.run('unprotect deploy/web --for 0')).toContain('Ended');
  expect((await cluster.deploy('web')).exec(...MINER)).toBe('denied');
});

it('rejects a reason that is too long to be stored', async () => {
  const cluster = await startCluster();
  await cluster.deploy('web');
  await cluster.run('protect cluster --mode protect --yes');
  const pause = 'unprotect deploy/web --for 1h --reason';
  expect((await cluster.tryRun(`${pause} ${'x'.repeat(1_025)}`)).stderr).toContain(
    'the reason is longer than 1024 characters',
  );
  expect(await cluster.run(`${pause} ${'x'.repeat(1_024)}`)).toContain('Switched');
});

const SCOPES = {
  'namespace shop': { namespace: 'shop', isManaged: true },
  'deploy/web': { namespace: 'shop', isManaged: true, workload: { kind: 'Deployment', name: 'web' } },
};

describe.each(['namespace shop', 'deploy/web'] as const)('without a controller, the pause of %s', (scope) => {
  const ways = {
    command: {
      pause: async (cluster: MemoryCluster) => await cluster.run(`unprotect ${scope} ${FOR_AN_HOUR}`),
      end: async (cluster: MemoryCluster) => await cluster.run(`unprotect ${scope} --for 0`),
    },
    page: {
      pause: async (cluster: MemoryCluster) =>
        await actOnPage(cluster, { kind: 'pause', ...SCOPES[scope], time: '1h', reason: 'incident' }),
      end: async (cluster: MemoryCluster) =>
        await actOnPage(cluster, { kind: 'closeOpening', ...SCOPES[scope] }),
    },
  };

  async function startWithoutController() {
    const cluster = await startCluster();
    const web = await cluster.deploy('web');
    await cluster.run('protect cluster --mode protect --yes');
    await cluster.controller.stop();
    const decide = async () => {
      await cluster.untilQuiet();
      return web.exec(...MINER);
    };
    return { cluster, decide };
  }

  it.each(['command', 'page'] as const)('begins and ends on the nodes, by the %s', async (way) => {
    const { cluster, decide } = await startWithoutController();
    await ways[way].pause(cluster);
    expect(await decide()).toBe('reported');
    await ways[way].end(cluster);
    expect(await decide()).toBe('denied');
    await cluster.controller.start();
    expect(await decide()).toBe('denied');
  });

  it.each(['command', 'page'] as const)('is ended by the %s before the copy has it', async (way) => {
    const { cluster, decide } = await startWithoutController();
    cluster.api.intercept = (_, { method, path }) => {
      if (method === 'PUT' && path.endsWith('/cluster-policy')) throw new ApiError(path, 403, {});
    };
    expect((await cluster.tryRun(`unprotect ${scope} ${FOR_AN_HOUR}`)).stderr).toContain('still denies');
    cluster.api.intercept = () => undefined;
    expect(await ways[way].end(cluster)).toContain('Ended');
    await cluster.controller.start();
    expect(await decide()).toBe('denied');
  });

  it('is not reported as ended if the user may not change the copy', async () => {
    const { cluster, decide } = await startWithoutController();
    await ways.command.pause(cluster);
    cluster.api.intercept = (_, { method, path }) => {
      if (method === 'PUT' && path.endsWith('/cluster-policy')) throw new ApiError(path, 403, {});
    };
    expect((await cluster.tryRun(`unprotect ${scope} --for 0`)).stderr).toContain('still only reports');
    expect(await decide()).toBe('reported');
  });
});

it('ends the pause of the whole cluster from the page without a controller', async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.run('protect cluster --mode protect --yes');
  await cluster.run(`unprotect cluster ${FOR_AN_HOUR}`);
  await cluster.controller.stop();
  await actOnPage(cluster, { kind: 'endClusterPause', name: 'only-images' });
  await cluster.untilQuiet();
  expect(web.exec(...MINER)).toBe('denied');
});
