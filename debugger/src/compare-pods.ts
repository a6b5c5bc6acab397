import { readPolicyBinding } from '@runtime-enforcer/api/policy/binding';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { findOwnerToRead, workloadOfPod } from '@runtime-enforcer/api/resources/pod-workload';
import type { ReportedPod } from '@runtime-enforcer/rpc/reported';
import type { ClusterPod } from './cluster-pod.ts';
import { containerLabel, type Difference, podLabel } from './difference.ts';

/**
 * The phases in which a pod is compared. In other phases, such as Pending, the API server may know the pod well before
 * the agent does.
 */
const COMPARED_PHASES: ReadonlySet<string> = new Set(['Running', 'Succeeded', 'Failed']);
/**
 * The prefixes of labels that the kubelet or the container runtime adds. The agent sees them, but the API server does
 * not.
 */
const RUNTIME_LABEL_PREFIXES = ['io.kubernetes.pod.', 'io.cri-containerd.'] as const;

type ComparedField = [field: string, cluster: string, agent: string];

/** The result of a comparison: `differences` indicate a fault, whereas `remarks` are only for information. */
export interface Comparison {
  readonly differences: readonly Difference[];
  readonly remarks: readonly Difference[];
}

/** Compares the pods of one node in the API server with those that its agent knows. */
export function comparePods(cluster: readonly ClusterPod[], agent: readonly ReportedPod[]): Comparison {
  const known = new Map(agent.map((pod) => [pod.uid, pod]));
  const expected = new Map(cluster.map((pod) => [pod.id, pod]));
  const differences: Difference[] = [];
  const remarks: Difference[] = [];
  for (const pod of cluster) {
    if (!isCompared(pod)) continue;
    const cached = known.get(pod.id);
    if (cached === undefined) {
      // The agent forgets containers that have ended, so a pod counts as missing only if one of its containers runs.
      if (pod.containers.some(({ isRunning }) => isRunning))
        differences.push({ kind: 'pod-missing', pod: podLabel(pod) });
      continue;
    }
    differences.push(...podDifferences(pod, cached), ...containerDifferences(pod, cached));
    remarks.push(...podRemarks(pod, cached));
  }
  for (const { uid, namespace, name } of agent) {
    if (!expected.has(uid))
      differences.push({ kind: 'pod-unexpected', pod: podLabel({ namespace, name, id: uid }) });
  }
  return { differences, remarks };
}

/** Returns whether the pod is in a phase in which the debugger compares it with what the agent knows. */
export function isCompared({ phase }: Pick<ClusterPod, 'phase'>): boolean {
  return COMPARED_PHASES.has(phase);
}

function podDifferences(pod: ClusterPod, cached: ReportedPod): Difference[] {
  const fields: ComparedField[] = [
    ['namespace', pod.namespace, cached.namespace],
    ['name', pod.name, cached.name],
  ];
  const owned = { name: pod.name, labels: pod.labels, controller: pod.controller };
  // Compare the workload only if the pod alone identifies it, because the debugger may not read ReplicaSets and Jobs.
  if (findOwnerToRead(owned) === undefined) {
    const { kind, name } = workloadOfPod(owned);
    fields.push(['workload', `${kind}/${name}`, `${cached.workloadKind}/${cached.workloadName}`]);
  }
  if (cached.omitted === 0 || cached.labels.has(POLICY_LABEL))
    fields.push([
      `label ${POLICY_LABEL}`,
      labelText(pod.labels.get(POLICY_LABEL)),
      labelText(cached.labels.get(POLICY_LABEL)),
    ]);
  return mismatches({ kind: 'pod-field', pod: podLabel(pod) }, fields);
}

function containerDifferences(pod: ClusterPod, cached: ReportedPod): Difference[] {
  const found: Difference[] = [];
  const known = new Map(cached.containers.map((container) => [container.id, container]));
  const expected = new Map(pod.containers.map((container) => [container.id, container]));
  for (const { id, name, isRunning, defaultPolicy, allPodsPolicies = [] } of pod.containers) {
    const container = known.get(id);
    const subject = { pod: podLabel(pod), container: containerLabel({ id, name }) };
    if (container !== undefined) {
      const fields: ComparedField[] = [
        ['container name', name, container.name],
        ['policy', defaultPolicy ?? policyOf(pod), container.policyName],
      ];
      // Skip a container whose start the agent refused, or that the agent could not bind, for example because it runs
      // on a separate kernel. The node's kernel holds none of the policies of such a container.
      if (container.state !== 'refused' && (container.state !== 'notEnforceable' || container.slot !== 0))
        fields.push([
          'policies for all pods',
          allPodsPolicies.join(', '),
          container.allPodsPolicies.map(({ policyName }) => policyName).join(', '),
        ]);
      found.push(...mismatches({ kind: 'container-field', ...subject }, fields));
    } else if (isRunning && cached.omitted === 0) found.push({ kind: 'container-missing', ...subject });
  }
  for (const container of cached.containers) {
    if (expected.has(container.id)) continue;
    const subject = { pod: podLabel(pod), container: containerLabel(container) };
    found.push({ kind: 'container-unexpected', ...subject });
  }
  return found;
}

function mismatches(subject: Difference, fields: readonly ComparedField[]): Difference[] {
  return fields.flatMap(([field, cluster, agent]) =>
    cluster === agent ? [] : [{ ...subject, field, cluster, agent }],
  );
}

/**
 * Returns the policy that the pod's label names, as the agent reports it: `namespace/name`, only `namespace/` if the
 * name is invalid, or an empty string if the pod names no policy.
 */
function policyOf({ namespace, labels }: ClusterPod): string {
  const binding = readPolicyBinding(labels);
  if (binding.kind === 'policy') return `${namespace}/${binding.policyName}`;
  return binding.kind === 'invalid' ? `${namespace}/` : '';
}

/**
 * Returns remarks on labels that differ between the API server and the agent, and on data that the agent left out. A
 * changed label is no fault, because the container runtime keeps reporting the labels that the pod was created with.
 */
function podRemarks(pod: ClusterPod, cached: ReportedPod): Difference[] {
  const remarks: Difference[] = [];
  const { omitted } = cached;
  const label = podLabel(pod);
  if (omitted > 0) remarks.push({ kind: 'agent-omitted', pod: label, agent: String(omitted) });
  for (const key of new Set([...pod.labels.keys(), ...cached.labels.keys()])) {
    const [inCluster, inAgent] = [pod.labels.get(key), cached.labels.get(key)];
    if (key === POLICY_LABEL || inCluster === inAgent) continue;
    if (inCluster === undefined && RUNTIME_LABEL_PREFIXES.some((prefix) => key.startsWith(prefix))) continue;
    if (inAgent === undefined && omitted > 0) continue;
    const values = { cluster: labelText(inCluster), agent: labelText(inAgent) };
    remarks.push({ kind: 'label-changed', pod: label, field: key, ...values });
  }
  return remarks;
}

function labelText(value: string | undefined): string {
  return value ?? 'none';
}
