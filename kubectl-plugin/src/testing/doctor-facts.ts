import { ROOT_CHART_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import { createAuthority } from '@runtime-enforcer/certs/authority';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Pod, Workload } from '../base/kube-types.ts';
import type { WorkloadResource } from '../cluster/workloads.ts';
import { diagnose } from '../doctor/diagnose.ts';
import type { ClusterFacts, Known } from '../doctor/facts.ts';
import { toKnownWorkloads } from '../doctor/gather-facts.ts';
import { toPrintedFinding } from '../doctor/printed-finding.ts';
import { toNamespaces } from '../model/namespace-reader.ts';
import { toWorkloadObject } from '../model/workload-object.ts';

const NOW = new Date('2026-06-01T00:00:00Z');
const DAY_MS = 86_400_000;

export const known = <T>(value: T): Known<T> => ({ ok: true, value });
const READY = { conditions: [{ type: 'Ready', status: 'True' }] };

export const pod = (name: string, node: string, status: object = READY): KubeObject => ({
  metadata: { name, namespace: 'runtime-enforcer' },
  spec: { nodeName: node },
  status,
});
export const node = (name: string, runtime = 'containerd://2.2.1'): KubeObject => ({
  metadata: { name },
  status: { nodeInfo: { containerRuntimeVersion: runtime } },
});
export const crd = (plural: string): KubeObject => ({
  metadata: { name: `${plural}.runtimeenforcer.kubewarden.io` },
  spec: { names: { plural }, versions: [{ name: 'v1alpha1', served: true }] },
  status: { conditions: [{ type: 'Established', status: 'True' }] },
});
export async function caBundle(daysLeft: number): Promise<string> {
  const life = { now: new Date(NOW.getTime() - DAY_MS), validForMs: (daysLeft + 1) * DAY_MS };
  const { certificate } = await createAuthority({ commonName: 'ca', ...life });
  return Buffer.from(certificate).toString('base64');
}
/** The annotations of a Helm release of the chart itself. */
export const OF_RELEASE = {
  'meta.helm.sh/release-name': 'runtime-enforcer',
  'meta.helm.sh/release-namespace': 'runtime-enforcer',
  [ROOT_CHART_ANNOTATION]: 'true',
};
export const webhook = (ca: string, more: object = {}): KubeObject => ({
  metadata: { name: 'hooks', annotations: OF_RELEASE },
  webhooks: [{ name: 'a.b.c', clientConfig: { caBundle: ca }, ...more }],
});

export const METRICS = [
  'runtime_enforcer_attachment_info{kind="lsm",programs="1",adopted="no",kernel="6.12"} 1',
  'runtime_enforcer_degraded 0',
  'runtime_enforcer_recursion_misses_total 0',
  'runtime_enforcer_override_info{override="none"} 1',
  'runtime_enforcer_role{role="owner"} 1',
  'runtime_enforcer_nri_connected 1',
  'runtime_enforcer_attached 1',
  'runtime_enforcer_program_called 1',
].join('\n');

export const certificateEnd = (daysLeft: number) =>
  `runtime_enforcer_certificate_end_timestamp_seconds{certificate="grpc"} ${(NOW.getTime() + daysLeft * DAY_MS) / 1_000}`;

/** Returns the facts about these workloads and pods. */
export function withObjects(
  workloads: readonly { resource: WorkloadResource; object: Workload }[],
  pods: readonly Pod[] = [],
): Pick<ClusterFacts, 'namespaces' | 'workloads'> {
  const listed = workloads.map(({ resource, object }) => ({
    stored: object,
    object: toWorkloadObject(object, resource),
  }));
  const namespaces = toNamespaces({ objects: listed.map(({ object }) => object), pods });
  return { namespaces, workloads: known(toKnownWorkloads(listed, namespaces)) };
}

export async function healthy(): Promise<ClusterFacts> {
  const ca = await caBundle(300);
  return {
    nowMs: NOW.getTime(),
    customResources: known([crd('workloadpolicies'), crd('workloadpolicyproposals')]),
    webhooks: known([webhook(ca, { reinvocationPolicy: 'Never' }), webhook(ca)]),
    admissionPolicies: known([{ metadata: { name: 'pod-policy', annotations: OF_RELEASE } }]),
    admissionBindings: known([{ metadata: { name: 'pod-policy' }, spec: { policyName: 'pod-policy' } }]),
    agents: known([pod('agent-1', 'n1')]),
    controllers: known([pod('controller-1', 'n1')]),
    nodes: known([node('n1')]),
    agentMetrics: new Map([['runtime-enforcer/agent-1', known(METRICS)]]),
    pendingPods: known([]),
    csiNodes: known([]),
    creationFailures: known([]),
    privilegedNamespaces: known([]),
    webhookFailure: known(undefined),
    monitoring: known({ objects: [], namespaces: [], servers: [] }),
    secrets: known([]),
    policies: known([]),
    policyObjects: known([]),
    unreadablePolicies: new Map(),
    clusterPolicies: known([]),
    proposals: known([]),
    pods: known([]),
    boundPods: known([]),
    ...withObjects([]),
  };
}

export const findings = async (change: Partial<ClusterFacts>) =>
  diagnose({ ...(await healthy()), ...change }).map((each) => toPrintedFinding(each));
export const metrics = (from: string, to: string): Partial<ClusterFacts> => ({
  agentMetrics: new Map([['runtime-enforcer/agent-1', known(METRICS.replace(from, to))]]),
});
