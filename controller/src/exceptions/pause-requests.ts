// Carries out the requests for temporary monitor mode that users with the verb `pause` write into an annotation of a
// WorkloadPolicy. One write changes the policy's temporary exceptions and removes the request, so a restart of the
// controller can neither lose a request nor repeat it. The API server has already checked the user and the duration.
import { isSameScope } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { recordExceptionAuthors } from '@runtime-enforcer/api/policy/exceptions/exception-list';
import {
  fitsIntoAnnotation,
  pickRequestedPauses,
} from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import {
  API_VERSION,
  PAUSE_REQUEST_ANNOTATION,
  PAUSED_BY_ANNOTATION,
  TEMPORARY_EXCEPTIONS_KEY,
  TEMPORARY_EXCEPTIONS_MANAGER,
  WORKLOAD_POLICY_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { toUserName } from '@runtime-enforcer/api/resources/authors';
import { parsePauseRequest, type PauseRequest } from '@runtime-enforcer/api/resources/pause-request';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import {
  MAX_TEMPORARY_BYTES,
  readStoredExceptions,
  toStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import { omitQuoted } from '@runtime-enforcer/api/schema/field-error';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { ApiError, ignoreOutdated } from '@runtime-enforcer/kube/api-error';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { ExpiryOptions } from './exception-expiry.ts';

/** The room for requested pauses in one policy. It leaves three quarters of the annotation to the administrators. */
const MAX_PAUSE_BYTES = 32 * 1024;
/** The room that a request must leave free in the annotation, so that an administrator's pause still fits. */
const RESERVED_BYTES = 8 * 1024;

/** Labels and annotations as a merge patch, in which null removes a key. */
type Edits = Readonly<Partial<Record<'labels' | 'annotations', Readonly<Record<string, string | null>>>>>;

export function addPauseRequests({ client, watches, events, log }: ExpiryOptions): void {
  const requested = watches.view({
    resource: WORKLOAD_POLICIES,
    transform: (object) =>
      object.metadata.annotations?.[PAUSE_REQUEST_ANNOTATION] === undefined ? undefined : object,
  });

  /** Removes the request, and makes the edits. Returns false if the policy has changed, which the watch then reports. */
  async function answer({ metadata }: KubeObject, edits: Edits, signal: AbortSignal): Promise<boolean> {
    const { namespace, name, resourceVersion } = metadata;
    const annotations = { ...edits.annotations, [PAUSE_REQUEST_ANNOTATION]: null };
    const stored = await client
      .request({
        method: 'PATCH',
        path: objectPath({ resource: WORKLOAD_POLICIES, namespace, name }),
        query: { fieldManager: TEMPORARY_EXCEPTIONS_MANAGER },
        patchType: 'application/merge-patch+json',
        body: { metadata: { ...edits, resourceVersion, annotations } },
        signal,
      })
      .catch(ignoreOutdated);
    return stored !== undefined;
  }

  /** Carries out the request of a policy. If the request must be refused, returns the reason. */
  async function carryOut(policy: KubeObject, signal: AbortSignal): Promise<string | undefined> {
    const { namespace, name, annotations } = policy.metadata;
    const request = parsePauseRequest(annotations?.[PAUSE_REQUEST_ANNOTATION] ?? '', Date.now());
    if ('problem' in request) return request.problem;
    const edits = toEdits(policy, request, new Date());
    if ('problem' in edits) return edits.problem;
    try {
      if (await answer(policy, edits, signal))
        log.info({ namespace, name, request }, 'pause request applied');
    } catch (error) {
      // An admission policy may forbid temporary monitor mode. A retry would not help, and would hold up other requests.
      if (error instanceof ApiError && (error.code === 403 || error.code === 422)) return error.serverMessage;
      throw error;
    }
    return undefined;
  }

  const queue = createWorkQueue({
    maxFailures: Infinity,
    async process(key, signal) {
      const policy = requested.get(key);
      if (policy === undefined) return undefined;
      const problem = await carryOut(policy, signal);
      if (problem === undefined || !(await answer(policy, {}, signal))) return undefined;
      const { namespace = '', name, uid = '' } = policy.metadata;
      log.warn({ namespace, name, problem }, 'pause request refused');
      events.record({
        subject: { apiVersion: API_VERSION, kind: WORKLOAD_POLICY_KIND, namespace, name, uid },
        type: 'Warning',
        reason: 'PauseRefused',
        message: escapeUnprintable(`A request for temporary monitor mode was refused: ${problem}`),
      });
      return undefined;
    },
    onFailure: (policy, err, retryMs) =>
      log.warn({ err, policy, retryMs }, 'answering a pause request failed; will retry'),
  });
  requested.onChange(({ key }) => queue.add(key));
  watches.run(queue);
}

/** Returns the edits that replace or end the requested pause of the request's workload or namespace, whoever made it. */
function toEdits(
  { metadata, spec }: KubeObject,
  { user, time: _time, ...wanted }: PauseRequest,
  now: Date,
): Edits | { readonly problem: string } {
  const binding = isJsonObject(spec) ? spec['binding'] : undefined;
  if (isJsonObject(binding) && binding['trial'] === true) return { problem: 'a trial denies nothing' };
  const { exceptions, problem } = readStoredExceptions(metadata);
  if (problem !== undefined) return { problem: omitQuoted(problem) };
  const annotation = metadata.annotations?.[PAUSED_BY_ANNOTATION];
  const before = pickRequestedPauses(exceptions, annotation);
  const pauses = before.filter((each) => !isSameScope(each, wanted));
  // The start has milliseconds, which the plugin never writes. So a user cannot ask for a pause that is equal to an
  // administrator's exception, and then end both.
  const added: PolicyException = { ...wanted, mode: 'monitor', since: now.toISOString(), temporary: true };
  if (wanted.until !== undefined) pauses.push(added);
  const after = [...exceptions.filter((each) => !before.includes(each)), ...pauses];
  const hasRoom =
    fitsIntoAnnotation(pauses, MAX_PAUSE_BYTES) &&
    fitsIntoAnnotation(after, MAX_TEMPORARY_BYTES - RESERVED_BYTES);
  if (wanted.until !== undefined && !hasRoom)
    return {
      problem: 'the policy has no room for it. End some pauses, or pause the whole namespace instead',
    };
  const stored = toStoredExceptions(after);
  const pausedBy = recordExceptionAuthors({ exceptions: before, annotation }, pauses, toUserName(user));
  return {
    labels: { [TEMPORARY_EXCEPTIONS_KEY]: stored?.digest ?? null },
    annotations: {
      [TEMPORARY_EXCEPTIONS_KEY]: stored?.text ?? null,
      [PAUSED_BY_ANNOTATION]: pausedBy ?? null,
    },
  };
}
