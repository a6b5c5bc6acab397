import { prose } from '../base/prose.ts';
import { helm, kubectl, plugin } from '../base/command.ts';
import { checkAgentMetrics, checkAgents } from './agent-checks.ts';
import { checkExcludedNodes } from './excluded-nodes.ts';
import { type ClusterFacts, describeUnreadable, type Finding, type Severity } from './facts.ts';
import { checkStuckUpgrade } from './handover.ts';
import { checkImages, PUSH_COMMAND, PUSHED_VALUES } from './image-checks.ts';
import {
  checkAdmission,
  checkCertificates,
  checkControllers,
  checkCustomResources,
} from './installation-checks.ts';
import { checkWebhookCall } from './platform-checks.ts';
import { checkPrometheusSelectors } from './prometheus-checks.ts';
import { checkRebootCoverage } from './reboot-coverage.ts';
import { checkRollouts } from './rollout-checks.ts';
import { checkResources } from './resource-checks.ts';
import { checkRunningPrograms } from './running-programs.ts';
import { checkStartupTaints } from './startup-checks.ts';
import { checkTerminatingPods } from './terminating-pods.ts';
import { checkUncheckedContainers } from './unchecked-containers.ts';
import { checkPassedDaemonSets, withWaitingPods } from './waiting-pods.ts';

const INSTALLATION_CHECKS = [
  checkCustomResources,
  checkImages,
  checkControllers,
  checkAdmission,
  checkWebhookCall,
  checkCertificates,
  (facts: ClusterFacts) => withWaitingPods(checkAgents(facts), facts),
  checkStuckUpgrade,
  checkTerminatingPods,
  checkAgentMetrics,
  checkStartupTaints,
  checkExcludedNodes,
  checkPrometheusSelectors,
];

/**
 * The keys of `ClusterFacts` for which `doctor` warns if it cannot read the objects, for example because RBAC forbids
 * the user to list them.
 */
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

function reportNotInstalled(): Finding {
  return {
    check: 'installation',
    severity: 'error',
    subject: 'Runtime Enforcer',
    message: prose`Runtime Enforcer is not installed in this cluster. If a node still denies programs, see docs/operate/upgrade.md#clear-a-node-that-still-denies. To install Runtime Enforcer, push its images with "${PUSH_COMMAND}", and then install the chart:`,
    repair: helm`install runtime-enforcer charts/runtime-enforcer -n runtime-enforcer --create-namespace -f ${PUSHED_VALUES} --set certificates.mode=generated`,
  };
}

const RANK: Readonly<Record<Severity, number>> = { error: 0, warning: 1, note: 2 };

/**
 * Runs the checks of a plain `doctor` command and returns the problems found, the most severe first. The result
 * includes a warning if objects in {@link RESTRICTED_FACTS} could not be read.
 * @param namespace the user's namespace. A user who may not read the whole cluster is told to check this namespace.
 */
export function diagnose(facts: ClusterFacts, namespace = 'default'): readonly Finding[] {
  const blind = checkPermissions(facts, namespace);
  const installation = isAbsent(facts)
    ? [reportNotInstalled()]
    : INSTALLATION_CHECKS.flatMap((check) => check(facts));
  const others = [
    checkRunningPrograms,
    checkRebootCoverage,
    checkPassedDaemonSets,
    checkResources,
    checkUncheckedContainers,
  ].flatMap((check) => check(facts));
  return [...installation, ...checkRollouts(facts, installation), ...others, ...blind].toSorted(bySeverity);
}

/**
 * Warns about the kinds of objects that `doctor` could not read. If RBAC forbids the user to list several kinds, one
 * warning names them all.
 */
function checkPermissions(facts: ClusterFacts, namespace: string): readonly Finding[] {
  const base = {
    check: 'permissions',
    severity: 'warning',
    repair: kubectl`auth can-i --list`,
  } as const;
  const forbidden: (Finding & { subject: string })[] = [];
  const failed: Finding[] = [];
  for (const name of RESTRICTED_FACTS) {
    const fact = facts[name];
    if (fact.ok) continue;
    const finding = { ...base, subject: name, message: describeUnreadable('these objects', fact.why) };
    if (fact.isForbidden === true) forbidden.push(finding);
    else failed.push(finding);
  }
  if (forbidden.length <= 1) return [...forbidden, ...failed];
  const hidden = forbidden.map(({ subject }) => subject).join(', ');
  const message =
    `Some checks were skipped, because you may not list ${hidden}. The command doctor always reads all namespaces, also with -n. ` +
    'Ask an administrator to run doctor, or check only your own namespace:';
  const repair = plugin`workloads -n ${namespace}`;
  return [{ ...base, subject: 'cluster', message, repair }, ...failed];
}

/** Returns whether Runtime Enforcer is not installed. The CRDs are ignored, because they outlast an uninstallation. */
function isAbsent({ agents, controllers, webhooks, admissionPolicies }: ClusterFacts): boolean {
  return [agents, controllers, webhooks, admissionPolicies].every(
    (fact) => fact.ok && fact.value.length === 0,
  );
}

export function bySeverity(one: Finding, other: Finding): number {
  return RANK[one.severity] - RANK[other.severity];
}
