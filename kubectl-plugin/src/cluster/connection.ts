// This file connects a command to the API server. It sets up TLS, the proxy, the login and impersonation, and handles
// timeouts and retries. Unlike in kubectl, a request has a timeout even without `--request-timeout`.
import { setTimeout as sleep } from 'node:timers/promises';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { KubeConfig } from '@kubernetes/client-node';
import {
  type ApiClient,
  createApiClient,
  type ApiRequest,
  mayChangeObjects,
} from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { createPooledConfig } from '@runtime-enforcer/kube/pooled-config';
import { kubectl } from '../base/command.ts';
import { prose } from '../base/prose.ts';
import { parseTimeout } from '../base/duration.ts';
import { PluginError } from '../base/plugin-error.ts';
import {
  type CredentialProgram,
  createCredentialProgram,
  createCredentialProgramUser,
} from './credential-program.ts';
import { ClusterReader } from './cluster-reader.ts';
import type { KubeFlags } from './kube-flags.ts';
import { type Impersonation, readKubeconfig, readPodAccount } from './kubeconfig.ts';
import { proxyFromEnvironment } from '@runtime-enforcer/api/platform/proxy-environment';
import { type Target, resolveTarget } from './target.ts';
import { clusterNowMs, observeServerTime } from '../base/cluster-clock.ts';
import { PLUGIN_MANAGER } from '@runtime-enforcer/api/resources/api-names';

const REQUEST_TIMEOUT_MS = 30_000;
/** How long a credential program may run by default. A login may wait for a password or a second device. */
const LOGIN_TIMEOUT_MS = 300_000;
/** How often a request is retried when the server answers with Retry-After. client-go has the same limit. */
const MAX_RETRIES = 10;
const MAX_RETRY_AFTER_MS = 60_000;
const REQUEST_LOG_LEVEL = 6;

/** The API server's warnings that were already printed. All connections share the set, so none is printed twice. */
const printedWarnings = new Set<string>();

/** An API server, and the namespace that commands work in. */
export interface Connection {
  readonly client: ApiClient;
  /** Reads through `client`, and remembers the answers. Code that waits for a change must not use it. */
  readonly reader: ClusterReader;
  readonly namespace: string;
  /** The name of the kubeconfig context, if one is used. */
  readonly contextName?: string | undefined;
  close(): Promise<void>;
}

/** A connection to which no command has added its reader yet. */
export type PlainConnection = Omit<Connection, 'reader'>;

export interface ConnectionOptions {
  readonly flags: KubeFlags;
  /** Prints a line for the user. It receives the API server's warnings, and with `-v 6` a line for each request. */
  readonly note: (line: string) => void;
  /** Whether the kubeconfig's credential program may prompt the user on the terminal. */
  readonly interactive: boolean;
}

/**
 * Creates the API client without sending a request. Throws if the kubeconfig cannot be read, if the kubeconfig or a
 * flag is invalid, or if an `oidc` token needs to be refreshed.
 */
export function connect(options: ConnectionOptions): PlainConnection {
  const { flags } = options;
  const kubeconfig = readKubeconfig(flags.kubeconfig, process.env);
  const target = withProxy(resolveTarget(kubeconfig, flags, readPodAccount(process.env)));
  checkOidcToken(target);
  const credentials = credentialsOf(target, options);
  // The API server needs a header of its own for each impersonated group. kubectl too reads DISABLE_HTTP2.
  const allowsHttp2 = target.impersonation === undefined && !process.env['DISABLE_HTTP2'];
  const load = (config: KubeConfig): void => {
    if (credentials !== undefined) config.addAuthenticator(credentials);
    const user = credentials === undefined ? target.user : createCredentialProgramUser(target.user);
    config.loadFromClusterAndUser(target.cluster, user);
  };
  const pool = createPooledConfig(load, { allowsHttp2 });
  if (target.impersonation !== undefined) impersonate(pool.config, target.impersonation);
  const warnOnce = (text: string): void => {
    if (!printedWarnings.has(text)) options.note(`warning: ${escapeUnprintable(text)}`);
    printedWarnings.add(text);
  };
  const client = withRequestOptions(createApiClient(pool, warnOnce, observeServerTime), options, credentials);
  const acceptsGzip = target.cluster.disableCompression !== true;
  return {
    client: { ...client, request: async (request) => await client.request({ ...request, acceptsGzip }) },
    namespace: target.namespace,
    contextName: target.contextName,
    close: async () => await pool.close(),
  };
}

/**
 * Returns the connection with a reader that has read nothing yet. The reader forgets its answers after each write of
 * the returned client, except a dry run.
 */
export function withNewReader(connection: PlainConnection): Connection {
  const { client } = connection;
  const reader = new ClusterReader(client);
  const request: ApiClient['request'] = async (given) => {
    try {
      return await client.request(given);
    } finally {
      if (mayChangeObjects(given)) reader.forget();
    }
  };
  return { ...connection, client: { ...client, request }, reader };
}

/** Adds the proxy from the environment variables, unless the kubeconfig or `--proxy-url` already sets a proxy. */
function withProxy(target: Target): Target {
  const { cluster } = target;
  const proxyUrl = cluster.proxyUrl ?? proxyFromEnvironment(cluster.server, process.env);
  return proxyUrl === undefined ? target : { ...target, cluster: { ...cluster, proxyUrl } };
}

/**
 * Throws a clear error if the token of the kubeconfig's `oidc` auth provider has expired. The client library would try
 * to refresh the token, and fail with an error that names no cause.
 */
function checkOidcToken({ user }: Target): void {
  const provider = user.authProvider as { name?: string; config?: Record<string, unknown> } | undefined;
  if (provider?.name !== 'oidc' || provider.config?.['refresh-token'] === undefined) return;
  const [, payload = ''] = String(provider.config['id-token']).split('.');
  const expirySeconds = Number(/"exp"\s*:\s*(\d+)/.exec(Buffer.from(payload, 'base64url').toString())?.[1]);
  if (expirySeconds * 1_000 < clusterNowMs()) {
    throw new PluginError(
      'the token of auth-provider oidc has expired, and only kubectl can refresh it',
      prose`run \`${kubectl`version`}\`, and then this command again`,
    );
  }
}

/** Adds the impersonation headers to every request. The client library can impersonate only a user, not groups. */
function impersonate(config: KubeConfig, { user, uid, groups, extra }: Impersonation): void {
  const authenticate = config.applySecurityAuthentication.bind(config);
  config.applySecurityAuthentication = async (context) => {
    await authenticate(context);
    context.setHeaderParam('Impersonate-User', toUtf8Bytes(user));
    if (uid !== undefined) context.setHeaderParam('Impersonate-Uid', toUtf8Bytes(uid));
    const repeated = new Map<string, readonly string[]>(
      [...extra].map(([key, values]) => [`Impersonate-Extra-${encodeURIComponent(key)}`, values]),
    );
    if (groups.length > 0) repeated.set('Impersonate-Group', groups);
    // Each value needs its own header. The library passes arrays through, although its types forbid them.
    for (const [name, values] of repeated)
      context.setHeaderParam(name, values.map(toUtf8Bytes) as unknown as string);
  };
}

/** Returns a string with one character for each byte of the UTF-8 encoding, because undici sends headers as Latin-1. */
function toUtf8Bytes(text: string): string {
  return Buffer.from(text).toString('latin1');
}

function credentialsOf(
  { user, cluster }: Target,
  { flags, interactive }: ConnectionOptions,
): CredentialProgram | undefined {
  const exec: unknown = user.exec;
  if (exec === null || exec === undefined) return undefined;
  return createCredentialProgram({
    exec,
    cluster,
    interactive,
    timeoutMs: timeoutOf(flags) ?? LOGIN_TIMEOUT_MS,
  });
}

/** Returns `--request-timeout` in milliseconds, or undefined if the option is unset or 0. */
function timeoutOf({ requestTimeout }: KubeFlags): number | undefined {
  const given = requestTimeout === undefined ? 0 : parseTimeout(requestTimeout, '--request-timeout');
  return given > 0 ? given : undefined;
}

function withRequestOptions(
  client: ApiClient,
  { flags, note }: ConnectionOptions,
  credentials: CredentialProgram | undefined,
): ApiClient {
  const timeoutMs = timeoutOf(flags) ?? REQUEST_TIMEOUT_MS;
  const isLogged = (flags.verbosity ?? 0) >= REQUEST_LOG_LEVEL;
  const timed = async <T>(request: ApiRequest, work: (prepared: ApiRequest) => Promise<T>): Promise<T> => {
    const isWrite = request.method !== undefined && request.method !== 'GET';
    const fieldManager = request.query?.['fieldManager'] ?? PLUGIN_MANAGER;
    const query = isWrite ? { ...request.query, fieldManager } : { ...request.query };
    const start = performance.now();
    try {
      return await work({ timeoutMs, ...request, query });
    } finally {
      if (isLogged)
        note(`${request.method ?? 'GET'} ${request.path} (${Math.round(performance.now() - start)} ms)`);
    }
  };
  const retried = async <T>(request: ApiRequest, work: (prepared: ApiRequest) => Promise<T>): Promise<T> => {
    let waitLeftMs = timeoutOf(flags) ?? Infinity;
    let mayLogInAgain = true;
    for (let retries = 0; ; retries++) {
      const credential = await credentials?.ready();
      try {
        return await timed(request, work);
      } catch (error) {
        if (!(error instanceof ApiError)) throw error;
        if (error.code === 401 && credential !== undefined && mayLogInAgain) {
          credential.expire();
          mayLogInAgain = false;
          continue;
        }
        const waitMs = error.code === 429 || error.code >= 500 ? (error.retryAfterMs ?? Infinity) : Infinity;
        if (retries >= MAX_RETRIES || waitMs > Math.min(MAX_RETRY_AFTER_MS, waitLeftMs)) throw error;
        waitLeftMs -= waitMs;
        await sleep(waitMs, undefined, { signal: request.signal });
      }
    }
  };
  return {
    request: async (request) => await retried(request, async (each) => await client.request(each)),
    stream: async (request) => await retried(request, async (each) => await client.stream(each)),
  };
}
