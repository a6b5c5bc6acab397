import {
  isProductPod,
  selectPolicies,
  summarizeByNamespace,
  type PolicyRole,
} from '@runtime-enforcer/api/policy/applied-policies';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { toPolicyKey, type PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { readController, type Controller } from '@runtime-enforcer/api/resources/pod-workload';

/** A container in the status of a pod. */
export interface ClusterContainer {
  /** The container's id, without the runtime's prefix, such as `containerd://`. */
  readonly id: string;
  readonly name: string;
  readonly isRunning: boolean;
  /** The namespace's default policy, if it applies to this container. */
  readonly defaultPolicy?: PolicyKey;
  /** The policies that apply to this container because they cover all pods, such as a cluster policy. */
  readonly allPodsPolicies?: readonly PolicyKey[];
}

/** A pod that has been scheduled to a node, as the API server describes it. */
export interface ClusterPod {
  /** The uid under which the container runtime knows the pod. For a static pod, that is the hash of its manifest. */
  readonly id: string;
  readonly name: string;
  readonly namespace: string;
  readonly nodeName: string;
  readonly phase: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly controller?: Controller | undefined;
  /** The containers that already have an id. For a restarted container, the previous instance is included too. */
  readonly containers: readonly ClusterContainer[];
  /** The pod's IP address, or undefined if it has none yet. */
  readonly address: string | undefined;
  readonly isDeleting: boolean;
  /** The pod's creation time, in milliseconds since 1970. */
  readonly createdAt: number;
}

const STATIC_POD_ANNOTATION = 'kubernetes.io/config.mirror';
const CONTAINER_LISTS = ['initContainerStatuses', 'containerStatuses', 'ephemeralContainerStatuses'] as const;

/** Extracts what the debugger compares from a Pod object. Returns undefined if the pod has no node yet. */
export function toClusterPod({ metadata, spec, status }: KubeObject): ClusterPod | undefined {
  const nodeName = textAt(spec, 'nodeName');
  if (nodeName === '') return undefined;
  const address = textAt(status, 'podIP');
  return {
    id: metadata.annotations?.[STATIC_POD_ANNOTATION] ?? metadata.uid ?? '',
    name: metadata.name,
    namespace: metadata.namespace ?? '',
    nodeName,
    phase: textAt(status, 'phase'),
    labels: new Map(Object.entries(metadata.labels ?? {})),
    controller: readController(metadata),
    containers: CONTAINER_LISTS.flatMap((list) => containersOf(isJsonObject(status) ? status[list] : [])),
    address: address === '' ? undefined : address,
    isDeleting: metadata['deletionTimestamp'] !== undefined,
    createdAt: Date.parse(String(metadata['creationTimestamp'])) || 0,
  };
}

/**
 * Adds to each container the policies that apply to it although its pod's label does not name them, such as a cluster
 * policy. Runtime Enforcer's own pods in `ownNamespace` get no policies.
 */
export function withImplicitPolicies(
  pods: readonly ClusterPod[],
  policies: readonly WorkloadPolicy[],
  ownNamespace: string,
): ClusterPod[] {
  const summaries = summarizeByNamespace(policies);
  const byKey = new Map(policies.map((policy) => [toPolicyKey(policy.metadata), policy]));
  return pods.map((pod) => {
    const { namespace, labels } = pod;
    const named = byKey.get(toPolicyKey({ namespace, name: labels.get(POLICY_LABEL) ?? '' }));
    const subject = { labels, isProductPod: isProductPod(pod, new Set([ownNamespace])) };
    const containers = pod.containers.map((each) => {
      const { applied } = selectPolicies(
        { ...subject, container: each.name },
        named,
        summaries.get(namespace) ?? {},
      );
      const keysOf = (...roles: PolicyRole[]): PolicyKey[] =>
        applied.filter(({ role }) => roles.includes(role)).map(({ policy }) => toPolicyKey(policy.metadata));
      const [defaultPolicy] = keysOf('default');
      const allPodsPolicies = keysOf('namespace', 'cluster', 'trial');
      if (defaultPolicy === undefined) return { ...each, allPodsPolicies };
      return { ...each, defaultPolicy, allPodsPolicies };
    });
    return { ...pod, containers };
  });
}

function containersOf(statuses: unknown): ClusterContainer[] {
  if (!Array.isArray(statuses)) return [];
  return (statuses as unknown[]).filter(isJsonObject).flatMap((status) => {
    const { name, state, lastState } = status;
    if (typeof name !== 'string') return [];
    const isRunning = isJsonObject(state) && isJsonObject(state['running']);
    const before = isJsonObject(lastState) ? lastState['terminated'] : undefined;
    return [
      { name, isRunning, id: idOf(status) },
      { name, isRunning: false, id: idOf(before) },
    ].filter(({ id }) => id !== '');
  });
}

/** Returns the `containerID` of a container status without its prefix, so `containerd://ID` becomes `ID`. */
function idOf(status: unknown): string {
  const text = textAt(status, 'containerID');
  return text.slice(text.indexOf('://') + 1).replace(/^\/\//, '');
}

function textAt(json: unknown, field: string): string {
  const value = isJsonObject(json) ? json[field] : undefined;
  return typeof value === 'string' ? value : '';
}
