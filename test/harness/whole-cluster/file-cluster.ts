import { afterAll, afterEach, beforeAll } from 'vitest';
import { noteState } from './diagnosis.ts';
import { NAMESPACE } from './installation.ts';
import { type KubectlUser, createKubectlUser } from './kubectl-user.ts';
import { startWholeCluster, type WholeCluster } from './whole-cluster.ts';

/** The cluster of a test file, with clients for the operator and a tenant. */
export interface FileCluster {
  readonly cluster: WholeCluster;
  readonly operator: KubectlUser;
  readonly tenant: KubectlUser;
}

/**
 * Registers hooks that start a cluster, log its state after each failed test, and stop it.
 *
 * @returns a getter for use in the file's hooks and tests
 */
export function useCluster(tenants: string): () => FileCluster {
  let started: FileCluster;
  beforeAll(async () => {
    const cluster = await startWholeCluster(tenants);
    started = {
      cluster,
      operator: createKubectlUser(cluster, NAMESPACE),
      tenant: createKubectlUser(cluster, tenants),
    };
    await started.tenant.kubectl(`create namespace ${tenants}`);
  });
  afterEach(async ({ task }) => {
    if (task.result?.state === 'fail') await noteState(started.cluster, task.name);
  });
  afterAll(async () => {
    await started.cluster.stop();
  });
  return () => started;
}
