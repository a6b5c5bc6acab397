import { conditions } from './condition.ts';
import {
  MAX_EXCLUDED_NODES,
  MAX_MESSAGE_CHARACTERS,
  MAX_STATUS_NODES,
  MAX_USER_CHARACTERS,
  MAX_VIOLATION_RECORDS,
} from './limits.ts';
import { mergePositions } from './merge-position.ts';
import {
  flag,
  list,
  mapOf,
  object,
  oneOf,
  text,
  wholeNumber,
  type ValueOf,
  withDefaults,
} from '../schema/validators.ts';
import { timestamp } from '../schema/timestamp.ts';
import { violationRecord } from './violation.ts';

/** The rollout state and violations of a policy. Absent fields have their defaults. */
export type WorkloadPolicyStatus = ValueOf<typeof workloadPolicyStatus>;
export type PolicyPhase = (typeof POLICY_PHASES)[number];
export type NodeCode = (typeof NODE_CODES)[number];
export type NodeReason = (typeof NODE_REASONS)[number];
export type ObservedRules = ValueOf<typeof observedRules>;
export type NodeIssue = ValueOf<typeof nodeIssue>;
export type TransitioningNode = ValueOf<typeof transitioningNode>;
export type AcknowledgedViolation = ValueOf<typeof acknowledgedViolation>;
export type DisplacedViolations = ValueOf<typeof displacedViolations>;
export type LostEvidence = ValueOf<typeof lostEvidence>;

export const POLICY_PHASES = ['Ready', 'Failed', 'Transitioning'] as const;
export const NODE_CODES = ['', 'Ready', 'Missing', 'Failed', 'Transitioning'] as const;
/** The causes of a code that programs distinguish. */
export const NODE_REASONS = [
  'Detached',
  'OverrideOff',
  'OverrideMonitor',
  'PreviousExceptions',
  'AgentTooOld',
  'Excluded',
  'Unreachable',
] as const;

/** Controllers up to 0.3.0 write no reason. These are their messages, which no longer change. */
const RELEASED_REASONS = new Map<string | undefined, NodeReason>([
  ['nothing is checked on the node: the agent is not attached to the kernel', 'Detached'],
  ['nothing is checked on the node: it was switched off with agent override', 'OverrideOff'],
  ['nothing is denied on the node: it was set to monitor with agent override', 'OverrideMonitor'],
  ['the agent is too old to confirm a change of binding; upgrade or restart it', 'AgentTooOld'],
]);

const count = wholeNumber({ min: 0 });
const nodeName = text({ max: 253 });
const issue = {
  /** One of {@link NODE_REASONS}, or a reason of a later version. Read it with {@link reasonOf}. */
  reason: text({ max: 63 }),
  message: text({ max: MAX_MESSAGE_CHARACTERS }),
  /** When the node entered the code. */
  since: timestamp,
};

/** Absent in the status that an older controller wrote. */
export const usage = { pods: count, state: oneOf([...POLICY_PHASES, 'Unused']) };

const nodeIssue = object({ code: oneOf(NODE_CODES) }, issue);
const transitioningNode = object({ nodeName, code: oneOf(NODE_CODES) }, issue);
const exclusion = object(
  { reason: text({ max: 63 }), nodeNames: list(nodeName, { max: MAX_EXCLUDED_NODES }) },
  {},
);

export const MAX_OBSERVED_EXCEPTIONS = 100;
const digest = text({ max: 63 });
const workload = object({ kind: text({ max: 63 }), name: text({ max: 253 }) }, {});
const observedException = object(
  { digest },
  {
    workload,
    image: text({ max: 255 }),
    container: text({ max: 63 }),
  },
);
const observedExceptions = list(observedException, { max: MAX_OBSERVED_EXCEPTIONS });
/** `digest` covers the spec without its exceptions. */
const observedRules = object(
  { generation: count, digest, exceptions: observedExceptions },
  {
    /** What the nodes with the reason `PreviousExceptions` have in place of `exceptions`. */
    previousExceptions: observedExceptions,
  },
);

const acknowledgedViolation = object(
  {
    violation: violationRecord,
    reason: text({ max: MAX_MESSAGE_CHARACTERS }),
    acknowledgedAt: timestamp,
  },
  {
    /** Absent if no controller answered at admission. */
    acknowledgedBy: text({ max: MAX_USER_CHARACTERS }),
  },
);

const displacedViolations = object(
  { severity: oneOf(['critical', 'warning']), count, lastObservedTimestamp: timestamp },
  {},
);

export const MAX_LOST_EVIDENCE = 500;
/** Without a workload and an image, it concerns the whole namespace. The limits are those of a violation record. */
const lostEvidence = object(
  { lostAt: timestamp },
  {
    workload,
    image: text({ max: 1024 }),
    container: text({ max: 253 }),
    /** True if the entry only notes stricter rules that cannot have hidden a shell command. */
    shellsUnaffected: flag,
  },
);

const DEFAULTS = {
  totalNodes: 0,
  successfulNodes: 0,
  failedNodes: 0,
  transitioningNodes: 0,
  nodesWithIssues: new Map<string, NodeIssue>(),
  nodesTransitioning: [],
  violationCount: 0,
  activeViolationCount: 0,
  violations: [],
  acknowledgedViolations: [],
  conditions: [],
  mergedFrom: [],
};

export const workloadPolicyStatus = withDefaults(
  object(
    {},
    {
      observedGeneration: count,
      /** The digest of the temporary exceptions that the status describes. They change no generation. */
      observedTemporaryExceptions: text({ max: 63 }),
      /** See status/observed-rules.ts. */
      observedRules,
      phase: oneOf(POLICY_PHASES),
      ...usage,
      totalNodes: count,
      successfulNodes: count,
      failedNodes: count,
      transitioningNodes: count,
      /** By node name; at most 20, the last of which may be the marker `...`. */
      nodesWithIssues: mapOf(nodeName, nodeIssue, { max: MAX_STATUS_NODES }),
      /** Sorted by node name; at most 20, the last of which may be the marker `...`. */
      nodesTransitioning: list(transitioningNode, { max: MAX_STATUS_NODES }),
      /** Nodes that run pods of the policy and cannot have an agent; see status/excluded-nodes.ts. */
      excludedNodes: count,
      nodesExcluded: list(exclusion, { max: MAX_STATUS_NODES }),
      /** See status/pod-nodes.ts. */
      podNodes: text({ max: 32_768 }),
      /** All occurrences ever reported, including those of removed records. */
      violationCount: count,
      activeViolationCount: count,
      /** Newest first. */
      violations: list(violationRecord, { max: MAX_VIOLATION_RECORDS, key: ({ id }) => String(id) }),
      /** See status/displaced-violations.ts. */
      displacedViolations: list(displacedViolations, { max: 2 }),
      /** See status/lost-evidence.ts. */
      lostEvidence: list(lostEvidence, { max: MAX_LOST_EVIDENCE }),
      /** Newest acknowledgement first. */
      acknowledgedViolations: list(acknowledgedViolation, { max: MAX_VIOLATION_RECORDS }),
      conditions,
      /** The counted position in each agent's violation log. */
      mergedFrom: mergePositions,
      /** See status/violation-cursors.ts. */
      mergedFromPacked: text({ max: 131_072 }),
    },
  ),
  DEFAULTS,
);

export const NO_STATUS: WorkloadPolicyStatus = DEFAULTS;

/** Undefined for a cause that only the message describes. */
export function reasonOf({ reason, message }: NodeIssue): NodeReason | undefined {
  if (reason === undefined) return RELEASED_REASONS.get(message);
  return NODE_REASONS.find((known) => known === reason);
}

/** `state` is for lists. The phase stays `Ready` without pods, because tools wait for it before they bind the first one. */
export function toUsage(
  phase: PolicyPhase,
  pods: number,
): Required<Pick<WorkloadPolicyStatus, 'pods' | 'state'>> {
  return { pods, state: phase === 'Ready' && pods === 0 ? 'Unused' : phase };
}
