import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { Observation } from '@runtime-enforcer/api/resources/workload-policy-proposal';

// The messages between the plugin and its page. The plugin decides; the page only displays.

/** From the least protected to the most. */
export const STATES = ['notEnforceable', 'notCovered', 'learning', 'monitored', 'protected'] as const;
export const VIEWS = [
  'overview',
  'violations',
  'policies',
  'policy',
  'proposal',
  'namespaces',
  'namespace',
] as const;

export type WorkloadState = (typeof STATES)[number];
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

export interface WorkloadRow extends Place {
  readonly kind: string;
  readonly state: WorkloadState;
  readonly note: string;
  readonly pods: number;
  /** The existing policies that its pods use. */
  readonly policies: readonly string[];
  readonly proposal: string | undefined;
  /** A policy that was made for it, and that its pod template does not name. */
  readonly unboundPolicy: string | undefined;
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

/** The violations of one executable in all pods of a workload. */
export interface ViolationGroup {
  readonly key: string;
  readonly policy: Place;
  /** `Kind/name` */
  readonly workload: string;
  readonly container: string;
  readonly executable: string;
  readonly action: PolicyMode;
  readonly reason: string;
  /** The cause and remedy, if the file is not from the image. */
  readonly advice: string | undefined;
  readonly danger: string | undefined;
  readonly ids: readonly number[];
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
  readonly violations: number;
}

export interface PoliciesView {
  readonly kind: 'policies';
  readonly policies: Paged<PolicyRow>;
}

/** A recorded exec that protect mode denies. */
export interface DeniedExec {
  readonly container: string;
  readonly executable: string;
  readonly occurrences: number;
  /** An agent found it among the running processes. */
  readonly wasRunning: boolean;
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

export interface NamespaceRow {
  readonly name: string;
  readonly counts: StateCounts;
  readonly defaultPolicy: PolicyRow | undefined;
}

export interface NamespacesView {
  readonly kind: 'namespaces';
  readonly namespaces: Paged<NamespaceRow>;
}

export interface NamespaceView extends NamespaceRow {
  readonly kind: 'namespace';
  readonly workloads: Paged<WorkloadRow>;
  readonly denied: readonly DeniedExec[];
}

interface Entry extends Place {
  readonly container: string;
  readonly executable: string;
}

/** A change of the cluster. `name` is that of the proposal or policy. */
export type Action = Readonly<
  | (Entry & { kind: 'editProposal'; verb: 'allow' | 'deny'; isPattern: boolean })
  | (Entry & { kind: 'allow'; addContainer: boolean })
  | (Place & { kind: 'promote' | 'setMode'; mode: PolicyMode })
  | (Place & { kind: 'bind'; workload: string })
  | (Place & { kind: 'acknowledge'; ids: readonly number[]; reason: string })
  | { kind: 'protectNamespace'; namespace: string; mode: PolicyMode }
  | { kind: 'unprotectNamespace'; namespace: string }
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
