import { checkAgentMetrics, checkAgents, checkRuntimes } from './agent-checks.ts';
import { checkClusterPolicies } from './cluster-policy-checks.ts';
import type { ClusterFacts, Finding, Severity } from './facts.ts';
import { checkImages } from './image-checks.ts';
import {
  checkAdmission,
  checkCertificates,
  checkControllers,
  checkCustomResources,
} from './installation-checks.ts';
import { checkWebhookCall } from './platform-checks.ts';
import {
  checkPods,
  checkPolicies,
  checkProposals,
  checkReadable,
  checkRequiredPlugins,
  checkWorkloadLabels,
  checkLearning,
} from './resource-checks.ts';

const CHECKS: readonly ((facts: ClusterFacts) => readonly Finding[])[] = [
  checkCustomResources,
  checkImages,
  checkControllers,
  checkAdmission,
  checkWebhookCall,
  checkCertificates,
  checkAgents,
  checkAgentMetrics,
  checkRuntimes,
  checkWorkloadLabels,
  checkPods,
  checkRequiredPlugins,
  checkReadable,
  checkClusterPolicies,
  checkPolicies,
  checkProposals,
  checkLearning,
];

/** Facts that RBAC may hide from the user. */
const RESTRICTED_FACTS = [
  'customResources',
  'webhooks',
  'admissionPolicies',
  'agents',
  'controllers',
  'nodes',
  'secrets',
  'policies',
  'proposals',
  'pods',
  'workloads',
] as const satisfies readonly (keyof ClusterFacts)[];

const RANK: Readonly<Record<Severity, number>> = { error: 0, warning: 1, note: 2 };

/** Returns all findings, most severe first. A fact that cannot be read is a warning. */
export function diagnose(facts: ClusterFacts): readonly Finding[] {
  const blind = RESTRICTED_FACTS.flatMap((name): readonly Finding[] => {
    const fact = facts[name];
    if (fact.ok) return [];
    const message = `cannot be checked: ${fact.why}`;
    const repair = 'kubectl auth can-i --list';
    return [{ check: 'permissions', severity: 'warning', subject: name, message, repair }];
  });
  return [...CHECKS.flatMap((check) => check(facts)), ...blind].toSorted(bySeverity);
}

export function bySeverity(one: Finding, other: Finding): number {
  return RANK[one.severity] - RANK[other.severity];
}
