import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ApiClient, ApiRequest, QueryValue } from './api-client.ts';
import { isGone } from './api-error.ts';
import { isJsonObject, isKubeObject, type KubeObject } from './kube-object.ts';

const PAGE_OBJECTS = 500;

export interface ListedObjects<Kept = KubeObject> {
  /** What the `keep` function of {@link listAllPages} returned for each object. */
  readonly objects: readonly Kept[];
  /** The resource version to watch from. */
  readonly resourceVersion: string;
  /** The number of list items that were skipped because they are not objects with a name. */
  readonly malformed: number;
}

export interface ListRequest {
  readonly path: string;
  readonly query: Readonly<Record<string, QueryValue>>;
  readonly as?: ApiRequest['as'];
  readonly skipsManagedFields?: boolean;
  readonly signal?: AbortSignal;
}

/**
 * Lists all objects of a path in pages of 500, all at one resource version. If that version expires between two pages,
 * the function requests everything in one response, so that a large list on a busy server still completes.
 *
 * @param keep returns the part of an object that the caller needs. By default, the whole object is kept.
 * @throws ApiError, ConnectionError, or MalformedListError if the response is not a list
 */
export async function listAllPages(client: ApiClient, request: ListRequest): Promise<ListedObjects>;
export async function listAllPages<Kept>(
  client: ApiClient,
  request: ListRequest,
  keep: (object: KubeObject) => Kept,
): Promise<ListedObjects<Kept>>;
export async function listAllPages(
  client: ApiClient,
  request: ListRequest,
  keep: (object: KubeObject) => unknown = (object) => object,
): Promise<ListedObjects<unknown>> {
  try {
    return await list(client, request, keep, PAGE_OBJECTS);
  } catch (error) {
    if (!isGone(error)) throw error;
    return await list(client, request, keep, undefined);
  }
}

/** The response to a list request is not a list. */
class MalformedListError extends Error {
  constructor(path: string) {
    super(`list of ${path}: the response is not a list with a resource version`);
    this.name = 'MalformedListError';
  }
}

async function list(
  client: ApiClient,
  { path, query, as, skipsManagedFields, signal }: ListRequest,
  keep: (object: KubeObject) => unknown,
  limit: number | undefined,
): Promise<ListedObjects<unknown>> {
  const objects: unknown[] = [];
  let malformed = 0;
  let continueToken: string | undefined;
  for (;;) {
    const page = await client.request({
      path,
      as,
      ...(skipsManagedFields && { skipsManagedFields }),
      query: { ...query, limit, continue: continueToken },
      ...(signal && { signal }),
    });
    const { items, metadata } = isJsonObject(page) ? page : {};
    if (!isJsonObject(metadata) || typeof metadata['resourceVersion'] !== 'string') {
      throw new MalformedListError(path);
    }
    // The API server can send `items: null` for an empty list.
    for (const item of Array.isArray(items) ? (items as unknown[]) : []) {
      if (isKubeObject(item)) objects.push(keep(item));
      else malformed++;
    }
    const next = metadata['continue'];
    if (typeof next !== 'string' || next === '') {
      return { objects, resourceVersion: metadata['resourceVersion'], malformed };
    }
    continueToken = next;
    await nextTurn();
  }
}
