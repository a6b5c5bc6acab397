import { extendRules, type ContainerRules, type RulesByContainer } from '../resources/container-rules.ts';
import { formatFieldError } from '../schema/field-error.ts';
import { POLICY_LABEL, MODE_LABEL } from '../resources/api-names.ts';
import { objectNameError } from '../schema/kubernetes-name.ts';
import { MAX_POLICY_NAME_CHARACTERS, type WorkloadPolicySpec } from '../resources/workload-policy.ts';
import { SHORT_KINDS } from '../resources/workload.ts';

const PREFIXES: ReadonlyMap<string, string> = new Map(Object.entries(SHORT_KINDS));

/** What the policy label of a pod says. */
export type PolicyBinding =
  | { readonly kind: 'unlabelled' }
  /** The label is empty, and names no policy. A default policy and the policies for all pods still apply. */
  | { readonly kind: 'empty' }
  | { readonly kind: 'policy'; readonly policyName: string }
  /** The label's value is not a valid policy name. `message` says why, and is safe to print. */
  | { readonly kind: 'invalid'; readonly message: string };

/** Reads the policy label of a pod. Never throws on tenant input. */
export function readPolicyBinding(labels: ReadonlyMap<string, string>): PolicyBinding {
  const value = labels.get(POLICY_LABEL);
  if (value === undefined) return { kind: 'unlabelled' };
  if (value === '') return { kind: 'empty' };
  const error = objectNameError(value, ['metadata', 'labels', POLICY_LABEL], MAX_POLICY_NAME_CHARACTERS);
  return error === undefined
    ? { kind: 'policy', policyName: value }
    : { kind: 'invalid', message: formatFieldError(error) };
}

/** An object of any kind that has pods. */
interface NamedObject {
  readonly kind: string;
  readonly name: string;
}

/** Returns the name of a workload's proposal, such as `deploy-web` for the Deployment `web`. */
export function proposalNameOf({ kind, name }: NamedObject): string {
  return `${PREFIXES.get(kind) ?? kind.toLowerCase()}-${name}`;
}

/** Whether the admission webhook adds the label that names this policy to the workload's pods (`binding.autoBind`). */
export function isAutoBound({ metadata, spec }: DefaultCandidate, workload: NamedObject): boolean {
  const { autoBind, workload: target } = spec.binding;
  if (target === undefined) return autoBind && metadata.name === proposalNameOf(workload);
  // The policy writes a custom kind with its API group, as in `Rollout.argoproj.io`, so compare only the first part.
  return autoBind && target.kind.split('.')[0] === workload.kind && target.name === workload.name;
}

/** Whether a pod's mode label asks for monitor mode. The label has an effect only until `allowPodMonitorUntil`. */
export function isCanary(labels: ReadonlyMap<string, string>): boolean {
  return labels.get(MODE_LABEL) === 'monitor';
}

export type RuleSpec = Pick<WorkloadPolicySpec, 'rulesByContainer' | 'defaultRules'>;
type WindowSpec = Partial<Pick<WorkloadPolicySpec, 'allowPodMonitorUntil' | 'binding'>>;

/**
 * Returns the time until which pods may ask for monitor mode with a label. A policy for all pods returns undefined,
 * because no label of a pod may weaken such a policy.
 */
export function monitorWindowOf({ allowPodMonitorUntil, binding }: WindowSpec): string | undefined {
  return binding?.allPods === true ? undefined : allowPodMonitorUntil;
}

/** Caches the merged rules of containers with `extendsDefault`, because tools look up the rules for every exec. */
const extended = new WeakMap<ContainerRules, { base: ContainerRules | undefined; rules: ContainerRules }>();

/**
 * Returns the rules that a policy's spec has for a container: its entry in `rulesByContainer` (merged with
 * `defaultRules` if it has `extendsDefault`), or else `defaultRules`. Exceptions are not applied, so use the result
 * only to edit or load a policy. To decide an exec, use `resolveRules`.
 */
export function rulesOf(
  { rulesByContainer, defaultRules }: RuleSpec,
  container: string,
): ContainerRules | undefined {
  const entry = rulesByContainer.get(container);
  if (entry?.extendsDefault !== true) return entry ?? defaultRules;
  const known = extended.get(entry);
  if (known !== undefined && known.base === defaultRules) return known.rules;
  const rules = extendRules(defaultRules, entry);
  extended.set(entry, { base: defaultRules, rules });
  return rules;
}

/** Returns `rulesByContainer`, with `defaultRules` merged into each entry that has `extendsDefault`. */
export function mergedRules(spec: RuleSpec): RulesByContainer {
  return new Map(Array.from(spec.rulesByContainer, ([name, entry]) => [name, rulesOf(spec, name) ?? entry]));
}

/** Whether the policy checks the execs of the container. */
export function isRestricted(
  spec: RuleSpec & Pick<WorkloadPolicySpec, 'unlistedContainers'>,
  container: string,
): boolean {
  return rulesOf(spec, container) !== undefined || spec.unlistedContainers === 'deny';
}

/** Whether the policy, the rules of one of its containers, or one of its exceptions sets protect mode. */
export function hasProtectMode(spec: WorkloadPolicySpec): boolean {
  const parts = [spec, spec.defaultRules, ...spec.rulesByContainer.values(), ...(spec.exceptions ?? [])];
  return parts.some((each) => each?.mode === 'protect');
}

interface DefaultCandidate {
  readonly metadata: { readonly name: string; readonly creationTimestamp?: unknown };
  readonly spec: Pick<WorkloadPolicySpec, 'binding'>;
}

/** Returns the default policy among the policies of one namespace, which is the oldest with `namespaceDefault`. */
export function findNamespaceDefault<T extends DefaultCandidate>(policies: Iterable<T>): T | undefined {
  return findOldest(Array.from(policies).filter(({ spec }) => spec.binding.namespaceDefault === true));
}

/** Returns the policy that was created first. Among policies of equal age, the first by name wins. */
export function findOldest<T extends Pick<DefaultCandidate, 'metadata'>>(
  policies: readonly T[],
): T | undefined {
  const createdAt = ({ metadata }: T): number => Date.parse(String(metadata.creationTimestamp)) || 0;
  return policies.toSorted(
    (one, other) => createdAt(one) - createdAt(other) || (one.metadata.name < other.metadata.name ? -1 : 1),
  )[0];
}
