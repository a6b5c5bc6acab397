// Resets a node whose DaemonSets run under a cluster policy in protect mode. The gate must let them start only if the
// agent's pod cannot start without them, and the application's first program must be checked in every case.

import { DAEMON_SET_CAUSE } from '@runtime-enforcer/api/resources/container-event';
import { beforeAll, expect, it } from 'vitest';
import { eventually } from '../../harness/runner/eventually.ts';
import { createBridgeNetwork, POD_NETWORK } from '../../harness/whole-cluster/cluster-network.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import type { GuestNode } from '../../harness/whole-cluster/guest-node.ts';
import { install } from '../../harness/whole-cluster/installation.ts';
import { STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { LABELLED, type Probe, Probes } from '../../harness/whole-cluster/probe-pods.ts';
import { agentMetrics } from '../../harness/whole-cluster/product-pods.ts';
import { findAgent, VALUES, waitForGate } from './gate-trial.ts';

const APPLICATION: Probe = { name: 'application', kind: 'clusterPolicy' };
const MESH = toDaemonSet('mesh');
const DRIVER = toDaemonSet('driver');
const VOLUME = '/run/driver/ready';
const AGENT_WITH_VOLUME = {
  extraVolumes: [{ name: 'provided', hostPath: { path: VOLUME, type: 'File' } }],
  extraVolumeMounts: [{ name: 'provided', mountPath: '/provided', readOnly: true }],
};

/** The runtime uses the configuration whose name comes first. */
const MESH_NETWORK = '/etc/cni/net.d/05-mesh.conflist';
/**
 * A chained network plugin that, like a mesh's, fails for every other pod until the mesh's pod has run since the boot.
 * Without ports to map, `portmap` only passes the previous plugin's result on.
 */
const MESH_PLUGIN = `#!/bin/sh
case "$CNI_COMMAND $CNI_ARGS" in
*K8S_POD_NAME=mesh-*) ;;
ADD*) [ -e /run/mesh/ready ] || { echo '{"cniVersion":"1.0.0","code":11,"msg":"the mesh is not ready"}'; exit 1; } ;;
esac
exec /usr/lib/cni/portmap
`;
/** The kubelet can back off for five minutes, first from the DaemonSet and then from the application. */
const RECOVERY_MS = 900_000;
const SLOW = { timeout: RECOVERY_MS + 2 * STARTS_MS };

const started = useCluster(LABELLED);
let node: GuestNode;
let probes: Probes;

/** Returns a DaemonSet whose pod creates `/run/NAME/ready`, which a reset removes. */
function toDaemonSet(name: string): Probe {
  const provides = { directory: `/run/${name}`, file: 'ready' };
  return { name, kind: 'clusterPolicy', isDaemonSet: true, provides };
}

beforeAll(async () => {
  ({ node } = started().cluster);
  await install(started().cluster, VALUES);
  probes = new Probes(started());
  await probes.prepare();
  await probes.protectNamespaces();
  await probes.create(APPLICATION, MESH);
  for (const probe of [APPLICATION, MESH]) expect(await probes.waitForStart(probe)).toBe('denied');
  await waitForGate(node, 'blog');
});

async function installMeshPlugin(): Promise<void> {
  const network = JSON.stringify(createBridgeNetwork(POD_NETWORK, { type: 'mesh' }));
  const script = `printf %s "$1" > /usr/lib/cni/mesh; chmod +x /usr/lib/cni/mesh; printf %s "$2" > ${MESH_NETWORK}`;
  await node.read('sh', '-ec', script, 'sh', MESH_PLUGIN, network);
}

/**
 * Resets the node, and returns what the forbidden program of each DaemonSet does afterwards.
 * @param meanwhile is called when the gate has refused its first container
 */
async function reset(daemonSets: readonly Probe[], meanwhile?: () => Promise<unknown>): Promise<string[]> {
  await probes.forget();
  await node.reboot();
  const readTimer = async (name: string) =>
    Number(await node.read('cat', `/run/runtime-enforcer/gate/${name}`));
  const refusedAtS = await eventually(
    'the gate refuses a container',
    () => readTimer('first-refusal'),
    STARTS_MS,
  );
  await meanwhile?.();
  expect(await probes.waitForStart(APPLICATION, RECOVERY_MS)).toBe('denied');
  const test = expect.getState().currentTestName ?? '';
  await note(
    `${test}: the agent's pod started ${(await readTimer('pod-started')) - refusedAtS} s after the first refusal`,
  );
  await findAgent(started());
  expect(await agentMetrics(started().operator)).toContain(
    '_gate_passed_containers_total{reason="limit"} 0\n',
  );
  return await Promise.all(daemonSets.map((probe) => probes.waitForStart(probe, RECOVERY_MS)));
}

async function expectReported(probe: Probe): Promise<void> {
  await expect.poll(() => probes.events(probe), { timeout: STARTS_MS }).toContain(DAEMON_SET_CAUSE);
}

it('a DaemonSet waits in an ordinary reset', SLOW, async () => {
  expect(await reset([MESH])).toEqual(['denied']);
  expect(await probes.events(MESH)).toMatch(/not answering on this node; the gate opens at/);
});

it('a DaemonSet starts if no pod gets a network without it', SLOW, async () => {
  await installMeshPlugin();
  expect(await reset([MESH])).toEqual(['ran']);
  await expectReported(MESH);
});

it(
  "two DaemonSets start if the agent also needs a volume from a pod on the mesh's network",
  SLOW,
  async () => {
    await installMeshPlugin();
    await probes.create(DRIVER);
    expect(await probes.waitForStart(DRIVER)).toBe('denied');
    await install(started().cluster, { ...VALUES, agent: AGENT_WITH_VOLUME });
    await findAgent(started());
    expect(await reset([MESH, DRIVER])).toEqual(['ran', 'ran']);
    await expectReported(DRIVER);
  },
);

it("a DaemonSet waits if the agent's volume is 90 s late", SLOW, async () => {
  const provideVolume = `mkdir -p /run/driver; touch ${VOLUME}`;
  await probes.delete(DRIVER);
  await node.read('sh', '-c', `rm -f ${MESH_NETWORK}; ${provideVolume}`);
  await install(started().cluster, { ...VALUES, agent: AGENT_WITH_VOLUME });
  await findAgent(started());
  const provideLate = () => node.read('sh', '-c', `(sleep 90; ${provideVolume}) > /dev/null 2>&1 &`);
  expect(await reset([MESH], provideLate)).toEqual(['denied']);
});
