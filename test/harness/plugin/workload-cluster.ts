import { type ControlPlane, startControlPlane } from '../control-plane/control-plane.ts';
import { installCustomResources } from '../control-plane/custom-resources.ts';
import { type FakeKubelets, startFakeKubelets } from '../control-plane/fake-kubelets.ts';
import { type ClusterContents, createClusterContents } from './cluster-contents.ts';
import { type PluginRunner, createPluginRunner } from './plugin-runner.ts';

/** A cluster with the CRDs, workload controllers and simulated kubelets. */
export interface WorkloadCluster {
  readonly plane: ControlPlane;
  readonly kubelets: FakeKubelets;
  readonly cluster: ClusterContents;
  readonly shell: PluginRunner;
  stop(): Promise<void>;
}

/** @param namespace of the contents, and of the shell */
export async function startWorkloadCluster(
  namespace: string,
  nodes: readonly string[],
): Promise<WorkloadCluster> {
  const plane = await startControlPlane();
  try {
    const { client } = plane.admin;
    await installCustomResources(client);
    const cluster = await createClusterContents(client, namespace);
    await plane.startControllers();
    const shell = await createPluginRunner(plane, namespace);
    const kubelets = await startFakeKubelets(client, nodes);
    return {
      plane,
      kubelets,
      cluster,
      shell,
      async stop() {
        await kubelets.stop();
        await shell.stop();
        await plane.stop();
      },
    };
  } catch (error) {
    await plane.stop();
    throw error;
  }
}
