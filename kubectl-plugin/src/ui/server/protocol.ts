import type { DeniedExec } from '@runtime-enforcer/api/status/denied-execs';
import type { PolicyRole } from '@runtime-enforcer/api/policy/applied-policies';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { Observation } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { STATES, type WorkloadRow, type WorkloadState } from '../../output/workload-row.ts';

// The messages between the plugin and its page. The plugin decides; the page only displays.

export const VIEWS = [
  'overview',
  'violations',
  'policies',
  'policy',
  'proposal',
  'namespaces',
  'namespace',
] as const;

export type StateCounts = Readonly<Record<WorkloadState, number>>;

export interface Place {
  readonly namespace: string;
  readonly name: string;
}

/** A view and its filters. Empty text means no filter. */
export interface Route extends Place {
  readonly view: (typeof VIEWS)[number];
  readonly search: string;
  readonly state: WorkloadState | '';
  /** Counted from 0. */
  readonly page: number;
}

/** Reads a route from a query string. Invalid values get their defaults. */
export function parseRoute(query: string): Route {
  const fields = new URLSearchParams(query);
  return {
    view: VIEWS.find((each) => each === fields.get('view')) ?? 'overview',
    namespace: fields.get('namespace') ?? '',
    name: fields.get('name') ?? '',
    search: fields.get('search') ?? '',
    state: STATES.find((each) => each === fields.get('state')) ?? '',
    page: Math.max(0, Math.trunc(Number(fields.get('page'))) || 0),
  };
}

export function toQuery(route: Partial<Route>): string {
  const fields = Object.entries(route).filter(([, value]) => value !== '' && value !== 0);
  return new URLSearchParams(
    fields.map(([name, value]): [string, string] => [name, String(value)]),
  ).toString();
}

/** The body of `GET /api/view`. */
export interface Frame {
  /** Pass it as `after` to wait for the next change. */
  readonly revision: number;
  readonly context: string;
  /** The only namespace that is watched; empty for all. */
  readonly scope: string;
  /** Why the data may be out of date. */
  readonly failure: string | undefined;
  /** What the view lacks, such as resources that the user may not read. */
  readonly notices: readonly string[];
  readonly violations: number;
  readonly view: View;
}

export type View =
  | { readonly kind: 'loading' }
  | { readonly kind: 'missing'; readonly message: string; readonly promotedTo?: Place | undefined }
  | OverviewView
  | ViolationsView
  | PoliciesView
  | PolicyView
  | ProposalView
  | NamespacesView
  | NamespaceView;

/** One page of a list. */
export interface Paged<Row> {
  readonly rows: readonly Row[];
  readonly total: number;
  readonly page: number;
  readonly pages: number;
}

export interface NodeRow {
  readonly name: string;
  readonly code: string;
  readonly message: string;
}

export interface OverviewView {
  readonly kind: 'overview';
  readonly counts: StateCounts;
  readonly workloads: Paged<WorkloadRow>;
  readonly namespaces: Paged<NamespaceRow>;
  readonly areAgentsVisible: boolean;
  readonly nodes: Paged<NodeRow>;
  readonly recent: Paged<ViolationGroup>;
}

export interface PolicyViolations {
  readonly name: string;
  readonly ids: readonly number[];
}

/** The violations of one executable in all pods of a workload. */
export interface ViolationGroup {
  readonly key: string;
  readonly namespace: string;
  /** Each policy that objects; first the one that denied the exec. */
  readonly policies: readonly PolicyViolations[];
  /** `Kind/name` */
  readonly workload: string;
  readonly container: string;
  readonly executable: string;
  readonly action: PolicyMode;
  readonly reason: string;
  /** The causes and remedies, if listing the path is not enough. */
  readonly advice: readonly string[];
  readonly danger: string | undefined;
  readonly occurrences: number;
  readonly firstSeen: string;
  readonly lastSeen: string;
  readonly parents: readonly string[];
  readonly pods: readonly string[];
  readonly images: readonly string[];
  readonly allow: Action;
  /** Why `allow` would not resolve it. */
  readonly notAllowable: string | undefined;
}

export interface ViolationsView {
  readonly kind: 'violations';
  readonly groups: Paged<ViolationGroup>;
}

export interface PolicyRow extends Place {
  readonly mode: PolicyMode;
  /** `Pending` until the status describes the current spec. */
  readonly phase: string;
  readonly readyNodes: number;
  readonly totalNodes: number;
  /** The pods that use it; undefined if the user may not see pods. */
  readonly pods: number | undefined;
  /** The name of its ClusterWorkloadPolicy. */
  readonly managedBy: string | undefined;
  readonly violations: number;
}

export interface PoliciesView {
  readonly kind: 'policies';
  readonly policies: Paged<PolicyRow>;
}

export interface PolicyView {
  readonly kind: 'policy';
  readonly policy: PolicyRow;
  readonly warnings: readonly string[];
  readonly nodes: readonly NodeRow[];
  readonly workloads: Paged<WorkloadRow>;
  readonly unbound: readonly WorkloadRow[];
  readonly denied: readonly DeniedExec[];
  readonly acknowledged: readonly {
    readonly executable: string;
    readonly reason: string;
    readonly at: string;
  }[];
  readonly yaml: readonly string[];
}

export interface LearnedEntry {
  readonly executable: string;
  readonly isPattern: boolean;
  readonly warnings: readonly string[];
  readonly remarks: readonly string[];
  readonly evidence: Observation | undefined;
}

export interface LearnedContainer {
  readonly name: string;
  readonly isEditable: boolean;
  readonly coverage: string;
  readonly gaps: readonly string[];
  /** The entries that belong to no group. Those with warnings come first. */
  readonly entries: readonly LearnedEntry[];
  /** Similar paths, and the pattern that can replace them. */
  readonly groups: readonly {
    readonly pattern: string;
    readonly risks: readonly string[];
    readonly entries: readonly LearnedEntry[];
  }[];
}

export interface ProposalView {
  readonly kind: 'proposal';
  readonly proposal: Place;
  readonly warnings: readonly string[];
  readonly containers: readonly LearnedContainer[];
}

/** A policy that applies without being named. */
export interface ImplicitPolicy extends PolicyRow {
  readonly role: Exclude<PolicyRole, 'named'>;
}

export interface NamespaceRow {
  readonly name: string;
  readonly counts: StateCounts;
  readonly policies: readonly ImplicitPolicy[];
}

export interface NamespacesView {
  readonly kind: 'namespaces';
  /** The page shows the whole cluster, and no cluster policy applies. */
  readonly offersCluster: boolean;
  readonly namespaces: Paged<NamespaceRow>;
}

export interface NamespaceView extends NamespaceRow {
  readonly kind: 'namespace';
  readonly workloads: Paged<WorkloadRow>;
  readonly policies: readonly (ImplicitPolicy & { readonly denied: readonly DeniedExec[] })[];
}

interface Entry extends Place {
  readonly container: string;
  readonly executable: string;
}

interface AllowingPolicy {
  readonly name: string;
  readonly addContainer: boolean;
  /** The change is an exception in its cluster policy. */
  readonly isManaged: boolean;
}

/** A change of the cluster. `name` is that of the proposal or policy. */
export type Action = Readonly<
  | (Entry & { kind: 'editProposal'; verb: 'allow' | 'deny'; isPattern: boolean })
  | (Omit<Entry, 'name'> & { kind: 'allow'; policies: readonly AllowingPolicy[] })
  | (Place & { kind: 'promote' | 'setMode'; mode: PolicyMode })
  | (Place & { kind: 'bind'; workload: string })
  | { kind: 'acknowledge'; namespace: string; policies: readonly PolicyViolations[]; reason: string }
  | { kind: 'protectNamespace'; namespace: string; mode: PolicyMode }
  | { kind: 'convertDefault' | 'unprotectNamespace' | 'removeDefault'; namespace: string }
  | { kind: 'protectCluster'; name?: string; mode: PolicyMode }
>;

export interface DiffLine {
  readonly change: 'added' | 'removed' | 'same' | 'skipped';
  readonly text: string;
}

/** The result of `POST /api/preview` and `POST /api/apply`. */
export interface Outcome {
  readonly commands: readonly string[];
  /** The lines of the commands' standard output and standard error. */
  readonly output: readonly string[];
  readonly notes: readonly string[];
  readonly diff: readonly DiffLine[];
  /** Digests of the changes. `apply` makes only those that it is given. */
  readonly changes: readonly string[];
  /** Empty on success. */
  readonly error: readonly string[];
}

/** The result of `POST /api/permission`. */
export interface Permission {
  /** Why the user may not take the action. */
  readonly denial?: string | undefined;
}
