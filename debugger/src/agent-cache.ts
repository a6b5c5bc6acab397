import { truncate } from '@runtime-enforcer/api/base/truncate';
import type { AgentClient } from '@runtime-enforcer/rpc/agent-client';
import { encodedBytesAtMost } from '@runtime-enforcer/rpc/page-size';
import type { ReportedBinding, ReportedPod } from '@runtime-enforcer/rpc/reported';
import { describeError } from '@runtime-enforcer/api/base/errors';

/** The default time limit for reading all the state of one agent. */
export const RESPONSE_TIMEOUT_MS = 30_000;
/** The size limit for all responses of one agent together. */
const MAX_RESPONSE_BYTES = 32 * 1024 * 1024;
/** Each string that an agent reports about a pod is truncated to this length. Valid Kubernetes names are shorter. */
const MAX_TEXT_CHARACTERS = 512;

/** What one agent reports: the pods that it knows, and the containers in the BPF maps of its node. */
export interface AgentCache {
  readonly pods: readonly ReportedPod[];
  /** The containers in the BPF maps, or an error message if they could not be read. */
  readonly bindings: readonly ReportedBinding[] | string;
}

/**
 * Reads an agent's pods and the containers in its BPF maps. The time, the total size and the length of names and labels
 * are limited, because the agent may be faulty or compromised.
 *
 * @param client the client for the agent, which this function closes at the end or when the signal is aborted
 * @throws Error if the pods cannot be read completely within those limits
 */
export async function readAgentCache(
  client: Pick<AgentClient, 'listPods' | 'listBindings' | 'close'>,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
): Promise<AgentCache> {
  const timeout = AbortSignal.timeout(timeoutMs);
  const ended = AbortSignal.any([timeout, signal]);
  const close = (): void => client.close();
  ended.addEventListener('abort', close);
  try {
    // Read the kernel's maps before the pods. In the other order, a container that starts in between would be in the
    // maps but not among the pods, and would look like a stray entry.
    const budget = { bytes: MAX_RESPONSE_BYTES };
    const bindings = await collect(client.listBindings(), budget).catch((error: unknown) => {
      if (ended.aborted) throw error;
      return describeError(error);
    });
    const pods = (await collect(client.listPods(), budget)).map(truncateTexts);
    return { pods, bindings };
  } catch (error) {
    if (timeout.aborted) throw new Error(`no complete response within ${timeoutMs} ms`, { cause: error });
    throw error;
  } finally {
    ended.removeEventListener('abort', close);
    client.close();
  }
}

async function collect<T>(entries: AsyncIterable<T>, budget: { bytes: number }): Promise<readonly T[]> {
  const all: T[] = [];
  for await (const entry of entries) {
    budget.bytes -= encodedBytesAtMost(entry);
    if (budget.bytes < 0) throw new Error(`the agent returned more than ${MAX_RESPONSE_BYTES} bytes`);
    all.push(entry);
  }
  return all;
}

function truncateTexts(pod: ReportedPod): ReportedPod {
  return {
    ...pod,
    uid: bounded(pod.uid),
    name: bounded(pod.name),
    namespace: bounded(pod.namespace),
    workloadName: bounded(pod.workloadName),
    workloadKind: bounded(pod.workloadKind),
    labels: new Map(Array.from(pod.labels, ([key, value]) => [bounded(key), bounded(value)])),
    containers: pod.containers.map((container) => ({
      ...container,
      id: bounded(container.id),
      name: bounded(container.name),
      policyName: bounded(container.policyName),
      image: bounded(container.image),
      allPodsPolicies: container.allPodsPolicies.map((each) => ({
        ...each,
        policyName: bounded(each.policyName),
      })),
    })),
  };
}

function bounded(text: string): string {
  return truncate(text, MAX_TEXT_CHARACTERS);
}
