import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import type { Violation } from '@runtime-enforcer/api/resources/violation';

/** A position in a sequence of changes; see `Cursor` in proto/agent.proto. */
export interface Cursor {
  readonly incarnation: string;
  readonly sequence: number;
}

/** Before the first change of any sequence. */
export const NO_CURSOR: Cursor = { incarnation: '', sequence: 0 };

export interface WatchCursors {
  readonly policies: Cursor;
  readonly violations: Cursor;
  readonly observations: Cursor;
}

export interface WatchRequest extends WatchCursors {
  /** Absent if the reader takes no summaries. With `pagesFirst` it takes them once it is up to date. */
  readonly summaries?: { readonly salt: string; readonly pagesFirst: boolean };
  /** The reader compares digests that cover the roles of policies. */
  readonly withRoles?: true;
  /** The reports with entries that the agent may send until an acknowledgement grants more. Absent: no limit. */
  readonly credit?: number;
  /** The agent delays the report of new entries by a random time up to this. */
  readonly spreadMs?: number;
}

/** The state of an agent and of enforcement on its node. */
export interface NodeState {
  readonly nodeName: string;
  readonly agentVersion: string;
  readonly startedAt: string;
  /** How execs are checked: `lsm`, `fmod_ret` or `fmod_ret+copies`. */
  readonly attachment: string;
  readonly kernel: string;
  readonly attached: boolean;
  /** Cause and remedy if enforcement is degraded; otherwise empty. */
  readonly degraded: string;
  /** The manual override of this node, or `none`. */
  readonly override: string;
  readonly runtimeConnected: boolean;
  readonly policiesLoaded: boolean;
  /** Absent if the agent reports none that this version knows. */
  readonly features?: readonly string[];
}

/** The agent accepts `executables.foreignRoot`. */
export const FOREIGN_ROOT_FEATURE = 'foreignRoot';
/** The agent honours {@link WatchRequest.withRoles}. */
export const ROLES_FEATURE = 'roles';
/** The agent names the workload of a pod by its owners. */
export const OWNERS_FEATURE = 'owners';
/** The agent honours {@link WatchRequest.credit} and {@link WatchRequest.spreadMs}. */
export const CREDIT_FEATURE = 'credit';
/** The features of this version. */
export const FEATURES: readonly string[] = [
  FOREIGN_ROOT_FEATURE,
  ROLES_FEATURE,
  OWNERS_FEATURE,
  CREDIT_FEATURE,
];

/** The state of a policy in a node's kernel. Values of a newer agent are `unknown`. */
export interface ReportedPolicy {
  readonly state: 'ready' | 'error' | 'retained' | 'unknown';
  readonly mode: PolicyMode | 'unknown';
  /** The error; otherwise empty. */
  readonly message: string;
  /** Digest of the containers and allow-lists as read back from the kernel; empty if none are loaded. */
  readonly digest: string;
  readonly paths: number;
  /** Set in place of the digest if no pod of the node needs the policy. */
  readonly revision?: string;
}

/** A violation. With `overflow` it counts the violations of a container that have no entry of their own. */
export type ReportedViolation = Violation & { readonly overflow?: boolean };

/** An entry of a cumulative log. The increase is the count of `value` minus `previousCount`. */
export interface ReportedEntry<T> {
  readonly sequence: number;
  readonly value: T;
  readonly previousCount: number;
}

export interface ReportedPage<T> {
  /** The position of the last entry. */
  readonly cursor: Cursor;
  /** The reader's cursor belongs to another incarnation. */
  readonly resync: boolean;
  readonly entries: readonly ReportedEntry<T>[];
  readonly more: boolean;
  /** Number of entries that failed validation. A correct agent sends none. */
  readonly rejected: number;
  /** The first validation errors. */
  readonly rejections: readonly string[];
}

export interface ReportedPolicies {
  readonly cursor: Cursor;
  /** A full list starts. It replaces the reader's state when a page without `more` arrives. */
  readonly resync: boolean;
  /** By `namespace/name`. */
  readonly policies: ReadonlyMap<string, ReportedPolicy>;
  readonly removed: readonly string[];
  readonly more: boolean;
}

/** The state of all policies on a node: those of a version are ready, the exceptions are not, and there are no others. */
export interface PolicySummary {
  readonly cursor: Cursor;
  /** See policy-version.ts. */
  readonly version: bigint;
  /** By `namespace/name`. */
  readonly exceptions: ReadonlyMap<string, ReportedPolicy>;
  /** The version covers the policies with a revision, and those that are loaded are exceptions. */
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
  /** `namespace/name` of the policy that the pod's label names; empty if it names none. */
  readonly policyName: string;
  readonly listed: boolean;
  readonly image: string;
  /** In the node's pid namespace; 0: not known. */
  readonly pid: number;
  /** The binding that the agent wrote, see {@link ReportedBinding}; slot 0 if there is none. */
  readonly slot: number;
  readonly generation: number;
  readonly mountNamespace: number;
  readonly policyId: number;
  /** The id of the cgroup directory at the time of the request; 0 if it is missing. */
  readonly presentCgroupId: bigint;
  /** The policies for all pods that are enforced in addition to `policyName`. One may have the first slot. */
  readonly allPodsPolicies: readonly Pick<
    ReportedContainer,
    'policyName' | 'slot' | 'generation' | 'policyId'
  >[];
}

/** A container slot in a node's BPF maps, found through the cgroup map or by its own cgroup id. */
export interface ReportedBinding {
  readonly cgroupId: bigint;
  readonly slot: number;
  /** Whether the cgroup map points to this slot. */
  readonly indexed: boolean;
  /** The cgroup id in the slot; 0 if there is none. */
  readonly slotCgroupId: bigint;
  readonly generation: number;
  /** 0: not compared. */
  readonly mountNamespace: number;
  /** 0: no policy. */
  readonly policyId: number;
  readonly learning: boolean;
  /** `unknown` if the kernel has no allow-list for the policy id; every exec is then denied. */
  readonly mode: PolicyMode | 'unknown';
  /** Whether the mount namespace map points to this slot. Also true for the host's namespace, or none. */
  readonly namespaceIndexed: boolean;
  /** The slots of the container's further policies. */
  readonly further: readonly Pick<ReportedBinding, 'slot' | 'generation' | 'policyId' | 'mode'>[];
}

/** A pod as its node's agent knows it. All texts come from tenants. */
export interface ReportedPod {
  readonly uid: string;
  readonly name: string;
  readonly namespace: string;
  readonly workloadName: string;
  readonly workloadKind: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly containers: readonly ReportedContainer[];
  /** Number of labels and containers over the size limit. */
  readonly omitted: number;
}
