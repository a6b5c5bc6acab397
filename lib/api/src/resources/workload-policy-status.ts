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
import { withRealKind } from './workload.ts';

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
/** The machine-readable reasons that a status can give for the state of a node, in addition to its `code`. */
export const NODE_REASONS = [
  'Detached',
  'OverrideOff',
  'OverrideMonitor',
  'Loading',
  'PreviousExceptions',
  'Unreachable',
  // The controller no longer writes these two, but stored statuses can have them.
  'AgentTooOld',
  'Excluded',
] as const;

/** Maps messages to reasons, for a status that was stored before nodes had the field `reason`. */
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
  /** The time since which the node has had this `code`. */
  since: timestamp,
};

/** The fields that show how many pods use a policy. They are absent from a status that an older controller wrote. */
export const usage = { pods: count, state: oneOf([...POLICY_PHASES, 'Unused']) };

const nodeIssue = object({ code: oneOf(NODE_CODES) }, issue);
const transitioningNode = object({ nodeName, code: oneOf(NODE_CODES) }, issue);
const exclusion = object(
  { reason: text({ max: 63 }), nodeNames: list(nodeName, { max: MAX_EXCLUDED_NODES }) },
  {},
);

export const MAX_OBSERVED_EXCEPTIONS = 100;
const digest = text({ max: 63 });
const workload = withRealKind(object({ kind: text({ max: 63 }), name: text({ max: 253 }) }, {}));
const observedException = object(
  { digest },
  {
    workload,
    image: text({ max: 255 }),
    container: text({ max: 63 }),
  },
);
const observedExceptions = list(observedException, { max: MAX_OBSERVED_EXCEPTIONS });
/** Summarizes the version of the policy that a status describes. `digest` covers the spec without its exceptions. */
const observedRules = object(
  { generation: count, digest, exceptions: observedExceptions },
  {
    /**
     * The exceptions of the policy's previous version. Nodes that the status lists with the reason `PreviousExceptions`
     * still enforce these.
     */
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
    /** The user who acknowledged the violation. It is absent if the admission webhook was unavailable at the time. */
    acknowledgedBy: text({ max: MAX_USER_CHARACTERS }),
    /** True if the user declared that the violation was not an attack. */
    harmless: flag,
    /** Who declared the violation harmless, and why, if that happened after the acknowledgement. */
    declaredHarmless: object(
      { reason: text({ max: MAX_MESSAGE_CHARACTERS }), time: timestamp },
      { user: text({ max: MAX_USER_CHARACTERS }) },
    ),
  },
);

const displacedViolations = object(
  { severity: oneOf(['critical', 'warning']), count, lastObservedTimestamp: timestamp },
  {},
);

export const MAX_LOST_EVIDENCE = 500;
/**
 * Records when violations were lost before they reached the status. `workload` or `image` says whose violations they
 * were. If both are absent, the violations may belong to any pod of the namespace.
 */
const lostEvidence = object(
  { lostAt: timestamp },
  {
    workload,
    image: text({ max: 1024 }),
    container: text({ max: 253 }),
    /**
     * Set if this item records a switch to stricter rules at `lostAt`, and the new rules report no shell command that
     * the old rules did not report. Monitoring before that time may have missed violations of the new rules, but has
     * missed no shell command.
     */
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
      /**
       * The digest of the temporary exceptions that this status reflects. They are stored in an annotation, so editing
       * them does not change `metadata.generation`.
       */
      observedTemporaryExceptions: text({ max: 63 }),
      /** A summary of the rules that this status reflects. See status/nodes/observed-rules.ts. */
      observedRules,
      /** When an edit last made the rules stricter. See `restartsMonitoring`. */
      rulesSince: timestamp,
      phase: oneOf(POLICY_PHASES),
      ...usage,
      totalNodes: count,
      successfulNodes: count,
      failedNodes: count,
      transitioningNodes: count,
      /** The nodes that have a problem, by name. At most 19 are named, and the key `...` means that more exist. */
      nodesWithIssues: mapOf(nodeName, nodeIssue, { max: MAX_STATUS_NODES }),
      /**
       * The nodes that have not confirmed the rules yet, and the nodes that cannot have an agent, sorted by name. At
       * most 19 are named, and a last entry `...` means that more exist.
       */
      nodesTransitioning: list(transitioningNode, { max: MAX_STATUS_NODES }),
      /**
       * The number of nodes that run pods of the policy but cannot run an agent. See status/nodes/excluded-nodes.ts.
       */
      excludedNodes: count,
      nodesExcluded: list(exclusion, { max: MAX_STATUS_NODES }),
      /** The nodes on which the controller has seen pods of the policy, encoded. See status/nodes/pod-nodes.ts. */
      podNodes: text({ max: 32_768 }),
      /** The number of occurrences that the controller has counted, including those whose records have been removed. */
      violationCount: count,
      activeViolationCount: count,
      /** The active violations, newest first. */
      violations: list(violationRecord, { max: MAX_VIOLATION_RECORDS, key: ({ id }) => String(id) }),
      /**
       * Counts the alerts that cannot fire, because their violations were dropped when the list `violations` was full.
       * See controller/src/status/merging/displaced-violations.ts.
       */
      displacedViolations: list(displacedViolations, { max: 2 }),
      /** For each workload, when a violation was last lost. See status/violations/lost-evidence.ts. */
      lostEvidence: list(lostEvidence, { max: MAX_LOST_EVIDENCE }),
      /** The acknowledged violations, with the newest acknowledgement first. */
      acknowledgedViolations: list(acknowledgedViolation, { max: MAX_VIOLATION_RECORDS }),
      conditions,
      /** For each agent, the last report that this status includes. It keeps a violation from being counted twice. */
      mergedFrom: mergePositions,
      /** A compact form of `mergedFrom`, for many nodes. See status/violations/violation-cursors.ts. */
      mergedFromPacked: text({ max: 131_072 }),
    },
  ),
  DEFAULTS,
);

export const NO_STATUS: WorkloadPolicyStatus = DEFAULTS;

/**
 * Returns the reason for a node's state. If the status has no `reason`, the reason is derived from the messages that
 * older controllers wrote. Returns undefined if the reason or the message is not known.
 */
export function reasonOf({ reason, message }: NodeIssue): NodeReason | undefined {
  if (reason === undefined) return RELEASED_REASONS.get(message);
  return NODE_REASONS.find((known) => known === reason);
}

/**
 * Returns the fields `pods` and `state` of a status. `state` is for tables, and shows `Unused` for a ready policy
 * without pods. `phase` stays `Ready` in that case, because tools wait for it before they bind the first pod.
 */
export function toUsage(
  phase: PolicyPhase,
  pods: number,
): Required<Pick<WorkloadPolicyStatus, 'pods' | 'state'>> {
  return { pods, state: phase === 'Ready' && pods === 0 ? 'Unused' : phase };
}
