// A cluster policy is enforced through a copy, which is a WorkloadPolicy in each namespace that it selects. This file
// selects the namespaces, and builds and validates the copies.
import { finishSteps, type Steps } from '../base/steps.ts';
import { isDeepStrictEqual } from 'node:util';
import { CLUSTER_POLICY_LABEL } from '../resources/api-names.ts';
import {
  parseClusterInSteps,
  parseClusterWorkloadPolicy,
  type ClusterWorkloadPolicy,
  type NamespaceSelector,
} from '../resources/cluster-workload-policy.ts';
import { meetsRequirement, type Requirement } from './label-requirement.ts';
import { extendRules, withExecutables, type ContainerRules } from '../resources/container-rules.ts';
import { workloadPolicyObject } from '../resources/plain-object.ts';
import {
  parsePolicyInSteps,
  parseWorkloadPolicy,
  type WorkloadPolicy,
} from '../resources/workload-policy.ts';
import { fieldError, quote, type FieldError, type Parsed } from '../schema/field-error.ts';
import { isTemporary, lastingExceptions } from '../resources/temporary-exceptions.ts';
import { applyExceptions } from './exceptions/exceptions.ts';
import type { Writable } from '../base/writable.ts';

/**
 * The usual name of a cluster policy's copy in a namespace. The copy gets another name if a user's policy already has
 * this one, so always identify a copy by its label.
 */
export const POLICY_COPY_NAME = 'cluster-policy';
export const TRIAL_POLICY_NAME = 'cluster-policy-trial';

/** The label that holds a namespace's name. The API server sets it on every namespace, and it cannot be changed. */
export const NAMESPACE_NAME_LABEL = 'kubernetes.io/metadata.name';

/** A namespace name that stands for every namespace which no exception of the cluster policy names. */
export const WITHOUT_EXCEPTIONS = '';

export interface LabelledNamespace {
  readonly name: string;
  readonly labels: ReadonlyMap<string, string>;
}

/**
 * Returns the cluster policies that select a namespace, by descending priority and then by name. Only the first policy
 * in the result applies. A policy selects `kube-system` or one of `exemptNamespaces` only if its selector lists that
 * namespace by name.
 */
export function selectClusterPolicies(
  policies: readonly ClusterWorkloadPolicy[],
  { name, labels }: LabelledNamespace,
  exemptNamespaces: readonly string[],
): ClusterWorkloadPolicy[] {
  const isExempt = name === 'kube-system' || exemptNamespaces.includes(name);
  const valueOf = (key: string) => (key === NAMESPACE_NAME_LABEL ? name : labels.get(key));
  return policies
    .filter(({ spec }) => {
      const terms = requirementsOf(spec.namespaceSelector);
      const isNamed = terms.some(({ key, operator }) => key === NAMESPACE_NAME_LABEL && operator === 'In');
      return (isNamed || !isExempt) && terms.every((term) => meetsRequirement(term, valueOf(term.key)));
    })
    .sort(
      (one, other) =>
        other.spec.priority - one.spec.priority || (one.metadata.name < other.metadata.name ? -1 : 1),
    );
}

/** Converts `matchLabels` and `matchExpressions` into one list of requirements, all of which must hold. */
export function requirementsOf({
  matchLabels = {},
  matchExpressions = [],
}: NamespaceSelector): Requirement[] {
  return [
    ...Object.entries(matchLabels).map(([key, value]) => ({ key, operator: 'In', values: [value] }) as const),
    ...matchExpressions.map(({ key, operator, values = [] }) => ({ key, operator, values })),
  ];
}

/**
 * Builds the copy of a cluster policy for one namespace. The exceptions apply in three groups, each in written order:
 * - Those that name at most the namespace are merged into the copy's mode and `defaultRules`.
 * - Those that also name a container are merged into that container's entry in `rulesByContainer`.
 * - Those with a workload, an image or an end time stay exceptions, which `resolveRules` applies last.
 */
export function toPolicyCopy({ metadata, spec }: ClusterWorkloadPolicy, namespace: string): WorkloadPolicy {
  const { exceptions = [], kept = [] } = Object.groupBy(
    spec.exceptions.filter((each) => (each.namespace ?? namespace) === namespace),
    ({ workload, image, until }) => ((workload ?? image ?? until) === undefined ? 'exceptions' : 'kept'),
  );
  const byContainer = Map.groupBy(exceptions, ({ container }) => container);
  const { mode = spec.mode, executables } = finishSteps(
    applyExceptions(withExecutables(undefined, spec.executables), byContainer.get(undefined) ?? []),
  );
  const defaultRules = { executables };
  const rulesByContainer = new Map<string, ContainerRules>();
  for (const [container, own] of byContainer)
    if (container !== undefined)
      rulesByContainer.set(container, finishSteps(applyExceptions(defaultRules, own)));
  const managed: Writable<WorkloadPolicy['spec']> = {
    mode,
    unlistedContainers: 'allow',
    binding: { autoBind: false, allPods: true },
    defaultRules,
    rulesByContainer,
  };
  if (kept.length > 0) managed.exceptions = kept.map(({ namespace: _own, ...exception }) => exception);
  return {
    metadata: {
      name: POLICY_COPY_NAME,
      namespace,
      labels: new Map([[CLUSTER_POLICY_LABEL, metadata.name]]),
      annotations: new Map(),
      ownerReferences: [],
    },
    spec: managed,
  };
}

/** Returns the cluster policy with the rules and exceptions of its trial merged in, and the trial removed. */
export function withTrialAdopted(policy: ClusterWorkloadPolicy): ClusterWorkloadPolicy {
  const { trial, ...spec } = policy.spec;
  if (trial === undefined) return policy;
  const { executables } = extendRules(withExecutables(undefined, spec.executables), trial);
  const { allowed, ...others } = executables;
  const temporary = spec.exceptions.filter(isTemporary);
  const exceptions = [...lastingExceptions(spec.exceptions), ...(trial.exceptions ?? []), ...temporary];
  return { ...policy, spec: { ...spec, executables: allowed.length > 0 ? executables : others, exceptions } };
}

/**
 * Builds the WorkloadPolicy that runs a cluster policy's trial in one namespace. It has the rules that will apply once
 * the trial is adopted, in monitor mode for every container. Returns undefined if there is no trial.
 */
export function toTrialPolicy(policy: ClusterWorkloadPolicy, namespace: string): WorkloadPolicy | undefined {
  if (policy.spec.trial === undefined) return undefined;
  const { spec } = withTrialAdopted(policy);
  const exceptions = spec.exceptions
    .filter((each) => each.executables)
    .map(({ mode: _mode, ...each }) => each);
  const managed = toPolicyCopy({ ...policy, spec: { ...spec, mode: 'monitor', exceptions } }, namespace);
  return {
    metadata: { ...managed.metadata, name: TRIAL_POLICY_NAME },
    spec: { ...managed.spec, binding: { ...managed.spec.binding, trial: true } },
  };
}

/**
 * Returns each namespace that an exception names, plus {@link WITHOUT_EXCEPTIONS} for all other namespaces. The copies
 * of a cluster policy differ only by their exceptions, so checking the copies for these names checks all of them.
 */
export function distinctNamespaces(policy: ClusterWorkloadPolicy): ReadonlySet<string> {
  const { exceptions } = withTrialAdopted(policy).spec;
  return new Set([WITHOUT_EXCEPTIONS, ...exceptions.flatMap(({ namespace }) => namespace ?? [])]);
}

/**
 * Returns the namespaces for which an edit of a cluster policy may have changed `executables` or the exceptions, in the
 * form of {@link distinctNamespaces}. Changes of the policy's `mode`, `priority` and `namespaceSelector` are ignored.
 * Callers save work by skipping the other namespaces.
 */
export function editedNamespaces(
  policy: ClusterWorkloadPolicy,
  previous: ClusterWorkloadPolicy | undefined,
): ReadonlySet<string> {
  const all = distinctNamespaces(policy);
  if (previous === undefined) return all;
  const [before, after] = [rulesByNamespace(previous), rulesByNamespace(policy)];
  const isEdited = (namespace: string) => !isDeepStrictEqual(before.get(namespace), after.get(namespace));
  if (isEdited(WITHOUT_EXCEPTIONS)) return all;
  return new Set([...all.union(distinctNamespaces(previous))].filter(isEdited));
}

/**
 * Groups a cluster policy's exceptions by the namespace that they name. The policy's own rules, and the exceptions that
 * name no namespace, are under the key {@link WITHOUT_EXCEPTIONS}.
 */
function rulesByNamespace({ spec }: ClusterWorkloadPolicy): ReadonlyMap<string, unknown> {
  const parts = [
    { executables: spec.executables, ofTrial: spec.trial?.executables },
    ...spec.exceptions,
    ...(spec.trial?.exceptions ?? []).map((each) => ({ ...each, isOnTrial: true })),
  ];
  return Map.groupBy(parts, (part) => ('namespace' in part ? part.namespace : WITHOUT_EXCEPTIONS));
}

/** Parses a cluster policy, and checks that its copy for each namespace stays within the limits of a WorkloadPolicy. */
export function readClusterPolicy(input: unknown): Parsed<ClusterWorkloadPolicy> {
  return finishSteps(checkLimits(parseClusterWorkloadPolicy(input), undefined));
}

/**
 * Returns the same as {@link readClusterPolicy}. The generator yields regularly, so that a server can answer other
 * requests in between.
 * @param previous the stored version of the policy. Namespaces whose rules are unchanged are not checked again.
 */
export function* readClusterInSteps(
  input: unknown,
  previous?: ClusterWorkloadPolicy,
): Steps<Parsed<ClusterWorkloadPolicy>> {
  return yield* checkLimits(yield* parseClusterInSteps(input), previous);
}

function* checkLimits(
  parsed: Parsed<ClusterWorkloadPolicy>,
  previous: ClusterWorkloadPolicy | undefined,
): Steps<Parsed<ClusterWorkloadPolicy>> {
  if (!parsed.ok) return parsed;
  for (const namespace of editedNamespaces(parsed.value, previous)) {
    const error = yield* limitError(parsed.value, namespace);
    if (error !== undefined) return { ok: false, errors: [error] };
    const ofTrial = parsed.value.spec.trial && (yield* limitError(withTrialAdopted(parsed.value), namespace));
    if (ofTrial !== undefined)
      return { ok: false, errors: [{ ...ofTrial, path: 'spec.trial', segments: ['spec', 'trial'] }] };
  }
  return parsed;
}

/**
 * Checks whether the temporary exceptions of a cluster policy are in effect in every namespace. If they are ignored in
 * any namespace, returns the reason. Otherwise returns undefined.
 */
export function findTemporaryProblem(policy: ClusterWorkloadPolicy): string | undefined {
  if (policy.exceptionProblem !== undefined) return policy.exceptionProblem;
  const adding = policy.spec.exceptions.filter(({ temporary, executables }) => temporary && executables);
  if (adding.length === 0) return undefined;
  const isEverywhere = adding.some(({ namespace }) => namespace === undefined);
  for (const namespace of isEverywhere ? distinctNamespaces(policy) : adding.map((each) => each.namespace)) {
    const managed = parseWorkloadPolicy(workloadPolicyObject(toPolicyCopy(policy, namespace ?? '')));
    if (managed.ok && managed.value.exceptionProblem !== undefined) return managed.value.exceptionProblem;
  }
  return undefined;
}

function* limitError(policy: ClusterWorkloadPolicy, namespace: string): Steps<FieldError | undefined> {
  yield;
  const object = workloadPolicyObject(toPolicyCopy(policy, namespace));
  const managed = yield* parsePolicyInSteps({ ...object, metadata: { name: POLICY_COPY_NAME } });
  const [error] = managed.ok ? [] : managed.errors;
  if (error === undefined) return undefined;
  if (namespace === WITHOUT_EXCEPTIONS)
    return error.path.startsWith('spec.exceptions')
      ? error
      : { ...error, path: 'spec.executables', segments: ['spec', 'executables'] };
  const index = policy.spec.exceptions.findLastIndex((each) => each.namespace === namespace);
  return fieldError(['spec', 'exceptions', index], {
    message: `in the copy of the policy for namespace ${quote(namespace)}, ${error.path}: ${error.message}`,
    expected: error.expected,
  });
}
