import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { before, it } from 'node:test';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { DENIED, mustBeDenied, mustRun } from '../../harness/runtime/expectations.ts';
import { execIn, restartContainer, type Pod, type PodSpec } from '../../harness/runtime/pod.ts';
import { configurePodNetwork } from './pod-network.ts';

const PAUSE = '/opt/test/pause';
const SHELL = '/bin/sh';
/** Stands for an application that starts what it is given. */
const APPLICATION = '/usr/bin/env';
const PROBE = [SHELL, '-c', '/usr/bin/id -u && /usr/bin/id -g'];
const NEW_RUNC = '/run/payload/runc-1.4';
const executables = {
  allowed: [PAUSE, APPLICATION],
  allowedInScripts: [SHELL, '/usr/bin/id'],
  allowedCommands: [{ command: PROBE }],
  drift: 'Deny',
};
const PODS: readonly (readonly [string, Partial<PodSpec>])[] = [
  ['plain', {}],
  ['user-namespace', { hostUsers: false }],
  ['shared-pids', { sharesPids: true }],
];

enforcedSuite('conditions with real containers', (suite) => {
  const { cri } = suite;
  const mustHold = async (pod: Pod): Promise<void> => {
    await mustRun(cri, pod, 'main', PROBE);
    await mustBeDenied(cri, pod, 'main', [SHELL, '-c', 'true']);
    const injected = await execIn(cri, pod, 'main', [APPLICATION, ...PROBE]);
    assert.match(injected.started ? injected.stderr : '', DENIED);
  };
  const withPod = async (name: string, spec: Partial<PodSpec>, use: (pod: Pod) => Promise<void>) => {
    const containers = [{ name: 'main', command: [SHELL, '-c', `/usr/bin/id && exec ${PAUSE}`] }];
    await suite.withPod('conditions', { name, containers, ...spec }, use);
  };
  const check = async (podName: string, spec: Partial<PodSpec>): Promise<void> => {
    await withPod(podName, spec, mustHold);
    // Records arrive in order, so this one follows any false one.
    await suite.enforcer.violation({ podName, reason: 'Caller' });
    const lines = (await suite.enforcer.violations()).filter((line) => line.podName === podName);
    assert.deepEqual(
      new Set(lines.map(({ reason, caller, executablePath }) => [reason, caller, executablePath].join(' '))),
      new Set([`Command Runtime ${SHELL}`, `Caller ${APPLICATION} ${SHELL}`]),
    );
  };

  before(async () => {
    await configurePodNetwork();
    const more = { rulesByContainer: { main: { executables } } };
    await suite.enforcer.apply({ name: 'conditions', mode: 'protect', allowed: {}, more });
  });

  for (const runtime of ['runc', 'crun'] as const)
    for (const [name, spec] of PODS)
      it(`hold with ${runtime}: ${name}`, async () =>
        await check(`${runtime}-${name}`, { runtime, ...spec }));

  it('hold with runc 1.4, which executes itself in the cgroup of the container', async () => {
    const runc = execFileSync('sh', ['-c', 'realpath "$(command -v runc)"'], { encoding: 'utf8' }).trim();
    execFileSync('mount', ['--bind', NEW_RUNC, runc]);
    try {
      assert.match(execFileSync('runc', ['--version'], { encoding: 'utf8' }), /^runc version 1\.4\./);
      for (const [name, spec] of PODS) await check(`new-runc-${name}`, spec);
    } finally {
      execFileSync('umount', ['--lazy', runc]);
    }
  });

  it('hold without an agent, and under the next one', async () => {
    await withPod('restarts', {}, async (pod) => {
      await suite.enforcer.agent.signal('SIGKILL');
      await mustHold(pod);
      const agent = await suite.enforcer.restart();
      await agent.waitFor({ msg: 'containers of the runtime are bound', boundLate: 0 });
      await mustHold(pod);
      await restartContainer(cri, pod, 'main');
      await mustHold(pod);
    });
  });
});
