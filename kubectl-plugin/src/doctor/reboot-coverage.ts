// Says for each node whether its protected containers wait for the agent after a reboot. They do if the container
// runtime starts the gate from a file on the host.

import type { RebootCoverage } from '@runtime-enforcer/api/status/nodes/reboot-coverage';
import { kubectl, plugin } from '../base/command.ts';
import type { Pod } from '../base/kube-types.ts';
import { nodeOf } from '../cluster/components.ts';
import { samplesOf } from './agent-checks.ts';
import { type ClusterFacts, type Finding, nameNodes, targetOf } from './facts.ts';
import { findStuckNodes } from './handover.ts';
import { standingsOf } from './progress.ts';

const NOT_COVERED = 'After a reboot, protected containers can start before the agent, and run unchecked.';

const NOTES: Readonly<Record<Exclude<RebootCoverage, 'covered'>, string>> = {
  unproven:
    'It is not proven yet that protected containers wait for the agent after a reboot. The gate, which makes them wait, is installed in /opt/nri/plugins, but the container runtime has not started it from there. ' +
    'That is normal until the runtime restarts. If this note stays after a reboot, check that the runtime loads its NRI plugins from that directory.',
  'switched-off': `${NOT_COVERED} The gate, which would make them wait, is not installed on the host, because the chart's value agent.gate.installOnHost is false. To see the alternative:`,
  'old-runtime': `${NOT_COVERED} The gate, which would make them wait, is not installed on the host, because a faulty plugin can keep this version of the container runtime from starting. Upgrade the runtime. To see the versions:`,
  'not-installed': `${NOT_COVERED} The gate, which would make them wait, is not installed on the host, for example because /opt is read-only or mounted with noexec. To see why:`,
};

/**
 * Groups the agents that serve their nodes by what they report. An agent is left out if its metrics do not say, or if
 * it would not return from a reboot because an upgrade is stuck.
 */
export function findRebootCoverage(facts: ClusterFacts): ReadonlyMap<RebootCoverage, readonly Pod[]> {
  const agents = new Map<RebootCoverage, Pod[]>();
  const stuck = findStuckNodes(facts);
  for (const [agent, standing] of standingsOf(facts)) {
    if (standing !== 'serving' || stuck.has(nodeOf(agent))) continue;
    const samples = samplesOf(agent, facts);
    const coverage = samples.find(({ name }) => name === 'gate_reboot_info')?.labels.get('coverage');
    if (!isCoverage(coverage)) continue;
    agents.getOrInsert(coverage, []).push(agent);
  }
  return agents;
}

function isCoverage(text = ''): text is RebootCoverage {
  return text === 'covered' || Object.hasOwn(NOTES, text);
}

/** Returns one note for each reason why a reboot is not covered, or not proven to be. */
export function checkRebootCoverage(facts: ClusterFacts): readonly Finding[] {
  const findings: Finding[] = [];
  for (const [coverage, agents] of findRebootCoverage(facts)) {
    const [agent] = agents;
    if (coverage === 'covered' || agent === undefined) continue;
    const repairs = {
      unproven: undefined,
      'switched-off': plugin`doctor -o wide`,
      'old-runtime': kubectl`get nodes -o wide`,
      'not-installed': kubectl`logs ${targetOf(agent)} -c gate`,
    };
    const subject = nameNodes(agents.map(nodeOf));
    findings.push({
      check: 'reboot',
      severity: 'note',
      subject,
      message: NOTES[coverage],
      repair: repairs[coverage],
    });
  }
  return findings;
}

/** Returns one line for each of the three answers, with the names of all its nodes. */
export function coverageLines(facts: ClusterFacts): readonly string[] {
  const agents = findRebootCoverage(facts);
  const line = (answer: string, ...coverages: readonly RebootCoverage[]): readonly string[] => {
    const names = coverages.flatMap((coverage) => agents.get(coverage) ?? []).map(nodeOf);
    return names.length === 0 ? [] : [`Nodes on which the gate ${answer}: ${names.toSorted().join(', ')}`];
  };
  return [
    ...line('covers a reboot', 'covered'),
    ...line('is not yet proven to cover a reboot', 'unproven'),
    ...line('does not cover a reboot', 'switched-off', 'old-runtime', 'not-installed'),
  ];
}
