import {
  hasValidator,
  parseNodeRuntime,
  VALIDATOR_SINCE,
} from '@runtime-enforcer/api/platform/container-runtime';
import { plugin } from '../base/command.ts';
import { prose, type Prose } from '../base/prose.ts';
import { AGENT_PLUGIN, pluginRequirement } from './required-plugins.ts';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { labelsOf, type Node, type Pod, textsOf } from '../base/kube-types.ts';
import { argsOf, nodeOf } from '../cluster/components.ts';
import { counted } from '../output/named.ts';
import { aboutNode, type ClusterFacts, controllerFlag, type Finding, itemsOf, nameNodes } from './facts.ts';
import { findStuckNodes } from './handover.ts';
import { coverageLines, findRebootCoverage } from './reboot-coverage.ts';
import { toInspectCommand } from './stalled-pods.ts';
import { isLeaving, isNew, servedNodes } from './progress.ts';

const DEFAULT_TAINT = 'runtimeenforcer.kubewarden.io/agent-not-ready';

/**
 * Reports nodes that still have the taint which keeps pods away until the agent has started, although their agent is
 * ready. A node whose agent is not ready is reported by `checkAgents` instead.
 */
export function checkStartupTaints(facts: ClusterFacts): readonly Finding[] {
  const [controller] = itemsOf(facts.controllers);
  if (controller === undefined) return [];
  const configured = controllerFlag(facts, 'startup-taint');
  const key = configured ?? DEFAULT_TAINT;
  const served = servedNodes(facts);
  const tainted = itemsOf(facts.nodes)
    .filter((node) => node.spec?.taints?.some((taint) => taint.key === key) === true)
    .filter((node) => configured === undefined || !isNew(node, facts))
    .map(({ metadata }) => metadata.name)
    .filter((name) => served?.has(name) === true && !isLeaving(name, facts));
  if (tainted.length === 0) return [];
  const subject = tainted.length === 1 ? aboutNode(tainted.join('')) : counted(tainted.length, 'node');
  const base = { check: 'startup-taint', severity: 'warning', subject } as const;
  const effect = `The taint ${key} keeps workloads away although the agent is ready. New pods cannot be scheduled on a node until that startup taint is removed from it.`;
  if (configured === undefined)
    return [
      {
        ...base,
        message: `${effect} Set the chart's value startupTaint.enabled, so that the controller removes the taint.`,
      },
    ];
  const message = `${effect} The controller should have removed the taint, but probably cannot reach the agent or patch the node. To see why:`;
  return [{ ...base, message, repair: toInspectCommand(controller, facts) }];
}

/** What lets pods with a policy start before the agent. */
interface EarlyStarts {
  /** The pods that do not tell the container runtime to wait for the agent. */
  readonly early: readonly Pod[];
  /** Those of `early` that could wait, because the node does not need them before its agent can start. */
  readonly others: readonly Pod[];
  readonly withoutValidator: readonly Node[];
  /** Whether every pod that can wait for the agent does so, provided that NRI's validator is enabled. */
  readonly isRequired: boolean;
}

/** Returns undefined if no pod has a policy, or if the controller's pods or the nodes are unknown. */
function findEarlyStarts(facts: ClusterFacts): EarlyStarts | undefined {
  const pods = itemsOf(facts.boundPods);
  if (pods.length === 0 || itemsOf(facts.controllers).length === 0 || !facts.nodes.ok) return undefined;
  const exempt = exemptNamespacesOf(facts);
  const early = pods.filter((pod) => !requiresAgent(pod));
  const others = early.filter((pod) => !isEssential(pod, exempt));
  const withoutValidator = facts.nodes.value.filter(({ status }) => {
    const runtime = parseNodeRuntime(status?.nodeInfo?.containerRuntimeVersion ?? '');
    return runtime !== undefined && hasValidator(runtime) === false;
  });
  return {
    early,
    others,
    withoutValidator,
    isRequired: others.length === 0 && withoutValidator.length === 0,
  };
}

/** Returns the namespaces whose pods never wait for the agent. */
export function exemptNamespacesOf(facts: ClusterFacts): readonly string[] {
  return ['kube-system', ...(controllerFlag(facts, 'exempt-namespaces')?.split(',') ?? [])];
}

/** Returns the short form of {@link startupLines} for the usual output, without what a note already says. */
export function rebootLines(facts: ClusterFacts): readonly Prose[] {
  const coverage = findRebootCoverage(facts);
  const covered = coverage.get('covered')?.map(nodeOf);
  if (covered !== undefined)
    return [`After a reboot of ${nameNodes(covered)}, protected containers wait for the agent.`];
  if (coverage.size > 0 || !hasNodeWithoutGate(facts) || findEarlyStarts(facts)?.isRequired !== false)
    return [];
  return [
    'After a node reboots, its pods can start before the agent, and run unchecked.',
    prose`To see how to prevent that: ${plugin`doctor -o wide`}`,
  ];
}

/**
 * Returns lines that say whether pods with a policy can start before the agent on a new or rebooted node, and how to
 * prevent that.
 */
export function startupLines(facts: ClusterFacts): readonly string[] {
  return [...coverageLines(facts), ...adviseOnEarlyStarts(facts)];
}

/**
 * Returns whether the container runtime of some node lacks the gate's file, which it would start after a reboot. Only a
 * working agent reports that file, so a node without one does not count. Nor does a node whose upgrade is stuck.
 */
function hasNodeWithoutGate(facts: ClusterFacts): boolean {
  const coverage = findRebootCoverage(facts);
  const withGate = new Set(
    [...(coverage.get('covered') ?? []), ...(coverage.get('unproven') ?? [])].map(nodeOf),
  );
  return servedNodes(facts)?.isSubsetOf(withGate.union(findStuckNodes(facts))) !== true;
}

function adviseOnEarlyStarts(facts: ClusterFacts): readonly string[] {
  const starts = findEarlyStarts(facts);
  if (starts === undefined) return [];
  const { early, others, withoutValidator, isRequired } = starts;
  const taint = controllerFlag(facts, 'startup-taint');
  const essential =
    early.length === 0
      ? ''
      : `. That does not apply to ${counted(early.length, 'pod')} that a node may need before its agent can start`;
  const required = `Pods wait for the agent if NRI's validator is enabled in the container runtime, which "doctor --nodes" checks${essential}`;
  if (isRequired && taint === undefined) return [`New and rebooted nodes: ${required}.`];
  const waits = argsOf(itemsOf(facts.controllers)[0]).includes('--admission-wait-for-agent');
  const unchecked = waits
    ? 'Protected pods wait up to three minutes for the agent. The pods of DaemonSets, and those of other schedulers than kube-scheduler, do not wait, and can run unchecked'
    : 'Pods can start before the agent, and then run unchecked';
  const joining =
    taint === undefined
      ? `${unchecked}. To prevent that, set the chart's value startupTaint.enabled, and give new nodes the startup taint`
      : `Pods wait for the agent if the node joins with the taint ${taint}, unless they tolerate that taint`;
  if (!hasNodeWithoutGate(facts)) return [`New nodes: ${joining}.`];
  const versions = Object.entries(VALIDATOR_SINCE).map(([name, since]) => `${name} ${since.join('.')}`);
  const step =
    withoutValidator.length > 0
      ? `first upgrade ${counted(withoutValidator.length, 'node')} to ${versions.join(' or ')}`
      : `enable NRI's validator in the container runtime, set the chart's value admission.requireNriPlugin, and then replace ${counted(others.length, 'pod')}`;
  const rebooting = isRequired
    ? required
    : `Pods can restart before the agent, and then run unchecked. To prevent that, ${step}`;
  return [`New nodes: ${joining}.`, `Rebooted nodes that the gate does not cover: ${rebooting}.`];
}

function requiresAgent({ metadata, spec }: Pod): boolean {
  const annotations = textsOf(metadata.annotations);
  return [...(spec?.initContainers ?? []), ...(spec?.containers ?? [])].every(
    ({ name }) => pluginRequirement(annotations, name)?.plugins?.includes(AGENT_PLUGIN) === true,
  );
}

/**
 * Returns whether a node may need this pod before the node's agent can start, such as a static pod or a pod on the host
 * network. The chart value `admission.requireNriPlugin` makes pods wait for the agent, but exempts these pods. A pod
 * with the policy label is never exempt, so the result is false for such a pod.
 */
function isEssential(pod: Pod, exemptNamespaces: readonly string[]): boolean {
  const { namespace = '', annotations } = pod.metadata;
  return (
    (labelsOf(pod).get(POLICY_LABEL) ?? '') === '' &&
    (exemptNamespaces.includes(namespace) ||
      pod.spec?.hostNetwork === true ||
      textsOf(annotations).has('kubernetes.io/config.mirror'))
  );
}
