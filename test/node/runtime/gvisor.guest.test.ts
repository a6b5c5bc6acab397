import assert from 'node:assert/strict';
import { appendFile, writeFile } from 'node:fs/promises';
import { before, it } from 'node:test';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { readContainerStates } from '../../harness/runtime/agent-process.ts';
import {
  CONTAINERD_CONFIGURATION,
  restartContainerdAndReconnect,
} from '../../harness/runtime/containerd-process.ts';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { containerOf, runPod, runSandbox, startContainer } from '../../harness/runtime/pod.ts';
import { replicaOf } from '../../harness/runtime/proposals.ts';

/** The name does not reveal gVisor: the agent must recognize the process. */
const HANDLER = 'sandboxed';
const MAIN = { name: 'main', command: ['/opt/test/pause'] };

/**
 * Debian packages runsc without its shim, so containerd's runc shim calls it. That shim does not see a container exit
 * inside a sandbox: the pods are not removed, and this file must be the last one in its guest.
 */
async function addRuntimeHandler(): Promise<void> {
  const wrapper = '/usr/local/bin/sandboxed';
  // `runsc start` leaves a gofer process that inherits its output, and the shim waits for that pipe to close.
  const script = `#!/bin/sh
case " $* " in *" start "*) exec >> /var/log/runsc.log 2>&1 ;; esac
exec /run/payload/runsc --platform=systrap --network=host --overlay2=none "$@"
`;
  await writeFile(wrapper, script, { mode: 0o755 });
  const table = `plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.${HANDLER}`;
  await appendFile(
    CONTAINERD_CONFIGURATION,
    `\n[${table}]\nruntime_type = 'io.containerd.runc.v2'\n[${table}.options]\nBinaryName = '${wrapper}'\n`,
  );
}

enforcedSuite('containerd with gVisor', (suite) => {
  const { cri } = suite;

  before(async () => {
    await addRuntimeHandler();
    await restartContainerdAndReconnect(suite.enforcer.agent);
  });

  it('a pod is refused with the reason in protect mode, and is not enforceable in monitor mode', async () => {
    await suite.enforcer.apply({ name: 'web', mode: 'protect', allowed: { main: [] } });
    const pod = await runSandbox(cri, {
      name: 'web',
      runtime: HANDLER,
      labels: { [POLICY_LABEL]: 'web' },
      containers: [],
    });
    await assert.rejects(
      startContainer(cri, pod, MAIN),
      /CreateContainer: .*runtime handler \\?"sandboxed\\?".* kernel.*runsc/,
    );

    await suite.enforcer.apply({ name: 'web', mode: 'monitor', allowed: { main: [] } });
    const { id } = await startContainer(cri, pod, MAIN);
    assert.equal((await readContainerStates()).get(id), 'notEnforceable');
  });

  it('a pod without a policy starts and is not learned, and the reason is logged once', async () => {
    const pod = await runPod(cri, { ...replicaOf('shop'), runtime: HANDLER, containers: [MAIN] });
    assert.equal((await readContainerStates()).get(containerOf(pod, 'main').id), 'unbound');
    assert.equal(
      suite.enforcer.agent.log.filter(({ runtimeHandler }) => runtimeHandler === HANDLER).length,
      1,
    );
  });

  it('a restarted agent reports a running pod as not enforceable', async () => {
    await suite.enforcer.apply({ name: 'api', mode: 'monitor', allowed: { main: [] } });
    await suite.enforcer.agent.signal('SIGKILL');
    const pod = await runPod(cri, {
      name: 'api',
      runtime: HANDLER,
      labels: { [POLICY_LABEL]: 'api' },
      containers: [MAIN],
    });
    await suite.enforcer.restart();
    assert.equal((await readContainerStates()).get(containerOf(pod, 'main').id), 'notEnforceable');
  });
});
