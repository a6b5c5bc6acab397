import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

it('denies a downloaded program, alerts on it, and ends temporary monitor mode', async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.run('protect cluster --mode protect --yes');
  expect(web.exec('/tmp/miner', { fileState: 'Created' })).toBe('denied');
  await cluster.untilQuiet();
  expect(await cluster.alerts()).toMatchObject([{ workload: 'web', severity: 'critical' }]);

  await cluster.run('unprotect deploy/web --for 10m --reason incident');
  expect(web.exec('/tmp/miner', { fileState: 'Created' })).toBe('reported');
  await cluster.advance('10m');
  expect(web.exec('/tmp/miner', { fileState: 'Created' })).toBe('denied');
});
