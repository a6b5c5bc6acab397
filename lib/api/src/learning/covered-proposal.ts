import { AFTER_ALL_ENDS, resolveRules } from '../policy/effective-rules.ts';
import { isCovered, isRestrictedPath } from '../policy/matcher.ts';
import { EXPORTED_FROM_ANNOTATION } from '../resources/api-names.ts';
import { entriesOf } from '../resources/rule-settings.ts';
import { parseWorkloadPolicy } from '../resources/workload-policy.ts';
import {
  parseWorkloadPolicyProposal,
  type WorkloadPolicyProposal,
} from '../resources/workload-policy-proposal.ts';
import { listedPaths } from './learned-paths.ts';

/** Returns the value of {@link EXPORTED_FROM_ANNOTATION}, which changes when the proposal learns a path. */
export function toProposalVersion({ metadata }: WorkloadPolicyProposal): string {
  return `${metadata.uid}/${metadata.generation}`;
}

/**
 * Returns whether a proposal can be deleted without forgetting a learned program. That is so if the policy lists every
 * path and pattern of the proposal. It is also so if the policy was exported from this version of the proposal, because
 * a user has then removed the missing paths. Both arguments are stored objects. Returns false if either cannot be parsed.
 */
export function coversProposal(policyObject: unknown, proposalObject: unknown): boolean {
  const policy = parseWorkloadPolicy(policyObject);
  const proposal = parseWorkloadPolicyProposal(proposalObject);
  if (!policy.ok || !proposal.ok) return false;
  if (policy.value.metadata.annotations.get(EXPORTED_FROM_ANNOTATION) === toProposalVersion(proposal.value))
    return true;
  return proposal.value.spec.rulesByContainer.entries().every(([container, learned]) => {
    const rules = resolveRules(policy.value.spec, { container }, AFTER_ALL_ENDS).executables;
    const patterns = entriesOf(rules, 'allowedPatterns');
    return (
      listedPaths(learned.executables).every(
        (path) => isCovered(rules, path) || isRestrictedPath(rules, path),
      ) && entriesOf(learned.executables, 'allowedPatterns').every((pattern) => patterns.includes(pattern))
    );
  });
}
