// Reports what can go wrong while a node passes from its previous agent to a new agent. The previous agent stays ready
// on standby until the new agent works, so a ready pod does not show that the node is served.
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { isFinished, type Pod } from '../base/kube-types.ts';
import { kubectlPrefix } from '../base/programs.ts';
import { isTerminating, nodeOf } from '../cluster/components.ts';
import { type Cause, type ClusterFacts, type Finding, itemsOf, nameNodes, targetOf } from './facts.ts';
import { isLeaving, servedNodes, standingsOf } from './progress.ts';
import { describePodState, logsOf } from './stalled-pods.ts';

/** Describes a new agent that failed after it took its node, and to which the previous agent now refuses the node. */
export function describeBarredAgent(agent: Pod): Cause {
  const hasRestarted = agent.status?.containerStatuses?.some(({ restartCount }) => restartCount > 0) === true;
  const log = `${kubectlPrefix()} logs -n ${agent.metadata.namespace ?? ''} ${agent.metadata.name} --tail=50${hasRestarted ? ' --previous' : ''}`;
  return {
    message:
      `This new agent failed after it had taken the node over, and its pod is not ready (${describePodState(agent)}). ` +
      'The previous agent serves the node again, and does not hand it to this pod a second time, so the upgrade cannot finish. ' +
      `Look for the cause with "${log}", and then correct the upgrade or roll it back. ` +
      'To try again without a change, delete the pod:',
    repair: `${kubectlPrefix()} delete pod ${targetOf(agent)}`,
  };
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
        subject: `agent ${objectKey(agent)} on node ${name}`,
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
