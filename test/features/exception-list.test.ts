import { expect, it } from 'vitest';
import { startRecording } from './rounds/scene.ts';

it('keeps the table of exceptions narrow in a pipe, and says where the rest is', async () => {
  const cluster = await startRecording();
  await cluster.deploy('web');
  await cluster.run('policy allow only-images app /opt/tool --workload deploy/web');
  expect(await cluster.tryRun('policy exceptions')).toMatchObject({
    stdout: expect.stringContaining(' allowed: /opt/tool ') as unknown,
    stderr: '',
  });

  const paths = Array.from({ length: 20 }, (_, index) => `/opt/reports/bin/export-${index}`);
  await cluster.run(`policy allow only-images app ${paths.join(' ')} --workload deploy/web`);
  const { stdout, stderr } = await cluster.tryRun('policy exceptions');
  expect(Math.max(...stdout.split('\n').map((line) => line.length))).toBeLessThan(200);
  expect(stderr).toContain('-o wide');
  expect(await cluster.run('policy exceptions -o wide')).toContain('export-19');
  expect(await cluster.run('policy exceptions', { widths: { stdout: 80 } })).toContain('export-19');
});
