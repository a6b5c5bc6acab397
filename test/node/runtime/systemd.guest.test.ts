import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, before, describe, it } from 'node:test';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { runAgentCommand } from '../../harness/runtime/agent-process.ts';
import { restartContainerdAndReconnect } from '../../harness/runtime/containerd-process.ts';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { DENIED, mustBeDenied, mustRun } from '../../harness/runtime/expectations.ts';
import { configurePodNetwork } from './pod-network.ts';
import {
  containerPid,
  execIn,
  type Pod,
  type PodSpec,
  removePod,
  restartContainer,
  runPod,
  startContainer,
} from '../../harness/runtime/pod.ts';
import { replicaOf, waitForProposal } from '../../harness/runtime/proposals.ts';

const PAUSE = '/opt/test/pause';
const MAIN = { name: 'main', command: [PAUSE] };
const ALLOWED = { main: [PAUSE, '/bin/sh', '/usr/bin/cat'] };
const LABELS = { [POLICY_LABEL]: 'web' };
const OCI_RUNTIMES = ['runc', 'crun'] as const;

enforcedSuite('containerd with the systemd cgroup driver', (suite) => {
  const { cri } = suite;
  const pods: Pod[] = [];
  const boundPods = new Map<string, Pod>();

  const run = async (spec: PodSpec): Promise<Pod> => {
    const pod = await runPod(cri, spec);
    pods.push(pod);
    return pod;
  };
  /** One protected pod for each OCI runtime, shared by the tests. */
  const boundPod = async (runtime: (typeof OCI_RUNTIMES)[number]): Promise<Pod> => {
    const pod =
      boundPods.get(runtime) ??
      (await run({ name: `web-${runtime}`, runtime, labels: LABELS, containers: [MAIN] }));
    boundPods.set(runtime, pod);
    return pod;
  };
  const mustBeEnforced = async (...checked: readonly Pod[]): Promise<void> => {
    for (const pod of checked) {
      await mustRun(cri, pod, 'main', ['/usr/bin/cat', '/etc/passwd']);
      await mustBeDenied(cri, pod, 'main', ['/usr/bin/id']);
    }
  };

  before(async () => {
    await configurePodNetwork();
    await suite.enforcer.apply({ name: 'web', mode: 'protect', allowed: ALLOWED });
  });
  after(async () => await Promise.all(pods.map((pod) => removePod(cri, pod))));

  for (const runtime of OCI_RUNTIMES) {
    describe(runtime, () => {
      it('a pod with a policy starts', async () => {
        const pid = await containerPid(cri, await boundPod(runtime), 'main');
        const cgroup = await readFile(`/proc/${pid}/cgroup`, 'utf8');
        assert.match(cgroup, runtime === 'crun' ? /\.scope\/container$/m : /\.scope$/m);
      });

      it('an unlisted executable is denied in an exec and in the shell of a probe', async () => {
        const pod = await boundPod(runtime);
        await mustBeEnforced(pod);
        const probe = await execIn(cri, pod, 'main', ['/bin/sh', '-c', '/usr/bin/whoami || exit 7']);
        assert.ok(probe.started);
        assert.equal(probe.exitCode, 7);
        assert.match(probe.stderr, DENIED);
        await suite.enforcer.violation({
          podName: pod.spec.name,
          executablePath: '/usr/bin/id',
          action: 'protect',
        });
      });

      it('a pod without a policy is unrestricted and learned', async () => {
        const pod = await run({ ...replicaOf(`shop-${runtime}`), runtime, containers: [MAIN] });
        await mustRun(cri, pod, 'main', ['/usr/bin/id']);
        await waitForProposal(suite.enforcer, `shop-${runtime}`, [PAUSE, '/usr/bin/id']);
      });

      it('a pod with an unknown policy is refused, and can be retried with restartPolicy: Never', async () => {
        const name = `job-${runtime}`;
        const pod = await run({ name, runtime, labels: { [POLICY_LABEL]: name }, containers: [] });
        for (let attempt = 0; attempt < 2; attempt++) {
          await assert.rejects(
            startContainer(cri, pod, MAIN),
            /CreateContainer: .*the policy does not exist/,
          );
        }
        // With restartPolicy: Never the kubelet retries only if the runtime has no record of the container.
        const { containers } = await cri.call('ListContainers', {});
        assert.ok(containers.every(({ podSandboxId }) => podSandboxId !== pod.sandboxId));
        await suite.enforcer.apply({ name, mode: 'protect', allowed: ALLOWED });
        const refusals = suite.enforcer.agent.log.filter(
          ({ podName, level }) => podName === name && level === 'error',
        );
        assert.equal(refusals.length, 1);
        await startContainer(cri, pod, MAIN);
        await mustBeDenied(cri, pod, 'main', ['/usr/bin/id']);
      });

      it('a pod with hostUsers: false is enforced', async () => {
        const pod = await run({
          name: `userns-${runtime}`,
          runtime,
          labels: LABELS,
          hostUsers: false,
          containers: [MAIN],
        });
        assert.match(
          await mustRun(cri, pod, 'main', ['/usr/bin/cat', '/proc/self/uid_map']),
          /0 +65536 +65536/,
        );
        await mustBeDenied(cri, pod, 'main', ['/usr/bin/id']);
      });
    });
  }

  it('a pod without any labels is unrestricted', async () => {
    await mustRun(cri, await run({ name: 'plain', runtime: 'crun', containers: [MAIN] }), 'main', [
      '/usr/bin/id',
    ]);
  });

  it('agent check names the version and the cgroup driver', async () => {
    const { stdout } = await runAgentCommand(['check']);
    assert.equal(
      /^ok +runtime +containerd (1\.7|2)\..*, cgroup driver systemd\.$/m.exec(stdout)?.[1],
      process.env['EXPECTED_CONTAINERD_VERSION'],
      stdout,
    );
  });

  it('pods stay enforced while the agent is killed and replaced', async () => {
    const running = [await boundPod('runc'), await boundPod('crun')];
    await suite.enforcer.agent.signal('SIGKILL');
    await mustBeEnforced(...running);
    await suite.enforcer.restart();
    await mustBeEnforced(...running);
    await mustBeDenied(cri, await boundPod('crun'), 'main', ['/usr/bin/ls']);
    await suite.enforcer.violation({ podName: 'web-crun', executablePath: '/usr/bin/ls' });
  });

  it('running and new containers are enforced after a restart of containerd', async () => {
    const running = [await boundPod('runc'), await boundPod('crun')];
    await restartContainerdAndReconnect(suite.enforcer.agent);
    await mustBeEnforced(...running);
    for (const pod of running) await restartContainer(cri, pod, 'main');
    await mustBeEnforced(...running);
  });
});
