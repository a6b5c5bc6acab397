import type { V1MutatingWebhookConfiguration, VersionInfo } from '@kubernetes/client-node';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Resource } from '@runtime-enforcer/kube/resource-path';
import {
  activeCondition,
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
/** Selects all Runtime Enforcer objects, whatever the release name. */
export const PRODUCT_SELECTOR = 'app.kubernetes.io/part-of=runtime-enforcer';

/** The chart's configuration names the namespace of the controller. Unlike a pod's labels, no tenant can write it. */
export const MUTATING_WEBHOOKS: Resource = {
  group: 'admissionregistration.k8s.io',
  version: 'v1',
  plural: 'mutatingwebhookconfigurations',
};

/** A ValidatingAdmissionPolicy guards nothing without its binding. */
export const GUARD_BINDINGS: Resource = { ...MUTATING_WEBHOOKS, plural: 'validatingadmissionpolicybindings' };

function namespacesOf(configurations: readonly KubeObject[]): readonly string[] {
  return configurations
    .flatMap((each) => listOf(unchecked<V1MutatingWebhookConfiguration>(each).webhooks))
    .flatMap(({ clientConfig }) => textOf(clientConfig?.service?.namespace) || []);
}

export interface Components extends Readonly<Record<ComponentName, Pod[]>> {
  /** Why the statuses of all policies may be out of date. */
  readonly outage: string | undefined;
  /** The nodes with an agent, ready or not. */
  readonly installedNodes: ReadonlySet<string>;
}

/**
 * Lists the pods of each component, without those that Kubernetes has already replaced. The controller that best shows the
 * current settings comes first. Throws an ApiError if listing pods in all namespaces is forbidden.
 */
export async function findComponents(client: ApiClient): Promise<Components> {
  const [labelled, configurations = []] = await Promise.all([
    listObjects(client, PODS, undefined, PRODUCT_SELECTOR),
    listObjects(client, MUTATING_WEBHOOKS, undefined, PRODUCT_SELECTOR).catch(ignoreForbidden),
  ]);
  return toComponents(labelled, configurations);
}

/** Both arguments are the objects that {@link PRODUCT_SELECTOR} selects. */
export function toComponents(labelled: readonly Pod[], configurations: readonly KubeObject[]): Components {
  const homes = namespacesOf(configurations);
  // Without a configuration that names a namespace, the product may be installed in any.
  const pods = labelled.filter(
    ({ metadata }) => homes.length === 0 || homes.includes(metadata.namespace ?? ''),
  );
  const select = (name: ComponentName) => pods.filter((pod) => labelsOf(pod).get(COMPONENT_LABEL) === name);
  const agent = withoutReplacedAgents(select('agent'));
  const controller = select('controller')
    .filter((pod) => !isLeftover(pod))
    .sort(compareControllers);
  // A controller that runs outside the cluster has neither a pod nor a Service.
  const isExpected = controller.length > 0 || homes.length > 0;
  let outage: string | undefined;
  // After an uninstallation, kubelet can report the pods as ready for minutes.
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
  };
}

/**
 * Whether a pod only remains in the API. An evicted pod of a Deployment stays as `Failed` or `Succeeded`, and a deleted pod
 * stays for as long as its node is unreachable. Both outlast upgrades, with their old image and arguments.
 */
function isLeftover(pod: Pod): boolean {
  return isFinished(pod) || (isTerminating(pod) && !isReady(pod));
}

/** Keeps an agent that has ended only if it is the newest of its node, because its status then says why no new agent runs. */
function withoutReplacedAgents(agents: readonly Pod[]): Pod[] {
  const byNode = Map.groupBy(agents, nodeOf);
  const isNewest = (pod: Pod): boolean =>
    (byNode.get(nodeOf(pod)) ?? []).every(
      (other) =>
        createdMs(other) < createdMs(pod) || (createdMs(other) === createdMs(pod) && isFinished(other)),
    );
  return agents.filter((pod) => !isFinished(pod) || isNewest(pod));
}

/** Sorts the ready pods first, and among equals the newest. */
function compareControllers(one: Pod, other: Pod): number {
  return Number(isReady(other)) - Number(isReady(one)) || createdMs(other) - createdMs(one);
}

function createdMs({ metadata }: Pod): number {
  return Date.parse(metadata.creationTimestamp ?? '') || 0;
}

/** The chart's `admission.exemptNamespaces`. During an upgrade, the pods of the controller can have different lists. */
interface ExemptNamespaces {
  /** No controller applies a cluster policy in these namespaces. */
  readonly byAll: readonly string[];
  /** At least one controller leaves these namespaces out. */
  readonly byAny: readonly string[];
}

/** Reads the arguments of the controller. Both lists are empty if the user may not see its pods. */
export async function findExemptNamespaces(client: ApiClient): Promise<ExemptNamespaces> {
  const pods = (await findComponents(client).catch(ignoreForbidden))?.controller ?? [];
  const lists = pods.map(({ spec }) => {
    const args = (spec?.containers ?? []).flatMap((container) => container.args ?? []);
    return args.flatMap((arg) => /^--exempt-namespaces=(.+)/.exec(arg)?.[1]?.split(',') ?? []);
  });
  const byAny = [...new Set(lists.flat())];
  return { byAll: byAny.filter((name) => lists.every((list) => list.includes(name))), byAny };
}

/** Whether the agents run with this argument. False if the user may not see them. */
export async function hasAgentArgument(client: ApiClient, argument: string): Promise<boolean> {
  const pods = ((await findComponents(client).catch(ignoreForbidden))?.agent ?? []).filter(
    (pod) => !isFinished(pod),
  );
  const hasArgument = ({ spec }: Pod) =>
    spec?.containers.some(({ args }) => args?.includes(argument)) === true;
  return pods.length > 0 && pods.every(hasArgument);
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
