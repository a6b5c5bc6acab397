import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { expect, it } from 'vitest';
import { parseMount } from '../kernel/mount-info.ts';
import { fakeContainer, fakeReporting } from '../testing/fake-kernel.ts';
import { createMovableVolumeCheck } from './movable-volumes.ts';

const DENIED = { imageFiles: 'All', readOnlyVolumes: 'Allow', denied: ['/srv/tools/apt*', '/tools/apt'] };

/** The mount points that the agent warns about. `mounts` are mount points with their options. */
async function warnedAbout(
  executables: object,
  mounts: Readonly<Record<string, string>>,
): Promise<unknown[]> {
  const policy = parseWorkloadPolicy({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web', namespace: 'shop' },
    spec: { mode: 'protect', rulesByContainer: { main: { executables } } },
  });
  if (!policy.ok) throw new Error(JSON.stringify(policy.errors));
  const { log, lines } = fakeReporting();
  const readMounts = () =>
    Object.entries(mounts).map(([mountPoint, options], id) =>
      parseMount(`${id + 1} 1 0:${id} / ${mountPoint} ${options} - ext4 /dev/vda rw`),
    );
  const check = createMovableVolumeCheck({ policy: () => policy.value, readMounts, log });
  await check(fakeContainer({ policy: 'shop/web' }));
  return lines.flatMap(({ fields }) => fields['mountPoints']);
}

it('warns about a read-only volume with a denied or restricted program below a writable directory', async () => {
  const mounts = { '/': 'rw', '/srv/tools': 'ro', '/tools': 'ro', '/run/secrets/token': 'ro' };
  expect(await warnedAbout(DENIED, mounts)).toEqual(['/srv/tools']);
  const restricted = { ...DENIED, denied: [], allowedInScripts: ['/srv/tools/sh'] };
  expect(await warnedAbout(restricted, mounts)).toEqual(['/srv/tools']);
});

it('warns if the writable directory is on another volume', async () => {
  const rules = { ...DENIED, denied: ['/srv/a/tools/apt', '/srv/tools/apt'] };
  const mounts = { '/': 'ro', '/srv': 'rw', '/srv/a/tools': 'ro', '/srv/tools': 'ro' };
  expect(await warnedAbout(rules, mounts)).toEqual(['/srv/a/tools']);
});

it('is silent if no directory above the volume can be renamed, or the rules do not trust the volume', async () => {
  expect(await warnedAbout(DENIED, { '/': 'ro', '/srv/tools': 'ro' })).toEqual([]);
  expect(await warnedAbout(DENIED, { '/': 'rw', '/srv/tools': 'rw' })).toEqual([]);
  expect(
    await warnedAbout({ ...DENIED, readOnlyVolumes: 'Deny' }, { '/': 'rw', '/srv/tools': 'ro' }),
  ).toEqual([]);
});
