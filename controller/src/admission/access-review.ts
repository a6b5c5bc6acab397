import { GROUP, WORKLOAD_POLICY_PLURAL } from '@runtime-enforcer/api/resources/api-names';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject } from '@runtime-enforcer/kube/kube-object';
import type { RequestUser, AdmissionRequest } from './admission-review.ts';

const PATH = '/apis/authorization.k8s.io/v1/subjectaccessreviews';

/** The action whose permission a SubjectAccessReview checks: a verb on a resource, or a verb on a URL path. */
export type AccessAttributes =
  | {
      readonly resourceAttributes: {
        readonly verb: string;
        readonly group: string;
        readonly resource: string;
        readonly namespace: string;
      };
    }
  | { readonly nonResourceAttributes: { readonly verb: string; readonly path: string } };

/**
 * Asks the API server whether a user may perform an action.
 * @throws ApiError or ConnectionError if the API server does not answer the question
 */
export async function isAllowed(
  client: ApiClient,
  { username, uid, groups, extra }: RequestUser,
  attributes: AccessAttributes,
  signal: AbortSignal,
): Promise<boolean> {
  const answer = await client.request({
    method: 'POST',
    path: PATH,
    body: {
      apiVersion: 'authorization.k8s.io/v1',
      kind: 'SubjectAccessReview',
      spec: { user: username, uid, groups, extra, ...attributes },
    },
    signal,
  });
  const status = isJsonObject(answer) && isJsonObject(answer['status']) ? answer['status'] : {};
  return status['allowed'] === true && status['denied'] !== true;
}

/** Returns whether the user who sent a request may create policies in its namespace. The agents may not. */
export async function mayCreatePolicies(
  client: ApiClient,
  { user, namespace }: AdmissionRequest,
  signal: AbortSignal,
): Promise<boolean> {
  const resourceAttributes = { verb: 'create', group: GROUP, resource: WORKLOAD_POLICY_PLURAL, namespace };
  return await isAllowed(client, user, { resourceAttributes }, signal);
}
