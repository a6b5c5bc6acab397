import type { V1Namespace } from '@kubernetes/client-node';
import { memoize } from '../base/memoize.ts';
import {
  NAMESPACE_NAME_LABEL,
  readClusterPolicy,
  selectClusterPolicies,
  toPolicyCopy,
} from '@runtime-enforcer/api/policy/cluster-policy';
import {
  CLUSTER_WORKLOAD_POLICY_KIND,
  GROUP,
  WORKLOAD_POLICY_KIND,
  WORKLOAD_POLICY_PROPOSAL_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { type NamespacePolicies, summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { textsOf, unchecked } from '../base/kube-types.ts';
import { type Manifest, parseManifest } from '../base/manifest-files.ts';
import { PluginError } from '../base/plugin-error.ts';
import { mayShareNamespace, titleOf } from './manifest-workloads.ts';

/**
 * A policy together with the manifest that defines it. For a ClusterWorkloadPolicy, the policy is the copy that the
 * controller would create in a namespace.
 */
export type ManifestPolicy = Manifest & WorkloadPolicy;

type ManifestClusterPolicy = Manifest & ClusterWorkloadPolicy;

/** The policies and cluster policies that were found in a set of manifests. */
export interface ManifestPolicies {
  readonly namespaced: readonly ManifestPolicy[];
  readonly cluster: readonly ManifestClusterPolicy[];
  /** Returns the policies that would exist in a namespace. Pass an empty string if the namespace is not known. */
  in(namespace: string): PoliciesOfNamespace;
}

export interface PoliciesOfNamespace {
  /**
   * The WorkloadPolicies of the manifests that may end up in this namespace. The copy that a cluster policy would get
   * in this namespace is not included.
   */
  readonly policies: readonly ManifestPolicy[];
  readonly implicit: NamespacePolicies<ManifestPolicy>;
  /**
   * A warning for each cluster policy for which the plugin cannot tell whether it selects this namespace. That happens
   * if the manifests do not give the namespace's name or labels.
   */
  readonly doubts: readonly string[];
}

/**
 * Parses the policies and cluster policies among manifests.
 * @throws PluginError for an invalid policy, a policy that is defined twice, or an unknown kind of our API group
 */
export function findPolicies(manifests: readonly Manifest[]): ManifestPolicies {
  const ofKind = (wanted: string) =>
    manifests.filter(({ kind }) => kind.toLowerCase() === wanted.toLowerCase());
  const namespaced = ofKind(WORKLOAD_POLICY_KIND).map((each) => ({
    ...each,
    ...parseManifest(each, parseWorkloadPolicy),
  }));
  const cluster = ofKind(CLUSTER_WORKLOAD_POLICY_KIND).map((each) => ({
    ...each,
    namespace: '',
    ...parseManifest(each, readClusterPolicy),
  }));
  const kinds = [WORKLOAD_POLICY_KIND, CLUSTER_WORKLOAD_POLICY_KIND, WORKLOAD_POLICY_PROPOSAL_KIND];
  const unknown = manifests.find(({ group, kind }) => group === GROUP && !kinds.includes(kind));
  if (unknown !== undefined)
    throw new PluginError(
      `${placeOf(unknown)}: unknown kind ${quote(unknown.kind)}; expected one of ${kinds.join(', ')}`,
    );
  for (const [title, same] of Map.groupBy([...namespaced, ...cluster], titleOf))
    if (same.length > 1)
      throw new PluginError(`${title} is defined more than once: ${same.map(placeOf).join(', ')}`);
  const labels = new Map(
    ofKind('Namespace').map(({ name, data }) => [
      name,
      textsOf(unchecked<V1Namespace>(data).metadata?.labels),
    ]),
  );
  const select = (name: string) => selectInNamespace({ namespaced, cluster }, name, labels.get(name));
  return { namespaced, cluster, in: memoize(select) };
}

function placeOf({ file, locate }: Manifest): string {
  return `${file}:${locate([]).line}`;
}

/**
 * Determines which policies of the manifests apply in the namespace `name`.
 * @param labels the labels of the namespace, or undefined if the manifests do not include its Namespace object
 */
function selectInNamespace(
  { namespaced, cluster }: Omit<ManifestPolicies, 'in'>,
  name: string,
  labels: ReadonlyMap<string, string> | undefined,
): PoliciesOfNamespace {
  const isDecidable = ({ spec: { namespaceSelector } }: ClusterWorkloadPolicy): boolean => {
    const { matchLabels = {}, matchExpressions = [] } = namespaceSelector;
    const keys = [...Object.keys(matchLabels), ...matchExpressions.map(({ key }) => key)];
    return keys.every((key) => (key === NAMESPACE_NAME_LABEL ? name !== '' : labels !== undefined));
  };
  const decidable = cluster.filter(isDecidable);
  // Without a cluster, the chart value `admission.exemptNamespaces` is unknown. So `check` can apply a cluster policy
  // to a namespace that the value leaves out, and report denials that would never happen.
  const [selected] = selectClusterPolicies(decidable, { name, labels: labels ?? new Map() }, []);
  const source = cluster.find((each) => each === selected);
  const policies = namespaced.filter(({ namespace }) => mayShareNamespace(namespace, name));
  const summary = summarizePolicies(policies);
  const own = (policy: WorkloadPolicy | undefined) => policies.find((each) => each === policy);
  const remedy = name === '' ? 'pass --namespace' : `add the Namespace ${name} to the files`;
  return {
    policies,
    implicit: {
      namespaceDefault: own(summary.namespaceDefault),
      namespaceWide: own(summary.namespaceWide),
      clusterWide: source === undefined ? own(summary.clusterWide) : toManifestPolicy(source, name),
    },
    doubts: cluster
      .filter((each) => !isDecidable(each))
      .map(
        (each) =>
          `${titleOf(each)} was not checked, because it selects namespaces by their labels; ${remedy}`,
      ),
  };
}

function toManifestPolicy(source: ManifestClusterPolicy, namespace: string): ManifestPolicy {
  const { status: _status, ...manifest } = source;
  const { metadata, spec } = toPolicyCopy(source, namespace);
  // Give the cluster policy's copy an empty name, so that it cannot be mistaken for a policy that a pod's label names.
  // In a real cluster, the controller avoids that clash by choosing an unused name.
  return { ...manifest, spec, metadata: { ...metadata, name: '', annotations: source.metadata.annotations } };
}

/** Returns a policy's name for use in a message, such as `policy web` or `cluster policy only-images`. */
export function nameOf({ kind, name }: ManifestPolicy): string {
  return `${kind === CLUSTER_WORKLOAD_POLICY_KIND ? 'cluster policy' : 'policy'} ${name}`;
}
