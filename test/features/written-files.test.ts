// `policy allow --from-violations` warns of each file that `violations` calls a possible attack.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import { ALLOW, MINER, shell, type Start, startRecording } from './rounds/scene.ts';

const ON_VOLUME: Start = ['/data/miner', { fileState: 'Volume' }];
const WRITTEN_SHELL: Start = ['/tmp/sh', { fileState: 'Created' }];
const LIBRARY: Start = ['/tmp/libx.so', { fileState: 'Created', loadedAs: 'Library' }];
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
  ['a created file without drift: Deny', LISTED, MINER, '', 'allowed'],
  ['a created shell', LISTED, WRITTEN_SHELL, '', 'allowed'],
  ['a file on a writable volume', DRIFT, ON_VOLUME, '', 'allowed'],
  ['a created library', DRIFT, LIBRARY, '', 'allowed'],
  ['a created file with --allow-drift', DRIFT, MINER, ' --allow-drift', 'allowed'],
  ['a created file that it leaves out', DRIFT, MINER, '', 'reported'],
])('warns of %s', async (_, executables, start, flags, verdict) => {
  const { cluster, web } = await startWith(executables, start);
  const warning = `warning: app: ${start[0]}: the container may have written this file. This may be an attack in shop/web`;
  expect(await cluster.run('violations')).toContain(`${start[0]}: the container may have written this file`);
  for (const ending of [' --dry-run', '']) {
    const { stderr } = await cluster.tryRun(`policy allow all --from-violations${flags}${ending}`);
    expect(stderr).toContain(warning);
    expect(stderr.includes('This command allows the file')).toBe(verdict === 'allowed');
  }
  await cluster.untilQuiet();
  expect(web.exec(...start)).toBe(verdict);
});

it('does not warn of a file of the image', async () => {
  const { cluster } = await startWith(DRIFT, ['/usr/bin/ls', {}]);
  expect(await cluster.run('policy allow all --from-violations')).not.toContain('attack');
});

it('warns of a file on a writable volume under a cluster policy, also with -A, which leaves it out', async () => {
  const cluster = await startRecording();
  const web = await cluster.deploy('web');
  web.exec(...ON_VOLUME);
  (await cluster.deploy('api')).exec(...shell('date'));
  await cluster.untilQuiet();
  expect(await cluster.run(ALLOW)).toMatch(
    /warning: these files may be an attack.*: \/data\/miner in shop\/web\n/,
  );
  expect(web.exec(...ON_VOLUME)).toBe('reported');

  expect(await cluster.run('policy allow only-images --from-violations --wait')).toContain(
    'warning: app: /data/miner: the container may have written this file. This may be an attack',
  );
  expect(web.exec(...ON_VOLUME)).toBe('allowed');
});
