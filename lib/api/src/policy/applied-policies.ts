// Decides which policies apply to a container: the one that its pod names or else the namespace default, the
// namespace's policy for all pods, and the cluster policy with its trial.
import { CLUSTER_POLICY_LABEL, PRODUCT, PRODUCT_LABEL } from '../resources/api-names.ts';
import type { PolicyMode } from '../resources/container-rules.ts';
import type { WorkloadPolicy, WorkloadPolicySpec } from '../resources/workload-policy.ts';
import {
  findNamespaceDefault,
  findOldest,
  isRestricted,
  readPolicyBinding,
  type PolicyBinding,
} from './binding.ts';
import { AFTER_ALL_ENDS, resolveRules, type EffectiveRules } from './effective-rules.ts';
import type { ExceptionSubject } from './exceptions/exceptions.ts';

/** What the selection reads of a policy. */
export interface Selectable {
  readonly metadata: { readonly name: string };
  readonly spec: WorkloadPolicySpec;
}

/** The policies of a namespace that apply without being named. */
export interface NamespacePolicies<P = WorkloadPolicy> {
  readonly namespaceDefault?: P | undefined;
  /** The oldest with `allPods` that no ClusterWorkloadPolicy manages. */
  readonly namespaceWide?: P | undefined;
  /** The oldest with `allPods` that a ClusterWorkloadPolicy manages. */
  readonly clusterWide?: P | undefined;
  /** The managed policy with the rules that the cluster policy has on trial. */
  readonly clusterTrial?: P | undefined;
}

export interface SelectedContainer extends ExceptionSubject {
  /** Of the pod. */
  readonly labels: ReadonlyMap<string, string>;
  readonly isProductPod?: boolean;
  readonly isStatic?: boolean;
  readonly hostNetwork?: boolean;
  /** Milliseconds since 1970. Without a time, monitor windows and exceptions with an end count as ended. */
  readonly nowMs?: number | undefined;
}

export const POLICY_ROLES = ['named', 'default', 'namespace', 'cluster', 'trial'] as const;
export type PolicyRole = (typeof POLICY_ROLES)[number];

/** Where {@link NamespacePolicies} has the policy of a role. */
export const IMPLICIT_ROLES = {
  default: 'namespaceDefault',
  namespace: 'namespaceWide',
  cluster: 'clusterWide',
  trial: 'clusterTrial',
} as const;

export interface AppliedPolicy<P = WorkloadPolicy> {
  readonly role: PolicyRole;
  readonly policy: P;
  readonly rules: EffectiveRules;
  readonly mode: PolicyMode;
  /** Whether the container must not start if this policy cannot be enforced. */
  readonly isRefusable: boolean;
}

export interface PolicySelection<P = WorkloadPolicy> {
  /** The product's own pods are never bound, because a policy could prevent them from starting. */
  readonly isExempt: boolean;
  /** The label names no existing policy. New containers are refused; running ones have no policy of their own. */
  readonly unresolved?: Extract<PolicyBinding, { kind: 'policy' | 'invalid' }>;
  /** Whether the container must not start if it cannot be bound at all. */
  readonly isRefusable: boolean;
  /** The policies that restrict the container, each once: its own, its namespace's, the cluster's, and its trial. */
  readonly applied: readonly AppliedPolicy<P>[];
}

/** Whether {@link summarizePolicies} considers the policy. */
export function isImplicit({ spec }: WorkloadPolicy): boolean {
  return spec.binding.namespaceDefault === true || spec.binding.allPods === true;
}

/** The name of the ClusterWorkloadPolicy that manages a policy. */
export function managerOf({
  metadata,
}: {
  readonly metadata: Pick<WorkloadPolicy['metadata'], 'labels'>;
}): string | undefined {
  return metadata.labels.get(CLUSTER_POLICY_LABEL);
}

/** Whether it holds the rules that a cluster policy has on trial. */
export function isTrial(policy: WorkloadPolicy): boolean {
  return policy.spec.binding.trial === true && managerOf(policy) !== undefined;
}

/** @param policies of one namespace */
export function summarizePolicies(policies: Iterable<WorkloadPolicy>): NamespacePolicies {
  const implicit = Array.from(policies).filter(isImplicit);
  const forAll = implicit.filter(({ spec }) => spec.binding.allPods === true);
  return {
    namespaceDefault: findNamespaceDefault(implicit),
    namespaceWide: findOldest(forAll.filter((policy) => managerOf(policy) === undefined)),
    clusterWide: findOldest(forAll.filter((policy) => managerOf(policy) !== undefined && !isTrial(policy))),
    clusterTrial: findOldest(forAll.filter(isTrial)),
  };
}

/** Tenants choose labels, so the product's label counts only in its namespaces, where only administrators create pods. */
export function isProductPod(
  { namespace, labels }: { readonly namespace: string; readonly labels: ReadonlyMap<string, string> },
  productNamespaces: ReadonlySet<string> | undefined,
): boolean {
  return labels.get(PRODUCT_LABEL) === PRODUCT && productNamespaces?.has(namespace) === true;
}

/** On the node the kubelet overwrites this annotation, so a tenant cannot set it there. */
export function isStaticPod(annotations: ReadonlyMap<string, string>): boolean {
  return (annotations.get('kubernetes.io/config.source') ?? 'api') !== 'api';
}

/**
 * The policies of a container by name: its own, its namespace's, the cluster's.
 * @param named the policy that the pod's label names. One that is missing restricts: the default does not replace it.
 */
export function selectRoles(
  container: string,
  named: { readonly name: string; readonly isRestricting: boolean } | undefined,
  { namespaceDefault, namespaceWide, clusterWide, clusterTrial }: NamespacePolicies<Selectable>,
): readonly { readonly role: PolicyRole; readonly name: string }[] {
  const select = (role: PolicyRole, policy: Selectable | undefined) =>
    policy !== undefined && isRestricted(policy.spec, container)
      ? [{ role, name: policy.metadata.name }]
      : [];
  // A pod cannot escape the namespace default by naming a policy that applies to all pods anyway.
  const canBeOwn = ({ name }: { readonly name: string }): boolean =>
    [namespaceWide, clusterWide, clusterTrial].every((each) => each?.metadata.name !== name);
  const own =
    named?.isRestricting === true && canBeOwn(named)
      ? [{ role: 'named' as const, name: named.name }]
      : select('default', namespaceDefault).filter(canBeOwn);
  return [
    ...own,
    ...select('namespace', namespaceWide),
    ...select('cluster', clusterWide),
    ...select('trial', clusterTrial),
  ];
}

/**
 * Which policies apply to a container. Takes constant time.
 * @param named the policy that the pod's label names, if it exists
 */
export function selectPolicies<P extends Selectable = WorkloadPolicy>(
  subject: SelectedContainer,
  named: P | undefined,
  implicit: NamespacePolicies<P>,
): PolicySelection<P> {
  if (subject.isProductPod === true) return { isExempt: true, isRefusable: false, applied: [] };
  const { container, labels, nowMs } = subject;
  const binding = readPolicyBinding(labels);
  const isLabelled = binding.kind === 'policy' || binding.kind === 'invalid';
  const labelled = binding.kind === 'policy' ? named : undefined;
  const isUnresolved = isLabelled && labelled === undefined;
  const label = {
    name: labelled?.metadata.name ?? '',
    isRestricting: labelled === undefined || isRestricted(labelled.spec, container),
  };
  // A node needs such pods to become ready, so only a policy that the pod names can keep it from starting.
  const isEssential = subject.isStatic === true || subject.hostNetwork === true;
  const applied = selectRoles(container, isLabelled ? label : undefined, implicit).flatMap(({ role }) => {
    const policy = role === 'named' ? labelled : implicit[IMPLICIT_ROLES[role]];
    if (policy === undefined) return [];
    const rules = resolveRules(policy.spec, subject, nowMs ?? AFTER_ALL_ENDS);
    // An unbound container could not be protected when its window or exception ends, so the lasting mode counts.
    const lasting = resolveRules(policy.spec, subject, AFTER_ALL_ENDS);
    const isRefusable = role === 'named' || (!isEssential && lasting.mode === 'protect');
    return [{ role, policy, rules, mode: rules.mode, isRefusable }];
  });
  const isRefusable =
    (isLabelled && applied[0]?.role !== 'default') || applied.some((each) => each.isRefusable);
  if (isUnresolved) return { isExempt: false, unresolved: binding, isRefusable, applied };
  return { isExempt: false, isRefusable, applied };
}

/** {@link selectPolicies} for a caller that has all policies of the pod's namespace. */
export function selectAmong(
  subject: SelectedContainer,
  policies: readonly WorkloadPolicy[],
): PolicySelection {
  const binding = readPolicyBinding(subject.labels);
  const named = policies.find(
    ({ metadata }) => binding.kind === 'policy' && metadata.name === binding.policyName,
  );
  return selectPolicies(subject, named, summarizePolicies(policies));
}
