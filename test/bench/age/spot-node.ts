import { toRevision } from '@runtime-enforcer/api/policy/policy-digest';
import { POLICY_COPY_NAME } from '@runtime-enforcer/api/policy/cluster-policy';
import { WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import type { MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import type { SimulatedAgent } from '../../harness/controller/simulated-agents.ts';
import { STARTED_PATHS } from '../../harness/host-agent/record-replay.ts';
import { WORKLOAD_CONTAINER } from '../../harness/host-agent/workload.ts';
import { proposalNameOf, type RunningPod, toOwnerReference } from './workloads.ts';

/** A node with a simulated agent, which reports what the real one would of its pods. */
export class SpotNode {
  readonly agent: SimulatedAgent;
  readonly #api: MemoryApi;

  constructor(api: MemoryApi, agent: SimulatedAgent) {
    this.#api = api;
    this.agent = agent;
  }

  /** Confirms these policies, and no others. */
  confirm(policies: readonly KubeObject[]): void {
    const states = this.agent.policies;
    const keys = new Set(policies.map(objectKey));
    for (const key of states.keys()) if (!keys.has(key)) states.delete(key);
    for (const policy of policies) {
      const revision = toRevision({
        uid: policy.metadata.uid,
        generation: Number(policy.metadata['generation']),
      });
      if (states.get(objectKey(policy))?.revision === revision) continue;
      states.set(objectKey(policy), { state: 'ready', mode: 'monitor', paths: 0, digest: '', revision });
    }
  }

  /** Learns one exec of each program of the pod, and creates the proposal if it is missing. */
  observe({ object, nodeName, image, workload }: RunningPod, now: string): void {
    const { namespace = '', name: podName } = object.metadata;
    const proposal = proposalNameOf(workload);
    const path = objectPath({ resource: WORKLOAD_POLICY_PROPOSALS, namespace, name: proposal });
    const stored =
      this.#api.get(path) ??
      this.#api.put(path, {
        metadata: { ownerReferences: [toOwnerReference(workload)] },
        spec: { rulesByContainer: { [WORKLOAD_CONTAINER]: { executables: { allowed: STARTED_PATHS } } } },
      });
    for (const executablePath of STARTED_PATHS) {
      const key = `${podName} ${executablePath}`;
      this.agent.observations.put(key, {
        namespace,
        proposal,
        proposalUid: stored.metadata.uid ?? '',
        containerName: WORKLOAD_CONTAINER,
        executablePath: executablePath as ExecutablePath,
        count: 1,
        origins: [],
        firstSeen: now,
        lastSeen: now,
        pods: [podName],
        nodes: [nodeName],
        images: [image],
      });
      this.agent.observations.remove(key);
    }
  }

  violate({ object, nodeName, workload }: RunningPod, now: string): void {
    const { namespace = '', name: podName } = object.metadata;
    this.agent.violations.put(podName, {
      namespace,
      policyName: POLICY_COPY_NAME,
      podName,
      workloadKind: workload.kind ?? '',
      workloadName: workload.metadata.name,
      containerName: WORKLOAD_CONTAINER,
      executablePath: '/usr/bin/curl',
      nodeName,
      action: 'monitor',
      reason: 'Unlisted',
      occurrences: 1,
      firstObservedTimestamp: now,
      lastObservedTimestamp: now,
    });
  }

  /** Whether the controller has stored all that the agent has reported. */
  isAcknowledged(): boolean {
    const { violations, observations } = this.agent;
    return [violations, observations].every(({ acknowledged, sequence }) => acknowledged === sequence);
  }
}
