import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

it('only warns of what a trial reports, and pages for it once the rules are adopted', async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  const startShell = () => web.exec('/bin/sh', { command: ['sh', '-c', 'id'] });
  await cluster.run('protect cluster --mode protect --yes');
  await cluster.run('protect cluster --restrict --yes');
  expect(startShell()).toBe('reported');
  await cluster.untilQuiet();
  expect(await cluster.alerts()).toMatchObject([
    { policy_name: 'cluster-policy-trial', severity: 'warning' },
  ]);

  await cluster.run('protect cluster --mode protect --yes');
  expect(startShell()).toBe('denied');
  await cluster.untilQuiet();
  expect(await cluster.alerts()).toMatchObject([{ policy_name: 'cluster-policy', severity: 'critical' }]);
});

it('pages once a denied probe keeps repeating, until that is acknowledged', async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.run('protect cluster --mode protect --yes');
  await cluster.run('policy set only-images app imageFiles=Listed --workload deploy/web --wait');
  const probe = async (times: number) => {
    for (let count = 0; count < times; count++) {
      expect(web.exec('/app/health', { caller: 'Runtime', descendsFromRuntime: true })).toBe('denied');
      await cluster.advance('10s');
    }
    await cluster.advance('1m');
    return await cluster.alerts();
  };
  expect(await probe(3)).toMatchObject([{ cause: 'session', severity: 'warning' }]);
  expect(await probe(7)).toMatchObject([{ cause: 'other', severity: 'critical' }]);

  await cluster.run('policy ack cluster-policy --all --reason known');
  expect(await probe(1)).toEqual([]);
  expect(await probe(10)).toEqual([]);
});

it("escapes and shortens a tenant's paths in every label", async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.run('protect cluster --mode protect --yes');
  const path = (name: string) => `/tmp/<b>/${'x'.repeat(220)}/\`${name}\``;
  web.exec(path('program'), { fileState: 'Created', caller: path('caller') });
  await cluster.untilQuiet();

  const label = (name: string) =>
    String.raw`/tmp/\x3cb\x3e/${'x'.repeat(84)}…${'x'.repeat(91 - name.length)}/\x60${name}\x60`;
  expect(await cluster.alerts()).toMatchObject([{ executable: label('program'), caller: label('caller') }]);
});

it('does not call the file of an init container dropped', async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.run('protect cluster --yes');
  await cluster.run('policy set only-images app initFiles=Deny --workload deploy/web --wait');
  web.exec('/plugins/aws', { fileState: 'Volume', initFile: 'Left' });
  await cluster.untilQuiet();
  expect(await cluster.alerts()).toMatchObject([{ cause: 'other', severity: 'warning' }]);
});
