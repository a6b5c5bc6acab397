// Shows that the gate holds no container after the product is upgraded, rolled back or uninstalled.
// A running pod tries a forbidden program in a loop while the releases change.

import { afterEach, beforeAll, expect, it } from 'vitest';
import { CHART } from '../../../tools/host/repository.ts';
import { LAST_RELEASE } from '../../harness/released/releases.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import {
  FORBIDDEN_LOOP_PATHS,
  type ForbiddenLoop,
  startForbiddenLoop,
} from '../../harness/whole-cluster/forbidden-loop.ts';
import { helm, install, RELEASE, writeTestValues } from '../../harness/whole-cluster/installation.ts';
import { STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { restartRuntime } from '../../harness/whole-cluster/node-faults.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { createPolicyObject } from '../../harness/whole-cluster/policy-object.ts';
import { LABELLED, type Probe, Probes } from '../../harness/whole-cluster/probe-pods.ts';
import { podsOf } from '../../harness/whole-cluster/product-pods.ts';
import { installRuncHook, resumeProcesses } from '../../harness/whole-cluster/runc-hook.ts';
import {
  expectUninstallationOpens,
  FAILING_AGENT,
  findAgent,
  HOST_FILE,
  installRelease,
  VALUES,
  waitForGate,
} from './gate-trial.ts';

const SLOWLY = { timeout: STARTS_MS, interval: 1_000 };

const started = useCluster(LABELLED);
let probes: Probes;
let loop: ForbiddenLoop;

beforeAll(async () => {
  await installRuncHook(started().cluster.node);
  await installRelease(started(), LAST_RELEASE);
  probes = new Probes(started());
  await probes.prepare();
  const { tenant } = started();
  await tenant.kubectl(
    'apply -f -',
    JSON.stringify(createPolicyObject('loop', { main: FORBIDDEN_LOOP_PATHS })),
  );
  loop = await startForbiddenLoop(tenant, 'loop', 'loop');
});
afterEach(() => resumeProcesses(started().cluster.node));

/** Creates a protected pod, and returns whether it waits or what its first program does. */
async function tryPod(name: string): Promise<string> {
  const probe: Probe = { name, kind: 'labelled', isOneOff: true };
  await probes.create(probe);
  return await probes.waitForRefusal(probe);
}

async function expectLoopDenied(event: string): Promise<void> {
  const before = await loop.counts();
  await expect.poll(async () => (await loop.counts()).attempts, SLOWLY).toBeGreaterThan(before.attempts);
  const { attempts, passed } = await loop.counts();
  await note(`until after ${event}, ${passed} of ${attempts} forbidden execs ran`);
  expect(passed).toBe(0);
  // A restart would have reset the counts.
  const restarts = 'get pod loop -o jsonpath={.status.containerStatuses[0].restartCount}';
  expect(await started().tenant.kubectl(restarts)).toBe('0');
}

it('holds nothing after the upgrade from the last release', async () => {
  const { cluster } = started();
  await install(cluster, VALUES);
  await findAgent(started());
  await waitForGate(cluster.node, LABELLED);
  expect(await tryPod('after-upgrade')).toBe('denied');
  await expectLoopDenied('the upgrade');
});

it('holds nothing after a rollback, although the runtime has started the gate from the host', async () => {
  const { cluster } = started();
  await restartRuntime(cluster.node);
  await findAgent(started());
  await cluster.node.read('pgrep', '-f', HOST_FILE.slice(HOST_FILE.lastIndexOf('/') + 1));
  await helm(cluster, 'rollback', RELEASE, '1', '--wait', '--timeout=8m');
  await findAgent(started());
  await waitForGate(cluster.node, LABELLED);
  expect(await tryPod('after-rollback')).toBe('denied');
  await expectLoopDenied('the rollback');
  expect(await cluster.node.read('ls', HOST_FILE)).toContain(HOST_FILE);
});

it('holds nothing after a failed upgrade, in which the last release takes the node back', async () => {
  const { cluster, operator } = started();
  const [previous = expect.fail('there is no agent')] = await podsOf(operator, 'agent');
  const values = await writeTestValues(cluster, VALUES);
  await helm(cluster, 'upgrade', RELEASE, CHART, `--values=${values}`, FAILING_AGENT);
  await expect
    .poll(() => operator.kubectl(`logs ${previous.metadata.name}`), SLOWLY)
    .toMatch(/took this node back[^]*agent is ready/);
  expect(await tryPod('after-failed-upgrade')).toBe('denied');
  await expectLoopDenied('the failed upgrade');
});

it("opens after an uninstallation with a dead agent, while only the pod's gate runs", async () => {
  const { cluster, tenant } = started();
  await tenant.kubectl('delete pod loop');
  await install(cluster, VALUES);
  await expectUninstallationOpens({ ...started(), probes });
});
