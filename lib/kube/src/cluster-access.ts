import { readFile } from 'node:fs/promises';
import { type ApiClient, createApiClient } from './api-client.ts';
import { createPooledConfig } from './pooled-config.ts';

const NAMESPACE_FILE = '/var/run/secrets/kubernetes.io/serviceaccount/namespace';

/** A connection to the API server, made with the pod's service account or with a kubeconfig file. */
export interface ClusterAccess {
  readonly client: ApiClient;
  /** The namespace in which this program runs. */
  readonly namespace: string;
  close(): Promise<void>;
}

/**
 * Creates a client for the cluster of the given kubeconfig file or, without such a file, for the cluster in which this
 * pod runs.
 *
 * @param given.podNamespace the value of POD_NAMESPACE. The default is the namespace of the pod's service account.
 * @throws Error if the kubeconfig file cannot be loaded or the namespace is unknown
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
