import assert from 'node:assert/strict';
import { mkdir } from 'node:fs/promises';
import { after, before, it } from 'node:test';
import { APPLICATIONS, awaitServing } from '../../harness/images/application-clients.ts';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { mustBeDenied, mustRun } from '../../harness/runtime/expectations.ts';
import { configurePodNetwork } from './pod-network.ts';
import { type Pod, type PodSpec, removePod, runPod } from '../../harness/runtime/pod.ts';
import type { PolicySpec } from '../../harness/runtime/policy-files.ts';
import { replicaOf, waitForProposal } from '../../harness/runtime/proposals.ts';

const PAUSE = '/opt/test/pause';
const MAIN = { name: 'main', command: [PAUSE] };
const COPY = '/tmp/copy';
const DEFAULT: PolicySpec = {
  name: 'base',
  mode: 'protect',
  allowed: {},
  more: {
    binding: { namespaceDefault: true },
    defaultRules: { executables: { drift: 'Deny', imageFiles: 'All' } },
  },
};

enforcedSuite('a namespace default that allows only the image', (suite) => {
  const { cri } = suite;
  const pods: Pod[] = [];
  let early: Pod;

  const run = async (spec: PodSpec): Promise<Pod> => {
    const pod = await runPod(cri, spec);
    pods.push(pod);
    return pod;
  };
  const mustBeProtected = async (pod: Pod): Promise<void> => {
    await mustRun(cri, pod, 'main', ['/usr/bin/cp', '/opt/test/marker', COPY]);
    await mustBeDenied(cri, pod, 'main', [COPY]);
  };
  const violatedPaths = async (podName: string): Promise<string[]> => [
    ...new Set(
      (await suite.enforcer.violations())
        .filter((line) => line.podName === podName)
        .map((line) => line.executablePath),
    ),
  ];

  before(async () => {
    await configurePodNetwork();
    early = await run({ ...replicaOf('early'), containers: [MAIN] });
    await mustRun(cri, early, 'main', [
      '/bin/sh',
      '-c',
      `cp ${PAUSE} /tmp/miner; /tmp/miner >/dev/null 2>&1 &`,
    ]);
    await suite.enforcer.apply(DEFAULT);
  });
  after(async () => await Promise.all(pods.map((pod) => removePod(cri, pod))));

  it('binds a running pod, reports what already runs, and still learns', async () => {
    await mustBeProtected(early);
    await suite.enforcer.violation({
      policyName: 'base',
      executablePath: '/tmp/miner',
      reason: 'Changed',
      origin: 'snapshot',
    });
    await mustRun(cri, early, 'main', ['/usr/bin/id']);
    await waitForProposal(suite.enforcer, 'early', ['/usr/bin/id']);
  });

  for (const runtime of ['runc', 'crun'] as const) {
    for (const users of [{}, { hostUsers: false }] as const) {
      const name = `${runtime}${'hostUsers' in users ? '-userns' : ''}`;
      it(`denies a new file, and nothing of the runtime: ${name}`, async () => {
        await mustBeProtected(await run({ name, runtime, ...users, containers: [MAIN] }));
        await suite.enforcer.violation({ podName: name, executablePath: COPY, reason: 'Changed' });
        assert.deepEqual(await violatedPaths(name), [COPY]);
      });
    }
  }

  it('denies what a second container wrote to a shared volume', async () => {
    await mkdir('/var/lib/shared');
    const mounts = [{ hostPath: '/var/lib/shared', containerPath: '/shared', readonly: false }];
    const writer = {
      name: 'writer',
      init: true,
      mounts,
      command: ['/usr/bin/cp', '/opt/test/marker', '/shared/tool'],
    };
    await mustBeDenied(
      cri,
      await run({ name: 'shared', containers: [writer, { ...MAIN, mounts }] }),
      'main',
      ['/shared/tool'],
    );
  });

  for (const [index, application] of APPLICATIONS.entries()) {
    const { name, image } = application;
    it(`raises no false alarm while ${name} starts and serves`, async () => {
      const pod = await run({
        name,
        runtime: index % 2 === 0 ? 'crun' : 'runc',
        containers: [{ name: 'main', image, command: [] }],
      });
      await awaitServing(application);
      // Records arrive in order, so this violation follows any false one.
      await mustRun(cri, pod, 'main', [
        '/bin/sh',
        '-c',
        `cp /usr/bin/true ${COPY} && ! /lib64/ld-linux-x86-64.so.2 ${COPY}`,
      ]);
      await suite.enforcer.violation({ podName: name, executablePath: COPY, reason: 'Changed' });
      assert.deepEqual(await violatedPaths(name), [COPY]);
    });
  }

  it('stays in force while the agent is replaced, and ends with its policy', async () => {
    await suite.enforcer.agent.signal('SIGKILL');
    await mustBeProtected(early);
    const agent = await suite.enforcer.restart();
    await agent.waitFor({ msg: 'containers of the runtime are bound', boundLate: 0 });
    await mustBeProtected(early);
    await suite.enforcer.remove('base');
    await agent.waitFor({ msg: 'policy removed' });
    await mustRun(cri, early, 'main', [COPY]);
  });
});
