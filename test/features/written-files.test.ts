// `policy allow --from-violations` leaves out each file that `violations` calls a possible attack.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import { ALLOW, MINER, shell, type Start, startRecording } from './rounds/scene.ts';

const ON_VOLUME: Start = ['/data/miner', { fileState: 'Volume' }];
const WRITTEN_SHELL: Start = ['/tmp/sh', { fileState: 'Created' }];
const LIBRARY: Start = ['/tmp/libx.so', { fileState: 'Created', loadedAs: 'Library' }];
const ALLOWS = 'This may be an attack in shop/web. This command allows the file';
const LISTED = { allowed: ['/app/server'] };
const DRIFT = { ...LISTED, drift: 'Deny' };

async function startWith(executables: object, start: Start) {
  const cluster = await startCluster();
  const spec = { mode: 'monitor', binding: { allPods: true }, defaultRules: { executables } };
  await cluster.apply({ apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name: 'all' }, spec });
  await cluster.untilQuiet();
  const web = await cluster.deploy('web');
  web.exec(...start);
  await cluster.untilQuiet();
  return { cluster, web };
}

it.each([
  ['a created file without drift: Deny', LISTED, MINER],
  ['a created shell', LISTED, WRITTEN_SHELL],
  ['a file on a writable volume', DRIFT, ON_VOLUME],
  ['a created library', DRIFT, LIBRARY],
  ['a created file', DRIFT, MINER],
])('leaves out %s, and prints a command that allows it with a warning', async (_, executables, start) => {
  const { cluster, web } = await startWith(executables, start);
  expect(await cluster.run('violations')).toContain(`${start[0]}: the container may have written this file`);
  const output = await cluster.run('policy allow all --from-violations --wait', { exitCode: 3 });
  expect(output).toContain('This may be an attack in shop/web');
  expect(web.pod.decide(...start).verdict).toBe('reported');
  const [named = ''] = /policy allow all --from-violations --id .*/.exec(output) ?? [];
  expect(await cluster.run(`${named} --wait`)).toContain(ALLOWS);
  expect(web.exec(...start)).toBe('allowed');
});

it('allows a created file with --allow-drift, and warns of it', async () => {
  const { cluster, web } = await startWith(DRIFT, MINER);
  expect(await cluster.run('policy allow all --from-violations --allow-drift --wait')).toContain(ALLOWS);
  expect(web.exec(...MINER)).toBe('allowed');
});

it('does not warn of a file of the image', async () => {
  const { cluster } = await startWith(DRIFT, ['/usr/bin/ls', {}]);
  expect(await cluster.run('policy allow all --from-violations')).not.toContain('attack');
});

it('leaves out a file on a writable volume under a cluster policy, also with -A', async () => {
  const cluster = await startRecording();
  const web = await cluster.deploy('web');
  web.exec(...ON_VOLUME);
  (await cluster.deploy('api')).exec(...shell('date'));
  await cluster.untilQuiet();
  expect(await cluster.run(ALLOW)).toMatch(
    /warning: these files may be an attack.*: \/data\/miner in shop\/web\n/,
  );
  expect(web.exec(...ON_VOLUME)).toBe('reported');

  expect(await cluster.run('policy allow only-images --from-violations --wait', { exitCode: 3 })).toContain(
    'warning: app: /data/miner was left out, because the container may have written this file',
  );
  expect(web.exec(...ON_VOLUME)).toBe('reported');
});
