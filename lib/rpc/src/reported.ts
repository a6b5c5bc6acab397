import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import type { Violation } from '@runtime-enforcer/api/resources/violation';
import type { PolicyFacts } from '@runtime-enforcer/api/status/nodes/node-status';

/**
 * A position in a numbered sequence of changes that an agent reports, such as its violations. `incarnation` identifies
 * the sequence: when the agent restarts the numbering, it picks a new `incarnation`, and older cursors no longer apply.
 */
export interface Cursor {
  readonly incarnation: string;
  readonly sequence: number;
}

/** The position before the first change of any sequence. */
export const NO_CURSOR: Cursor = { incarnation: '', sequence: 0 };

export interface WatchCursors {
  readonly policies: Cursor;
  readonly violations: Cursor;
  readonly observations: Cursor;
}

export interface WatchRequest extends WatchCursors {
  /**
   * If this is set, the agent need not list the state of every policy, and may send a short {@link PolicySummary}
   * instead. If `pagesFirst` is true, the agent sends summaries only after it has listed the states that the client has
   * not seen yet.
   */
  readonly summaries?: { readonly salt: string; readonly pagesFirst: boolean };
  /**
   * The number of reports with violations or learned programs that the agent may send before it must wait for an
   * acknowledgement that allows more. The first few new violations of a workload are sent without waiting. If the field
   * is absent, there is no limit.
   */
  readonly credit?: number;
  /**
   * The agent delays new violations and learned programs by a random time up to this value, so that the nodes of a
   * large cluster do not all report a burst at the same moment. A report that is sent for another reason can include
   * them earlier.
   */
  readonly spreadMs?: number;
}

/** The state of an agent and of enforcement on its node. */
export interface NodeState {
  readonly nodeName: string;
  readonly agentVersion: string;
  readonly startedAt: string;
  /** How the eBPF program is attached to the kernel: `lsm`, `fmod_ret`, `fmod_ret+probes` or `fmod_ret+copies`. */
  readonly attachment: string;
  readonly kernel: string;
  readonly attached: boolean;
  /** If enforcement on the node is degraded, the cause and its remedy. Otherwise an empty string. */
  readonly degraded: string;
  /** The node's manual override: `none`, `monitor` (nothing is denied) or `off` (nothing is checked). */
  readonly override: string;
  readonly runtimeConnected: boolean;
  readonly policiesLoaded: boolean;
}

/** The state of a policy in a node's kernel. A `state` or `mode` that only a newer agent knows becomes `unknown`. */
export interface ReportedPolicy extends PolicyFacts {
  readonly paths: number;
  /**
   * The policy's `UID/GENERATION`. An agent does not load a policy into the kernel if no pod on its node needs it. For
   * such a policy, the agent reports this value instead of a digest of the rules.
   */
  readonly revision?: string;
}

/**
 * A violation as an agent reports it. If `overflow` is true, the record names no program, and instead counts those
 * violations of one policy in one container that got no record of their own.
 */
export type ReportedViolation = Violation & { readonly overflow?: boolean };

/**
 * A violation or a learned program in an agent's report. The count in `value` is a running total, so the number of new
 * occurrences is that count minus `previousCount`.
 */
export interface ReportedEntry<T> {
  readonly sequence: number;
  readonly value: T;
  readonly previousCount: number;
}

export interface ReportedPage<T> {
  /** The position of this page's last entry in the agent's log of violations or learned programs. */
  readonly cursor: Cursor;
  /**
   * True if the page starts at the beginning of the agent's log, because the client's cursor does not belong to that
   * log. Either the client had no cursor yet, or the agent has started a new log since it sent the cursor.
   */
  readonly resync: boolean;
  readonly entries: readonly ReportedEntry<T>[];
  readonly more: boolean;
  /** The number of entries that were dropped because they failed validation. A correct agent sends no such entries. */
  readonly rejected: number;
  /** The validation errors of the first few dropped entries. */
  readonly rejections: readonly string[];
}

export interface ReportedPolicies {
  readonly cursor: Cursor;
  /**
   * True if this page starts a full list of policies. That list replaces what the client knew, once its last page
   * (where `more` is false) has arrived.
   */
  readonly resync: boolean;
  /** The state of each policy, keyed by `namespace/name`. */
  readonly policies: ReadonlyMap<string, ReportedPolicy>;
  readonly removed: readonly string[];
  readonly more: boolean;
}

/**
 * A short form of the state of all policies on a node. One hash, `version`, stands for the policies that are ready, or
 * for only some of them if `byRevision` is set. The other policies are listed in the field `exceptions`. Despite its
 * name, that field has nothing to do with a policy's `spec.exceptions`.
 */
export interface PolicySummary {
  readonly cursor: Cursor;
  /** The XOR of the hashes of the summarized policies. `policyHash` in policy-version.ts computes each hash. */
  readonly version: bigint;
  /** The policies that `version` does not cover, keyed by `namespace/name`. */
  readonly exceptions: ReadonlyMap<string, ReportedPolicy>;
  /**
   * If true, the hash `version` covers only the policies that the agent has not loaded because no pod of the node needs
   * them, and is computed from their `UID/GENERATION`. All other policies are then listed in the field `exceptions`.
   */
  readonly byRevision?: true;
}

/** The changes on a node since the previous report. An empty report is a heartbeat. */
export interface NodeReport {
  readonly node?: NodeState;
  readonly policies?: ReportedPolicies;
  readonly summary?: PolicySummary;
  readonly violations?: ReportedPage<ReportedViolation>;
  readonly observations?: ReportedPage<NodeObservation>;
}

export type ReportedContainerState =
  | 'enforced'
  | 'learning'
  | 'unbound'
  | 'waiting'
  | 'refused'
  | 'notEnforceable'
  | 'unknown';

export interface ReportedContainer {
  readonly id: string;
  readonly name: string;
  readonly cgroupId: bigint;
  readonly state: ReportedContainerState;
  /**
   * The `namespace/name` of the policy that the pod's label names. If the pod has no such label, or that policy does
   * not restrict this container, a policy with `binding.namespaceDefault` takes its place if one applies. The value is
   * empty if there is neither.
   */
  readonly policyName: string;
  readonly listed: boolean;
  readonly image: string;
  /** The pid of the container's first process in the node's pid namespace, or 0 if it is unknown. */
  readonly pid: number;
  /**
   * The index of the entry that the agent wrote for this container into the kernel's `containers` map. It is 0 if there
   * is none, or if the container's cgroup is unknown. `generation`, `mountNamespace` and `policyId` are the values that
   * the agent wrote into that entry. {@link ReportedBinding} has the values that are read back from the kernel.
   */
  readonly slot: number;
  readonly generation: number;
  readonly mountNamespace: number;
  readonly policyId: number;
  /** The id that the container's cgroup directory has at the time of the request, or 0 if the directory is missing. */
  readonly presentCgroupId: bigint;
  /**
   * The policies that the kernel enforces on the container in addition to `policyName`, because they apply to all pods
   * of its namespace. A cluster policy is an example. One of these policies may use the container's own entry (`slot`)
   * in the kernel's map.
   */
  readonly allPodsPolicies: readonly Pick<
    ReportedContainer,
    'policyName' | 'slot' | 'generation' | 'policyId'
  >[];
}

/**
 * What the kernel has stored about one container, as read back from the BPF map `containers`. `slot` is the container's
 * index in that map. The agent finds the entry through the BPF map `cgroups`, or by the cgroup id that the entry itself
 * holds.
 */
export interface ReportedBinding {
  readonly cgroupId: bigint;
  readonly slot: number;
  /** Whether the kernel's index of cgroups points to this entry. */
  readonly indexed: boolean;
  /** The cgroup id that is stored in the container's entry in the BPF map `containers`, or 0 if there is none. */
  readonly slotCgroupId: bigint;
  readonly generation: number;
  /** The container's mount namespace, or 0 if the kernel does not compare mount namespaces for this container. */
  readonly mountNamespace: number;
  /** The id of the container's policy in the kernel, or 0 if the container has no policy. */
  readonly policyId: number;
  readonly learning: boolean;
  /**
   * The mode of the policy. It is `unknown` if the container has no policy. It is also `unknown` if the kernel has no
   * allow-list for a non-zero `policyId`, except that it is `protect` for a container whose start the agent has
   * rejected.
   */
  readonly mode: PolicyMode | 'unknown';
  /**
   * Whether the BPF map of mount namespaces leads to this container's entry in the map `containers`. It is also true if
   * there is nothing to look up, because the container uses the host's mount namespace or the entry names none.
   */
  readonly namespaceIndexed: boolean;
  /** The entries for the container's other policies, in the order in which the kernel checks them. */
  readonly further: readonly Pick<ReportedBinding, 'slot' | 'generation' | 'policyId' | 'mode'>[];
}

/** A pod as the agent on its node knows it. Tenants choose these strings, so treat them as untrusted. */
export interface ReportedPod {
  readonly uid: string;
  readonly name: string;
  readonly namespace: string;
  readonly workloadName: string;
  readonly workloadKind: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly containers: readonly ReportedContainer[];
  /** The number of labels and containers that the agent left out because the pod exceeded the size limit. */
  readonly omitted: number;
}
