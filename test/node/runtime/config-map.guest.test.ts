import assert from 'node:assert/strict';
import { mkdir, readFile, rename, symlink, writeFile } from 'node:fs/promises';
import { it } from 'node:test';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { mustBeDenied, mustRun } from '../../harness/runtime/expectations.ts';
import { type PodSpec, removePod, runPod } from '../../harness/runtime/pod.ts';
import { promote, replicaOf, waitForProposal } from '../../harness/runtime/proposals.ts';

const PAUSE = '/opt/test/pause';
const SCRIPTS = ['ping.sh', 'other.sh'];

/** Writes a revision of the volume as the kubelet does. Each script prints the revision. */
async function writeRevision(volume: string, revision: string): Promise<void> {
  await mkdir(`${volume}/${revision}`, { recursive: true });
  for (const name of SCRIPTS) {
    await writeFile(`${volume}/${revision}/${name}`, `#!/bin/sh\necho ${revision}\n`, { mode: 0o755 });
  }
  await symlink(revision, `${volume}/..data_tmp`);
  await rename(`${volume}/..data_tmp`, `${volume}/..data`);
}

async function createPodSpec(volume: string, revision: string): Promise<PodSpec> {
  await writeRevision(volume, revision);
  for (const name of SCRIPTS) await symlink(`..data/${name}`, `${volume}/${name}`);
  const mounts = [{ hostPath: volume, containerPath: '/health', readonly: true }];
  return { ...replicaOf('redis'), containers: [{ name: 'main', command: [PAUSE], mounts }] };
}

enforcedSuite('a ConfigMap script', (suite) => {
  const { cri } = suite;

  it('is learned in one pod and runs in the next in protect mode, also after an update', async () => {
    const first = await runPod(
      cri,
      await createPodSpec('/var/lib/first', '..2026_03_01_08_00_00.1111111111'),
    );
    await mustRun(cri, first, 'main', ['/health/ping.sh']);
    await removePod(cri, first);
    const file = await waitForProposal(suite.enforcer, 'redis', [PAUSE, '/health/ping.sh']);
    assert.doesNotMatch(await readFile(file, 'utf8'), /\.\.2026/);

    const policy = await promote(suite.enforcer, file);
    const spec = await createPodSpec('/var/lib/second', '..2026_03_02_09_30_00.2222222222');
    await suite.withPod(policy, spec, async (pod) => {
      assert.match(await mustRun(cri, pod, 'main', ['/health/ping.sh']), /2222222222/);
      await writeRevision('/var/lib/second', '..2026_03_03_10_45_00.333333333');
      assert.match(await mustRun(cri, pod, 'main', ['/health/ping.sh']), /333333333/);
      await mustBeDenied(cri, pod, 'main', ['/health/other.sh']);
      await suite.enforcer.violation({ policyName: policy, executablePath: '/health/other.sh' });
    });
  });
});
