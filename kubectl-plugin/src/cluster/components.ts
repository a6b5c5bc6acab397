import type { V1MutatingWebhookConfiguration, VersionInfo } from '@kubernetes/client-node';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Resource } from '@runtime-enforcer/kube/resource-path';
import { activeCondition, labelsOf, listOf, type Pod, textOf, unchecked } from '../base/kube-types.ts';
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

/** Lists the pods of each component. Throws an ApiError if listing pods in all namespaces is forbidden. */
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
  const [agent, controller] = [select('agent'), select('controller')];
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
    debugger: select('debugger'),
    outage,
    installedNodes: new Set(agent.map(nodeOf)),
  };
}

/** The chart's `admission.exemptNamespaces`, from the arguments of the controller. Empty if the user may not see it. */
export async function findExemptNamespaces(client: ApiClient): Promise<readonly string[]> {
  const pods = (await findComponents(client).catch(ignoreForbidden))?.controller;
  const args = (pods?.[0]?.spec?.containers ?? []).flatMap((container) => container.args ?? []);
  return args.flatMap((arg) => /^--exempt-namespaces=(.+)/.exec(arg)?.[1]?.split(',') ?? []);
}

/** Whether the agents run with this argument. False if the user may not see them. */
export async function hasAgentArgument(client: ApiClient, argument: string): Promise<boolean> {
  const pods = (await findComponents(client).catch(ignoreForbidden))?.agent ?? [];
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
  const images = pods.flatMap(({ spec }) => spec?.containers ?? []).map(({ image = '' }) => image);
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
