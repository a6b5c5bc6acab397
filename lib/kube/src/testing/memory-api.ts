import { randomUUID } from 'node:crypto';
import { PassThrough } from 'node:stream';
import type { ApiClient, ApiRequest } from '../api-client.ts';
import { ApiError } from '../api-error.ts';
import { isJsonObject, type KubeObject } from '../kube-object.ts';
import { matchesLabels } from '../label-selector.ts';
import { parseLabelSelector } from '../label-selector-text.ts';

/** `/api/v1/namespaces/NS/plural/NAME/sub` or with `/apis/GROUP/VERSION`; the namespace is left out for all of them. */
const PATH =
  /^(?<root>\/api\/v1|\/apis\/[^/]+\/[^/]+)(\/namespaces\/(?<namespace>[^/]+)(?=\/))?\/(?<plural>[^/]+)(\/(?<name>[^/]+))?(\/(?<subresource>[^/]+))?$/;

/**
 * An in-process API server for tests, with optimistic locking, uids, merge patches, dry runs,
 * label selectors, watches; no schema, no RBAC.
 */
export interface MemoryApi {
  readonly client: ApiClient;
  /** Each accepted request, such as `POST /apis/…`. */
  readonly requests: readonly string[];
  put(path: string, object: Readonly<Record<string, unknown>>): KubeObject;
  remove(path: string): void;
  get(path: string): KubeObject | undefined;
  list(collection: string): readonly KubeObject[];
  /** Called before and after each request takes effect. The client receives any error that it throws. */
  intercept: (moment: 'before' | 'after', request: ApiRequest) => void | Promise<void>;
}

export function createMemoryApi(): MemoryApi {
  const objects = new Map<string, KubeObject>();
  const watchers = new Set<{ readonly matches: (key: string) => boolean; readonly stream: PassThrough }>();
  const requests: string[] = [];
  let version = 1;

  function notify(type: string, key: string, object: KubeObject): void {
    for (const { matches, stream } of watchers) {
      if (matches(key)) stream.write(`${JSON.stringify({ type, object })}\n`);
    }
  }

  /** @param isDryRun returns what would be stored */
  function store(
    key: string,
    object: Readonly<Record<string, unknown>>,
    parsed: ParsedPath,
    isDryRun = false,
  ): KubeObject {
    const known = objects.get(key);
    const metadata = isJsonObject(object['metadata']) ? object['metadata'] : {};
    const stored: KubeObject = {
      ...object,
      metadata: {
        ...metadata,
        name: parsed.name ?? String(metadata['name']),
        ...(parsed.namespace !== undefined && { namespace: parsed.namespace }),
        uid: known?.metadata.uid ?? randomUUID(),
        resourceVersion: String(isDryRun ? version : ++version),
      },
    };
    if (isDryRun) return stored;
    objects.set(key, stored);
    notify(known === undefined ? 'ADDED' : 'MODIFIED', key, stored);
    return stored;
  }

  function remove(key: string): void {
    const known = objects.get(key);
    objects.delete(key);
    if (known) {
      const metadata = { ...known.metadata, resourceVersion: String(++version) };
      notify('DELETED', key, { ...known, metadata });
    }
  }

  function within({ root, namespace, plural }: ParsedPath): (key: string) => boolean {
    return (key) => {
      const other = parsePath(key);
      return (
        other.root === root &&
        other.plural === plural &&
        (namespace === undefined || other.namespace === namespace)
      );
    };
  }

  function answer(request: ApiRequest): unknown {
    if (request.path === '/apis') return { groups: [] };
    const { method = 'GET', path, body, query = {} } = request;
    if (path === '/version') return { gitVersion: 'v1.36.3' };
    const parsed = parsePath(path);
    const { name, subresource } = parsed;
    const given = isJsonObject(body) ? body : {};
    const metadata = isJsonObject(given['metadata']) ? given['metadata'] : {};
    const isDryRun = query['dryRun'] !== undefined;
    if (name === undefined) {
      if (method === 'GET') return listOf(within(parsed), String(query['labelSelector'] ?? ''));
      const key = `${path}/${String(metadata['name'])}`;
      if (objects.has(key)) throw refusal(request, 409, 'AlreadyExists', `"${key}" already exists`);
      return store(key, given, parsed, isDryRun);
    }
    const key = subresource === undefined ? path : path.slice(0, -subresource.length - 1);
    const known = objects.get(key);
    if (known === undefined) throw refusal(request, 404, 'NotFound', `"${name}" not found`);
    if (method === 'GET') return known;
    if (method === 'DELETE') {
      const preconditions = isJsonObject(given['preconditions']) ? given['preconditions'] : {};
      const { uid = known.metadata.uid } = preconditions;
      if (uid !== known.metadata.uid) throw refusal(request, 409, 'Conflict', 'the uid does not match');
      if (!isDryRun) remove(key);
      return { kind: 'Status', status: 'Success' };
    }
    if (method === 'PATCH') return store(key, merged(known, given), parsed, isDryRun);
    if (metadata['resourceVersion'] !== known.metadata.resourceVersion) {
      throw refusal(request, 409, 'Conflict', 'the object has been modified');
    }
    const next =
      subresource === 'status'
        ? { ...known, status: given['status'] }
        : { ...given, status: known['status'] };
    return store(key, next, parsed, isDryRun);
  }

  function listOf(matches: (key: string) => boolean, selector: string): unknown {
    const wanted = parseLabelSelector(selector);
    const items = [...objects]
      .filter(([key, { metadata }]) => matches(key) && matchesLabels(wanted, metadata.labels))
      .map(([, object]) => object);
    return { kind: 'List', metadata: { resourceVersion: String(version) }, items };
  }

  const api: MemoryApi = {
    requests,
    client: {
      async request(request) {
        await api.intercept('before', request);
        request.signal?.throwIfAborted();
        request.beforeSend?.();
        requests.push(`${request.method ?? 'GET'} ${request.path}`);
        const body = structuredClone(request.body);
        const result = structuredClone(answer({ ...request, body }));
        await api.intercept('after', request);
        return result;
      },
      async stream(request) {
        await api.intercept('before', request);
        request.signal?.throwIfAborted();
        // Streaming lists are not supported; the reflector falls back to a list.
        if (request.query?.['sendInitialEvents'] === true)
          throw refusal(request, 400, 'BadRequest', 'no list');
        const stream = new PassThrough();
        const watcher = { matches: within(parsePath(request.path)), stream };
        watchers.add(watcher);
        request.signal?.addEventListener('abort', () => {
          watchers.delete(watcher);
          stream.destroy(new Error('aborted'));
        });
        return stream;
      },
    },
    put: (path, object) => store(path, object, parsePath(path)),
    remove,
    get: (path) => objects.get(path),
    list: (collection) =>
      [...objects].filter(([key]) => within(parsePath(collection))(key)).map(([, object]) => object),
    intercept: () => undefined,
  };
  return api;
}

/** Applies a JSON merge patch (RFC 7386). */
function merged(target: KubeObject, patch: Readonly<Record<string, unknown>>): KubeObject;
function merged(target: unknown, patch: unknown): unknown;
function merged(target: unknown, patch: unknown): unknown {
  if (!isJsonObject(patch)) return patch;
  const result = isJsonObject(target) ? { ...target } : {};
  for (const [name, value] of Object.entries(patch)) {
    if (value === null) Reflect.deleteProperty(result, name);
    else result[name] = merged(result[name], value);
  }
  return result;
}

interface ParsedPath {
  readonly root: string;
  readonly namespace: string | undefined;
  readonly plural: string;
  readonly name: string | undefined;
  readonly subresource: string | undefined;
}

function parsePath(path: string): ParsedPath {
  const groups = PATH.exec(path)?.groups;
  if (groups === undefined) throw new Error(`${path} is not an API path`);
  const { root = '', namespace, plural = '', name, subresource } = groups;
  return { root, namespace, plural, name, subresource };
}

function refusal(
  { method = 'GET', path }: ApiRequest,
  code: number,
  reason: string,
  message: string,
): ApiError {
  return new ApiError(`${method} ${path}`, code, { kind: 'Status', code, reason, message });
}
