// An API server in the test's process. `api-contract.ts` compares it with a real one.
//
// It throws a NotImplementedError for a resource, parameter, selector or patch that it does not know. It has no RBAC, no
// CEL, no schemas of built-in resources and no controllers. So it collects no garbage, deletes a pod at once, and accepts
// objects in a namespace that was never created. A watch has no time limit.

import type { Readable } from 'node:stream';
import type { ApiClient, ApiRequest } from '../api-client.ts';
import { ApiError, ConnectionError } from '../api-error.ts';
import type { KubeObject } from '../kube-object.ts';
import { NotImplementedError, StatusError } from './memory-errors.ts';
import { copyJson, MemoryServer } from './memory-server.ts';
import { MemoryWatch } from './memory-watch.ts';
import type { Webhook } from './memory-webhooks.ts';

const ACCESS_REVIEW = /^\/apis\/authorization\.k8s\.io\/v1\/(self)?subjectaccessreviews$/;
const USER_REVIEW = '/apis/authentication.k8s.io/v1/selfsubjectreviews';
/** That of `createApiClient`. */
const REQUEST_TIMEOUT_MS = 30_000;

/** Before or after a request takes effect. */
type Moment = 'before' | 'after';
type RequestFilter = (request: ApiRequest, username: string) => boolean;

export interface ApiUser {
  readonly username: string;
  readonly groups?: readonly string[];
  /** Called with each warning of a response. */
  readonly onWarning?: (text: string) => void;
}

export interface HeldRequests {
  /** Resolves with the first request that is held. */
  readonly arrived: Promise<ApiRequest>;
  /** The number of requests that are waiting. */
  count(): number;
  /** Lets them continue, and holds no further ones. */
  release(): void;
}

interface Hold {
  readonly matches: RequestFilter;
  readonly moment: Moment;
  readonly onArrival: (request: ApiRequest) => void;
  readonly waiting: Set<() => void>;
}

export class MemoryApi {
  /** A client of the user `admin`. */
  readonly client: ApiClient = this.connect({ username: 'admin' });
  /** Each request that was sent, except for watches, such as `POST /apis/…`. */
  readonly requests: string[] = [];
  /** The requests that it could not serve. Programs catch errors and retry, so a test checks that this stays empty. */
  readonly unimplemented: string[] = [];
  /** False stands for the CRDs of a newer version, which have other fields and values. */
  enforcesSchemas = true;
  /** Called in this order. */
  webhooks: readonly Webhook[] = [];
  /** Called before and after each request takes effect. The client receives any error that it throws. */
  intercept: (moment: Moment, request: ApiRequest, username: string) => void | Promise<void> = () =>
    undefined;
  /** Answers access reviews. By default, users have Kubernetes' own verbs, and not the custom verb `pause`. */
  authorize: (username: string, attributes: Readonly<Record<string, string>>) => boolean = (_, { verb }) =>
    verb !== 'pause';

  readonly #server: MemoryServer;
  readonly #holds = new Set<Hold>();
  readonly #eventHolds = new Set<{ readonly matches: RequestFilter }>();
  readonly #watches = new Set<MemoryWatch>();

  constructor(now: () => Date) {
    this.#server = new MemoryServer(now);
  }

  connect(user: ApiUser): ApiClient {
    return {
      request: async (request) => await this.#request(request, user),
      stream: async (request) => await this.#stream(request, user.username),
    };
  }

  /**
   * Stores an object with its status and its defaults, without validation and webhooks. The object may state its uid, generation and creation
   * time. An unknown resource is installed as a custom resource.
   */
  put(path: string, object: Readonly<Record<string, unknown>>): KubeObject {
    return this.#server.put(path, object);
  }

  /** Ignores finalizers and webhooks. */
  remove(path: string): void {
    this.#server.remove(path);
  }

  get(path: string): KubeObject | undefined {
    return this.#server.get(path);
  }

  /** In the order of creation. */
  list(collection: string): readonly KubeObject[] {
    return this.#server.list(collection);
  }

  /** Delays the matching requests on their way to the server, or their responses. Their signals and time limits apply. */
  hold(matches: RequestFilter, moment: Moment = 'before'): HeldRequests {
    const arrival = Promise.withResolvers<ApiRequest>();
    const hold: Hold = { matches, moment, onArrival: arrival.resolve, waiting: new Set() };
    this.#holds.add(hold);
    return {
      arrived: arrival.promise,
      count: () => hold.waiting.size,
      release: () => {
        this.#holds.delete(hold);
        for (const resume of hold.waiting) resume();
      },
    };
  }

  /** Delays the events of the matching watches, so that their caches fall behind. */
  holdEvents(matches: RequestFilter): Pick<HeldRequests, 'release'> {
    const hold = { matches };
    this.#eventHolds.add(hold);
    return {
      release: () => {
        this.#eventHolds.delete(hold);
        for (const watch of this.#watches) watch.flush();
      },
    };
  }

  /** Closes watches as the server does at their time limit. Held events are not sent. */
  endWatches(matches: RequestFilter = () => true): void {
    for (const watch of this.#watches) if (matches(watch.request, watch.username)) watch.stream.end();
  }

  /** A real server does this about once a minute. */
  sendBookmarks(matches: RequestFilter = () => true): void {
    for (const watch of this.#watches) if (matches(watch.request, watch.username)) watch.sendBookmark();
  }

  async #request(request: ApiRequest, user: ApiUser): Promise<unknown> {
    const { username, groups = [], onWarning } = user;
    const sent = { ...request, body: copyJson(request.body) };
    await this.#send(request, username);
    this.requests.push(describe(request));
    const warnings = new Set<string>();
    let response: object;
    try {
      if ((request.method ?? 'GET') === 'GET') response = this.#server.read(sent);
      else if (ACCESS_REVIEW.test(request.path)) response = this.#reviewAccess(sent, username);
      else if (request.path === USER_REVIEW) response = { status: { userInfo: { username, groups } } };
      else {
        const warn = (text: string): void => void warnings.add(text);
        const { webhooks, enforcesSchemas } = this;
        response = await this.#server.write(sent, { username, groups, warn, webhooks, enforcesSchemas });
      }
    } catch (error) {
      await this.#wait('after', request, username);
      throw this.#toClientError(request, error);
    } finally {
      if (request.ignoresWarnings !== true) for (const text of warnings) onWarning?.(text);
    }
    await this.intercept('after', request, username);
    await this.#wait('after', request, username);
    return copyJson(response);
  }

  async #stream(request: ApiRequest, username: string): Promise<Readable> {
    await this.#send(request, username);
    try {
      const watch = new MemoryWatch({
        store: this.#server.store,
        collection: this.#server.resolveWatch(request),
        request,
        username,
        isHeld: () => [...this.#eventHolds].some(({ matches }) => matches(request, username)),
      });
      watch.start();
      this.#watches.add(watch);
      return watch.stream.once('close', () => this.#watches.delete(watch));
    } catch (error) {
      throw this.#toClientError(request, error);
    }
  }

  async #send(request: ApiRequest, username: string): Promise<void> {
    await this.intercept('before', request, username);
    request.signal?.throwIfAborted();
    request.beforeSend?.();
    await this.#wait('before', request, username);
    request.signal?.throwIfAborted();
  }

  async #wait(moment: Moment, request: ApiRequest, username: string): Promise<void> {
    for (const hold of this.#holds) {
      if (hold.moment === moment && hold.matches(request, username)) await waitForRelease(hold, request);
    }
  }

  #reviewAccess({ body }: ApiRequest, username: string): object {
    const review = body as { spec: { user?: string; resourceAttributes?: Record<string, string> } };
    const { user = username, resourceAttributes } = review.spec;
    if (resourceAttributes === undefined)
      throw new NotImplementedError('access reviews of other than resources');
    return { ...review, status: { allowed: this.authorize(user, resourceAttributes) } };
  }

  #toClientError(request: ApiRequest, error: unknown): unknown {
    if (error instanceof StatusError) return new ApiError(describe(request), error.code, error.status);
    if (error instanceof NotImplementedError)
      this.unimplemented.push(`${describe(request)}: ${error.message}`);
    return error;
  }
}

/** @param options.now the clock for the timestamps of objects */
export function createMemoryApi({ now = () => new Date() }: { readonly now?: () => Date } = {}): MemoryApi {
  return new MemoryApi(now);
}

async function waitForRelease({ waiting, onArrival }: Hold, request: ApiRequest): Promise<void> {
  const { signal, timeoutMs = REQUEST_TIMEOUT_MS } = request;
  signal?.throwIfAborted();
  const { promise, resolve, reject } = Promise.withResolvers<undefined>();
  const resume = (): void => resolve(undefined);
  const abort = (): void => reject(signal?.reason);
  const timer = setTimeout(
    () => reject(new ConnectionError(describe(request), `timeout after ${timeoutMs} ms`)),
    timeoutMs,
  );
  signal?.addEventListener('abort', abort);
  waiting.add(resume);
  onArrival(request);
  try {
    await promise;
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', abort);
    waiting.delete(resume);
  }
}

function describe({ method = 'GET', path }: ApiRequest): string {
  return `${method} ${path}`;
}
