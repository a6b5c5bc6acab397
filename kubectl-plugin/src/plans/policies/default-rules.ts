// Derives the `defaultRules` of a learned policy. They apply to the containers that learning has not seen, such as a
// container that a chart has renamed, a new sidecar, or a container of `kubectl debug`.
import { observationsOf } from '@runtime-enforcer/api/learning/call-graph';
import { loadsOf } from '@runtime-enforcer/api/learning/learned-files';
import { readLearnedCalls } from '@runtime-enforcer/api/learning/learned-calls';
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { findNamespaceDefault } from '@runtime-enforcer/api/policy/binding';
import { DEFAULT_RULES_ANNOTATION, PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { joinSettings, type Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { NEW_SETTINGS } from './init-files.ts';

/**
 * Returns rules that allow the files of any image, as `protect cluster` does. They also allow the written files that the
 * proposal's containers may run or load, because a renamed container still needs those.
 */
export function deriveDefaultRules(proposal: WorkloadPolicyProposal): Settings {
  const ofContainers = Array.from(proposal.spec.rulesByContainer, ([name, { executables }]): Settings => {
    const observations = observationsOf(proposal, name);
    const files = [
      ...observations.map(({ executablePath, fileState }) => ({ path: executablePath, fileState })),
      ...(loadsOf(observations).files ?? []),
    ];
    const { allowedPatterns = [], allowedDrift = [], allowedLibraries = [] } = executables;
    const written = new Set<string>(allowedDrift);
    for (const { path, fileState = 'Image' } of files) if (fileState !== 'Image') written.add(path);
    const allowed = executables.allowed.filter((path) => written.has(path));
    return {
      ...(allowed.length > 0 && { allowed }),
      ...(allowedPatterns.length > 0 && { allowedPatterns }),
      ...(allowedDrift.length > 0 && { allowedDrift }),
      ...(allowedLibraries.length > 0 && { allowedLibraries }),
      ...(executables.libraries === 'Allow' && { libraries: 'Allow' }),
      ...(executables.memoryFiles === 'Allow' && { memoryFiles: 'Allow' }),
    };
  });
  return joinSettings(NEW_SETTINGS, ...ofContainers);
}

/** Tells the user why a policy gets more rules than the command names. */
export const ADDED_DEFAULT_RULES =
  'the policy also gets defaultRules, so that a renamed container or a new sidecar cannot run a downloaded program. The containers that the policy does not name may then start only the programs of their image';

/**
 * Returns the default rules for a learned policy that was promoted without any. Returns undefined for any other policy,
 * and also if default rules would allow a container more than it may do now.
 * @param others the policies of the namespace, as for {@link mayHaveDefaultPolicy}
 */
export function findMissingDefaultRules(
  policy: WorkloadPolicy,
  others: readonly WorkloadPolicy[] | undefined,
): Settings | undefined {
  if (mayHaveDefaultPolicy(others)) return undefined;
  const { metadata, spec } = policy;
  if (spec.defaultRules !== undefined || !metadata.labels.has(PROMOTED_FROM_LABEL) || isImplicit(policy))
    return undefined;
  const named = [...spec.rulesByContainer.values()];
  if (spec.unlistedContainers !== 'allow' || named.some(({ extendsDefault }) => extendsDefault))
    return undefined;
  const status = readLearnedCalls(policy);
  if (status !== undefined) return deriveDefaultRules({ metadata, spec, status });
  // Without the observations, any allowed path may be on a volume, where a renamed container still needs it.
  const allowed = named.flatMap(({ executables }) => executables.allowed);
  return joinSettings(deriveDefaultRules({ metadata, spec }), { allowed });
}

/** Returns the proposal with the annotation that gives its policy these default rules, or none if they are undefined. */
export function withDefaultRules(proposal: KubeObject, executables: Settings | undefined): KubeObject {
  const { [DEFAULT_RULES_ANNOTATION]: previous, ...others } = proposal.metadata.annotations ?? {};
  if (executables === undefined && previous === undefined) return proposal;
  const annotations = {
    ...others,
    ...(executables && { [DEFAULT_RULES_ANNOTATION]: JSON.stringify({ executables }) }),
  };
  return { ...proposal, metadata: { ...proposal.metadata, annotations } };
}

/**
 * Returns whether a namespace may have a default policy, which the default rules of another policy would displace.
 * @param policies the policies of the namespace, or undefined if the user may not list them
 */
export function mayHaveDefaultPolicy(policies: readonly WorkloadPolicy[] | undefined): boolean {
  return policies === undefined || findNamespaceDefault(policies) !== undefined;
}
