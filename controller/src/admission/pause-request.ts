import { isDeepStrictEqual } from 'node:util';
import { PAUSE_REQUEST_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import { parsePauseRequest } from '@runtime-enforcer/api/resources/pause-request';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { type AdmissionRequest, type AdmissionVerdict, ALLOWED, refused } from './admission-review.ts';

/** Answers a write that changes nothing but the request for temporary monitor mode. Returns undefined for other writes. */
export function reviewPauseRequest(
  { object, oldObject }: AdmissionRequest,
  now: Date,
): AdmissionVerdict | undefined {
  if (object === undefined || oldObject === undefined) return undefined;
  const text = object.metadata.annotations?.[PAUSE_REQUEST_ANNOTATION];
  if (text === oldObject.metadata.annotations?.[PAUSE_REQUEST_ANNOTATION]) return undefined;
  if (!isDeepStrictEqual(contentOf(object), contentOf(oldObject))) return undefined;
  const request = text === undefined ? undefined : parsePauseRequest(text, now.getTime());
  if (request !== undefined && 'problem' in request) return refused(422, request.problem);
  // The chart's admission policy refuses every other change by a user who may only pause. That includes `managedFields`,
  // because the owners of a field decide whether a sync from git can remove the field. The API server has just added an
  // entry for this write, so the previous entries are put back. It adds no entry to a policy that has none.
  const value = oldObject.metadata['managedFields'];
  if (value === undefined) return ALLOWED;
  return { allowed: true, patch: [{ op: 'add', path: '/metadata/managedFields', value }] };
}

function contentOf({ metadata: { labels, annotations }, spec }: KubeObject): unknown {
  return [spec, labels, { ...annotations, [PAUSE_REQUEST_ANNOTATION]: undefined }];
}
