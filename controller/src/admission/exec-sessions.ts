import { toUserName } from '@runtime-enforcer/api/resources/authors';
import { isDnsLabel, isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { ExecSession } from '@runtime-enforcer/api/status/exec-sessions';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { SessionStore } from '../status/session-store.ts';
import { type AdmissionRequest, type Admit, ALLOWED } from './admission-review.ts';

/**
 * Records who runs `kubectl exec` or adds a debug container, before the command starts. It never refuses or changes a
 * request, and does not record the command, which can hold secrets.
 */
export function createSessionAdmission(store: Pick<SessionStore, 'record'> | undefined): Admit {
  return async (request) => {
    const { namespace, name: pod, user, isDryRun } = request;
    // The API server has not yet checked that the pod and the container exist.
    const targets = targetsOf(request).filter(({ container }) => container === '' || isDnsLabel(container));
    if (store === undefined || isDryRun || targets.length === 0 || !isDnsSubdomain(pod)) return ALLOWED;
    const now = Date.now();
    const common = { namespace, pod, user: toUserName(user.username), firstStart: now, lastStart: now };
    if (await store.record(targets.map((target) => ({ ...common, ...target })))) return ALLOWED;
    // Counts the failure. The webhook's failure policy admits the request.
    throw new Error('the session is not stored yet');
  };
}

function targetsOf({
  connectOptions,
  object,
  oldObject,
}: AdmissionRequest): Pick<ExecSession, 'container' | 'kind'>[] {
  if (connectOptions === undefined) {
    const added = debugContainers(object).difference(debugContainers(oldObject));
    return Array.from(added, (container) => ({ container, kind: 'debug' }));
  }
  const { container, stdin, tty } = connectOptions;
  const kind = stdin === true || tty === true ? 'interactive' : 'command';
  return [{ container: typeof container === 'string' ? container : '', kind }];
}

function debugContainers(pod: KubeObject | undefined): ReadonlySet<string> {
  const containers = isJsonObject(pod?.['spec']) ? pod['spec']['ephemeralContainers'] : undefined;
  return new Set(
    (Array.isArray(containers) ? containers : []).filter(isJsonObject).map(({ name }) => String(name)),
  );
}
