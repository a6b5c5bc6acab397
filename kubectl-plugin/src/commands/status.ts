import { countKeys } from '@runtime-enforcer/api/base/counts';
import { PROMOTE_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { rolloutOf } from '@runtime-enforcer/api/status/nodes/confirmation';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { plugin, toNamespaceWords } from '../base/command.ts';
import { prose, type Prose } from '../base/prose.ts';
import { escapeProse, type Line } from '../base/line.ts';
import { printLine } from '../base/terminal.ts';
import { EXIT_ERROR, EXIT_OK } from '../base/exit-code.ts';
import { labelsOf, type Pod } from '../base/kube-types.ts';
import { metricsOf } from '../cluster/agent-metrics.ts';
import { fetchStandbyMetrics, nodesWithServingAgent } from '../cluster/agent-standings.ts';
import type { CommandContext, RunCommand } from '../cluster/command-context.ts';
import { fetchServerVersion, findComponents, isReady, nodeOf } from '../cluster/components.ts';
import { ignoreForbidden, listObjects, NODES, PROPOSALS } from '../cluster/objects.ts';
import { findStartedWithoutAgent } from '../doctor/unchecked-containers.ts';
import { counted, inNamespace, shortList } from '../output/named.ts';
import { isDataFormat, parseOutputFormat, printData, printRows } from '../output/print.ts';
import type { Column } from '../output/table.ts';
import { STATE_NAMES } from '../model/workload-row.ts';
import { type PodAndState, policyNamesOf } from '../model/pod-protection.ts';
import { type Namespaces, readNamespaces, STATE_FACTS } from '../model/namespace-reader.ts';
import { listStateWarnings } from '../views/workloads/reading-notes.ts';

const POD_STATES = [
  'protected',
  'monitored',
  'withoutPolicy',
  'exempt',
  'notEnforceable',
  'unknown',
] as const;

/**
 * Implements `status`, which prints a summary of the protection, or with `--pods` one line for each pod with a policy.
 */
export const status: RunCommand = async (context, _operands, options) => {
  const { terminal } = context;
  const format = parseOutputFormat(options.text('output'), ['table', 'wide', 'json', 'yaml', 'jsonpath']);
  const connection = await context.connect();
  const namespace = options.flag('all-namespaces') ? undefined : connection.namespace;
  const facts = await readNamespaces(connection.reader, namespace, STATE_FACTS);
  for (const line of listStateWarnings(facts)) terminal.note(line);
  const judged = facts.statesOf(facts.pods);
  if (options.flag('pods')) {
    const bound = judged.filter(({ isBound }) => isBound);
    const pods = await markUncheckedContainers(connection.reader, bound, facts.pods);
    printRows(terminal, format, {
      rows: pods,
      data: pods.map(plainPod),
      columns: podColumns(context),
      headers: !options.flag('no-headers'),
      empty: `No pods with a policy found${inNamespace(namespace)}.`,
    });
    return EXIT_OK;
  }
  const summary = await summarize(connection.reader, namespace, facts, judged);
  if (isDataFormat(format)) printData(terminal, format, summary);
  else {
    for (const line of describeSummary(summary)) printLine(terminal, line);
    const next = nextStep(summary, toNamespaceWords(namespace));
    if (next !== undefined) terminal.note(next);
  }
  return facts.unreadable.length > 0 ? EXIT_ERROR : EXIT_OK;
};

/**
 * Returns the pods, with an explanation added to each one in which a container may run unchecked. That happens if the
 * container started while its node's agent was down. The pod's state does not show this, because on a node without a
 * ready agent, the pods that the kernel still checks are "not confirmed" too.
 */
async function markUncheckedContainers(
  client: ApiClient,
  judged: readonly PodAndState[],
  pods: readonly Pod[],
): Promise<readonly PodAndState[]> {
  if (judged.every(({ state }) => state !== 'unknown')) return judged;
  const agents = (await findComponents(client).catch(ignoreForbidden))?.agent ?? [];
  const facts = { agents: { ok: true, value: agents }, boundPods: { ok: true, value: pods } } as const;
  // An agent that is not ready may still be checking containers, and only its metrics show that. Fetching them can take
  // seconds for each agent. So first find the nodes on which a container seems to have started without an agent, and
  // fetch the metrics only there.
  const silent = new Set(
    findStartedWithoutAgent({ ...facts, agentMetrics: new Map() }).map(({ agent }) => nodeOf(agent)),
  );
  const agentMetrics = await metricsOf(
    client,
    agents.filter((agent) => silent.has(nodeOf(agent))),
  );
  const suspects = Map.groupBy(findStartedWithoutAgent({ ...facts, agentMetrics }), ({ pod }) => pod);
  return judged.map((pod): PodAndState => {
    const key = objectKey({ metadata: { namespace: pod.namespace, name: pod.podName } });
    const names = suspects.get(key)?.map(({ container }) => container);
    if (names === undefined || pod.state !== 'unknown') return pod;
    const containers = `${names.length === 1 ? 'container' : 'containers'} ${names.join(', ')}`;
    const why = `${containers} may run unchecked, having started while the node's agent was not running`;
    return { ...pod, enforcement: { state: 'notEnforced', why } };
  });
}

type Summary = Awaited<ReturnType<typeof summarize>>;

async function summarize(
  client: ApiClient,
  namespace: string | undefined,
  facts: Namespaces,
  pods: readonly PodAndState[],
) {
  const [version, proposals, components, nodes] = await Promise.all([
    fetchServerVersion(client),
    listObjects(client, PROPOSALS, namespace),
    findComponents(client).catch(ignoreForbidden),
    listObjects(client, NODES, undefined).catch(ignoreForbidden),
  ]);
  const { agent: agents, controller: controllers } = components ?? {};
  const ready = nodesWithServingAgent(agents ?? [], await fetchStandbyMetrics(client, agents ?? []));
  const all = facts.all.flatMap(({ policies }) => policies);
  const unreadable = facts.unreadable.length;
  const outage = facts.agents?.outage;
  const sum = (count: (policy: WorkloadPolicy) => number | undefined) =>
    all.reduce((total, policy) => total + (count(policy) ?? 0), 0);
  const rollouts = all.map((policy) => (outage === undefined ? rolloutOf(policy) : 'notConfirmed'));
  const enforcements = pods.filter(({ isBound }) => isBound).map(({ enforcement }) => enforcement.state);
  const states = pods.filter(({ enforcement }) => enforcement.state !== 'finished').map(({ state }) => state);
  const modes = all.map(({ spec }) => spec.mode);
  return {
    kubernetes: version,
    agents: agents && {
      ready: ready.size,
      nodes: nodes?.length,
      without: nodes?.map(({ metadata }) => metadata.name).filter((name) => !ready.has(name)) ?? [],
    },
    controllers: controllers && { ready: controllers.filter(isReady).length, all: controllers.length },
    namespace: namespace ?? null,
    policies: {
      all: all.length,
      ...countKeys(modes, ['protect', 'monitor']),
      ...countKeys(rollouts, ['ready', 'failed', 'notConfirmed']),
    },
    violations: {
      active: sum((policy) => policy.status?.activeViolationCount),
      total: sum((policy) => policy.status?.violationCount),
      unreadablePolicies: unreadable > 0 ? unreadable : undefined,
    },
    proposals: {
      all: proposals.length,
      promoting: proposals.filter((proposal) => labelsOf(proposal).has(PROMOTE_LABEL)).length,
    },
    pods: {
      ...countKeys(enforcements, ['enforced', 'notEnforced', 'pending', 'finished']),
      ...countKeys(states, POD_STATES),
    },
  };
}

function describeSummary(summary: Summary): Line[] {
  const { agents, controllers, policies, violations, proposals, pods } = summary;
  const { all, protect, monitor, ready, failed, notConfirmed } = policies;
  const unseen = 'not visible to you';
  const without =
    agents === undefined || agents.without.length === 0
      ? ''
      : prose`, none on ${shortList(agents.without, plugin`status -o yaml`)}`;
  const onNodes = agents?.nodes === undefined ? '' : ` on ${counted(agents.nodes, 'node')}`;
  const { unreadablePolicies } = violations;
  const uncounted =
    unreadablePolicies === undefined ? '' : `; unknown for ${unreadablePolicies} of the policies`;
  const lines: readonly (readonly [string, Prose])[] = [
    ['Pods', POD_STATES.map((state) => `${pods[state]} ${STATE_NAMES[state]}`).join(', ')],
    ['Violations', `${violations.active} active, ${violations.total} in total${uncounted}`],
    [
      'Policies',
      `${all} (${protect} protect, ${monitor} monitor; ${ready} ready, ${notConfirmed} not confirmed, ${failed} failed)`,
    ],
    ['Proposals', `${proposals.all} (${proposals.promoting} being promoted)`],
    ['Namespace', summary.namespace ?? 'all'],
    ['Agents', agents === undefined ? unseen : prose`${agents.ready} ready${onNodes}${without}`],
    ['Controller', controllers === undefined ? unseen : `${controllers.ready} of ${controllers.all} ready`],
    ['Kubernetes', summary.kubernetes],
  ];
  return lines.map(([name, text]) => ({ label: `${name}:`.padEnd(12), text: escapeProse(text) }));
}

function nextStep({ pods, policies, violations }: Summary, scope: readonly string[]): Prose | undefined {
  if (pods.notEnforceable + pods.unknown + policies.failed + policies.notConfirmed > 0)
    return prose`To see what is wrong: ${plugin`doctor`}`;
  if (violations.active > 0) return prose`To see the violations: ${plugin`violations ${scope}`}`;
  if (pods.withoutPolicy + pods.monitored === 0) return undefined;
  return prose`To see the next step for each workload: ${plugin`workloads ${scope}`}`;
}

function podColumns({ terminal }: CommandContext): readonly Column<PodAndState>[] {
  const { red, green } = terminal.colors;
  return [
    { title: 'NAMESPACE', cell: ({ namespace }) => namespace },
    { title: 'POD', cell: ({ podName }) => podName },
    { title: 'WORKLOAD', wide: true, cell: (pod) => `${pod.workloadKind}/${pod.workloadName}` },
    { title: 'NODE', cell: ({ nodeName }) => nodeName },
    { title: 'POLICY', overflow: 'verbatim', cell: (pod) => policyNamesOf(pod).join(',') },
    { title: 'MODE', cell: ({ mode }) => mode ?? '' },
    {
      title: 'ENFORCED',
      overflow: 'shorten',
      cell: ({ enforcement, state, note }) => {
        if (enforcement.state === 'enforced') return state === 'withoutPolicy' ? `partly: ${note}` : 'yes';
        if (enforcement.state !== 'notEnforced') return enforcement.state;
        return `${state === 'unknown' ? STATE_NAMES.unknown : 'no'}: ${enforcement.why}`;
      },
      paint: (text, { enforcement }) => {
        if (text === 'yes') return green(text);
        return enforcement.state === 'notEnforced' ? red(text) : text;
      },
    },
  ];
}

function plainPod({
  policy: _policy,
  isBound: _isBound,
  enforcementProblem: _problem,
  gateRefusal: _refusal,
  mode,
  policies,
  ...pod
}: PodAndState) {
  const applied = policies.map((each) => ({
    name: each.policy.metadata.name,
    role: each.role,
    mode: each.mode,
  }));
  return { ...pod, mode: mode ?? null, policies: applied };
}
