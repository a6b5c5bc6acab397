import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ApiClient, ApiRequest, QueryValue } from './api-client.ts';
import { ApiError } from './api-error.ts';
import { isJsonObject, isKubeObject, type KubeObject, cutManagedFields } from './kube-object.ts';
import type { RowReader } from './table.ts';

/**
 * The size limit for one line of a watch, which is one event. It is far above the 1.5 MiB that etcd allows for an
 * object by default.
 */
const MAX_LINE_BYTES = 16 * 1024 * 1024;
/** After handling events for this long, a watch yields to the event loop. */
const TURN_MS = 4;
const NEWLINE = 0x0a;

export interface WatchEvent {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED' | 'BOOKMARK';
  /** The object, usually without `managedFields`. In a bookmark, only its resource version and annotations matter. */
  readonly object: KubeObject;
}

/** Thrown if a watch delivers no event within its time limit. The connection then counts as lost. */
export class SilentWatchError extends Error {
  constructor(path: string, silenceMs: number) {
    super(`watch of ${path}: no event for ${silenceMs} ms`);
    this.name = 'SilentWatchError';
  }
}

/** Thrown if a line of a watch is not a valid event. */
class MalformedEventError extends Error {
  constructor(path: string, reason: string) {
    super(`watch of ${path}: ${reason}`);
    this.name = 'MalformedEventError';
  }
}

export interface WatchRequest {
  readonly path: string;
  readonly query: Readonly<Record<string, QueryValue>>;
  readonly as?: ApiRequest['as'];
  /** Converts the Table in each event to an object. It is required if `as` is `Table`. */
  readonly readRow?: RowReader | undefined;
  /** Aborting this signal ends the watch without an error. */
  readonly signal: AbortSignal;
  /** The watch fails with a SilentWatchError if no event, not even a bookmark, arrives for this long. */
  readonly silenceMs: number;
}

/**
 * Yields the events of one watch until the server ends it, without blocking the event loop.
 *
 * @throws ApiError for an ERROR event or a refused request; SilentWatchError; MalformedEventError; ConnectionError
 *   or the stream's own error when the connection breaks
 */
export async function* watch(client: ApiClient, request: WatchRequest): AsyncGenerator<WatchEvent> {
  const { path, query, as, readRow, silenceMs } = request;
  const controller = new AbortController();
  const silence = setTimeout(() => controller.abort(new SilentWatchError(path, silenceMs)), silenceMs);
  const signal = AbortSignal.any([controller.signal, request.signal]);
  try {
    const body = await client.stream({
      path,
      as,
      query: { ...query, watch: true },
      signal,
      timeoutMs: silenceMs,
    });
    let turnEnd = performance.now() + TURN_MS;
    for await (const line of linesOf(body, path)) {
      silence.refresh();
      yield eventOf(line, path, readRow);
      if (performance.now() < turnEnd) continue;
      await nextTurn();
      turnEnd = performance.now() + TURN_MS;
    }
  } catch (error) {
    if (request.signal.aborted) return;
    // When our timer has closed the connection, the stream may report only the closed connection. Throw the real cause.
    if (controller.signal.reason instanceof SilentWatchError) throw controller.signal.reason;
    throw error;
  } finally {
    clearTimeout(silence);
    controller.abort();
  }
}

/** Splits a byte stream into lines. An unterminated last line is dropped. */
export async function* linesOf(body: AsyncIterable<Buffer>, path: string): AsyncGenerator<string> {
  let parts: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of body) {
    let start = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, start)) {
      parts.push(chunk.subarray(start, end));
      yield Buffer.concat(parts).toString();
      parts = [];
      bytes = 0;
      start = end + 1;
    }
    const rest = chunk.subarray(start);
    bytes += rest.length;
    if (bytes > MAX_LINE_BYTES)
      throw new MalformedEventError(path, `an event exceeds ${MAX_LINE_BYTES} bytes`);
    if (rest.length > 0) parts.push(rest);
  }
}

/**
 * Parses one line of a watch response.
 *
 * @throws ApiError if the line is an ERROR event, and MalformedEventError if it is not a valid event
 */
export function eventOf(line: string, path: string, readRow?: RowReader): WatchEvent {
  let json: unknown;
  try {
    json = JSON.parse(cutManagedFields(line));
  } catch {
    throw new MalformedEventError(path, 'a line is not JSON');
  }
  const { type, object } = isJsonObject(json) ? json : {};
  switch (type) {
    case 'ERROR': {
      const code = isJsonObject(object) && typeof object['code'] === 'number' ? object['code'] : 500;
      throw new ApiError(`watch of ${path}`, code, object);
    }
    case 'BOOKMARK':
      if (isJsonObject(object) && isJsonObject(object['metadata'])) {
        return { type, object: object as unknown as KubeObject };
      }
      break;
    case 'ADDED':
    case 'MODIFIED':
    case 'DELETED':
      if (readRow !== undefined && isJsonObject(object)) return { type, object: readRow(object) };
      if (isKubeObject(object)) return { type, object };
      break;
    default:
  }
  throw new MalformedEventError(path, 'a line is not an event with an object');
}
