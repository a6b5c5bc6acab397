import type { ApiClient, ApiRequest } from './api-client.ts';
import { ignoreNotFound } from './api-error.ts';
import { isKubeObject, type KubeObject } from './kube-object.ts';

/**
 * Reads one object from the API server.
 *
 * @returns undefined if the object or its resource type does not exist, or if the response is not an object with a name
 * @throws ApiError for every other status of 400 or more, ConnectionError
 */
export async function readObject(
  client: Pick<ApiClient, 'request'>,
  request: Omit<ApiRequest, 'method' | 'body' | 'patchType'>,
): Promise<KubeObject | undefined> {
  const json = await client.request(request).catch(ignoreNotFound);
  return isKubeObject(json) ? json : undefined;
}
