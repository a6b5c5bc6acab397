import { CSI_NODES, findMissingDriver } from '@runtime-enforcer/api/platform/csi-driver';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ignoreNotFound } from '@runtime-enforcer/kube/api-error';
import type { EventRecorder } from '@runtime-enforcer/kube/event-recorder';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, NODES, objectPath, PODS, type Resource } from '@runtime-enforcer/kube/resource-path';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { Task } from '../watches.ts';

const INTERVAL_MS = 30_000;
/**
 * The age that an agent's pod must have before a missing CSI driver is reported for it. On a new node the agent and the
 * driver start at the same time, so the driver can be missing for a short while.
 */
const MIN_AGE_MS = 30_000;

/**
 * Creates the task that records an Event on each agent pod that cannot start because its node lacks cert-manager's CSI
 * driver. The kubelet's own Event for that does not say what to do.
 */
export function createMissingDriverReporter(options: {
  readonly client: ApiClient;
  readonly events: Pick<EventRecorder, 'record'>;
  readonly namespace: string;
  readonly agentSelector: string;
  readonly log: Logger;
}): Task {
  const { client, events, namespace, agentSelector, log } = options;

  async function report(pod: KubeObject, signal: AbortSignal): Promise<void> {
    const { name, uid = '', creationTimestamp } = pod.metadata;
    const nodeName = isJsonObject(pod['spec']) ? pod['spec']['nodeName'] : undefined;
    if (typeof nodeName !== 'string' || Date.now() - Date.parse(String(creationTimestamp)) < MIN_AGE_MS)
      return;
    const read = async (resource: Resource) =>
      (await client.request({ path: objectPath({ resource, name: nodeName }), signal })) as KubeObject;
    const missing = findMissingDriver({ pod, node: await read(NODES), csiNode: await read(CSI_NODES) });
    if (missing === undefined) return;
    const subject = { apiVersion: 'v1', kind: 'Pod', namespace, name, uid };
    const message = `The agent cannot start: ${missing.message}.`;
    events.record({ subject, type: 'Warning', reason: 'CertificateDriverMissing', message });
  }

  const queue = createWorkQueue({
    minIntervalMs: INTERVAL_MS,
    maxFailures: Number.POSITIVE_INFINITY,
    async process(_key, signal) {
      const query = { labelSelector: agentSelector, fieldSelector: 'status.phase=Pending' };
      const { objects } = await listAllPages(client, {
        path: collectionPath(PODS, namespace),
        query,
        signal,
      });
      for (const pod of objects) {
        // The Node or its CSINode is not found while the node joins or leaves the cluster, and that needs no Event.
        await report(pod, signal).catch(ignoreNotFound);
      }
      return INTERVAL_MS;
    },
    onFailure: (_key, err) => log.warn({ err }, 'failed to check pending agents; will retry'),
  });
  queue.add(namespace);
  return queue;
}
