import type {
  V1CustomResourceDefinition,
  V1MutatingWebhookConfiguration,
  V1Secret,
} from '@kubernetes/client-node';
import type { ExclusionReason } from '@runtime-enforcer/api/status/nodes/agent-placement';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Event, Node, Pod, Stored, Workload } from '../base/kube-types.ts';
import type { WorkloadResource } from '../cluster/workloads.ts';
import type { LeftoverWaiting } from '../views/deleted-namespaces.ts';
import type { NamedReadiness } from '../views/listed-readiness.ts';
import type { JudgedPod } from '../views/pod-protection.ts';
import type { PodOwners } from '../cluster/pod-owners.ts';

export type CustomResource = Stored<Partial<V1CustomResourceDefinition>>;
/** A validating configuration has the same fields, except `reinvocationPolicy`. */
export type WebhookConfiguration = Stored<V1MutatingWebhookConfiguration>;
export type Secret = Stored<V1Secret>;

/** The snapshot of the cluster that the checks examine. */
export interface ClusterFacts {
  readonly nowMs: number;
  readonly customResources: Known<readonly CustomResource[]>;
  readonly webhooks: Known<readonly WebhookConfiguration[]>;
  readonly admissionPolicies: Known<readonly KubeObject[]>;
  readonly admissionBindings: Known<readonly KubeObject[]>;
  readonly agents: Known<readonly Pod[]>;
  readonly controllers: Known<readonly Pod[]>;
  /** The pods of all components that have not started. */
  readonly pendingPods: Known<readonly Pod[]>;
  /** Without the excluded nodes. */
  readonly nodes: Known<readonly Node[]>;
  /** The nodes that cannot have an agent. */
  readonly excludedNodes?: ReadonlyMap<string, ExclusionReason>;
  readonly csiNodes: Known<readonly KubeObject[]>;
  /** The Events of DaemonSets that could not create a pod. */
  readonly creationFailures: Known<readonly Event[]>;
  /** The namespaces with the Pod Security level `privileged`. */
  readonly privilegedNamespaces: Known<readonly KubeObject[]>;
  /** The API server's error, if it failed to call the webhook of a ready controller. */
  readonly webhookFailure: Known<string | undefined>;
  /** Prometheus text by `namespace/name` of the agent pod. */
  readonly agentMetrics: ReadonlyMap<string, Known<string>>;
  readonly monitoring: Known<Monitoring>;
  readonly secrets: Known<readonly Secret[]>;
  readonly policies: Known<readonly WorkloadPolicy[]>;
  /** The same objects as the API server returns them, with the owners of their fields. */
  readonly policyObjects: Known<readonly KubeObject[]>;
  /** Parse errors by `namespace/name`. */
  readonly unreadablePolicies: ReadonlyMap<string, string>;
  readonly clusterPolicies: Known<readonly KubeObject[]>;
  readonly proposals: Known<readonly KubeObject[]>;
  readonly pods: Known<readonly JudgedPod[]>;
  /** The pods with a policy label. */
  readonly podObjects: Known<readonly Pod[]>;
  readonly owners?: PodOwners | undefined;
  /** The unfinished pods that name a policy, or that one applies to. */
  readonly boundPods: Known<readonly Pod[]>;
  /** The pods without a policy label, in the namespaces that have a policy with `autoBind`. */
  readonly unlabelledPods: Known<readonly Pod[]>;
  readonly workloads: Known<readonly KnownWorkload[]>;
  /** The ReplicaSets and ControllerRevisions with a policy label. They are read only if a check needs them. */
  readonly labelledRevisions?: readonly KubeObject[];
  /** The workloads that `protect --ready-after` has left in monitor mode. */
  readonly waiting?: Known<readonly NamedReadiness[]>;
  readonly leftoverWaiting?: Known<readonly LeftoverWaiting[]>;
}

/** The objects of the Prometheus operator. All lists are empty in a cluster without it. */
export interface Monitoring {
  /** The chart's monitors and rules. */
  readonly objects: readonly KubeObject[];
  /** The namespaces of these objects. */
  readonly namespaces: readonly KubeObject[];
  /** Each Prometheus, PrometheusAgent and ThanosRuler. */
  readonly servers: readonly KubeObject[];
}

export interface KnownWorkload {
  readonly resource: WorkloadResource;
  readonly object: Workload;
}

/** `error`: enforcement is missing or broken. `warning`: it is at risk. `note`: informational. */
export type Severity = 'error' | 'warning' | 'note';

export interface Finding {
  /** Stable identifier for scripts. */
  readonly check: string;
  readonly severity: Severity;
  /** The affected object, such as `Deployment shop/web`. */
  readonly subject: string;
  readonly message: string;
  /** A command that repairs the problem or, failing that, shows details. */
  readonly repair?: string | undefined;
}

export type Cause = Pick<Finding, 'message' | 'repair'>;
export type Problem = Pick<Finding, 'severity' | 'message'>;

/** The items of a list; none if it could not be fetched. */
export function itemsOf<T>(fact: Known<readonly T[]>): readonly T[] {
  return fact.ok ? fact.value : [];
}

/** The value of a flag that the chart passes to the controller. */
export function controllerFlag({ controllers }: ClusterFacts, name: string): string | undefined {
  const prefix = `--${name}=`;
  const [controller] = itemsOf(controllers);
  return (controller?.spec?.containers ?? [])
    .flatMap(({ args }) => args ?? [])
    .find((arg) => arg.startsWith(prefix) && arg !== prefix)
    ?.slice(prefix.length);
}

/** A fetched value, or the reason why it is unavailable. */
export type Known<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly why: string; readonly isForbidden?: boolean };

/** Turns a clause that another command prints within a sentence into a sentence of its own. */
export function toSentence(clause: string): string {
  return `${clause.charAt(0).toUpperCase()}${clause.slice(1)}${/[.:]$/.test(clause) ? '' : '.'}`;
}

/** The message for a check whose objects could not be fetched. */
export function describeUnreadable(objects: string, why: string): string {
  return `The plugin could not read ${objects}, so it skipped their checks: ${why}`;
}

/** `NAME -n NAMESPACE`, for a command. */
export function targetOf({
  metadata,
}: {
  readonly metadata: Pick<KubeObject['metadata'], 'name' | 'namespace'>;
}): string {
  return `${metadata.name} -n ${metadata.namespace ?? ''}`;
}
