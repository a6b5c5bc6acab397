// Computes the next status of a policy from its previous status and from what the agents report. The caller supplies
// all data, including the time, and writes the result to the API server.
import { INVALID_POLICY } from '@runtime-enforcer/api/status/acceptance';
import { acknowledge, type AcknowledgementRequest } from './acknowledgement.ts';
import { setCondition, type Condition } from '@runtime-enforcer/api/resources/condition';
import { withDisplaced } from './displaced-violations.ts';
import type { ExclusionReason } from '@runtime-enforcer/api/status/nodes/agent-placement';
import { withExcludedNodes } from '@runtime-enforcer/api/status/nodes/excluded-nodes';
import { withLostEvidence } from '@runtime-enforcer/api/status/violations/lost-evidence';
import {
  nodeStatus,
  type NodeAndState,
  type NodeStatus,
} from '@runtime-enforcer/api/status/nodes/node-status';
import { toObservedRules } from '@runtime-enforcer/api/status/nodes/observed-rules';
import { toPodNodes } from '@runtime-enforcer/api/status/nodes/pod-nodes';
import { statusMessage } from '@runtime-enforcer/api/status/status-message';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { RecentNodes } from '@runtime-enforcer/api/status/violations/violation-cursors';
import {
  boundedRecords,
  isAllowedNow,
  roomForRecords,
} from '@runtime-enforcer/api/status/violations/violation-status';
import { markLateRecords, mergeViolationLogs, type ViolationLogBatch } from './violation-logs.ts';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import {
  type AcknowledgedViolation,
  type LostEvidence,
  toUsage,
  type WorkloadPolicyStatus,
} from '@runtime-enforcer/api/resources/workload-policy-status';
import {
  temporaryDigestOf,
  withObservedExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import { later } from '@runtime-enforcer/api/schema/timestamp';

/**
 * The parsed spec of a policy, or the reason why the spec is invalid. The API server can store an invalid spec: for
 * example, it limits the characters of a path, while our limit counts bytes.
 */
export type SpecReading =
  | { readonly ok: true; readonly spec: WorkloadPolicySpec }
  | { readonly ok: false; readonly problem: string };

export interface StatusInput {
  readonly reading: SpecReading;
  /** The spec before the last edit of the policy. It is set only if that edit changed nothing but exceptions. */
  readonly previousSpec?: WorkloadPolicySpec | undefined;
  readonly generation: number | undefined;
  readonly before: WorkloadPolicyStatus;
  readonly verdicts: readonly NodeAndState[];
  /** The number of further nodes that have loaded the policy and are not listed in `verdicts`. */
  readonly readyNodes?: number;
  /** The nodes that run pods of the policy but cannot have an agent, with the reason. They are not in `verdicts`. */
  readonly excluded?: ReadonlyMap<string, ExclusionReason>;
  /** The nodes that cannot fully enforce the policy, each with the reason. They make the condition `Degraded` true. */
  readonly weaknesses: ReadonlyMap<string, string>;
  /** The number of pods that use the policy. */
  readonly pods: number;
  /** The names of the nodes that run the policy's pods. */
  readonly podNodes: Iterable<string>;
  /** The name of an older policy that also sets `binding.namespaceDefault`, and so is the namespace's default. */
  readonly supersededBy?: string | undefined;
  /** The name of an older policy that also sets `binding.allPods`, and so applies instead of this policy. */
  readonly allPodsSupersededBy?: string | undefined;
  readonly batches: readonly ViolationLogBatch[];
  /**
   * Further entries for `status.lostEvidence`, the field that says when violations may have been missed. The caller
   * supplies them for two cases that the status does not reveal: violations were lost because the status could not be
   * written, or an edit made the rules stricter.
   */
  readonly unrecorded?: readonly LostEvidence[];
  /** The time of an edit that made the rules stricter. The status keeps a later time. */
  readonly rulesSince?: string | undefined;
  /**
   * The nodes that have an agent. The status stores how far it has read each node's violation log. If there is no room
   * for all these positions, the positions of nodes without an agent are dropped first.
   */
  readonly nodeNames?: Iterable<string>;
  /**
   * The nodes that may still send violations. The status stores how far it has read each node's violation log. If this
   * field is set, the status drops the positions of other nodes when it merges the next violation. A node that has an
   * agent keeps its positions in `mergedFromPacked`.
   */
  readonly recentNodes?: RecentNodes | undefined;
  readonly requests: readonly AcknowledgementRequest[];
  /** The current time, in RFC 3339 format. */
  readonly now: string;
}

/** The new status of a policy, and the violations that were added or acknowledged while it was computed. */
export interface StatusOutcome {
  readonly status: WorkloadPolicyStatus;
  /** The violations that are new in the status. Those that the policy now allows, or that did not fit, are left out. */
  readonly added: readonly ViolationRecord[];
  readonly acknowledged: readonly AcknowledgedViolation[];
  readonly unknownRequests: readonly AcknowledgementRequest[];
}

/**
 * Computes the next status of a policy. It counts the nodes, applies acknowledgements, adds the newly reported
 * violations, and removes the violations that the policy now allows.
 */
export function policyStatus(input: StatusInput): StatusOutcome {
  const { reading, generation, before, requests, now } = input;
  const nodes = nodeStatus(input.verdicts, before, now, input.readyNodes);
  const phase = reading.ok ? nodes.phase : 'Failed';
  const nowMs = Date.parse(now);
  // Acknowledgements are applied before the new violations are merged. Otherwise an acknowledgement would also cover
  // occurrences that the user has not seen yet.
  const acknowledged = acknowledge(before, requests, now);
  const open = { ...before, violations: acknowledged.violations };
  const { added, resumed, ...merged } = mergeViolationLogs(
    open,
    input.batches,
    input.nodeNames,
    input.recentNodes,
  );
  const active = markLateRecords(merged.violations, open.violations, now).filter(
    (record) => !reading.ok || !isAllowedNow(record, reading.spec, nowMs),
  );
  const observedGeneration = generation === undefined ? {} : { observedGeneration: generation };
  const computed = {
    ...withObservedVersion(input),
    ...nodes,
    phase,
    ...toUsage(phase, input.pods),
    podNodes: toPodNodes(input.podNodes),
    ...observedGeneration,
    ...merged,
    acknowledgedViolations: acknowledged.acknowledgedViolations,
    conditions: policyConditions(input, nodes),
  };
  const unbounded = withExcludedNodes(computed, input.excluded ?? new Map());
  const { kept, displaced } = boundedRecords(active, nowMs, roomForRecords(unbounded));
  const bounded = { ...unbounded, violations: kept, activeViolationCount: kept.length };
  const remaining = new Set(kept.map(({ id }) => id));
  const counted = withDisplaced(bounded, { previous: before.violations, resumed, displaced }, nowMs);
  const removed = merged.violations.filter(({ id }) => !remaining.has(id));
  const stillAcknowledged = new Set(acknowledged.acknowledgedViolations.map(({ violation }) => violation));
  for (const { violation } of [...acknowledged.taken, ...before.acknowledgedViolations])
    if (!stillAcknowledged.has(violation)) removed.push(violation);
  const spec = reading.ok ? reading.spec : undefined;
  return {
    status: withLostEvidence(counted, { before, removed, unrecorded: input.unrecorded ?? [], spec, now }),
    added: added.filter(({ id }) => remaining.has(id)),
    acknowledged: acknowledged.taken,
    unknownRequests: acknowledged.unknown,
  };
}

/**
 * Returns the previous status, updated to say which rules and temporary exceptions the controller has now seen. The
 * fields `observedRules` and `observedTemporaryExceptions` hold their digests.
 */
function withObservedVersion(input: StatusInput): WorkloadPolicyStatus {
  const { reading, generation, before, verdicts, previousSpec, rulesSince } = input;
  const { observedRules: _previous, ...others } = before;
  if (rulesSince !== undefined) others.rulesSince = later(before.rulesSince ?? rulesSince, rulesSince);
  if (!reading.ok) return withObservedExceptions(others, undefined);
  const status = withObservedExceptions(others, temporaryDigestOf(reading.spec));
  if (generation === undefined) return status;
  const hasLateNodes = verdicts.some(({ reason }) => reason === 'PreviousExceptions');
  const observedRules = toObservedRules(reading.spec, generation, hasLateNodes ? previousSpec : undefined);
  return observedRules === undefined ? status : { ...status, observedRules };
}

type ConditionState = Pick<Condition, 'status' | 'reason' | 'message'>;

/**
 * Computes the conditions `Ready`, `Progressing`, `Degraded`, `NamespaceDefault` and `AllPods` of a policy. Conditions
 * of other types stay as they are.
 */
function policyConditions(
  { reading, before, weaknesses, excluded, supersededBy, allPodsSupersededBy, generation, now }: StatusInput,
  nodes: NodeStatus,
): readonly Condition[] {
  const states = new Map([
    ['Ready', ready(reading, nodes, excluded?.size ?? 0)],
    ['Progressing', progressing(nodes)],
    ['Degraded', degraded(nodes, weaknesses)],
  ]);
  const binding = reading.ok ? reading.spec.binding : undefined;
  if (binding?.namespaceDefault === true) states.set('NamespaceDefault', namespaceDefault(supersededBy));
  if (binding?.allPods === true) states.set('AllPods', allPods(allPodsSupersededBy));

  const isObsolete = (type: string) =>
    (type === 'NamespaceDefault' || type === 'AllPods') && !states.has(type);
  const observedGeneration = generation === undefined ? {} : { observedGeneration: generation };
  let conditions: readonly Condition[] = before.conditions.filter(({ type }) => !isObsolete(type));
  for (const [type, state] of states)
    conditions = setCondition(conditions, { type, ...state, ...observedGeneration }, now);
  return conditions;
}

function namespaceDefault(supersededBy: string | undefined): ConditionState {
  if (supersededBy === undefined)
    return { status: 'True', reason: 'Selected', message: 'the policy applies to pods that name no policy' };
  const message = `this policy is not the default of its namespace, because the older policy ${supersededBy} also sets binding.namespaceDefault; remove that field from one of the two policies`;
  return { status: 'False', reason: 'Superseded', message };
}

function allPods(supersededBy: string | undefined): ConditionState {
  if (supersededBy === undefined)
    return { status: 'True', reason: 'Selected', message: 'the policy applies to all pods of the namespace' };
  const message = `this policy does not apply to all pods of its namespace, because the older policy ${supersededBy} also sets binding.allPods; remove that field from one of the two policies`;
  return { status: 'False', reason: 'Superseded', message };
}

function ready(
  reading: SpecReading,
  { phase, totalNodes, successfulNodes, failedNodes }: NodeStatus,
  excludedNodes: number,
): ConditionState {
  if (!reading.ok) return { status: 'False', reason: INVALID_POLICY, message: reading.problem };
  if (totalNodes === 0) {
    return {
      status: 'False',
      reason: 'NoNodes',
      message: 'no node enforces the policy, because no agent is running in the cluster',
    };
  }
  if (phase === 'Ready') {
    const lostNodes = totalNodes - successfulNodes;
    const loss =
      lostNodes === 0
        ? ''
        : `; ${nodesThat(lostNodes, 'is', 'are')} unreachable (see status.nodesTransitioning)`;
    const gap =
      excludedNodes === 0
        ? ''
        : `; pods of the policy run unchecked on ${ofNodes(excludedNodes)} that cannot have an agent (see status.nodesExcluded)`;
    return {
      status: 'True',
      reason: 'AllNodesReady',
      message: `${nodesThat(successfulNodes, 'enforces', 'enforce')} the policy${loss}${gap}`,
    };
  }
  const reason = failedNodes > 0 ? 'NodesFailed' : 'NodesTransitioning';
  const message =
    `the current version of the policy is confirmed by ${successfulNodes} of ${ofNodes(totalNodes)}; ` +
    `status.${failedNodes > 0 ? 'nodesWithIssues' : 'nodesTransitioning'} gives the cause for each node`;
  return { status: 'False', reason, message };
}

function progressing({ phase, totalNodes, transitioningNodes }: NodeStatus): ConditionState {
  if (totalNodes === 0)
    return {
      status: 'True',
      reason: 'NoNodes',
      message: 'the policy will be loaded as soon as an agent is running',
    };
  return transitioningNodes > 0 && phase !== 'Ready'
    ? {
        status: 'True',
        reason: 'NodesTransitioning',
        message: `${nodesThat(transitioningNodes, 'has', 'have')} not yet confirmed the current version of the policy`,
      }
    : { status: 'False', reason: 'Settled', message: 'the policy is not waiting for any node' };
}

function degraded({ failedNodes }: NodeStatus, weaknesses: ReadonlyMap<string, string>): ConditionState {
  const [first] = weaknesses;
  if (failedNodes > 0) {
    const message = `${nodesThat(failedNodes, 'has', 'have')} a problem with the policy; status.nodesWithIssues gives the cause for each node`;
    return { status: 'True', reason: 'NodesFailed', message };
  }
  if (first === undefined) return { status: 'False', reason: 'AsExpected', message: 'no node has issues' };
  const [nodeName, why] = first;
  const message = statusMessage(
    `${ofNodes(weaknesses.size)} cannot fully enforce the policy; on node ${nodeName}, the cause is: ${why}`,
  );
  return { status: 'True', reason: 'NodesWeakened', message };
}

function ofNodes(count: number): string {
  return count === 1 ? '1 node' : `${count} nodes`;
}

function nodesThat(count: number, one: string, several: string): string {
  return `${ofNodes(count)} ${count === 1 ? one : several}`;
}
