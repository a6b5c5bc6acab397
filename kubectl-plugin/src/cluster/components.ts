import type { VersionInfo } from '@kubernetes/client-node';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { activeCondition, labelsOf, type Pod, textOf, unchecked } from '../base/kube-types.ts';
import { ignoreForbidden, listObjects, PODS } from './objects.ts';

type ComponentName = 'agent' | 'controller' | 'debugger';

const COMPONENT_LABEL = 'app.kubernetes.io/component';
/** Selects all Runtime Enforcer objects, whatever the release name. */
export const PRODUCT_SELECTOR = 'app.kubernetes.io/part-of=runtime-enforcer';

/** Lists the pods of each component in all namespaces. Throws an ApiError if that is forbidden. */
export async function findComponents(client: ApiClient): Promise<Record<ComponentName, Pod[]>> {
  const pods = await listObjects(client, PODS, undefined, PRODUCT_SELECTOR);
  const select = (name: ComponentName) => pods.filter((pod) => labelsOf(pod).get(COMPONENT_LABEL) === name);
  return { agent: select('agent'), controller: select('controller'), debugger: select('debugger') };
}

/** The chart's `admission.exemptNamespaces`, from the arguments of the controller. Empty if the user may not see it. */
export async function findExemptNamespaces(client: ApiClient): Promise<readonly string[]> {
  const pods = await listObjects(client, PODS, undefined, componentSelector('controller')).catch(
    ignoreForbidden,
  );
  const args = (pods?.[0]?.spec?.containers ?? []).flatMap((container) => container.args ?? []);
  return args.flatMap((arg) => /^--exempt-namespaces=(.+)/.exec(arg)?.[1]?.split(',') ?? []);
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

export function nodeOf(pod: Pod): string {
  return pod.spec?.nodeName ?? '';
}
