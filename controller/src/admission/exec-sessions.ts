// Records who starts `kubectl exec` and `kubectl debug`.
// The sessions go to the ConfigMap `runtime-enforcer-sessions`, without their commands. The webhook never
// refuses or changes a request, and ignores pods and containers that do not exist.

import { toUserName } from '@runtime-enforcer/api/resources/authors';
import { isDnsLabel, isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { ExecSession } from '@runtime-enforcer/api/status/violations/exec-sessions';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject, isKubeObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, PODS } from '@runtime-enforcer/kube/resource-path';
import type { SessionStore } from '../status/pods/session-store.ts';
import { type AdmissionRequest, type Admit, ALLOWED } from './admission-review.ts';

/** Leaves time to store the session before the webhook's deadline. */
const LOOKUP_MS = 500;
const CONTAINER_LISTS = ['containers', 'initContainers', 'ephemeralContainers'] as const;

/**
 * Records who runs `kubectl exec` or adds a debug container, before the command starts. It never refuses or changes a
 * request, and does not record the command, which can hold secrets.
 */
export function createSessionAdmission(
  client: ApiClient,
  store: Pick<SessionStore, 'record'> | undefined,
): Admit {
  return async (request, signal) => {
    const { namespace, name: pod, user, isDryRun } = request;
    const targets = targetsOf(request).filter(({ container }) => container === '' || isDnsLabel(container));
    if (store === undefined || isDryRun || targets.length === 0 || !isDnsSubdomain(pod)) return ALLOWED;
    const now = Date.now();
    if (
      request.connectOptions !== undefined &&
      (await isMissing(client, { namespace, pod, ...targets[0] }, signal))
    )
      return ALLOWED;
    const common = { namespace, pod, user: toUserName(user.username), firstStart: now, lastStart: now };
    if (await store.record(targets.map((target) => ({ ...common, ...target })))) return ALLOWED;
    // Counts the failure. The webhook's failure policy admits the request.
    throw new Error('the session is not stored yet');
  };
}

/**
 * The API server looks for the pod and the container of an exec only after admission. Requests for missing ones must not
 * use up the limits. In doubt, the session is recorded.
 */
async function isMissing(
  client: ApiClient,
  { namespace, pod, container = '' }: { namespace: string; pod: string; container?: string },
  signal: AbortSignal,
): Promise<boolean> {
  // The controller may list pods, but not get them.
  const query = { fieldSelector: `metadata.name=${pod}` };
  const list = await client
    .request({ path: collectionPath(PODS, namespace), query, signal, timeoutMs: LOOKUP_MS })
    .catch(() => undefined);
  if (!isJsonObject(list) || !Array.isArray(list['items'])) return false;
  const found = list['items'].filter(isKubeObject).find(({ metadata }) => metadata.name === pod);
  if (found === undefined) return true;
  return container !== '' && CONTAINER_LISTS.every((list) => !containerNames(found, list).has(container));
}

function targetsOf({
  connectOptions,
  object,
  oldObject,
}: AdmissionRequest): Pick<ExecSession, 'container' | 'kind'>[] {
  if (connectOptions === undefined) {
    const added = containerNames(object, 'ephemeralContainers').difference(
      containerNames(oldObject, 'ephemeralContainers'),
    );
    return Array.from(added, (container) => ({ container, kind: 'debug' }));
  }
  const { container, stdin, tty } = connectOptions;
  const kind = stdin === true || tty === true ? 'interactive' : 'command';
  return [{ container: typeof container === 'string' ? container : '', kind }];
}

function containerNames(
  pod: KubeObject | undefined,
  list: (typeof CONTAINER_LISTS)[number],
): ReadonlySet<string> {
  const containers = isJsonObject(pod?.['spec']) ? pod['spec'][list] : undefined;
  return new Set(
    (Array.isArray(containers) ? containers : []).filter(isJsonObject).map(({ name }) => String(name)),
  );
}
