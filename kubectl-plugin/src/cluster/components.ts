import type { V1MutatingWebhookConfiguration, VersionInfo } from '@kubernetes/client-node';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Resource } from '@runtime-enforcer/kube/resource-path';
import {
  activeCondition,
  createdMsOf,
  isFinished,
  labelsOf,
  listOf,
  type Pod,
  textOf,
  unchecked,
} from '../base/kube-types.ts';
import { ignoreForbidden, listObjects, PODS } from './objects.ts';

type ComponentName = 'agent' | 'controller' | 'debugger';

const COMPONENT_LABEL = 'app.kubernetes.io/component';
/** The label selector for the chart's objects except the CRDs, whatever the name of the Helm release is. */
export const PRODUCT_SELECTOR = 'app.kubernetes.io/part-of=runtime-enforcer';

/**
 * The resource that the plugin reads to find the controller's namespace. Pod labels cannot be trusted for that, because
 * a tenant can set them, whereas no tenant can write a webhook configuration.
 */
export const MUTATING_WEBHOOKS: Resource = {
  group: 'admissionregistration.k8s.io',
  version: 'v1',
  plural: 'mutatingwebhookconfigurations',
};

/** The resource of the bindings that activate the chart's ValidatingAdmissionPolicies. */
export const GUARD_BINDINGS: Resource = { ...MUTATING_WEBHOOKS, plural: 'validatingadmissionpolicybindings' };

/** Returns the namespaces of the Services that these webhook configurations call. */
export function namespacesOf(configurations: readonly KubeObject[]): readonly string[] {
  return configurations
    .flatMap((each) => listOf(unchecked<V1MutatingWebhookConfiguration>(each).webhooks))
    .flatMap(({ clientConfig }) => textOf(clientConfig?.service?.namespace) || []);
}

export interface Components extends Readonly<Record<ComponentName, Pod[]>> {
  /**
   * A warning that the statuses of policies may be out of date. It is set if Runtime Enforcer is not installed, or if
   * no controller pod is ready.
   */
  readonly outage: string | undefined;
  /** The names of the nodes that have an agent pod, whether or not that pod is ready. */
  readonly installedNodes: ReadonlySet<string>;
  /** The namespaces in which the agents run. It is empty if a tenant's pod cannot be told from a real agent. */
  readonly productNamespaces: ReadonlySet<string>;
}

/**
 * Lists the pods of the agent, the controller and the debugger. Pods that have ended are left out, except an agent pod
 * that has not been replaced yet. The newest ready controller pod comes first, because its arguments best show the
 * current configuration.
 * @throws ApiError if the user may not list pods in all namespaces
 */
export async function findComponents(client: ApiClient): Promise<Components> {
  const [labelled, configurations = []] = await Promise.all([
    listObjects(client, PODS, undefined, PRODUCT_SELECTOR),
    listObjects(client, MUTATING_WEBHOOKS, undefined, PRODUCT_SELECTOR).catch(ignoreForbidden),
  ]);
  return toComponents(labelled, configurations);
}

/**
 * Groups the product's pods by component. The arguments are the pods and the MutatingWebhookConfigurations that
 * {@link PRODUCT_SELECTOR} selects.
 */
export function toComponents(labelled: readonly Pod[], configurations: readonly KubeObject[]): Components {
  const homes = namespacesOf(configurations);
  // A tenant can put Runtime Enforcer's labels on its own pods. So accept only pods in `homes`, the namespaces of the
  // Services that our admission webhooks call. A user who cannot read those has to go by the pods that mount the host.
  const likely = homes.length > 0 ? homes : labelled.filter(isAgentOnHost).map(namespaceOf);
  const accepted = new Set(likely);
  const pods = labelled.filter((pod) => accepted.size === 0 || accepted.has(namespaceOf(pod)));
  const select = (name: ComponentName) => pods.filter((pod) => labelsOf(pod).get(COMPONENT_LABEL) === name);
  const agent = withoutReplacedAgents(select('agent'));
  const controller = select('controller')
    .filter((pod) => !isLeftover(pod))
    .sort(compareControllers);
  // The controller can run outside the cluster, where it has no pod and no webhook Service. So report a missing
  // controller only if a controller pod or a webhook Service exists.
  const isExpected = controller.length > 0 || homes.length > 0;
  const agentNamespaces = new Set(agent.map(namespaceOf));
  let outage: string | undefined;
  // After an uninstallation, kubelet can report the deleted pods as ready for minutes. So check whether all pods are
  // being deleted before looking at their readiness.
  if ([...agent, ...controller].every(isTerminating))
    outage = 'the cluster has no agent and no controller of Runtime Enforcer';
  else if (isExpected && !controller.some(isReady))
    outage = 'no controller is ready, so the statuses of policies may be out of date';
  return {
    agent,
    controller,
    debugger: select('debugger').filter((pod) => !isLeftover(pod)),
    outage,
    installedNodes: new Set(agent.map(nodeOf)),
    productNamespaces: homes.length > 0 || agentNamespaces.size === 1 ? agentNamespaces : new Set(),
  };
}

/** Whether a pod has the agent's label and mounts a path of its node, which Pod Security forbids to most tenants. */
function isAgentOnHost(pod: Pod): boolean {
  return (
    labelsOf(pod).get(COMPONENT_LABEL) === 'agent' &&
    listOf(pod.spec?.volumes).some(({ hostPath }) => hostPath !== undefined)
  );
}

function namespaceOf({ metadata }: Pod): string {
  return metadata.namespace ?? '';
}

/**
 * Returns whether a pod has ended although the API server still lists it. That happens to an evicted pod, and to a
 * deleted pod on an unreachable node. Such a pod can remain after an upgrade, so its image and its arguments may be out
 * of date.
 */
function isLeftover(pod: Pod): boolean {
  return isFinished(pod) || (isTerminating(pod) && !isReady(pod));
}

/**
 * Leaves out the agent pods that have ended and been replaced. The newest ended pod of a node is kept until the kubelet
 * has accepted a newer pod, because its status says why no agent runs there. A pod that merely exists is no replacement:
 * with `maxSurge`, Kubernetes creates the next pod as soon as the kubelet has rejected the previous pod.
 */
function withoutReplacedAgents(agents: readonly Pod[]): Pod[] {
  const newest = new Set<Pod | undefined>();
  for (const pods of Map.groupBy(agents, nodeOf).values()) {
    const byAge = pods
      .filter((pod) => !isAwaitingKubelet(pod))
      .toSorted(
        (one, other) =>
          createdMsOf(other) - createdMsOf(one) || Number(isFinished(one)) - Number(isFinished(other)),
      );
    newest.add(byAge[0]);
  }
  return agents.filter((pod) => !isFinished(pod) || newest.has(pod));
}

/** Returns whether no kubelet has accepted or rejected a pod yet. */
export function isAwaitingKubelet({ status }: Pod): boolean {
  return status?.phase === 'Pending' && status.startTime === undefined;
}

/** Orders the controller pods so that ready pods come first, and newer pods come before older ones. */
function compareControllers(one: Pod, other: Pod): number {
  return Number(isReady(other)) - Number(isReady(one)) || createdMsOf(other) - createdMsOf(one);
}

/**
 * Returns whether no controller is ready. Returns false if that is unknown, for example because the user may not list
 * the controller's pods, or the controller runs outside the cluster.
 */
export async function isControllerDown(client: ApiClient): Promise<boolean> {
  const components = await findComponents(client).catch(ignoreForbidden);
  return components !== undefined && lacksController(components);
}

/** Whether Runtime Enforcer is installed, but has no ready controller. */
export function lacksController({ outage, agent, controller }: Components): boolean {
  return outage !== undefined && agent.length + controller.length > 0;
}

/**
 * The namespaces in the chart value `admission.exemptNamespaces`. A cluster policy applies to such a namespace only if
 * its selector lists the namespace by name. During an upgrade, the controller's pods can have different lists.
 */
interface ExemptNamespaces {
  /** The namespaces that every controller pod exempts. */
  readonly byAll: readonly string[];
  /** The namespaces that at least one controller pod exempts. */
  readonly byAny: readonly string[];
}

/**
 * Returns the namespaces that cluster policies leave out by default in addition to `kube-system`, as given by the
 * controller's `--exempt-namespaces`. `byAll` has the namespaces that every controller pod exempts, and `byAny` those
 * that at least one pod exempts. Both lists are empty if the user may not list the controller's pods.
 */
export async function findExemptNamespaces(client: ApiClient): Promise<ExemptNamespaces> {
  const pods = (await findComponents(client).catch(ignoreForbidden))?.controller ?? [];
  const lists = pods.map((pod) =>
    argsOf(pod).flatMap((arg) => /^--exempt-namespaces=(.+)/.exec(arg)?.[1]?.split(',') ?? []),
  );
  const byAny = [...new Set(lists.flat())];
  return { byAll: byAny.filter((name) => lists.every((list) => list.includes(name))), byAny };
}

/** Returns whether all agents run with this command-line argument. Returns false if no agent is visible to the user. */
export async function hasAgentArgument(client: ApiClient, argument: string): Promise<boolean> {
  const pods = ((await findComponents(client).catch(ignoreForbidden))?.agent ?? []).filter(
    (pod) => !isFinished(pod),
  );
  return pods.length > 0 && pods.every((pod) => argsOf(pod).includes(argument));
}

/** Returns the command-line arguments of all containers of a pod. */
export function argsOf(pod: Pod | undefined): readonly string[] {
  return (pod?.spec?.containers ?? []).flatMap(({ args }) => args ?? []);
}

export async function fetchServerVersion(client: ApiClient): Promise<string> {
  return textOf(unchecked<VersionInfo>(await client.request({ path: '/version' })).gitVersion);
}

export function componentSelector(component: ComponentName): string {
  return `${PRODUCT_SELECTOR},${COMPONENT_LABEL}=${component}`;
}

export function imagesOf(pods: readonly Pod[]): readonly string[] {
  const images = pods
    .filter((pod) => !isFinished(pod))
    .flatMap(({ spec }) => spec?.containers ?? [])
    .map(({ image = '' }) => image);
  return [...new Set(images)].toSorted();
}

export function isReady(pod: KubeObject): boolean {
  return activeCondition(pod, 'Ready') !== undefined;
}

export function isTerminating({ metadata }: KubeObject): boolean {
  return metadata['deletionTimestamp'] !== undefined;
}

export function nodeOf(pod: Pod): string {
  return pod.spec?.nodeName ?? '';
}
