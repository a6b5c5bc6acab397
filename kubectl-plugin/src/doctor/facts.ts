import { workloadOfProposal } from '@runtime-enforcer/api/resources/workload';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type {
  V1CustomResourceDefinition,
  V1MutatingWebhookConfiguration,
  V1Secret,
} from '@kubernetes/client-node';
import type { ExclusionReason } from '@runtime-enforcer/api/status/nodes/agent-placement';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Command } from '../base/command.ts';
import { isProse, type Prose } from '../base/prose.ts';
import {
  type Event,
  labelsOf,
  type Node,
  type Pod,
  type Stored,
  type Workload as StoredWorkload,
} from '../base/kube-types.ts';
import { argsOf } from '../cluster/components.ts';
import type { LeftoverExceptions } from '../model/deleted-namespaces.ts';
import type { Restart } from '../model/restart.ts';
import type { WorkloadRow } from '../model/workload-row.ts';
import type { ForecastDenial } from '../plans/steps/risks.ts';
import type { NamedReadiness } from '../forecast/listed-readiness.ts';
import type { Namespaces } from '../model/namespace-reader.ts';
import type { PodAndState } from '../model/pod-protection.ts';
import type { Workload } from '../model/workload.ts';

export type CustomResource = Stored<Partial<V1CustomResourceDefinition>>;
/**
 * A mutating or validating webhook configuration. The validating kind has the same fields, except `reinvocationPolicy`.
 */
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
  /** The pods of Runtime Enforcer's components that are in the phase Pending. */
  readonly pendingPods: Known<readonly Pod[]>;
  /** The terminating pods on nodes whose new agent is not ready. The list is empty if the pods could not be read. */
  readonly terminatingPods?: readonly Pod[];
  /** The nodes that should have an agent. The others are in `excludedNodes`. */
  readonly nodes: Known<readonly Node[]>;
  /** The nodes of the cluster, including the excluded nodes. It is unset if `nodes` already has them all. */
  readonly allNodes?: readonly Node[];
  /** The names of the nodes that cannot have an agent, each with the reason. */
  readonly excludedNodes?: ReadonlyMap<string, ExclusionReason>;
  readonly csiNodes: Known<readonly KubeObject[]>;
  /** The Events of DaemonSets that could not create a pod. */
  readonly creationFailures: Known<readonly Event[]>;
  /** The Events about containers that the gate has let start. The list is empty if they could not be read. */
  readonly uncheckedStarts?: readonly Event[];
  /** The namespaces with the Pod Security level `privileged`. */
  readonly privilegedNamespaces: Known<readonly KubeObject[]>;
  /** The error that the API server returned if it could not call the webhook of a ready controller. */
  readonly webhookFailure: Known<string | undefined>;
  /** The metrics of each running agent in Prometheus text format, keyed by the pod's `namespace/name`. */
  readonly agentMetrics: ReadonlyMap<string, Known<string>>;
  /** The pods that `agentMetrics` identify, by UID. */
  readonly reportedPods?:
    | ReadonlyMap<string, { readonly namespace: string; readonly name: string }>
    | undefined;
  readonly monitoring: Known<Monitoring>;
  readonly secrets: Known<readonly Secret[]>;
  readonly policies: Known<readonly WorkloadPolicy[]>;
  /** The WorkloadPolicies as the API server returned them, unparsed and with their `managedFields`. */
  readonly policyObjects: Known<readonly KubeObject[]>;
  /** The parse error of each policy that cannot be read, keyed by `namespace/name`. */
  readonly unreadablePolicies: ReadonlyMap<string, string>;
  readonly clusterPolicies: Known<readonly KubeObject[]>;
  readonly proposals: Known<readonly KubeObject[]>;
  readonly pods: Known<readonly PodAndState[]>;
  /**
   * The model of the namespaces. To keep `doctor` fast in a large cluster, it has only the pods to which a policy may
   * apply, and the pods in namespaces that have a policy with `autoBind`.
   */
  readonly namespaces: Namespaces;
  /** The unfinished pods that name a policy in their label, or to which a policy applies without a label. */
  readonly boundPods: Known<readonly Pod[]>;

  /** What would be denied in the next pod of each workload that `autoBind` has missed, such as `Deployment shop/web`. */
  readonly newPodDenials?: Known<ReadonlyMap<string, NewPodDenial>>;
  /** The built-in workloads except ReplicaSets, sorted by kind. */
  readonly workloads: Known<readonly KnownWorkload[]>;
  /** The ReplicaSets and ControllerRevisions with a policy label. They are read only if a check needs them. */
  readonly labelledRevisions?: readonly KubeObject[];
  /** The workloads that `protect --ready-after` has left in monitor mode. */
  readonly waiting?: Known<readonly NamedReadiness[]>;
  readonly leftoverWaiting?: Known<readonly LeftoverExceptions[]>;
}

/** The objects of the Prometheus operator. All lists are empty in a cluster without it. */
export interface Monitoring {
  /** The ServiceMonitors, PodMonitors and PrometheusRules that the chart installed. */
  readonly objects: readonly KubeObject[];
  /** The Namespace objects of the namespaces that contain `objects`. */
  readonly namespaces: readonly KubeObject[];
  /**
   * All Prometheus, PrometheusAgent and ThanosRuler objects in the cluster. The list is empty if `objects` is empty.
   */
  readonly servers: readonly KubeObject[];
}

export interface KnownWorkload {
  readonly workload: Workload;
  /** The whole object, of which the model keeps only what most commands need. */
  readonly stored: StoredWorkload;
}

/**
 * The severity of a finding. `error` means that something does not work, such as enforcement or learning. `warning`
 * means that something is at risk, and `note` is information. A check that could not be carried out can be reported
 * with any of these severities.
 */
export type Severity = 'error' | 'warning' | 'note';

/**
 * The affected object. A node or its agent is a value, so that a check can tell whether another check has already
 * reported that node. Any other object, or a group of objects, is given by its name, such as `Deployment shop/web`.
 */
export type Subject =
  | Prose
  | { readonly kind: 'node'; readonly node: string }
  /** `pod` is the agent's pod, as `namespace/name`. */
  | { readonly kind: 'agent'; readonly node: string; readonly pod?: string };

/** The repair of replacing a workload's pods. `toPrintedFinding` always names its risk. */
export interface PodReplacement {
  readonly replacement: Restart;
  readonly denial: NewPodDenial | undefined;
}

/** A recorded exec that a policy would deny in the next pod of the workload `row`. */
export interface NewPodDenial extends ForecastDenial {
  readonly row: WorkloadRow;
}

export interface Finding {
  /** The name of the check, such as `agents`. Scripts rely on it, so it must not change. */
  readonly check: string;
  readonly severity: Severity;
  readonly subject: Subject;
  readonly message: Prose;
  /** A command that repairs the problem or, if there is none, shows more details. */
  readonly repair?: Command | PodReplacement | undefined;
}

export interface Cause {
  readonly message: Prose;
  readonly repair?: Command | undefined;
}

export type Problem = Pick<Finding, 'severity' | 'message'>;

export function aboutNode(node: string): Subject {
  return { kind: 'node', node };
}

export function isAboutNode({ subject }: Finding, node: string): boolean {
  return !isProse(subject) && subject.node === node;
}

/** Returns the items of a fetched list, or an empty list if it could not be fetched. */
export function itemsOf<T>(fact: Known<readonly T[]>): readonly T[] {
  return fact.ok ? fact.value : [];
}

/** Returns the listed workloads that a policy may be meant for. If it names none, these are its namesakes. */
export function findIntended(
  { metadata, spec }: WorkloadPolicy,
  workloads: readonly KnownWorkload[],
): KnownWorkload[] {
  const { kind, name = metadata.name } = spec.binding.workload ?? workloadOfProposal(metadata.name) ?? {};
  return workloads.filter(
    ({ workload: { namespace, ref } }) =>
      namespace === metadata.namespace && ref.name === name && ref.kind === (kind ?? ref.kind),
  );
}

/** Returns the pods with a policy label, each with its workload. */
export function listLabelledPods({ namespaces }: ClusterFacts): { pod: Pod; workload: Workload }[] {
  return namespaces.all.flatMap((namespace) =>
    (namespace.pods ?? [])
      .filter(hasPolicyLabel)
      .map((pod) => ({ pod, workload: namespace.workloadOfPod(pod) })),
  );
}

export function hasPolicyLabel(pod: Pod): boolean {
  return labelsOf(pod).has(POLICY_LABEL);
}

export function findNode(name: string, { nodes }: Pick<ClusterFacts, 'nodes'>): Node | undefined {
  return itemsOf(nodes).find(({ metadata }) => metadata.name === name);
}

/** Returns the statuses of a pod's init containers and of its other containers. */
export function statusesOf({ status }: Pod) {
  return [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
}

/** Returns the value of a command-line flag of the controller, read from the arguments of its pod. */
export function controllerFlag({ controllers }: ClusterFacts, name: string): string | undefined {
  return flagOf(itemsOf(controllers)[0], name);
}

/** Returns the value that the arguments of a component's pod give to a flag, as in `--name=value`. */
export function flagOf(pod: Pod | undefined, name: string): string | undefined {
  const prefix = `--${name}=`;
  return argsOf(pod)
    .find((arg) => arg.startsWith(prefix) && arg !== prefix)
    ?.slice(prefix.length);
}

/** A fetched value, or the reason why it is unavailable. */
export type Known<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly why: string; readonly isForbidden?: boolean };

/** Turns a clause into a sentence, by capitalizing it and adding a full stop unless it ends in `.` or `:`. */
export function toSentence(clause: string): string {
  return `${clause.charAt(0).toUpperCase()}${clause.slice(1)}${/[.:]$/.test(clause) ? '' : '.'}`;
}

/** Returns the message for checks that were skipped because their objects could not be fetched. */
export function describeUnreadable(objects: string, why: string): string {
  return `The plugin could not read ${objects}, so it skipped their checks: ${why}`;
}

const SHOWN_NODES = 5;

/** Names nodes for a message, as in `node a` or `7 nodes (a, b, c, d, e, ...)`. */
export function nameNodes(names: readonly string[]): string {
  if (names.length === 1) return `node ${names.join('')}`;
  const more = names.length > SHOWN_NODES ? ', ...' : '';
  return `${names.length} nodes (${names.slice(0, SHOWN_NODES).join(', ')}${more})`;
}

interface Named {
  readonly metadata: Pick<KubeObject['metadata'], 'name' | 'namespace'>;
}

/** Returns `NAME -n NAMESPACE`, which identifies an object in a suggested command. */
export function targetOf({ metadata }: Named): string[] {
  return [metadata.name, '-n', metadata.namespace ?? ''];
}

/** Names a policy or a cluster policy as the subject of a finding, such as `WorkloadPolicy shop/web`. */
export function subjectOf({ metadata: { name, namespace } }: Named): string {
  return namespace === undefined ? `ClusterWorkloadPolicy ${name}` : `WorkloadPolicy ${namespace}/${name}`;
}

/** Returns the kubectl arguments that identify a policy or a cluster policy, such as `workloadpolicy web -n shop`. */
export function operandsOf({ metadata }: Named): string[] {
  return metadata.namespace === undefined
    ? ['clusterworkloadpolicy', metadata.name]
    : ['workloadpolicy', ...targetOf({ metadata })];
}
