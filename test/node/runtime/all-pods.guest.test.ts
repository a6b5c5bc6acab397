import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { CLUSTER_POLICY_LABEL, MODE_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { MountConfig } from '../../harness/runtime/cri.ts';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { mustBeDenied, mustRun } from '../../harness/runtime/expectations.ts';
import { type Pod, removePod, runPod } from '../../harness/runtime/pod.ts';
import type { PolicySpec } from '../../harness/runtime/policy-files.ts';
import { replicaOf, waitForProposal } from '../../harness/runtime/proposals.ts';
import { createVolumes, ON_VOLUME } from './volumes.ts';

const namespace = 'guarded';
const COPY = '/tmp/copy';
const DENIED = '/usr/bin/id';
const ONLY_IMAGES = { drift: 'Deny', imageFiles: 'All', readOnlyVolumes: 'Allow' };

function forAllPods(name: string, executables: object): PolicySpec {
  const more = { binding: { allPods: true }, defaultRules: { executables } };
  return { name, namespace, mode: 'protect', allowed: {}, more };
}

const CLUSTER = { ...forAllPods('cluster', ONLY_IMAGES), labels: { [CLUSTER_POLICY_LABEL]: 'only-images' } };
const NAMESPACE = forAllPods('all', { ...ONLY_IMAGES, denied: ['/usr/bin/i*', '/srv/tools/marker'] });
const WEAK: PolicySpec = {
  name: 'weak',
  namespace,
  mode: 'monitor',
  allowed: {},
  more: { defaultRules: { executables: { imageFiles: 'All' } } },
};

enforcedSuite('policies for all pods', (suite) => {
  const { cri } = suite;
  let mounts: readonly MountConfig[];
  let early: Pod;

  before(async () => {
    mounts = await createVolumes(cri, '/var/lib/all-pods');
    const containers = [{ name: 'main', mounts, command: [ON_VOLUME.readOnlyPause] }];
    early = await runPod(cri, { ...replicaOf('early'), namespace, containers });
    const script = `cp /opt/test/marker ${COPY}; /data/pause >/dev/null 2>&1 &`;
    await mustRun(cri, early, 'main', ['/bin/sh', '-c', script]);
    await suite.enforcer.apply(WEAK);
    await suite.enforcer.apply(CLUSTER);
    await suite.enforcer.apply(NAMESPACE);
  });
  after(async () => await removePod(cri, early));

  it('bind a running pod, report what already runs to each policy, and still learn', async () => {
    for (const policyName of ['cluster', 'all'])
      await suite.enforcer.violation({ policyName, executablePath: '/data/pause', origin: 'snapshot' });
    const reported = (await suite.enforcer.violations()).map(({ executablePath }) => executablePath);
    assert.deepEqual(reported, ['/data/pause', '/data/pause']);
    await mustBeDenied(cri, early, 'main', [DENIED]);
    await suite.enforcer.violation({ policyName: 'all', executablePath: DENIED, reason: 'Denied' });
    await mustRun(cri, early, 'main', ['/usr/bin/ls']);
    await waitForProposal(suite.enforcer, 'early', ['/usr/bin/ls']);
  });

  for (const runtime of ['runc', 'crun'] as const) {
    it(`allow read-only volumes from the first exec, and no label weakens them: ${runtime}`, async () => {
      const containers = [{ name: 'main', mounts, command: [ON_VOLUME.readOnlyPause] }];
      const spec = { name: runtime, namespace, runtime, labels: { [MODE_LABEL]: 'monitor' }, containers };
      await suite.withPod('weak', spec, async (pod) => {
        await mustRun(cri, pod, 'main', [ON_VOLUME.probe]);
        await mustBeDenied(cri, pod, 'main', [ON_VOLUME.alsoWritable]);
        const { readOnlyPause: executablePath } = ON_VOLUME;
        await suite.enforcer.violation({
          podName: runtime,
          policyName: 'weak',
          executablePath,
          readOnlyVolume: true,
        });
      });
    });
  }

  describe('with read-only mounts that are written in another way', () => {
    let pod: Pod;
    let layers = '';
    const upperLayerOf = async (of: Pod): Promise<string> =>
      /upperdir=([^,]+)/.exec(
        await mustRun(cri, of, 'main', ['/usr/bin/cat', '/proc/self/mountinfo']),
      )?.[1] ?? assert.fail();

    before(async () => {
      layers = dirname(dirname(await upperLayerOf(early)));
      const command = ['/opt/test/pause'];
      const containers = [
        {
          name: 'main',
          command,
          mounts: [
            ...mounts,
            { hostPath: layers, containerPath: '/layers', readonly: true },
            { hostPath: '/var/lib/all-pods/tools', containerPath: '/srv/tools', readonly: true },
          ],
        },
        { name: 'writer', command, mounts: mounts.map((mount) => ({ ...mount, readonly: false })) },
      ];
      pod = await runPod(cri, { name: 'layers', namespace, runtime: 'crun', containers });
    });
    after(async () => await removePod(cri, pod));

    it("deny a new file through a mount of the container's own upper layer", async () => {
      await mustRun(cri, pod, 'main', ['/usr/bin/cp', '/opt/test/marker', COPY]);
      const layer = (await upperLayerOf(pod)).replace(layers, '/layers');
      await mustBeDenied(cri, pod, 'main', [`${layer}${COPY}`]);
    });

    it('warn about a denied program on a volume that a rename can move', async () => {
      await mustBeDenied(cri, pod, 'main', ['/srv/tools/marker']);
      await suite.enforcer.agent.waitForText(['"podName":"layers"', '"mountPoints":["/srv/tools"]']);
    });

    it('known gap: a file runs that a second container wrote to a read-only volume', async () => {
      await mustRun(cri, pod, 'writer', ['/usr/bin/cp', '/opt/test/marker', '/tools/dropped']);
      await mustRun(cri, pod, 'main', ['/tools/dropped']);
    });
  });

  it('stay in force while the agent is replaced, and count each exec once for each policy', async () => {
    await mustBeDenied(cri, early, 'main', [COPY]);
    for (const policyName of ['cluster', 'all'])
      await suite.enforcer.violation({ policyName, executablePath: COPY });
    await suite.enforcer.agent.signal('SIGKILL');
    await mustBeDenied(cri, early, 'main', [COPY]);
    const agent = await suite.enforcer.restart();
    await agent.waitFor({ msg: 'containers of the runtime are bound', boundLate: 0, repaired: 0 });
    await mustBeDenied(cri, early, 'main', [COPY]);
    await mustRun(cri, early, 'main', [ON_VOLUME.readOnly]);
    for (const policyName of ['cluster', 'all'])
      await suite.enforcer.violation({ policyName, executablePath: COPY, occurrences: 3 });
  });

  it('end with their files', async () => {
    for (const name of ['cluster', 'all']) await suite.enforcer.remove(name);
    for (const name of ['cluster', 'all'])
      await suite.enforcer.agent.waitFor({ msg: 'policy removed', policy: `${namespace}/${name}` });
    await mustRun(cri, early, 'main', [COPY]);
  });
});
