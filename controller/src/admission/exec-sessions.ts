// The webhook that records who runs `kubectl exec` or `kubectl debug` in which pod, so that a violation can name the
// user. Each such call is named a session here, and is stored in a ConfigMap by status/pods/session-store.ts.

import { toUserName } from '@runtime-enforcer/api/resources/authors';
import { isDnsLabel, isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { ExecSession } from '../status/merging/exec-sessions.ts';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject, isKubeObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, PODS } from '@runtime-enforcer/kube/resource-path';
import type { SessionStore } from '../status/pods/session-store.ts';
import { type AdmissionRequest, type Admit, ALLOWED } from './admission-review.ts';

/** The time limit for looking up the pod. It leaves time to store the record before the webhook's deadline. */
const LOOKUP_MS = 500;
const CONTAINER_LISTS = ['containers', 'initContainers', 'ephemeralContainers'] as const;

/**
 * Creates the webhook that records who runs `kubectl exec` or adds a debug container, before the command starts. It
 * never refuses or changes a request. It does not record the command, which can contain secrets.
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
    // Throwing makes the failed write count as an error in the webhook's metrics. The user's command still runs,
    // because the webhook's `failurePolicy` is `Ignore`.
    throw new Error('the session is not stored yet');
  };
}

/**
 * Returns whether the pod or the container of a `kubectl exec` is known not to exist, or false if the lookup fails. The
 * API server rejects such a request only after admission. Recording it would waste the limited space in the ConfigMap
 * that stores who ran `kubectl exec`.
 */
async function isMissing(
  client: ApiClient,
  { namespace, pod, container = '' }: { namespace: string; pod: string; container?: string },
  signal: AbortSignal,
): Promise<boolean> {
  // A list is used because the controller has the permission to `list` pods, but not to `get` them.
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
