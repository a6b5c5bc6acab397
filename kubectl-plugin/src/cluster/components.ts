import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { activeCondition, labelsOf, listAt, textAt } from '../base/json-field.ts';
import { listObjects, PODS } from './objects.ts';

type ComponentName = 'agent' | 'controller' | 'debugger';

const COMPONENT_LABEL = 'app.kubernetes.io/component';
/** Selects all Runtime Enforcer objects, whatever the release name. */
export const PRODUCT_SELECTOR = 'app.kubernetes.io/part-of=runtime-enforcer';

/** Lists the pods of each component in all namespaces. Throws an ApiError if that is forbidden. */
export async function findComponents(client: ApiClient): Promise<Record<ComponentName, KubeObject[]>> {
  const pods = await listObjects(client, PODS, undefined, PRODUCT_SELECTOR);
  const select = (name: ComponentName) => pods.filter((pod) => labelsOf(pod).get(COMPONENT_LABEL) === name);
  return { agent: select('agent'), controller: select('controller'), debugger: select('debugger') };
}

export function componentSelector(component: ComponentName): string {
  return `${PRODUCT_SELECTOR},${COMPONENT_LABEL}=${component}`;
}

export function imagesOf(pods: readonly KubeObject[]): readonly string[] {
  const images = pods.flatMap((pod) =>
    listAt(pod, 'spec', 'containers').map((container) => textAt(container, 'image')),
  );
  return [...new Set(images)].toSorted();
}

export function isReady(pod: KubeObject): boolean {
  return activeCondition(pod, 'Ready') !== undefined;
}

export function nodeOf(pod: KubeObject): string {
  return textAt(pod, 'spec', 'nodeName');
}
