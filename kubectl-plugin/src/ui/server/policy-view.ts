import { pathWarnings } from '@runtime-enforcer/api/policy/path-warnings';
import { execsOfViolations, simulate } from '@runtime-enforcer/api/learning/simulation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { compareText, counted } from '../../output/named.ts';
import { type NamespaceModel, reportedProblems, toNodeRow } from './namespace-model.ts';
import { toPaged } from './paging.ts';
import type { DeniedExec, NodeRow, PolicyRow, PolicyView } from './protocol.ts';
import { isReported } from './workload-rows.ts';
import { policyLines } from './write-diff.ts';

/** More ready nodes than this are only counted. */
const MAX_NAMED_NODES = 20;

export function toPolicyView(
  policy: WorkloadPolicy,
  { rows, agentNodes }: NamespaceModel,
  page: number,
): PolicyView {
  const { metadata, spec, status } = policy;
  const notReady = (status?.conditions ?? []).filter(
    (each) => each.type === 'Ready' && each.status === 'False',
  );
  return {
    kind: 'policy',
    policy: toPolicyRow(policy),
    warnings: [...notReady.map(({ message }) => message), ...pathWarnings(spec)],
    nodes: nodeRows(policy, agentNodes),
    workloads: toPaged(
      rows.filter(({ policies }) => policies.includes(metadata.name)),
      page,
    ),
    unbound: rows.filter(({ unboundPolicy }) => unboundPolicy === metadata.name),
    denied: deniedExecs(policy),
    acknowledged: (status?.acknowledgedViolations ?? []).map(({ violation, reason, acknowledgedAt }) => ({
      executable: violation.executablePath,
      reason,
      at: acknowledgedAt,
    })),
    yaml: policyLines(policy),
  };
}

export function toPolicyRow(policy: WorkloadPolicy): PolicyRow {
  const { metadata, spec, status } = policy;
  const current = isReported(policy) ? status : undefined;
  return {
    namespace: metadata.namespace,
    name: metadata.name,
    mode: spec.mode,
    phase: current?.phase ?? 'Pending',
    readyNodes: current?.successfulNodes ?? 0,
    totalNodes: status?.totalNodes ?? 0,
    violations: status?.violations.length ?? 0,
  };
}

/** The execs that `simulate --mode protect` shows as denied. An acknowledgement does not allow an executable. */
export function deniedExecs({ spec, status }: WorkloadPolicy): readonly DeniedExec[] {
  if (status === undefined) return [];
  const records = [...status.violations, ...status.acknowledgedViolations.map(({ violation }) => violation)];
  const running = records.filter(({ origin }) => origin === 'snapshot');
  const { execs } = simulate({ ...spec, mode: 'protect' }, execsOfViolations(records));
  return execs
    .filter(({ decision }) => decision.outcome === 'violation' && decision.action === 'protect')
    .map(({ containerName, executablePath, occurrences }) => ({
      container: containerName,
      executable: executablePath || 'further executables',
      occurrences,
      wasRunning: running.some(
        (each) => each.containerName === containerName && each.executablePath === executablePath,
      ),
    }));
}

/** A status only counts ready nodes. They are named if exactly that many other nodes have an agent. */
function nodeRows(policy: WorkloadPolicy, agentNodes: ReadonlySet<string> = new Set()): readonly NodeRow[] {
  const { nodesTransitioning = [], successfulNodes = 0 } = policy.status ?? {};
  const listed = [
    ...reportedProblems(policy),
    ...nodesTransitioning.map((each) => toNodeRow(each.nodeName, each)),
  ];
  if (successfulNodes === 0) return listed;
  const others = [...agentNodes.difference(new Set(listed.map(({ name }) => name)))].sort(compareText);
  const isKnown = others.length === successfulNodes && others.length <= MAX_NAMED_NODES;
  const report = isReported(policy)
    ? { code: 'Ready', message: '' }
    : { code: 'Pending', message: 'the latest change is not reported yet' };
  return [
    ...listed,
    ...(isKnown ? others : [counted(successfulNodes, 'node')]).map((name) => ({ name, ...report })),
  ];
}
