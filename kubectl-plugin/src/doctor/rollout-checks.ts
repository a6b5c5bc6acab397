import { listLateNodes } from '@runtime-enforcer/api/status/nodes/excluded-nodes';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { lastChangeOf } from '@runtime-enforcer/api/resources/authors';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { type NodeIssue, reasonOf } from '@runtime-enforcer/api/resources/workload-policy-status';
import { isReported, overrideOf } from '@runtime-enforcer/api/status/nodes/confirmation';
import { MORE_NODES } from '@runtime-enforcer/api/status/nodes/node-status';
import { CLUSTER_WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import { parseClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import { prose } from '../base/prose.ts';
import { kubectl, plugin } from '../base/command.ts';
import { isReady } from '../cluster/components.ts';
import { statusErrorOf } from '../cluster/objects.ts';
import { counted, shortList } from '../output/named.ts';
import { showsOverride } from './agent-checks.ts';
import { aboutNode, isAboutNode, type ClusterFacts, type Finding, itemsOf } from './facts.ts';
import { logsOf } from './stalled-pods.ts';
import { CHANGE_GRACE_MS, isJoining, isLeaving, isRecent, servedNodes } from './progress.ts';
import { groupsOf } from '../base/groups.ts';

const SHOWN_NODES = 3;

interface PolicyIssue extends NodeIssue {
  readonly nodeName: string;
  readonly policy: WorkloadPolicy;
}

/**
 * Returns whether a policy's status lists nodes with problems, but none of the problems is specific to this policy. For
 * example, a node's eBPF program is detached, or the node has not confirmed the policy. `doctor` reports such a fault
 * once for the node, and not again for each policy.
 */
function isFailedByNodes(policy: WorkloadPolicy): boolean {
  const issues = issuesOf(policy);
  return issues.length > 0 && !issues.some(isOfPolicy);
}

/**
 * Reports policies that a node could not load, nodes that do not enforce or have not confirmed their policies, and
 * policies whose status is unreadable or out of date.
 * @param explained the problems already found in the installation. A node with an error there is not reported itself.
 */
export function checkRollouts(facts: ClusterFacts, explained: readonly Finding[]): readonly Finding[] {
  const policies = itemsOf(facts.policies);
  // Report the policies that a node could not load. Skip the copies of the cluster policies that could be listed,
  // because `checkClusterPolicies` reports the copies of each cluster policy together.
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
        .map(({ nodeName, code, message = '' }) => `${nodeName}: ${code} ${message}`.trim());
      return aboutPolicy(
        policy,
        `The policy failed to load on some nodes (${where.join('; ')}). To see the state of each node:`,
      );
    });
  const unreadable = policies
    .filter((each) => statusErrorOf(each) !== undefined)
    .map((policy) =>
      aboutPolicy(
        policy,
        "The plugin cannot read this policy's status. Use the plugin version that matches the cluster.",
      ),
    );
  const controller = itemsOf(facts.controllers).find(isReady);
  // If no controller is ready, the status of any policy may be out of date, so skip the checks for outdated statuses
  // and for the nodes that the statuses list. Another check reports the missing controller.
  if (facts.controllers.ok && controller === undefined) return [...failed, ...unreadable];
  const stale = policies.filter(
    (each) => !isReported(each) && !statusErrorOf(each) && isOverdue(each, facts),
  );
  const findings = [...failed, ...unreadable, ...checkNodes(facts, explained)];
  if (stale.length > 0) {
    const names = shortList(
      stale.map(({ metadata }) => `${metadata.namespace}/${metadata.name}`),
      plugin`policy list -A`,
    );
    findings.push({
      check: 'controller',
      severity: 'error',
      subject: 'controller',
      message: prose`The controller has not reported the latest change of these policies for more than two minutes, so their statuses are out of date: ${names}. To find the cause, read the log of the controller.`,
      repair: controller && logsOf(controller),
    });
  }
  return findings;
}

function checkNodes(facts: ClusterFacts, explained: readonly Finding[]): readonly Finding[] {
  const served = servedNodes(facts);
  const isExplained = ({ nodeName, ...issue }: PolicyIssue): boolean =>
    served?.has(nodeName) === false ||
    explained.some((finding) => finding.severity === 'error' && isAboutNode(finding, nodeName)) ||
    (overrideOf(issue) !== undefined && showsOverride(facts, nodeName));
  const lasting = itemsOf(facts.policies)
    .flatMap(issuesOf)
    .filter((issue) => !isOfPolicy(issue) && !isRecent(issue.since, CHANGE_GRACE_MS, facts));
  const firsts = groupsOf(lasting, ({ nodeName }) => nodeName)
    .map(([first]) => first)
    .filter(
      (each) => !isExplained(each) && !isLeaving(each.nodeName, facts) && !isJoining(each.nodeName, facts),
    );
  const isSummary = firsts.length > SHOWN_NODES;
  const names = firsts.map(({ nodeName }) => nodeName);
  const others = isSummary ? ` The other nodes are ${names.slice(1).join(', ')}.` : '';
  return firsts.slice(0, isSummary ? 1 : undefined).map(({ nodeName, policy, code, message = code }) => ({
    ...aboutPolicy(
      policy,
      `The node ${code === 'Failed' ? 'does not enforce' : 'has not confirmed'} its policies: ${message}.${others}`,
    ),
    subject: isSummary ? `${firsts.length} nodes, such as ${nodeName}` : aboutNode(nodeName),
  }));
}

function issuesOf(policy: WorkloadPolicy): readonly PolicyIssue[] {
  const { status } = policy;
  if (status === undefined) return [];
  return listLateNodes(status)
    .filter(({ nodeName }) => nodeName !== MORE_NODES)
    .map((issue) => ({ ...issue, policy }));
}

/** Returns whether a node failed to load this particular policy, rather than failing to enforce all policies. */
function isOfPolicy(issue: NodeIssue): boolean {
  return issue.code === 'Failed' && reasonOf(issue) !== 'Detached' && overrideOf(issue) === undefined;
}

function isOverdue({ metadata }: WorkloadPolicy, { nowMs }: ClusterFacts): boolean {
  const changedAt = metadata.generation === 1 ? metadata.creationTimestamp : lastChangeOf(metadata)?.time;
  return nowMs - Date.parse(String(changedAt)) > CHANGE_GRACE_MS;
}

export function aboutPolicy({ metadata: { namespace, name } }: WorkloadPolicy, message: string): Finding {
  const repair = plugin`policy show ${name} -n ${namespace}`;
  const subject = `WorkloadPolicy ${namespace}/${name}`;
  return { check: 'policies', severity: 'error', subject, message, repair };
}

/**
 * Reports cluster policies that are invalid, that could not be put into force in a namespace, or that apply to no
 * namespace.
 */
export function checkClusterPolicies(facts: ClusterFacts): readonly Finding[] {
  return itemsOf(facts.clusterPolicies).flatMap((object): readonly Finding[] => {
    const { name } = object.metadata;
    const base = { check: 'cluster-policies', subject: `${CLUSTER_WORKLOAD_POLICY_KIND} ${name}` };
    const parsed = parseClusterWorkloadPolicy(object);
    if (!parsed.ok) {
      const message = parsed.errors.slice(0, 1).map(formatFieldError).join('');
      return [
        {
          ...base,
          severity: 'error',
          message,
          repair: kubectl`edit clusterworkloadpolicy ${name}`,
        },
      ];
    }
    const repair = kubectl`describe clusterworkloadpolicy ${name}`;
    const { status } = parsed.value;
    if (status?.observedGeneration === undefined) {
      const isNew = isRecent(object.metadata['creationTimestamp'], CHANGE_GRACE_MS, facts);
      return isNew
        ? []
        : [
            {
              ...base,
              severity: 'warning',
              message:
                'No controller has applied this cluster policy yet, so it has no effect. To see its status:',
              repair,
            },
          ];
    }
    const { failedNamespaces, selectedNamespaces, overriddenNamespaces, namespacesWithIssues } = status;
    if (status.phase === 'Failed') {
      const ofNodes = new Set(
        itemsOf(facts.policies)
          .filter((policy) => managerOf(policy) === name && isFailedByNodes(policy))
          .map(({ metadata }) => metadata.namespace),
      );
      const own = namespacesWithIssues.filter(
        ({ code, namespace }) => code === 'Failed' && !ofNodes.has(namespace),
      );
      if (own.length === 0 && ofNodes.size > 0) return [];
      const where = own.map(({ namespace, message }) => `${namespace}: ${message}`);
      const ready = status.conditions.find(({ type }) => type === 'Ready');
      const message =
        failedNamespaces === 0
          ? `The cluster policy has failed: ${ready?.message ?? ''}`
          : `The cluster policy has failed in ${counted(failedNamespaces, 'namespace')} (${where.join('; ')}).`;
      return [{ ...base, severity: 'error', message, repair }];
    }
    if (selectedNamespaces > overriddenNamespaces) return [];
    const message =
      selectedNamespaces === 0
        ? 'The cluster policy selects no namespace, so it has no effect. Check its namespace selector.'
        : 'The cluster policy has no effect, because other cluster policies override it in every namespace.';
    return [{ ...base, severity: 'note', message, repair }];
  });
}
