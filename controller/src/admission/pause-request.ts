import { isDeepStrictEqual } from 'node:util';
import { PAUSE_REQUEST_ANNOTATION, PAUSE_REQUEST_MANAGER } from '@runtime-enforcer/api/resources/api-names';
import { parsePauseRequest } from '@runtime-enforcer/api/resources/pause-request';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import {
  type AdmissionRequest,
  type AdmissionVerdict,
  type JsonPatchOperation,
  refused,
} from './admission-review.ts';

/** Answers a write that is meant to change nothing but the request for a pause. Returns undefined for other writes. */
export function reviewPauseRequest(
  { object, oldObject, user, fieldManager }: AdmissionRequest,
  now: Date,
): AdmissionVerdict | undefined {
  if (object === undefined || oldObject === undefined) return undefined;
  const text = object.metadata.annotations?.[PAUSE_REQUEST_ANNOTATION];
  if (text === oldObject.metadata.annotations?.[PAUSE_REQUEST_ANNOTATION]) return undefined;
  const changesMore = !isDeepStrictEqual(contentOf(object), contentOf(oldObject));
  if (changesMore && fieldManager !== PAUSE_REQUEST_MANAGER) return undefined;
  if (text !== undefined) {
    const request = parsePauseRequest(text, now.getTime());
    if ('problem' in request) return refused(422, request.problem);
    // The admission policy checks this too, but it does not exist yet in the middle of an upgrade that installs it.
    if (request.user !== user.username)
      return refused(
        403,
        `the first line of the annotation ${PAUSE_REQUEST_ANNOTATION} must name the user who writes it`,
      );
  }
  // The chart's admission policy refuses every other change by a user who may only pause, so the stored policy is put
  // back. That undoes the entry that the API server has added to `managedFields`, and the changes of other mutating
  // webhooks. Those webhooks can repeat their changes when the controller stores the pause. Any client can name itself
  // as the plugin does, but only loses its other changes by that.
  const annotations = { ...oldObject.metadata.annotations, [PAUSE_REQUEST_ANNOTATION]: text };
  const { resourceVersion } = object.metadata;
  const patch: JsonPatchOperation[] = [
    { op: 'replace', path: '/metadata', value: { ...oldObject.metadata, annotations, resourceVersion } },
  ];
  if (changesMore) patch.push({ op: 'add', path: '/spec', value: oldObject['spec'] });
  return { allowed: true, patch };
}

function contentOf({ metadata, spec }: KubeObject): unknown {
  const { labels, annotations, finalizers, ownerReferences, generateName } = metadata;
  const others = { ...annotations, [PAUSE_REQUEST_ANNOTATION]: undefined };
  return [spec, labels, others, finalizers, ownerReferences, generateName];
}
