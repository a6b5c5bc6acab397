import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { lastChangeOf } from '@runtime-enforcer/api/resources/authors';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { NodeIssue } from '@runtime-enforcer/api/resources/workload-policy-status';
import { isReported, overrideOf } from '@runtime-enforcer/api/status/confirmation';
import { MORE_NODES } from '@runtime-enforcer/api/status/node-status';
import { isReady } from '../cluster/components.ts';
import { statusErrorOf } from '../cluster/objects.ts';
import { shortList } from '../output/named.ts';
import { type ClusterFacts, type Finding, itemsOf } from './facts.ts';
import { logsOf } from './installation-checks.ts';
import { CHANGE_GRACE_MS, isJoining, isLeaving, isRecent, servedNodes } from './progress.ts';
import { groupsOf } from '../base/groups.ts';

const SHOWN_NODES = 3;

interface PolicyIssue extends NodeIssue {
  readonly nodeName: string;
  readonly policy: WorkloadPolicy;
}

/** Whether a policy has the phase `Failed` only because of whole nodes, each of which gets at most one finding. */
export function isFailedByNodes(policy: WorkloadPolicy): boolean {
  const issues = issuesOf(policy);
  return issues.length > 0 && !issues.some(isOfPolicy);
}

/**
 * Finds policies that nodes cannot load or do not confirm, with one finding for each cause.
 * @param explained findings about agents; their nodes get no second one
 */
export function checkRollouts(facts: ClusterFacts, explained: readonly Finding[]): readonly Finding[] {
  const policies = itemsOf(facts.policies);
  // `checkClusterPolicies` reports the failures of managed policies together.
  const managers = new Set<string | undefined>(
    itemsOf(facts.clusterPolicies).map(({ metadata }) => metadata.name),
  );
  const failed = policies
    .filter(
      (each) => each.status?.phase === 'Failed' && !isFailedByNodes(each) && !managers.has(managerOf(each)),
    )
    .map((policy) => {
      const where = issuesOf(policy)
        .filter(isOfPolicy)
        .slice(0, SHOWN_NODES)
        .map(({ nodeName, code, message = '' }) => `${nodeName}: ${code} ${message}`.trim());
      return aboutPolicy(policy, `the policy failed to load on some nodes (${where.join('; ')})`);
    });
  const unreadable = policies
    .filter((each) => statusErrorOf(each) !== undefined)
    .map((policy) =>
      aboutPolicy(policy, 'its status cannot be read; use the plugin version that matches the cluster'),
    );
  const controller = itemsOf(facts.controllers).find(isReady);
  // Without a controller no status is current, and that has its own finding.
  if (facts.controllers.ok && controller === undefined) return [...failed, ...unreadable];
  const stale = policies.filter(
    (each) => !isReported(each) && !statusErrorOf(each) && isOverdue(each, facts),
  );
  const names = shortList(stale.map(({ metadata }) => `${metadata.namespace}/${metadata.name}`));
  const ofController: Finding = {
    check: 'controller',
    severity: 'error',
    subject: 'controller',
    message: `it has not reported the latest change of ${names}`,
    ...(controller && { repair: logsOf(controller) }),
  };
  const ofNodes = checkNodes(facts, explained);
  return [...failed, ...unreadable, ...ofNodes, ...(stale.length > 0 ? [ofController] : [])];
}

function checkNodes(facts: ClusterFacts, explained: readonly Finding[]): readonly Finding[] {
  const served = servedNodes(facts);
  const isExplained = ({ nodeName, ...issue }: PolicyIssue): boolean =>
    served?.has(nodeName) === false ||
    explained.some(
      ({ subject, severity, message }) =>
        subject.endsWith(`node ${nodeName}`) &&
        (severity === 'error' || (overrideOf(issue) !== undefined && message.includes('override'))),
    );
  const lasting = itemsOf(facts.policies)
    .flatMap(issuesOf)
    .filter((issue) => !isOfPolicy(issue) && !isRecent(issue.since, CHANGE_GRACE_MS, facts));
  const firsts = groupsOf(lasting, ({ nodeName }) => nodeName)
    .map(([first]) => first)
    .filter(
      (each) => !isExplained(each) && !isLeaving(each.nodeName, facts) && !isJoining(each.nodeName, facts),
    );
  const isSummary = firsts.length > SHOWN_NODES;
  return firsts.slice(0, isSummary ? 1 : undefined).map(({ nodeName, policy, code, message = code }) => ({
    ...aboutPolicy(policy, code === 'Failed' ? message : `policies are not confirmed: ${message}`),
    subject: isSummary ? `${firsts.length} nodes, such as ${nodeName}` : `node ${nodeName}`,
  }));
}

function issuesOf(policy: WorkloadPolicy): readonly PolicyIssue[] {
  const { nodesWithIssues = [], nodesTransitioning = [] } = policy.status ?? {};
  return [
    ...Array.from(nodesWithIssues, ([nodeName, issue]) => ({ nodeName, ...issue })),
    ...nodesTransitioning,
  ]
    .filter(({ nodeName }) => nodeName !== MORE_NODES)
    .map((issue) => ({ ...issue, policy }));
}

function isOfPolicy({ code, message = '' }: NodeIssue): boolean {
  return code === 'Failed' && !/^nothing is (?:checked|denied) on the node/.test(message);
}

function isOverdue({ metadata }: WorkloadPolicy, { nowMs }: ClusterFacts): boolean {
  const changedAt = metadata.generation === 1 ? metadata.creationTimestamp : lastChangeOf(metadata)?.time;
  return nowMs - Date.parse(String(changedAt)) > CHANGE_GRACE_MS;
}

function aboutPolicy({ metadata: { namespace, name } }: WorkloadPolicy, message: string): Finding {
  const repair = `kubectl runtime-enforcer policy show ${name} -n ${namespace}`;
  const subject = `WorkloadPolicy ${namespace}/${name}`;
  return { check: 'policies', severity: 'error', subject, message, repair };
}
