import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { eventually } from '../../harness/runner/eventually.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { mustBeDenied, mustRun } from '../../harness/runtime/expectations.ts';
import { containerLog, containerOf, type Pod, removePod, runPod } from '../../harness/runtime/pod.ts';
import { stormCounts } from '../../harness/runtime/storm.ts';

const PAUSE = '/opt/test/pause';
const STORM = '/opt/test/execstorm';
const MAIN = { name: 'main', command: [PAUSE] };

enforcedSuite('policy changes', (suite) => {
  const { cri, withPod } = suite;
  const runtime = 'crun';

  it('changes of allow-list, mode and container names apply to running containers', async () => {
    await suite.enforcer.apply({ name: 'edit', mode: 'protect', allowed: { main: [PAUSE] } });
    const containers = [MAIN, { name: 'second', command: [PAUSE] }];
    await withPod('edit', { name: 'edit', runtime, containers }, async (pod) => {
      await mustBeDenied(cri, pod, 'main', ['/usr/bin/id']);
      await mustRun(cri, pod, 'second', ['/usr/bin/id']);
      await suite.enforcer.apply({
        name: 'edit',
        mode: 'protect',
        allowed: { main: [PAUSE, '/usr/bin/id'], second: [PAUSE] },
      });
      await mustRun(cri, pod, 'main', ['/usr/bin/id']);
      await mustBeDenied(cri, pod, 'second', ['/usr/bin/id']);
      await suite.enforcer.apply({ name: 'edit', mode: 'monitor', allowed: { main: [PAUSE] } });
      await mustRun(cri, pod, 'main', ['/usr/bin/ls']);
      await mustRun(cri, pod, 'second', ['/usr/bin/id']);
      await suite.enforcer.violation({ podName: 'edit', executablePath: '/usr/bin/ls', action: 'monitor' });
    });
  });

  it('a removed policy still applies to running pods, and new pods are refused', async () => {
    await suite.enforcer.apply({
      name: 'removed',
      mode: 'protect',
      allowed: { main: [PAUSE, '/usr/bin/ls'] },
    });
    await withPod('removed', { name: 'removed', runtime, containers: [MAIN] }, async (pod) => {
      await suite.enforcer.remove('removed');
      await suite.enforcer.agent.waitFor({ msg: 'policy removed', policy: 'default/removed' });
      await mustRun(cri, pod, 'main', ['/usr/bin/ls']);
      await mustBeDenied(cri, pod, 'main', ['/usr/bin/id']);
      const labels = { [POLICY_LABEL]: 'removed' };
      await assert.rejects(
        runPod(cri, { name: 'removed-too', labels, runtime, containers: [MAIN] }),
        /the policy does not exist/,
      );
    });
  });

  if (!IS_WHOLE_SUITE) return;

  it('ten switches and ways back deny no waiting workload, and never open a protected one', async (test) => {
    const forbidden = '/opt/test/tiny';
    const waiting = ['cart', 'mail', 'search', 'worker'];
    const inMode = (mode: string, name: string) => ({ workload: { kind: 'Pod', name }, mode });
    const policy = { name: 'round', allowed: { main: [STORM] } };
    const monitor = () =>
      suite.enforcer.apply({
        ...policy,
        mode: 'monitor',
        more: { exceptions: [inMode('protect', 'vault')] },
      });
    const exceptions = waiting.map((name) => inMode('monitor', name));
    const protect = () => suite.enforcer.apply({ ...policy, mode: 'protect', more: { exceptions } });
    const containers = [{ name: 'main', command: [STORM, '--seconds', '3600', `${forbidden}@50000`] }];
    const pods: Pod[] = [];
    test.after(async () => {
      for (const pod of pods) await removePod(cri, pod);
    });

    await monitor();
    // `switched` has no exception, and so shows that the switches reach the kernel.
    for (const name of [...waiting, 'vault', 'switched'])
      pods.push(await runPod(cri, { name, labels: { [POLICY_LABEL]: 'round' }, runtime, containers }));
    for (let round = 0; round < 10; round++) {
      for (const edit of [protect, monitor]) {
        await edit();
        await delay(500);
      }
    }

    const outcomes: Record<string, string> = {};
    for (const pod of pods) {
      await cri.call('StopContainer', { containerId: containerOf(pod, 'main').id, timeout: 60 });
      const output = await eventually(
        'execstorm prints its counts',
        async () => (await containerLog(pod, 'main')) || undefined,
      );
      test.diagnostic(`${pod.spec.name}: ${output.trim()}`);
      const counts = stormCounts(output, forbidden);
      assert.ok(counts.ran + counts.denied >= 40, output);
      outcomes[pod.spec.name] = (['ran', 'denied', 'other'] as const)
        .filter((each) => counts[each] > 0)
        .join(' and ');
    }
    const spared = Object.fromEntries(waiting.map((name) => [name, 'ran']));
    assert.deepEqual(outcomes, { ...spared, vault: 'denied', switched: 'ran and denied' });
  });

  it('an invalid edit keeps the previous policy and reports file, line and field', async () => {
    await suite.enforcer.apply({ name: 'broken', mode: 'protect', allowed: { main: [PAUSE] } });
    await withPod('broken', { name: 'broken', runtime, containers: [MAIN] }, async (pod) => {
      const from = suite.enforcer.agent.log.length;
      await suite.enforcer.write(
        'broken',
        'apiVersion: runtimeenforcer.kubewarden.io/v1alpha1\nkind: WorkloadPolicy\nmetadata:\n  name: broken\nspec:\n  mode: enforce\n',
      );
      await suite.enforcer.agent.waitForText(['broken.yaml:6', 'spec.mode'], from);
      await mustBeDenied(cri, pod, 'main', ['/usr/bin/id']);
    });
  });

  it('repeated denials never succeed and do not hide other violations', async () => {
    await suite.enforcer.apply({
      name: 'noise',
      mode: 'protect',
      allowed: { main: [PAUSE, '/opt/test/execstorm'] },
    });
    await withPod('noise', { name: 'noise', runtime, containers: [MAIN] }, async (pod) => {
      const storm = await mustRun(cri, pod, 'main', [
        '/opt/test/execstorm',
        '--seconds',
        '25',
        '--count',
        '2000',
        '/usr/bin/touch',
        '/opt/test/tiny',
      ]);
      const counts = stormCounts(storm, '/usr/bin/touch');
      assert.deepEqual({ ...counts, denied: 0 }, { ran: 0, denied: 0, other: 0 });
      assert.ok(counts.denied >= 500, storm);
      await mustBeDenied(cri, pod, 'main', ['/usr/bin/whoami']);
      await suite.enforcer.violation({ podName: 'noise', executablePath: '/usr/bin/whoami' });
      // Repeats are counted, not written one by one.
      const lines = (await suite.enforcer.violations()).filter(({ podName }) => podName === 'noise');
      assert.ok(lines.length < 50, `${lines.length} lines for three different violations`);
      assert.equal(containerOf(pod, 'main').attempt, 0);
    });
  });
});
