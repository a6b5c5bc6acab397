import { checkAgentMetrics, checkAgents, checkRuntimes } from './agent-checks.ts';
import type { ClusterFacts, Finding, Severity } from './facts.ts';
import { checkImages, PUSH_COMMAND, PUSHED_VALUES } from './image-checks.ts';
import {
  checkAdmission,
  checkCertificates,
  checkControllers,
  checkCustomResources,
} from './installation-checks.ts';
import { checkWebhookCall } from './platform-checks.ts';
import { checkRollouts } from './rollout-checks.ts';
import { checkResources } from './resource-checks.ts';
import { checkStartupTaints } from './startup-checks.ts';
import { checkUncheckedContainers } from './unchecked-containers.ts';

const INSTALLATION_CHECKS = [
  checkCustomResources,
  checkImages,
  checkControllers,
  checkAdmission,
  checkWebhookCall,
  checkCertificates,
  checkAgents,
  checkAgentMetrics,
  checkStartupTaints,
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

const NOT_INSTALLED: Finding = {
  check: 'installation',
  severity: 'error',
  subject: 'Runtime Enforcer',
  message: `it is not installed; push its images with "${PUSH_COMMAND}", and then install the chart`,
  repair: `helm install runtime-enforcer charts/runtime-enforcer -n runtime-enforcer --create-namespace -f ${PUSHED_VALUES} --set certificates.mode=generated`,
};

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
  const installation = isAbsent(facts)
    ? [NOT_INSTALLED]
    : INSTALLATION_CHECKS.flatMap((check) => check(facts));
  const others = [...checkRuntimes(facts), ...checkResources(facts), ...checkUncheckedContainers(facts)];
  return [...installation, ...checkRollouts(facts, installation), ...others, ...blind].toSorted(bySeverity);
}

/** The custom resources outlast an uninstallation. */
function isAbsent({ agents, controllers, webhooks, admissionPolicies }: ClusterFacts): boolean {
  return [agents, controllers, webhooks, admissionPolicies].every(
    (fact) => fact.ok && fact.value.length === 0,
  );
}

export function bySeverity(one: Finding, other: Finding): number {
  return RANK[one.severity] - RANK[other.severity];
}
