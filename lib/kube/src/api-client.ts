import { constants } from 'node:buffer';
import type { Readable } from 'node:stream';
import { gunzipSync } from 'node:zlib';
import { HttpMethod, RequestContext } from '@kubernetes/client-node';
import type { Dispatcher } from 'undici';
import { ApiError, ConnectionError, RedirectError, retryAfterMs } from './api-error.ts';
import { cutManagedFields } from './kube-object.ts';
import type { PooledConfig } from './pooled-config.ts';

const REQUEST_TIMEOUT_MS = 30_000;
const UNAUTHORIZED = 401;
const JSON_TYPE = 'application/json';
/** The User-Agent header, which identifies this client in audit logs and in `managedFields`. */
const USER_AGENT = 'runtime-enforcer';

/** The content type of a PATCH. */
export type PatchType =
  | 'application/json-patch+json'
  | 'application/merge-patch+json'
  | 'application/strategic-merge-patch+json'
  | 'application/apply-patch+yaml';

export type QueryValue = string | number | boolean | undefined;

export interface ApiRequest {
  /** The HTTP method. The default is GET. */
  readonly method?: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  readonly path: string;
  readonly query?: Readonly<Record<string, QueryValue>>;
  /** The body of the request, which the client encodes as JSON. */
  readonly body?: unknown;
  readonly patchType?: PatchType;
  /**
   * Asks the server for only the printer columns (`Table`) or only the metadata of each object. A server that does not
   * support the requested format sends whole objects.
   */
  readonly as?: 'Table' | 'PartialObjectMetadata' | 'PartialObjectMetadataList' | undefined;
  readonly signal?: AbortSignal;
  /**
   * Called immediately before the request is sent. If the callback throws, nothing is sent, and the request rejects
   * with that error.
   */
  readonly beforeSend?: () => void;
  /** The time limit for the whole response or, in the case of a stream, for its start. The default is 30 seconds. */
  readonly timeoutMs?: number;
  /** If true, the client does not pass the `Warning` headers of this response to its `onWarning` callback. */
  readonly ignoresWarnings?: boolean;
  /** Lets the server compress the response, which it does above 128 KiB. Do not set this option for a stream. */
  readonly acceptsGzip?: boolean;
  /** If true, the objects in the result may lack `managedFields`, which saves time and memory. */
  readonly skipsManagedFields?: boolean;
}

/** Sends JSON requests to the API server over shared connections. */
export interface ApiClient {
  /**
   * Sends a request and returns the parsed body of the response.
   *
   * @throws ApiError for a status of 400 or more, and ConnectionError if the response is incomplete, late or a redirect
   */
  request(request: ApiRequest): Promise<unknown>;
  /**
   * Sends a request with a long-lived response, such as a watch, and returns the body as a stream. Abort the request's
   * signal to end the stream.
   *
   * @throws ApiError or ConnectionError, in the same cases as `request`
   */
  stream(request: ApiRequest): Promise<Readable>;
}

/**
 * Creates a client for the API server. If the server answers 401 Unauthorized, the client reads its token file again
 * and repeats the request once.
 *
 * @param onWarning called with each warning of a response, such as a warning from an admission policy
 * @param onServerTime called for each response, with the time in its `Date` header (NaN if there is none) and the
 * milliseconds that have passed since the request was sent
 */
export function createApiClient(
  { config, tokens }: Pick<PooledConfig, 'config' | 'tokens'>,
  onWarning?: (text: string) => void,
  onServerTime?: (serverMs: number, elapsedMs: number) => void,
): ApiClient {
  async function attempt(request: ApiRequest, signal: AbortSignal): Promise<Dispatcher.ResponseData> {
    const cluster = config.getCurrentCluster();
    if (cluster === null) throw new Error('the kubeconfig names no cluster: set a current context');
    const url = new URL(cluster.server.replace(/\/$/, '') + request.path);
    for (const [name, value] of Object.entries(request.query ?? {})) {
      if (value !== undefined) url.searchParams.set(name, String(value));
    }
    const context = new RequestContext(url.href, HttpMethod.GET);
    await config.applySecurityAuthentication(context);
    const pool = context.getDispatcher();
    if (pool === undefined) throw new TypeError('the configuration is not from createPooledConfig');
    const { beforeSend } = request;
    const dispatcher = beforeSend === undefined ? pool : pool.compose(asking(beforeSend));
    const sentMs = performance.now();
    const response = await dispatcher.request({
      origin: url.origin,
      path: url.pathname + url.search,
      method: request.method ?? 'GET',
      headers: {
        'user-agent': USER_AGENT,
        ...context.getHeaders(),
        accept:
          request.as === undefined
            ? JSON_TYPE
            : `${JSON_TYPE};as=${request.as};g=meta.k8s.io;v=v1,${JSON_TYPE}`,
        ...contentType(request),
        'accept-encoding': request.acceptsGzip === true ? 'gzip' : undefined,
      },
      body: request.body === undefined ? null : JSON.stringify(request.body),
      signal,
    });
    onServerTime?.(Date.parse(String(response.headers['date'])), performance.now() - sentMs);
    if (onWarning !== undefined && request.ignoresWarnings !== true)
      for (const text of parseWarnings(response.headers['warning'])) onWarning(text);
    return response;
  }

  async function answer(request: ApiRequest, signal: AbortSignal): Promise<Dispatcher.ResponseData> {
    let response = await attempt(request, signal);
    if (response.statusCode === UNAUTHORIZED) {
      await response.body.dump();
      tokens.expire();
      response = await attempt(request, signal);
    }
    if (response.statusCode >= 400) throw apiError(request, response, await readText(response));
    if (response.statusCode < 300) return response;
    await response.body.dump();
    throw new RedirectError(response.statusCode, response.headers['location']);
  }

  /**
   * Runs `work` under the request's time limit, and turns network failures into a ConnectionError. The timer is cleared
   * when `work` ends, because `AbortSignal.timeout` would keep every request in memory until the limit has passed.
   */
  async function connected<Result>(
    request: ApiRequest,
    work: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    const { signal, timeoutMs = REQUEST_TIMEOUT_MS } = request;
    const limit = new AbortController();
    const timer = setTimeout(
      () => limit.abort(new DOMException(`timeout after ${timeoutMs} ms`, 'TimeoutError')),
      timeoutMs,
    );
    try {
      return await work(signal === undefined ? limit.signal : AbortSignal.any([limit.signal, signal]));
    } catch (error) {
      if (error instanceof NotSent) throw error.cause;
      if (error instanceof ApiError || signal?.aborted === true) throw error;
      throw new ConnectionError(describe(request), error);
    } finally {
      clearTimeout(timer);
    }
  }

  return {
    request: async (request) =>
      await connected(request, async (signal) => {
        const text = await readText(await answer(request, signal));
        if (text === '') return undefined;
        return JSON.parse(request.skipsManagedFields === true ? cutManagedFields(text) : text) as unknown;
      }),
    stream: async (request) =>
      await connected(request, async (signal) => (await answer(request, signal)).body),
  };
}

/** Reads the body of a response. A compressed body has the same limit as a plain one, which is the longest string. */
async function readText({ headers, body }: Dispatcher.ResponseData): Promise<string> {
  if (headers['content-encoding'] !== 'gzip') return await body.text();
  return gunzipSync(await body.bytes(), { maxOutputLength: constants.MAX_STRING_LENGTH }).toString();
}

/** Wraps an error that the request's `beforeSend` callback threw, so that it is not mistaken for a connection error. */
class NotSent extends Error {
  override readonly name = 'NotSent';
}

/**
 * Returns an undici interceptor that calls `beforeSend` once the request has a connection. An earlier call would not be
 * immediately before sending, because a request can wait for a free connection.
 */
const asking =
  (beforeSend: () => void): Dispatcher.DispatcherComposeInterceptor =>
  (dispatch) =>
  (options, handler) => {
    const start = handler.onRequestStart?.bind(handler);
    handler.onRequestStart = (controller, context) => {
      try {
        beforeSend();
      } catch (cause) {
        throw new NotSent('refused by the caller', { cause });
      }
      start?.(controller, context);
    };
    return dispatch(options, handler);
  };

/**
 * Returns the texts of the API server's `Warning` headers, which have the form `299 - "text"`. Warnings with other
 * codes come from HTTP caches and are ignored. A proxy may have joined several headers with commas.
 */
function parseWarnings(header: string | string[] = []): string[] {
  const text = Buffer.from([header].flat().join(','), 'latin1').toString();
  return [...text.matchAll(/(\d{3}) \S+ "((?:[^"\\]|\\.)*)"/g)]
    .filter(([, code]) => code === '299')
    .map(([, , quoted = '']) => quoted.replaceAll(/\\(.)/g, '$1'));
}

function contentType({ body, patchType }: ApiRequest): Record<string, string> {
  return body === undefined ? {} : { 'content-type': patchType ?? JSON_TYPE };
}

function apiError(request: ApiRequest, response: Dispatcher.ResponseData, text: string): ApiError {
  const wait = retryAfterMs(response.headers['retry-after'], Date.now());
  return new ApiError(describe(request), response.statusCode, statusOf(text), wait);
}

function statusOf(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return { message: text.trim() };
  }
}

function describe({ method = 'GET', path }: ApiRequest): string {
  return `${method} ${path}`;
}

/** Returns whether the API server may store something for this request, which it never does for a dry run. */
export function mayChangeObjects({ method = 'GET', query }: ApiRequest): boolean {
  return method !== 'GET' && query?.['dryRun'] === undefined;
}
