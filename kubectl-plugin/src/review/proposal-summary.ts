import { type ContainerCoverage, learningCoverage } from '@runtime-enforcer/api/learning/learning-coverage';
import { reviewPatterns } from './pattern-review.ts';
import { type ReviewedPath, reviewProposal, WARNINGS } from '@runtime-enforcer/api/learning/proposal-review';
import { CONCERN_MESSAGES, ruleWarnings } from './proposal-messages.ts';
import { proposeConditions } from '@runtime-enforcer/api/learning/proposed-conditions';
import { isLauncher } from '@runtime-enforcer/api/shell/known-programs';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { statusErrorOf } from '../cluster/objects.ts';
import { descendantsOf } from './proposal-conditions.ts';
import type { ExecutableRules } from '@runtime-enforcer/api/resources/container-rules';
import { entriesOf } from '@runtime-enforcer/api/resources/rule-settings';
import { listedPaths } from '@runtime-enforcer/api/learning/learned-paths';

/**
 * Summarizes the findings of `proposal review` in a few words each. A proposal with any finding should be reviewed.
 * @param podSpec the pod spec of the proposal's workload, if it is known
 */
export function summarizeProposal(proposal: WorkloadPolicyProposal, podSpec: unknown) {
  if (statusErrorOf(proposal) !== undefined) return { gaps: ['unreadable status'], concerns: [] };
  const containers = learningCoverage(proposal, podSpec);
  const gaps: string[] = [];
  if (containers.length === 0 || containers.some(({ startSeen }) => !startSeen)) gaps.push('no start seen');
  const isEmpty = ({ containerName, startSeen }: ContainerCoverage): boolean =>
    startSeen && allowsNothing(proposal.spec.rulesByContainer.get(containerName)?.executables);
  if (containers.some(isEmpty)) gaps.push('no program allowed');
  if (containers.some(({ full }) => full)) gaps.push('full');
  if (containers.some(({ missingCommands }) => missingCommands.length > 0))
    gaps.push('probe or hook not seen');
  if (containers.some(({ persistentMounts }) => persistentMounts.length > 0)) gaps.push('persistent volume');

  const trees = new Map(
    proposeConditions(proposal, podSpec).map(({ containerName, tree }) => [containerName, tree]),
  );
  // Nearly every container starts through a shell or runs an interpreter. So such a program is a concern only if the
  // application started it, or a person did through `kubectl exec`. If learning has not shown which program is the
  // application, only shells and wrappers count as usual.
  const isUsual = ({ containerName, executablePath, concerns }: ReviewedPath): boolean => {
    const application = trees.get(containerName)?.application ?? [];
    if (concerns.includes('interactive')) return false;
    return application.length === 0
      ? isLauncher(executablePath)
      : !descendantsOf(application).includes(executablePath);
  };
  const found = reviewProposal(proposal).paths.flatMap((path) =>
    path.concerns.filter((each) => each !== 'dangerous' || !isUsual(path)),
  );
  const patterns = reviewPatterns(proposal.spec.rulesByContainer, podSpec);
  const concerns: string[] = [...WARNINGS]
    .filter((each) => found.includes(each))
    .map((each) => CONCERN_MESSAGES[each]);
  if (ruleWarnings(proposal, patterns).length > 0) concerns.push('broad rule');
  return {
    /** The signs that learning may have missed programs. */
    gaps,
    /** The signs that the proposal may allow too much. */
    concerns,
  };
}

function allowsNothing(rules: ExecutableRules | undefined): boolean {
  if (rules === undefined || rules.imageFiles === 'All') return false;
  return listedPaths(rules).length + entriesOf(rules, 'allowedPatterns').length === 0;
}
