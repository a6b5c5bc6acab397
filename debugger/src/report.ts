import type { ReportedBinding } from '@runtime-enforcer/rpc/reported';
import { escapeInQuotes } from '@runtime-enforcer/api/schema/printable-text';
import { bindingLabel } from './compare-bindings.ts';
import type { AgentCache } from './agent-cache.ts';
import { containerLabel, type Difference, differenceText, podLabel, toPrintable } from './difference.ts';
import { type ClusterReport, isAligned, type NodeReport, type NodeState } from './node-report.ts';

/** The most differences that the text report shows for one node. The JSON report has all of them. */
const MAX_DIFFERENCE_LINES = 200;
const MAX_DUMP_LINES = 500;

const STATE_TEXTS: Readonly<Record<NodeState, string>> = {
  aligned: 'caches are aligned',
  differences: 'found differences',
  excluded: 'not compared',
  'no-agent-cache': 'no agent cache available',
  'unexpected-agent-cache': 'unexpected agent cache',
};

/** Formats a report as text, with the control characters in names escaped. */
export function reportText({ time, nodes, agentCaches, reports }: ClusterReport): string {
  return [
    `== Caches diff with cluster state: ${time} ==`,
    `=== Nodes in the cluster: ${nodes}, agent caches: ${agentCaches}.`,
    ...reports.flatMap(nodeLines),
    '',
  ].join('\n');
}

function nodeLines({ node, state, reason, differences, remarks, cache }: NodeReport): string[] {
  const why = reason === undefined ? '' : `: ${toPrintable(reason)}`;
  const lines = [
    `=== Node "${toPrintable(node)}": ${STATE_TEXTS[state]}${why}`,
    ...bounded(
      differences.map((difference) => `- ${differenceText(difference)}`),
      MAX_DIFFERENCE_LINES,
    ),
    ...bounded(
      remarks.map((remark) => `* ${differenceText(remark)}`),
      MAX_DIFFERENCE_LINES,
    ),
  ];
  return cache === undefined ? lines : lines.concat(dumpLines(cache));
}

function dumpLines({ pods, bindings }: AgentCache): string[] {
  const podLines = pods.flatMap((pod) => {
    const { namespace, name, uid: id, workloadKind, workloadName, containers } = pod;
    return [
      `${toPrintable(podLabel({ namespace, name, id }))}: ${toPrintable(`${workloadKind}/${workloadName}`)}`,
      ...containers.map((container) => {
        const { state, policyName, cgroupId, slot } = container;
        const names = [policyName, ...container.allPodsPolicies.map((each) => each.policyName)].filter(
          Boolean,
        );
        const policy = names.length === 0 ? '' : ` by ${toPrintable(names.join(', '))}`;
        const place = slot === 0 ? '' : `, slot ${slot}`;
        return `  container ${toPrintable(containerLabel(container))}: ${state}${policy}, cgroup ${cgroupId}${place}`;
      }),
    ];
  });
  const lines = [`==== Agent cache dump (${pods.length} pods)`, ...bounded(podLines, MAX_DUMP_LINES)];
  if (typeof bindings === 'string') return lines;
  const bindingLines = bindings.map(bindingLine);
  return [...lines, `==== Kernel dump (${bindings.length} slots)`, ...bounded(bindingLines, MAX_DUMP_LINES)];
}

function bounded(lines: readonly string[], limit: number): string[] {
  if (lines.length <= limit) return [...lines];
  return [...lines.slice(0, limit), `… and ${lines.length - limit} more lines, see -o json`];
}

function bindingLine(binding: ReportedBinding): string {
  const { policyId, mode, learning, slotCgroupId, indexed, namespaceIndexed } = binding;
  const facts: string[] = [];
  if (learning) facts.push('learning');
  else facts.push(policyId === 0 ? 'no policy' : `policy id ${policyId}, ${mode}`);
  for (const each of binding.further) facts.push(`then policy id ${each.policyId}, ${each.mode}`);
  if (!indexed) facts.push('not in the index of cgroups');
  if (!namespaceIndexed) facts.push('not in the index of mount namespaces');
  if (slotCgroupId !== binding.cgroupId) facts.push(`records cgroup ${slotCgroupId}`);
  return `${bindingLabel(binding)}: ${facts.join(', ')}`;
}

/** Formats a report as one line of JSON. 64-bit numbers become strings, as in the JSON format of protocol buffers. */
export function reportJson(report: ClusterReport): string {
  const { time, nodes, agentCaches, reports } = report;
  const document = {
    time,
    nodes,
    agentCaches,
    aligned: isAligned(report),
    reports: reports.map(({ differences, remarks, cache, ...node }) => ({
      ...node,
      differences: differences.map(withText),
      remarks: remarks.map(withText),
      cache: cache && plainCache(cache),
    })),
  };
  return `${escapeInQuotes(JSON.stringify(document, bigIntAsText))}\n`;
}

function withText(difference: Difference) {
  return { ...difference, text: differenceText(difference) };
}

function plainCache({ pods, bindings }: AgentCache) {
  return {
    pods: pods.map(({ labels, ...pod }) => ({ ...pod, labels: Object.fromEntries(labels) })),
    bindings: typeof bindings === 'string' ? undefined : bindings,
  };
}

function bigIntAsText(_key: string, value: unknown): unknown {
  return typeof value === 'bigint' ? String(value) : value;
}
