// A number without a unit could mean seconds or days, so only the options for timeouts accept one.
import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

it.each([
  'proposal prune deploy-web --unused-for 14',
  'policy allow only-images app /data/tool --for 14',
  'policy set only-images app libraries=Allow --for 14',
  'policy canary only-images --for 14',
  'unprotect deploy/web --for 14 --reason incident',
  'unprotect namespace shop --for 14 --reason incident',
  'unprotect cluster --for 14 --reason incident',
  'violations --since 14',
])('"%s" asks for a unit, and changes nothing', async (line) => {
  const cluster = await startCluster({ learning: true });
  await cluster.deploy('web');
  await cluster.untilQuiet();
  await cluster.run('protect namespace shop --mode protect --yes');
  await cluster.untilQuiet();
  const before = cluster.policy('only-images');

  const { code, stderr } = await cluster.tryRun(line);
  expect([code, stderr]).toEqual([2, expect.stringContaining('14 has no unit; write 14s, 14m, 14h or 14d')]);
  expect(cluster.policy('only-images')).toEqual(before);
});

it('accepts a unit, a zero, and the seconds of a timeout', async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.run('protect namespace shop --mode protect --yes --timeout 60 --request-timeout 60');
  await cluster.run('policy allow only-images app /data/tool --for 14m --wait');
  expect(web.exec('/data/tool', { fileState: 'Volume' })).toBe('allowed');
  await cluster.run('policy allow only-images app /data/tool --for 0 --wait');
  expect(web.exec('/data/tool', { fileState: 'Volume' })).toBe('denied');
});
