// Reports what can go wrong while a node passes from its previous agent to a new agent. The previous agent stays ready
// on standby until the new agent works, so a ready pod does not show that the node is served.
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { prose, type Prose } from '../base/prose.ts';
import { helm, kubectl } from '../base/command.ts';
import { isFinished, type Pod } from '../base/kube-types.ts';
import { isTerminating, nodeOf } from '../cluster/components.ts';
import { findRelease } from './chart-repair.ts';
import { type Cause, type ClusterFacts, type Finding, itemsOf, nameNodes, targetOf } from './facts.ts';
import { findPullFailures } from './image-checks.ts';
import { isInRollout, isLeaving, servedNodes, standingsOf } from './progress.ts';
import { describePodState, intendedNodeOf, logsOf } from './stalled-pods.ts';

/** Describes a new agent that failed after it took its node, and to which the previous agent now refuses the node. */
export function describeBarredAgent(agent: Pod): Cause {
  return {
    message: prose`This new agent failed after it had taken the node over, and its pod is not ready (${describePodState(agent)}). The previous agent serves the node again, and does not hand it to this pod a second time, so the upgrade cannot finish. ${adviseOnFailure(agent)} To try again without a change, delete the pod:`,
    repair: kubectl`delete pod ${targetOf(agent)}`,
  };
}

/** Says why the container of a failed agent last ended, if it has ended, and what the user should do next. */
function adviseOnFailure({ metadata, status }: Pod): Prose {
  const containers = status?.containerStatuses ?? [];
  const container = containers.find(({ name }) => name === 'agent');
  const ended = container?.state?.terminated ?? container?.lastState?.terminated;
  // The kernel kills an agent that is out of memory without warning, so the agent's log shows no error.
  if (ended?.reason === 'OOMKilled')
    return (
      "The new agent's container last ended with the reason OOMKilled, which means that it ran out of memory. " +
      "Upgrade again with a higher limit in the chart's value agent.resources.limits.memory, or roll the upgrade back."
    );
  const hasRestarted = containers.some(({ restartCount }) => restartCount > 0);
  const log = kubectl`logs -n ${metadata.namespace ?? ''} ${metadata.name} --tail=50 ${hasRestarted ? '--previous' : []}`;
  const advice = prose`Look for the cause with "${log}", and then correct the upgrade or roll it back.`;
  if (ended?.reason === undefined) return advice;
  return prose`The new agent's container last ended with the reason ${ended.reason} (exit code ${ended.exitCode}). ${advice}`;
}

/**
 * Reports the nodes whose only ready agent is on standby.
 * @param reported the nodes that already have a finding about their agents
 */
export function checkStandby(facts: ClusterFacts, reported: ReadonlySet<string>): readonly Finding[] {
  const served = servedNodes(facts);
  const findings: Finding[] = [];
  const changing = new Set<string>();
  for (const [agent, standing] of standingsOf(facts)) {
    const name = nodeOf(agent);
    if (standing !== 'standby' || served?.has(name) || reported.has(name) || isLeaving(name, facts)) continue;
    const hasSuccessor = itemsOf(facts.agents).some(
      (other) => other !== agent && nodeOf(other) === name && !isFinished(other) && !isTerminating(other),
    );
    if (hasSuccessor) changing.add(name);
    else
      findings.push({
        check: 'agents',
        severity: 'error',
        subject: { kind: 'agent', pod: objectKey(agent), node: name },
        message:
          "The agent's pod is ready, but the agent is on standby, and no other agent serves the node. Containers that start on the node may run unchecked. " +
          'The agent normally takes the node back within seconds. If it does not, read its log:',
        repair: logsOf(agent),
      });
  }
  if (changing.size === 0) return findings;
  const message =
    'An upgrade is in progress. The previous agent is on standby, and the new agent is not ready yet. Run doctor again in a few minutes.';
  return [...findings, { check: 'agents', severity: 'note', subject: nameNodes([...changing]), message }];
}

/** Returns the nodes that the previous agent still serves, because the pod of their new agent has failed. */
export function findStuckNodes(facts: ClusterFacts): ReadonlySet<string> {
  const createdMs = ({ metadata }: Pod): number => Date.parse(String(metadata.creationTimestamp));
  const standings = [...standingsOf(facts)].filter(([agent]) => !isTerminating(agent));
  const serving = new Map(
    standings.filter(([, standing]) => standing === 'serving').map(([agent]) => [nodeOf(agent), agent]),
  );
  const stuck = new Set<string>();
  for (const [agent, standing] of standings) {
    const node = intendedNodeOf(agent);
    const previous = serving.get(node);
    const isSuccessor = previous !== undefined && createdMs(agent) > createdMs(previous);
    if (!isSuccessor || isLeaving(node, facts)) continue;
    const hasFailed = findPullFailures(agent).length > 0 || !isInRollout(agent, facts);
    if (standing === 'barred' || (standing === 'unready' && hasFailed)) stuck.add(node);
  }
  return stuck;
}

/** Warns of a reboot during an upgrade that cannot finish. Other checks report why the new agent fails. */
export function checkStuckUpgrade(facts: ClusterFacts): readonly Finding[] {
  const nodes = [...findStuckNodes(facts)];
  if (nodes.length === 0) return [];
  const release = findRelease(facts);
  const message =
    'An upgrade is stuck, and only the previous agent works. A reboot would remove that agent, because Kubernetes deletes its pod as soon as the pod is unready. ' +
    'Protected containers would then wait for a few minutes, and run unchecked afterwards. Unless you can correct the upgrade now, roll it back' +
    (release === undefined ? ' with the tool that installed the chart.' : ':');
  const repair = release && helm`rollback ${release.name} -n ${release.namespace}`;
  return [{ check: 'upgrade', severity: 'warning', subject: nameNodes(nodes), message, repair }];
}
