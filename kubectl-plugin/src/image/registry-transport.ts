// Sends HTTP requests to image registries. It handles proxies, redirects and retries, and uses the certificates that
// are configured for Docker and Podman.
import { globSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { getCACertificates, type SecureContextOptions } from 'node:tls';
import { Agent, type Dispatcher, ProxyAgent, request } from 'undici';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { proxyFromEnvironment } from '@runtime-enforcer/api/platform/proxy-environment';
import { retryAfterMs } from '@runtime-enforcer/kube/api-error';
import { readInput } from '../base/input-file.ts';
import { PluginError } from '../base/plugin-error.ts';

const IDLE_TIMEOUT_MS = 60_000;
const MAX_REDIRECTS = 10;
const BACKOFF_MS = [250, 1_000];
/** The most retries of one request if the server asks for them with a `Retry-After` header. */
const MAX_ASKED_RETRIES = 5;
const MAX_ASKED_WAIT_MS = 120_000;
const TRANSIENT_STATUSES = new Set([429, 500, 502, 503, 504]);
const TRANSIENT_ERRORS = new Set(['ECONNRESET', 'EPIPE', 'EAI_AGAIN', 'UND_ERR_SOCKET']);
const NOT_TLS = /WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|EPROTO/;

export interface RegistryRequest {
  readonly accept?: string;
  readonly range?: string | undefined;
  /**
   * The `Authorization` header to send to each origin. After a redirect, the new origin gets only its own header, and
   * never the credentials for the previous origin.
   */
  readonly authorizations?: ReadonlyMap<string, string | undefined>;
  /** The HTTP method, which is GET by default. */
  readonly method?: 'GET' | 'POST' | 'DELETE';
  /** A form to send as the body. The request is then a POST, and follows no redirect. */
  readonly form?: URLSearchParams;
}

export interface RegistryResponse extends Dispatcher.ResponseData {
  /** The URL that gave this response, after all redirects. */
  readonly url: URL;
}

/** An HTTP client for one registry, its token service, and the storage to which it redirects. */
export interface RegistryTransport extends AsyncDisposable {
  /**
   * Sends a request, follows redirects and retries transient failures. Throws a PluginError if there is no response.
   */
  send(url: URL, options: RegistryRequest): Promise<RegistryResponse>;
}

/** Thrown if a server does not answer the TLS handshake with TLS, for example because it serves plain HTTP. */
export class NotTlsError extends PluginError {}

/** Thrown if a server's certificate is not trusted, for example because no known authority has signed it. */
export class UntrustedError extends PluginError {}

/**
 * Creates the HTTP client for a registry.
 * @param authorityFiles files with CA certificates to trust besides those of the system, Docker and Podman
 */
export async function createRegistryTransport(
  registry: string,
  authorityFiles: readonly string[],
  environment: NodeJS.ProcessEnv,
): Promise<RegistryTransport> {
  const tls = await readTlsOptions(registry, authorityFiles, environment);
  /** The connection pool for each proxy URL. The key is undefined for direct connections. */
  const dispatchers = new Map<string | undefined, Dispatcher>();
  return {
    async send(first, options) {
      let url = first;
      for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects++) {
        const proxy = proxyFromEnvironment(url.href, environment);
        const dispatcher = dispatchers.getOrInsertComputed(proxy, () => createDispatcher(proxy, tls));
        const response = await sendWithRetries(url, dispatcher, options);
        const { location } = response.headers;
        const isRedirect = Math.floor(response.statusCode / 100) === 3 && typeof location === 'string';
        if (!isRedirect || options.form) return { ...response, url };
        await response.body.dump();
        url = new URL(location, url);
      }
      throw new PluginError(`${first.host} redirects more than ${MAX_REDIRECTS} times`);
    },
    async [Symbol.asyncDispose]() {
      for (const dispatcher of dispatchers.values()) await dispatcher.destroy();
    },
  };
}

function createDispatcher(proxy: string | undefined, tls: SecureContextOptions): Dispatcher {
  // Without this option, NODE_TLS_REJECT_UNAUTHORIZED=0 in the environment would turn off the check of certificates.
  const verified = { rejectUnauthorized: true };
  const requestTls = { ...tls, ...verified };
  if (proxy === undefined) return new Agent({ connect: requestTls });
  return new ProxyAgent({ uri: proxy, requestTls, proxyTls: { ca: tls.ca, ...verified } });
}

async function sendWithRetries(
  url: URL,
  dispatcher: Dispatcher,
  { method = 'GET', accept, range, authorizations, form }: RegistryRequest,
): Promise<Dispatcher.ResponseData> {
  const headers = {
    accept,
    range,
    authorization: authorizations?.get(url.origin),
    'content-type': form && 'application/x-www-form-urlencoded',
    'user-agent': `runtime-enforcer/${PRODUCT_VERSION}`,
  };
  let askedMs = 0;
  for (let attempt = 0; ; attempt++) {
    let backoffMs = BACKOFF_MS[attempt];
    try {
      const response = await request(url, {
        dispatcher,
        headers,
        method: form ? 'POST' : method,
        body: form?.toString() ?? null,
        headersTimeout: IDLE_TIMEOUT_MS,
        bodyTimeout: IDLE_TIMEOUT_MS,
      });
      const waitMs = retryAfterMs(response.headers['retry-after'], Date.now());
      if (waitMs !== undefined) {
        askedMs += waitMs;
        backoffMs = attempt < MAX_ASKED_RETRIES && askedMs <= MAX_ASKED_WAIT_MS ? waitMs : undefined;
      }
      if (backoffMs === undefined || !TRANSIENT_STATUSES.has(response.statusCode)) return response;
      await response.body.dump();
    } catch (error) {
      const cause = error as NodeJS.ErrnoException;
      if (backoffMs === undefined || !TRANSIENT_ERRORS.has(cause.code ?? ''))
        throw toConnectionError(url, cause);
    }
    await delay(backoffMs);
  }
}

/**
 * Reads the CA certificates and the client certificate for a registry from the `certs.d/REGISTRY` directories of Docker
 * and Podman. There, `.crt` files are authorities, and a `.cert` file with its `.key` is a client certificate.
 */
async function readTlsOptions(
  registry: string,
  authorityFiles: readonly string[],
  { HOME = homedir() }: NodeJS.ProcessEnv,
): Promise<SecureContextOptions> {
  const files = [join(HOME, '.config/containers'), join(HOME, '.docker'), '/etc/containers', '/etc/docker']
    .map((directory) => join(directory, 'certs.d', registry))
    .flatMap((cwd) => globSync('*', { cwd }).map((name) => join(cwd, name)));
  const authorities = [...authorityFiles, ...files.filter((file) => file.endsWith('.crt'))];
  const own = await Promise.all(authorities.map(async (file) => await readInput(file)));
  const ca = [...getCACertificates('default'), ...getCACertificates('system'), ...own];
  const client = files.find((file) => file.endsWith('.cert'));
  if (client === undefined) return { ca };
  return { ca, cert: await readInput(client), key: await readInput(client.replace(/cert$/, 'key')) };
}

function toConnectionError({ host }: URL, cause: NodeJS.ErrnoException): PluginError {
  const { code = '', message } = cause;
  if (NOT_TLS.test(code)) {
    const remedy = `to connect without encryption, pass --plain-http ${host}`;
    return new NotTlsError(`${host} does not use TLS`, remedy, { cause });
  }
  if (/CERT_|SELF_SIGNED|UNABLE_TO_/.test(code)) {
    const remedy = `pass --registry-ca FILE, or store the CA as ~/.docker/certs.d/${host}/ca.crt`;
    return new UntrustedError(`the certificate of ${host} is not trusted (${message})`, remedy, { cause });
  }
  const remedy = 'check the name of the registry, the network and HTTPS_PROXY';
  return new PluginError(`unable to connect to ${host}: ${message || code}`, remedy, { cause });
}
