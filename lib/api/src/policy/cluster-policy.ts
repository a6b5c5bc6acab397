import { CLUSTER_POLICY_LABEL } from '../resources/api-names.ts';
import {
  MAX_EXCEPTIONS,
  parseClusterWorkloadPolicy,
  type ClusterWorkloadPolicy,
  type NamespaceSelector,
  type PolicyException,
} from '../resources/cluster-workload-policy.ts';
import { meetsRequirement, type Requirement } from './label-requirement.ts';
import { extendRules, withExecutables, type ContainerRules } from '../resources/container-rules.ts';
import { workloadPolicyObject } from '../resources/plain-object.ts';
import { parseWorkloadPolicy, type WorkloadPolicy } from '../resources/workload-policy.ts';
import { fieldError, quote, type FieldError, type Parsed } from '../schema/field-error.ts';
import { joinSettings, type Settings } from '../resources/rule-settings.ts';

/** The name of a managed policy, unless a user's policy has it. Only the label identifies a managed policy. */
export const MANAGED_POLICY_NAME = 'cluster-policy';
/** The API server sets this label on every namespace, and keeps it from changing. */
export const NAMESPACE_NAME_LABEL = 'kubernetes.io/metadata.name';

/** Stands for every namespace that has no exception. */
export const WITHOUT_EXCEPTIONS = '';

export interface LabelledNamespace {
  readonly name: string;
  readonly labels: ReadonlyMap<string, string>;
}

/**
 * The cluster policies that select a namespace. The first one applies, and overrides the others. `kube-system` and
 * `exemptNamespaces` are selected only by a selector that lists their names.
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
      const terms = termsOf(spec.namespaceSelector);
      const isNamed = terms.some(({ key, operator }) => key === NAMESPACE_NAME_LABEL && operator === 'In');
      return (isNamed || !isExempt) && terms.every((term) => meetsRequirement(term, valueOf(term.key)));
    })
    .sort(
      (one, other) =>
        other.spec.priority - one.spec.priority || (one.metadata.name < other.metadata.name ? -1 : 1),
    );
}

function termsOf({ matchLabels = {}, matchExpressions = [] }: NamespaceSelector): Requirement[] {
  return [
    ...Object.entries(matchLabels).map(([key, value]) => ({ key, operator: 'In', values: [value] }) as const),
    ...matchExpressions.map(({ key, operator, values = [] }) => ({ key, operator, values })),
  ];
}

/**
 * The managed policy of a namespace. Its exceptions apply in their order, those for the whole namespace first: lists
 * are joined, and other settings replaced.
 */
export function toManagedPolicy(
  { metadata, spec }: ClusterWorkloadPolicy,
  namespace: string,
): WorkloadPolicy {
  const exceptions = spec.exceptions.filter((each) => each.namespace === namespace);
  let { mode } = spec;
  let defaultRules = withExecutables(undefined, spec.executables);
  for (const exception of exceptions.filter(({ container }) => container === undefined)) {
    mode = exception.mode ?? mode;
    defaultRules = extendRules(defaultRules, { executables: exception.executables ?? {} });
  }
  const rulesByContainer = new Map<string, ContainerRules>();
  for (const { container, executables = {}, ...exception } of exceptions) {
    if (container !== undefined)
      rulesByContainer.set(
        container,
        extendRules(rulesByContainer.get(container) ?? defaultRules, { ...exception, executables }),
      );
  }
  return {
    metadata: {
      name: MANAGED_POLICY_NAME,
      namespace,
      labels: new Map([[CLUSTER_POLICY_LABEL, metadata.name]]),
      annotations: new Map(),
      ownerReferences: [],
    },
    spec: {
      mode,
      unlistedContainers: 'allow',
      binding: { autoBind: false, allPods: true },
      defaultRules,
      rulesByContainer,
    },
  };
}

/** Parses a cluster policy, and checks that every managed policy is within the limits of a policy. */
export function readClusterPolicy(input: unknown): Parsed<ClusterWorkloadPolicy> {
  const parsed = parseClusterWorkloadPolicy(input);
  if (!parsed.ok) return parsed;
  const namespaces = new Set(parsed.value.spec.exceptions.map((each) => each.namespace));
  for (const namespace of [WITHOUT_EXCEPTIONS, ...namespaces]) {
    const error = limitError(parsed.value, namespace);
    if (error !== undefined) return { ok: false, errors: [error] };
  }
  return parsed;
}

function limitError(policy: ClusterWorkloadPolicy, namespace: string): FieldError | undefined {
  const object = workloadPolicyObject(toManagedPolicy(policy, namespace));
  const managed = parseWorkloadPolicy({ ...object, metadata: { name: MANAGED_POLICY_NAME } });
  const [error] = managed.ok ? [] : managed.errors;
  if (error === undefined) return undefined;
  if (namespace === WITHOUT_EXCEPTIONS)
    return { ...error, path: 'spec.executables', segments: ['spec', 'executables'] };
  const index = policy.spec.exceptions.findLastIndex((each) => each.namespace === namespace);
  return fieldError(['spec', 'exceptions', index], {
    message: `in the managed policy of namespace ${quote(namespace)}, ${error.path}: ${error.message}`,
    expected: error.expected,
  });
}

export interface ChangedException {
  /** The new value of `spec.exceptions`. */
  readonly exceptions: readonly PolicyException[];
  /** The exception that was changed or added. */
  readonly exception: PolicyException;
  /** False if the exception had all the entries already. */
  readonly isChanged: boolean;
}

/**
 * Adds entries to the exception for a namespace, or for one of its containers. Appends an exception if none has that
 * target, or none has the given reason.
 */
export function allowInException(
  policy: ClusterWorkloadPolicy,
  target: Pick<PolicyException, 'namespace' | 'container' | 'reason'>,
  added: Settings,
): Parsed<ChangedException> {
  const previous = policy.spec.exceptions.find(
    ({ namespace, container, reason }) =>
      namespace === target.namespace &&
      container === target.container &&
      (target.reason ?? reason) === reason,
  );
  const before = previous?.executables ?? {};
  const executables = joinSettings(before, added);
  const exception = { ...(previous ?? target), executables };
  const exceptions = previous
    ? policy.spec.exceptions.map((each) => (each === previous ? exception : each))
    : [...policy.spec.exceptions, exception];
  const error =
    exceptions.length > MAX_EXCEPTIONS
      ? fieldError(['spec', 'exceptions'], {
          message: 'the list is full',
          expected: `at most ${MAX_EXCEPTIONS} entries`,
        })
      : limitError({ ...policy, spec: { ...policy.spec, exceptions } }, target.namespace);
  if (error !== undefined) return { ok: false, errors: [error] };
  const isChanged = JSON.stringify(executables) !== JSON.stringify(before);
  return { ok: true, value: { exceptions, exception, isChanged } };
}
