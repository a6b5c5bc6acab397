// Asks the API server about the user of this command. Every authenticated user may do that, and nothing is stored.
import type { V1SelfSubjectAccessReview, V1SelfSubjectReview } from '@kubernetes/client-node';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { Resource } from '@runtime-enforcer/kube/resource-path';
import { textOf, unchecked } from '../base/kube-types.ts';

const ACCESS_REVIEWS = '/apis/authorization.k8s.io/v1/selfsubjectaccessreviews';
const USER_REVIEWS = '/apis/authentication.k8s.io/v1/selfsubjectreviews';

export interface Access {
  readonly verb: 'create' | 'update' | 'patch' | 'delete' | 'pause';
  readonly resource: Resource;
  readonly namespace?: string | undefined;
  readonly name?: string | undefined;
}

export async function hasAccess(client: ApiClient, { resource, ...access }: Access): Promise<boolean> {
  const resourceAttributes = { ...access, group: resource.group, resource: resource.plural };
  const body = { spec: { resourceAttributes } };
  const review = await client.request({ method: 'POST', path: ACCESS_REVIEWS, body });
  return unchecked<V1SelfSubjectAccessReview>(review).status?.allowed === true;
}

export async function fetchUserName(client: ApiClient): Promise<string> {
  const review = await client.request({ method: 'POST', path: USER_REVIEWS, body: {} });
  return textOf(unchecked<V1SelfSubjectReview>(review).status?.userInfo?.username);
}

/** Whether a POST request to this path is one of the questions above, and so is no write. */
export function isReviewPath(path: string): boolean {
  return path === ACCESS_REVIEWS || path === USER_REVIEWS;
}
