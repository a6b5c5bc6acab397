import { readFile } from 'node:fs/promises';
import { type ApiClient, createApiClient } from './api-client.ts';
import { createPooledConfig } from './pooled-config.ts';

const NAMESPACE_FILE = '/var/run/secrets/kubernetes.io/serviceaccount/namespace';

/** Access to the cluster of the pod or of a kubeconfig. */
export interface ClusterAccess {
  readonly client: ApiClient;
  /** The namespace of this program. */
  readonly namespace: string;
  close(): Promise<void>;
}

/**
 * Connects to the cluster of a kubeconfig file, or to the cluster of this pod if there is none.
 *
 * @param given.podNamespace value of POD_NAMESPACE; the default is the namespace of the pod's service account
 * @throws Error that names what is missing
 */
export async function createClusterAccess(given: {
  readonly kubeconfig?: string;
  readonly podNamespace?: string;
}): Promise<ClusterAccess> {
  const { kubeconfig, podNamespace } = given;
  const config = createPooledConfig((empty) => {
    if (kubeconfig === undefined) empty.loadFromCluster();
    else empty.loadFromFile(kubeconfig, { onInvalidEntry: 'filter' });
  });
  return {
    client: createApiClient(config),
    namespace: podNamespace ?? (await ownNamespace()),
    close: async () => await config.close(),
  };
}

async function ownNamespace(): Promise<string> {
  try {
    return (await readFile(NAMESPACE_FILE, 'utf8')).trim();
  } catch (cause) {
    throw new Error(
      `the namespace of this pod is unknown: ${NAMESPACE_FILE} cannot be read; outside of a cluster set POD_NAMESPACE`,
      { cause },
    );
  }
}
