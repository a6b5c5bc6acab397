import { compareText } from '@runtime-enforcer/api/base/text-order';
import { findMissingDriver } from '@runtime-enforcer/api/platform/csi-driver';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { kubectl } from '../base/command.ts';
import { portOf } from '../cluster/agent-metrics.ts';
import { isReady, isTerminating, namespacesOf, nodeOf } from '../cluster/components.ts';
import { isFinished, labelsOf, numberOf, type Pod, type Workload } from '../base/kube-types.ts';
import {
  type Cause,
  type ClusterFacts,
  type Finding,
  findNode,
  itemsOf,
  nameNodes,
  targetOf,
  toSentence,
} from './facts.ts';
import { withChartRepair } from './chart-repair.ts';
import { isLeaving } from './progress.ts';
import { intendedNodeOf, logsOf } from './stalled-pods.ts';

export const PRIVILEGED_LABEL = 'pod-security.kubernetes.io/enforce=privileged';

/**
 * Matches the errors with which the API server reports that it cannot reach a webhook over the network. "Address is not
 * allowed" is the error on EKS with an overlay network.
 */
const NETWORK_FAILURE =
  /deadline exceeded|timeout(?!=)|timed out|no route|unreachable|connection refused|address is not allowed/i;

/** Matches the errors with which the API server refuses a pod because of a ResourceQuota or a LimitRange. */
const LIMIT_FAILURE = /\bquota\b|usage per (?:Container|Pod)|limit to request ratio/;

/** Reports a webhook that the API server cannot call although a controller is ready. */
export function checkWebhookCall(facts: ClusterFacts): readonly Finding[] {
  const { webhookFailure: failure } = facts;
  const base = { check: 'webhook-call', subject: 'webhook' };
  if (!failure.ok)
    return [
      {
        ...base,
        severity: 'note',
        message: `The plugin could not test whether the API server reaches the controller's webhook: ${failure.why}`,
      },
    ];
  const controller = itemsOf(facts.controllers).find(isReady);
  if (failure.value === undefined || controller === undefined) return [];
  const message = `The API server cannot call the controller's webhook (${failure.value}). The agents therefore cannot store proposals, and nothing is learned.`;
  if (!NETWORK_FAILURE.test(failure.value))
    return [{ ...base, severity: 'error', message, repair: logsOf(controller) }];
  const cause =
    `The likely cause is a firewall: allow TCP port ${portOf(controller, 'webhook') ?? ''} from the ` +
    "control plane to the controller's pods. If the control plane has no route to pods, run the controller on the host network instead.";
  const text = 'controller.hostNetwork=true,controller.webhook.port=9443';
  return [
    {
      ...base,
      severity: 'error',
      ...withChartRepair(facts, `${message} ${cause}`, { option: '--set', text }),
    },
  ];
}

/**
 * Reports agent DaemonSets whose pods the API server refuses to create. Helm reports such an installation as a success.
 */
export function checkRefusedAgents(facts: ClusterFacts): readonly Finding[] {
  const hasAgents = itemsOf(facts.agents).length > 0;
  return agentDaemonSets(facts).flatMap((daemonSet): Finding[] => {
    const { name, namespace = '', uid } = daemonSet.metadata;
    const { status } = daemonSet;
    const event = itemsOf(facts.creationFailures)
      .filter((each) => each.involvedObject.uid === uid)
      .toSorted((one, other) => compareText(one.lastTimestamp ?? '', other.lastTimestamp ?? ''))
      .at(-1);
    // An Event that says that an agent pod could not be created remains after the problem is fixed, by default for an
    // hour. So ignore the Event if every node now has an up-to-date agent pod.
    const isComplete =
      hasAgents &&
      (numberOf(status?.updatedNumberScheduled) ?? 0) >= (numberOf(status?.desiredNumberScheduled) ?? 0);
    if (event === undefined || isComplete) return [];
    const base = { severity: 'error', subject: `DaemonSet ${objectKey(daemonSet)}` } as const;
    const level = /violates PodSecurity "(\w+)/.exec(event.message ?? '')?.[1];
    if (level === undefined) {
      // If an agent pod was created after the Event about the rejected pod, the problem has already been fixed.
      const isPast = itemsOf(facts.agents).some(
        ({ metadata }) =>
          Date.parse(metadata.creationTimestamp ?? '') > Date.parse(event.lastTimestamp ?? ''),
      );
      return isPast
        ? []
        : [{ ...base, check: 'agents', ...describeRefusal(event.message ?? '', daemonSet, facts) }];
    }
    if (itemsOf(facts.privilegedNamespaces).some(({ metadata }) => metadata.name === namespace)) return [];
    const message = `The API server refuses the agent's pods, because the namespace enforces the Pod Security level ${level}. The agent needs the level privileged. To set that level:`;
    // The restart makes the DaemonSet controller try again at once, instead of waiting for its backoff to end.
    const repair = kubectl`label namespace ${namespace} ${PRIVILEGED_LABEL} --overwrite`.and(
      kubectl`rollout restart daemonset ${name} -n ${namespace}`,
    );
    return [{ ...base, check: 'pod-security', message, repair }];
  });
}

function describeRefusal(reason: string, daemonSet: Workload, facts: ClusterFacts): Cause {
  const running = itemsOf(facts.agents).filter((pod) => !isFinished(pod) && !isTerminating(pod));
  const withAgent = new Set(running.map(intendedNodeOf));
  const missing = itemsOf(facts.nodes)
    .map(({ metadata }) => metadata.name)
    .filter((name) => facts.agents.ok && !withAgent.has(name) && !isLeaving(name, facts));
  const problem =
    missing.length === 0
      ? `The API server refuses the agent's new pods, so a new node gets no agent, and an upgrade does not finish (${reason}).`
      : `The API server refuses the agent's new pods (${reason}). There is no agent on ${nameNodes(missing)}, so containers that start there may run unchecked.`;
  if (!LIMIT_FAILURE.test(reason))
    return { message: problem, repair: kubectl`describe daemonset ${targetOf(daemonSet)}` };
  return {
    message: `${problem} Change the namespace's LimitRange or ResourceQuota, or the chart's values agent.resources and agent.gate.resources, which are for the pod's two containers. To see the limits:`,
    repair: kubectl`describe limitrange,resourcequota -n ${daemonSet.metadata.namespace ?? ''}`,
  };
}

/** Returns a message and a repair if an agent pod cannot start because its node lacks cert-manager's CSI driver. */
export function missingDriverCause(facts: ClusterFacts, pod: Pod): Cause | undefined {
  const node = findNode(nodeOf(pod), facts);
  const csiNode = itemsOf(facts.csiNodes).find(({ metadata }) => metadata.name === nodeOf(pod));
  const missing = node && csiNode && findMissingDriver({ pod, node, csiNode });
  if (missing === undefined) return undefined;
  const { isTainted } = missing;
  const message = toSentence(missing.message);
  const [driver] = daemonSets(facts, 'app.kubernetes.io/name', 'cert-manager-csi-driver');
  if (driver === undefined) return { message, repair: kubectl`get csidrivers` };
  const target = ['daemonset', ...targetOf(driver)];
  const patch = JSON.stringify({ spec: { template: { spec: { tolerations: [{ operator: 'Exists' }] } } } });
  const repair = isTainted ? kubectl`patch ${target} -p ${patch}` : kubectl`describe ${target}`;
  return { message, repair };
}

/**
 * Returns the DaemonSets of the agent. A tenant can copy the chart's labels, so a DaemonSet counts only in the namespace
 * that our admission webhooks call, if that namespace is known.
 */
export function agentDaemonSets(facts: ClusterFacts): readonly Workload[] {
  const homes = namespacesOf(itemsOf(facts.webhooks));
  return daemonSets(facts, 'app.kubernetes.io/part-of', 'runtime-enforcer').filter(
    ({ metadata }) => homes.length === 0 || homes.includes(metadata.namespace ?? ''),
  );
}

function daemonSets({ workloads }: ClusterFacts, label: string, value: string): readonly Workload[] {
  return itemsOf(workloads)
    .filter(
      ({ workload, stored }) => workload.ref.kind === 'DaemonSet' && labelsOf(stored).get(label) === value,
    )
    .map(({ stored }) => stored);
}
