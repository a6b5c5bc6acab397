import assert from 'node:assert/strict';
import type { ControlPlane } from '../control-plane/control-plane.ts';
import { testedKubernetesVersion } from '../control-plane/kubernetes-binary.ts';
import { createPluginRunner, type PluginRunner } from '../plugin/plugin-runner.ts';
import { eventually } from '../runner/eventually.ts';
import { connectNode, NODE_ADDRESS } from './cluster-network.ts';
import { NEWEST_CONTAINERD } from './containerd-binaries.ts';
import { type GuestNode, startGuestNode } from './guest-node.ts';
import { startHostControlPlane } from './host-control-plane.ts';
import { NODE_NAME } from './node-files.ts';

const NODE_READY_BUDGET_MS = 300_000;
/** The path of the node's disk, which the suite builds while it still has network access. */
export const DISK_VARIABLE = 'RUNTIME_ENFORCER_E2E_DISK';
/** The path of the containerd for {@link WholeClusterOptions}. */
export const CONTAINERD_VARIABLE = 'RUNTIME_ENFORCER_E2E_CONTAINERD';

/** A cluster of one node: the control plane on the host, kubelet and containerd in a guest. */
export interface WholeCluster {
  readonly plane: ControlPlane;
  readonly node: GuestNode;
  /** Runs kubectl and the plugin. */
  readonly user: PluginRunner;
  /** Stops the cluster and removes its files. */
  stop(): Promise<void>;
}

/**
 * Starts the cluster in the network namespace of this process, and waits until the node is ready.
 *
 * @param namespace the default namespace in the user's kubeconfig
 * @throws Error with the node's output, after cleaning up, if the node is not ready in time
 */
export async function startWholeCluster(namespace: string): Promise<WholeCluster> {
  const disk = given(DISK_VARIABLE);
  const containerd = process.env[CONTAINERD_VARIABLE];
  await using cleanUp = new AsyncDisposableStack();
  connectNode();
  const host = await startHostControlPlane(cleanUp);
  const { plane } = host;
  const node = await startGuestNode(disk, containerd, await host.issueCredentials(NODE_NAME, NODE_ADDRESS));
  cleanUp.defer(() => node.stop());
  await plane.startControllers();
  const user = await createPluginRunner(plane, namespace);
  cleanUp.defer(() => user.stop());
  const { kubeletVersion, containerRuntimeVersion } = await nodeIsReady(plane, node);
  // The compatibility page names these versions as tested.
  assert.equal(kubeletVersion, `v${testedKubernetesVersion()}`);
  if (containerd !== undefined)
    assert.equal(containerRuntimeVersion, `containerd://${NEWEST_CONTAINERD}+unknown`);
  const running = cleanUp.move();
  return { plane, node, user, stop: () => running.disposeAsync() };
}

/** The value of a variable that the suite passes to its test file. */
export function given(variable: string): string {
  const value = process.env[variable];
  if (value === undefined) throw new Error(`${variable} is not set: run the suite with npm test`);
  return value;
}

interface NodeInfo {
  readonly kubeletVersion: string;
  readonly containerRuntimeVersion: string;
}

interface NodeObject {
  readonly status?: {
    readonly conditions?: readonly { readonly type: string; readonly status: string }[];
    readonly nodeInfo?: NodeInfo;
  };
}

async function nodeIsReady({ admin }: ControlPlane, node: GuestNode): Promise<NodeInfo> {
  let seen = 'there is no Node object';
  return await eventually(
    () => `the node is ready; ${seen}; output:\n${node.output.join('\n')}`,
    async () => {
      node.assertRunning();
      const object = (await admin.client
        .request({ path: `/api/v1/nodes/${NODE_NAME}` })
        .catch(() => undefined)) as NodeObject | undefined;
      const { conditions = [], nodeInfo } = object?.status ?? {};
      seen = JSON.stringify(conditions);
      const isReady = conditions.some(({ type, status }) => type === 'Ready' && status === 'True');
      return isReady ? nodeInfo : undefined;
    },
    NODE_READY_BUDGET_MS,
  );
}
