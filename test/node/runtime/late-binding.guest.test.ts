import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { it } from 'node:test';
import { promisify } from 'node:util';
import { createNriPlugin } from '@runtime-enforcer/agent/nri/plugin';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { TOOLBOX_IMAGE } from '../../harness/images/names.ts';
import { readContainerStates } from '../../harness/runtime/agent-process.ts';
import { restartContainerd } from '../../harness/runtime/containerd-process.ts';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { mustBeDenied } from '../../harness/runtime/expectations.ts';
import { linkContainerLog } from '../../harness/runtime/kubelet-link.ts';
import { LARGE_CONTAINERS, runSparePods } from '../../harness/runtime/large-environment.ts';
import {
  containerLog,
  containerOf,
  removePod,
  runPod,
  startContainer,
  type Pod,
} from '../../harness/runtime/pod.ts';

const run = promisify(execFile);
const PAUSE = '/opt/test/pause';
const MAIN = { name: 'main', command: [PAUSE] };
const STUBBORN = {
  name: 'stubborn',
  command: [
    '/bin/sh',
    '-c',
    'trap "echo stopping" TERM; echo running; /opt/test/pause & while :; do wait; done',
  ],
};
const NRI_SOCKET = '/var/run/nri/nri.sock';

enforcedSuite('registration and late binding', (suite) => {
  const { cri } = suite;

  /** Calls `during` while a container uses its whole grace period. */
  const whileStopping = async (
    seconds: number,
    during: (isStopped: () => boolean) => Promise<void>,
  ): Promise<void> => {
    const pod = await runPod(cri, { name: 'stubborn', containers: [STUBBORN] });
    const waitForOutput = (text: string) =>
      eventually(
        `the container is ${text}`,
        async () => (await containerLog(pod, 'stubborn')).includes(text) || undefined,
      );
    try {
      await waitForOutput('running');
      let isStopped = false;
      const stopping = cri
        .call('StopContainer', { containerId: containerOf(pod, 'stubborn').id, timeout: seconds })
        .then(() => void (isStopped = true));
      await waitForOutput('stopping');
      await during(() => isStopped);
      await stopping;
    } finally {
      await removePod(cri, pod);
    }
  };
  /** Returns how many seconds it took. */
  const startAndRemove = async (name: string): Promise<number> => {
    const beganAt = performance.now();
    await removePod(cri, await runPod(cri, { name, containers: [MAIN] }));
    const seconds = (performance.now() - beganAt) / 1_000;
    console.log(`pod ${name} started and ended within ${seconds.toFixed(1)} s`);
    return seconds;
  };

  it('no pod start waits for the agent while another container takes 60 s to stop', async () => {
    const { agent } = suite.enforcer;
    const registrations = () =>
      agent.log.filter(({ runtime, version }) => runtime === 'containerd' && version !== undefined).length;
    const before = registrations();
    assert.ok(before > 0);
    // On a slow machine the grace period must still cover several pod starts.
    const seconds = Math.max(60, Math.ceil(4 * (await startAndRemove('alone'))));
    let started = 0;
    await whileStopping(seconds, async (isStopped) => {
      while (!isStopped()) {
        await startAndRemove(`beside-${started}`);
        if (!isStopped()) started++;
      }
    });
    assert.ok(started >= 2, `only ${started} pods started while the container was being stopped`);
    assert.equal(registrations(), before);
  });

  it('a plugin that registers makes pod starts wait until the container has stopped, as an upgrade does', async () => {
    let isConfigured = false;
    const ignore = (): Promise<void> => Promise.resolve();
    const plugin = createNriPlugin({
      socketPath: NRI_SOCKET,
      pluginName: 'another',
      pluginIndex: '90',
      failOpen: true,
      handlers: {
        synchronize: ignore,
        createContainer: () => undefined,
        startContainer: ignore,
        stopContainer: () => undefined,
        removeContainer: ignore,
      },
      log: { debug: () => undefined, info: () => undefined, warn: () => undefined, error: () => undefined },
      counters: { increment: (_, method) => void (isConfigured ||= method === 'Configure') },
    });
    const seconds = Math.min(120, Math.max(20, Math.ceil(2 * (await startAndRemove('alone')))));
    await whileStopping(seconds, async (isStopped) => {
      const registered = plugin.start();
      await eventually('the plugin is configured', () => isConfigured || undefined);
      assert.equal(isStopped(), false);
      await startAndRemove('behind');
      assert.equal(isStopped(), true);
      await registered;
      await plugin.stop();
    });
  });

  it('a restarted agent keeps its first connection while a container takes 90 s to stop', async () => {
    await suite.enforcer.agent.signal('SIGKILL');
    await whileStopping(90, async (isStopped) => {
      const agent = await suite.enforcer.restart();
      const count = (text: string): number =>
        agent.log.filter(({ msg }) => String(msg).includes(text)).length;
      assert.ok(count('did not finish Synchronize') > 0);
      assert.equal(count('not connected to the container runtime'), 0);
      await eventually('the container has stopped', () => isStopped() || undefined);
    });
    await startAndRemove('afterwards');
  });

  it('binds a container that starts without an event, as a restored checkpoint does', async () => {
    await suite.enforcer.apply({
      name: 'restored',
      mode: 'protect',
      allowed: { main: [PAUSE], second: [PAUSE] },
    });
    const labels = { [POLICY_LABEL]: 'restored' };
    const pod: Pod = await runPod(cri, { name: 'restored', labels, containers: [MAIN] });
    const id = randomBytes(32).toString('hex');
    const ctr = async (...args: string[]) => await run('ctr', ['--namespace', 'k8s.io', ...args]);
    const removals: (() => Promise<unknown>)[] = [() => removePod(cri, pod)];
    try {
      // containerd sends NRI events only for containers created through CRI.
      const cgroup = `/kubepods/besteffort/pod${pod.uid}/${id}`;
      await ctr('run', '--detach', '--cgroup', cgroup, TOOLBOX_IMAGE, id, '/usr/bin/sleep', '100000');
      removals.unshift(() => ctr('containers', 'rm', id));
      removals.unshift(() => ctr('tasks', 'rm', '--force', id));
      removals.unshift(await linkContainerLog(pod, 'second', id));
      const report = await suite.enforcer.agent.waitFor({
        msg: 'container was already running when it was bound',
        containerId: id,
      });
      assert.match(JSON.stringify(report), /\/usr\/bin\/sleep/);
      await assert.rejects(ctr('tasks', 'exec', '--exec-id', 'denied', id, '/usr/bin/id'));
      await suite.enforcer.violation({
        containerName: 'second',
        executablePath: '/usr/bin/id',
        action: 'protect',
      });
    } finally {
      for (const remove of removals) await remove();
    }
    // There is no stop event either. The periodic comparison removes the binding.
    await eventually(
      'the container is unbound',
      async () => !(await readContainerStates()).has(id) || undefined,
    );
  });

  it('binds containers while the runtime cannot send its list, and names the oversized pods', async () => {
    await suite.enforcer.apply({
      name: 'known',
      mode: 'protect',
      allowed: { main: [PAUSE], second: [PAUSE] },
    });
    const pod = await runPod(cri, { name: 'known', labels: { [POLICY_LABEL]: 'known' }, containers: [MAIN] });
    const spares = await runSparePods(cri);
    const large = await runPod(cri, { name: 'large', containers: LARGE_CONTAINERS });
    const { agent } = suite.enforcer;
    const from = agent.log.length;
    let unlink = (): Promise<void> => Promise.resolve();
    try {
      await restartContainerd();
      await agent.waitForText(
        ['the container runtime cannot send its containers', '"podName":"large"'],
        from,
      );
      const { id } = await startContainer(cri, pod, { name: 'second', command: [PAUSE] });
      unlink = await linkContainerLog(pod, 'second', id);
      await agent.waitFor({ msg: 'container was already running when it was bound', containerId: id });
      await mustBeDenied(cri, pod, 'second', ['/usr/bin/id']);
      await removePod(cri, large);
      await agent.waitFor({ msg: 'connected to the container runtime' }, undefined, from);
      await mustBeDenied(cri, pod, 'second', ['/usr/bin/id']);
    } finally {
      await unlink();
      await removePod(cri, large).catch(() => undefined);
      for (const each of [pod, ...spares]) await removePod(cri, each);
    }
  });
});
