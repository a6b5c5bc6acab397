import { isDeepStrictEqual } from 'node:util';
import type { Steps } from '@runtime-enforcer/api/base/steps';
import {
  ACKNOWLEDGED_BY_ANNOTATION_PREFIX,
  CHANGED_BY_ANNOTATION,
  CLUSTER_POLICY_LABEL,
  GRANTED_AT_ANNOTATION,
  GRANTED_BY_ANNOTATION,
  PAUSE_REQUEST_ANNOTATION,
  PAUSED_BY_ANNOTATION,
} from '@runtime-enforcer/api/resources/api-names';
import { type SpecChange, toUserName } from '@runtime-enforcer/api/resources/authors';
import { acknowledgementRequests, authorAnnotation } from '../status/merging/acknowledgement.ts';
import { recordExceptionAuthors } from '@runtime-enforcer/api/policy/exceptions/exception-list';
import { listExceptionKeys } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { type AdmissionRequest, type AdmissionVerdict, ALLOWED } from './admission-review.ts';
import { removeDroppedItems } from './applied-lists.ts';
import { exceptionsOf } from './exceptions.ts';
import { reviewPauseRequest } from './pause-request.ts';

/**
 * The mutating webhook that records in a policy's annotations who changed its spec, who added each exception and when,
 * and who asked to acknowledge each violation. It discards any values that the client has put into those annotations.
 * While no controller answers, a client can still set the annotations about exceptions, because the chart does not
 * require this webhook for them.
 */
export function* recordAuthors(request: AdmissionRequest, now: Date): Steps<AdmissionVerdict> {
  const { object, oldObject, user } = request;
  if (object === undefined) return ALLOWED;
  const ofPause = reviewPauseRequest(request, now);
  if (ofPause !== undefined) return ofPause;
  // This comes first, because a removed path is a change of the spec whose author must be recorded.
  const patch = removeDroppedItems(request);
  const name = toUserName(user.username);
  const given = object.metadata.annotations ?? {};
  const previous = oldObject?.metadata.annotations ?? {};
  const annotations = new Map<string, string | undefined>(
    Object.entries(given).filter(([key]) => !key.startsWith(ACKNOWLEDGED_BY_ANNOTATION_PREFIX)),
  );
  for (const { annotation } of acknowledgementRequests(given)) {
    const key = authorAnnotation(annotation);
    annotations.set(key, previous[annotation] === given[annotation] ? previous[key] : name);
  }
  // The API server increments the generation only after admission, so the new generation is computed here.
  const generation = Number(oldObject?.metadata['generation'] ?? 0) + 1;
  const change: SpecChange = { user: name, time: now.toISOString(), generation };
  const isChanged = !isDeepStrictEqual(object['spec'], oldObject?.['spec']);
  annotations.set(
    CHANGED_BY_ANNOTATION,
    isChanged ? JSON.stringify(change) : previous[CHANGED_BY_ANNOTATION],
  );
  const granted = yield* grantedIn(object);
  const before = { exceptions: yield* grantedIn(oldObject), annotation: previous[GRANTED_BY_ANNOTATION] };
  annotations.set(GRANTED_BY_ANNOTATION, recordExceptionAuthors(before, granted, name));
  // A second annotation records when each temporary exception was added. An exception with the field `since` is left
  // out, because that field already gives the time.
  const ending = granted.filter(({ since, until }) => until !== undefined && since === undefined);
  const times = { ...before, annotation: previous[GRANTED_AT_ANNOTATION] };
  annotations.set(GRANTED_AT_ANNOTATION, recordExceptionAuthors(times, ending, change.time));
  annotations.set(PAUSED_BY_ANNOTATION, previous[PAUSED_BY_ANNOTATION]);
  // A request for a pause that comes with other changes is from a backup or a saved file. It is discarded, because
  // refusing it would keep the policy from being restored.
  annotations.set(PAUSE_REQUEST_ANNOTATION, previous[PAUSE_REQUEST_ANNOTATION]);
  patch.push({ op: 'add', path: '/metadata/annotations', value: Object.fromEntries(annotations) });
  return { allowed: true, patch };
}

/**
 * Returns the exceptions of a policy whose authors must be recorded. A list of exceptions that has an invalid entry is
 * left out as a whole. The result is empty for a cluster policy's copy in a namespace, because the authors are recorded
 * on the cluster policy itself.
 */
function* grantedIn(object: KubeObject | undefined): Steps<readonly PolicyException[]> {
  if (object?.metadata.labels?.[CLUSTER_POLICY_LABEL] !== undefined) return [];
  const exceptions = yield* exceptionsOf(object);
  yield* listExceptionKeys(exceptions);
  return exceptions;
}
