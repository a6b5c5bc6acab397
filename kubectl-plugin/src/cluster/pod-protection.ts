import {
  readPolicyBinding,
  containerMode,
  findNamespaceDefaults,
  isBoundByDefault,
  isRestricted,
} from '@runtime-enforcer/api/policy/binding';
import { CONTAINER_EVENT, containerFieldPath } from '@runtime-enforcer/api/resources/container-event';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { issueOnNode } from '@runtime-enforcer/api/policy/explain';
import { PRODUCT, PRODUCT_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { workloadFromPod } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { containerNames } from './workloads.ts';
import { isFinished, labelsOf, type Pod } from '../base/kube-types.ts';

/** A pod with a policy, by its label or as the namespace's default, and its enforcement state. */
export interface PodProtection {
  readonly namespace: string;
  readonly podName: string;
  readonly nodeName: string;
  readonly workloadKind: string;
  readonly workloadName: string;
  readonly policyName: string;
  readonly policy: WorkloadPolicy | undefined;
  /** The current mode of its checked containers; `mixed` if they differ. Undefined without a policy. */
  readonly mode: PolicyMode | 'mixed' | undefined;
  readonly enforcement: Enforcement;
}

/**
 * `enforced`: the node has a ready agent and reports no error for the policy. `notEnforced`: a known cause
 * prevents it. `finished`: the pod has terminated. `pending`: the pod is not scheduled.
 */
export type Enforcement =
  | { readonly state: 'enforced' | 'finished' | 'pending' }
  | { readonly state: 'notEnforced'; readonly why: string };

export interface ProtectionFacts {
  readonly pods: readonly Pod[];
  /** By `namespace/name`. */
  readonly policies: ReadonlyMap<string, WorkloadPolicy>;
  /** Nodes with a ready agent; undefined where the agents could not be listed. */
  readonly agentNodes: ReadonlySet<string> | undefined;
  /** The namespaces of the agents. */
  readonly productNamespaces?: ReadonlySet<string> | undefined;
  /** The latest Event for each container; undefined where Events could not be listed. */
  readonly containerEvents?: readonly ContainerEvent[] | undefined;
}

/** An Event that an agent recorded for a container. */
export interface ContainerEvent {
  readonly podNamespace: string;
  readonly podName: string;
  /** Empty for a static pod. */
  readonly podUid: string;
  readonly fieldPath: string;
  readonly reason: string;
  readonly message: string;
}

const UNCHECKED_REASONS: ReadonlySet<string> = new Set([
  CONTAINER_EVENT.unenforced,
  CONTAINER_EVENT.unchecked,
  CONTAINER_EVENT.notEnforceable,
]);

/** Extracts the agent's reason from the runtime's error message. */
const REFUSAL = /was prevented from starting by runtime-enforcer: (.*?)(?:; NRI_FAILOPEN=|$)/s;

/** The product's own pods are never bound. */
export function isProductPod(pod: Pod, namespaces: ProtectionFacts['productNamespaces']): boolean {
  return (
    labelsOf(pod).get(PRODUCT_LABEL) === PRODUCT && namespaces?.has(pod.metadata.namespace ?? '') === true
  );
}

/** Evaluates every pod that names a policy or is bound by its namespace's default, in input order. */
export function podProtections(facts: ProtectionFacts): readonly PodProtection[] {
  const { pods, policies, agentNodes, containerEvents } = facts;
  const defaults = findNamespaceDefaults(policies.values());
  return pods.flatMap((pod): readonly PodProtection[] => {
    const labels = labelsOf(pod);
    const binding = readPolicyBinding(labels);
    const { name: podName, namespace = '' } = pod.metadata;
    const fallback = isProductPod(pod, facts.productNamespaces) ? undefined : defaults.get(namespace);
    let policyName = binding.kind === 'policy' ? binding.policyName : '';
    if (binding.kind === 'unlabelled' || binding.kind === 'empty') {
      if (!fallback || !containerNames(pod).some((each) => isRestricted(fallback.spec, each))) return [];
      policyName = fallback.metadata.name;
    }
    const policy = policies.get(`${namespace}/${policyName}`);
    const { kind, name } = workloadFromPod(podName, labels);
    const nodeName = pod.spec?.nodeName ?? '';
    const base = {
      namespace,
      podName,
      nodeName,
      workloadKind: kind,
      workloadName: name,
      policyName,
      policy,
      mode: policy && modeOf(pod, policy, fallback),
    };
    if (binding.kind === 'invalid') {
      return [{ ...base, enforcement: { state: 'notEnforced', why: binding.message } }];
    }
    const why = refusalOf(pod) ?? reportedProblem(pod, containerEvents);
    const enforcement = enforcementOf(pod, nodeName, policy, agentNodes);
    const isRunning = enforcement.state !== 'finished' && why !== undefined;
    return [{ ...base, enforcement: isRunning ? { state: 'notEnforced', why } : enforcement }];
  });
}

function modeOf(
  pod: Pod,
  { spec }: WorkloadPolicy,
  fallback: WorkloadPolicy | undefined,
): PolicyMode | 'mixed' {
  const moment = { labels: labelsOf(pod), nowMs: Date.now() };
  const modes = containerNames(pod).flatMap((container) => {
    const deciding =
      fallback && isBoundByDefault({ ...moment, container }, spec, fallback.spec) ? fallback.spec : spec;
    return isRestricted(deciding, container) ? [containerMode(deciding, container, moment)] : [];
  });
  const [mode = spec.mode, other] = new Set(modes);
  return other === undefined ? mode : 'mixed';
}

function refusalOf(pod: Pod): string | undefined {
  for (const { name, state } of containerStatuses(pod)) {
    const reason = REFUSAL.exec(state?.waiting?.message ?? state?.terminated?.message ?? '')?.[1];
    if (reason !== undefined) return `container ${name} was refused: ${reason}`;
  }
  return undefined;
}

/** The agent's message if it reports that a container runs unchecked. */
export function uncheckedReason(pod: Pod, container: string, events: readonly ContainerEvent[] = []) {
  return eventsOf(pod, events).find(
    ({ fieldPath, reason }) => fieldPath === containerFieldPath(container) && UNCHECKED_REASONS.has(reason),
  )?.message;
}

/** Only an Event shows that a runtime has a kernel of its own. */
function unverifiedRuntime(pod: Pod): string | undefined {
  const name = pod.spec?.runtimeClassName ?? '';
  if (name === '') return undefined;
  return `RuntimeClass ${name} may not be enforceable; permission to list Events is required to verify it`;
}

function eventsOf(pod: Pod, events: readonly ContainerEvent[]): readonly ContainerEvent[] {
  const { name, namespace = '', uid = '' } = pod.metadata;
  return events.filter(
    (event) => event.podName === name && event.podNamespace === namespace && ['', uid].includes(event.podUid),
  );
}

function reportedProblem(pod: Pod, events: ProtectionFacts['containerEvents']): string | undefined {
  if (events === undefined) return unverifiedRuntime(pod);
  const running = new Set(
    containerStatuses(pod)
      .filter(({ state }) => state?.running !== undefined)
      .map(({ name }) => containerFieldPath(name)),
  );
  return eventsOf(pod, events).find(
    ({ fieldPath, reason }) =>
      // Some runtimes omit the refusal from the container status.
      UNCHECKED_REASONS.has(reason) || (reason === CONTAINER_EVENT.refused && !running.has(fieldPath)),
  )?.message;
}

function containerStatuses({ status = {} }: Pod) {
  const { initContainerStatuses = [], containerStatuses = [], ephemeralContainerStatuses = [] } = status;
  return [...initContainerStatuses, ...containerStatuses, ...ephemeralContainerStatuses];
}

function enforcementOf(
  pod: Pod,
  nodeName: string,
  policy: WorkloadPolicy | undefined,
  agentNodes: ReadonlySet<string> | undefined,
): Enforcement {
  if (isFinished(pod)) return { state: 'finished' };
  if (policy === undefined) return { state: 'notEnforced', why: 'the policy does not exist' };
  if (nodeName === '') return { state: 'pending' };
  if (agentNodes?.has(nodeName) === false) {
    return { state: 'notEnforced', why: 'no agent is ready on the node' };
  }
  const issue = issueOnNode(policy, nodeName);
  if (issue !== undefined) {
    const message = issue.message === undefined ? '' : `: ${issue.message}`;
    return { state: 'notEnforced', why: `the node reports ${issue.code}${message}` };
  }
  if (policy.status?.phase === undefined) {
    return { state: 'notEnforced', why: 'no node has reported the policy yet' };
  }
  return { state: 'enforced' };
}
