import type { V1Namespace } from '@kubernetes/client-node';
import {
  NAMESPACE_NAME_LABEL,
  readClusterPolicy,
  selectClusterPolicies,
  toManagedPolicy,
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
import { memoize } from '../base/memoize.ts';

/** For a ClusterWorkloadPolicy, the manifest is the cluster policy's and the policy is the one that it manages. */
export type ManifestPolicy = Manifest & WorkloadPolicy;

type ManifestClusterPolicy = Manifest & ClusterWorkloadPolicy;

/** The policies among manifests. */
export interface ManifestPolicies {
  readonly namespaced: readonly ManifestPolicy[];
  readonly cluster: readonly ManifestClusterPolicy[];
  /** @param namespace empty if it is not known */
  in(namespace: string): PoliciesOfNamespace;
}

export interface PoliciesOfNamespace {
  /** Without the managed policy. */
  readonly policies: readonly ManifestPolicy[];
  readonly implicit: NamespacePolicies<ManifestPolicy>;
  /** For each cluster policy whose selector cannot be evaluated: why, and what to do. */
  readonly doubts: readonly string[];
}

/** @throws PluginError for an invalid policy, one that is defined twice, and an unknown kind of our API group */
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

/** @param labels undefined if the files lack the Namespace */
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
  const { metadata, spec } = toManagedPolicy(source, namespace);
  // The controller avoids the names of other policies. No label can name this one.
  return { ...manifest, spec, metadata: { ...metadata, name: '', annotations: source.metadata.annotations } };
}

/** As the subject of a sentence. */
export function nameOf({ kind, name }: ManifestPolicy): string {
  return `${kind === CLUSTER_WORKLOAD_POLICY_KIND ? 'cluster policy' : 'policy'} ${name}`;
}
