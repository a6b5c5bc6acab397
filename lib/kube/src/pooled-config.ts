// Configures the Kubernetes client library so that its requests share connections, and so that it trusts the same
// certificate authorities as kubectl.

import type { AgentOptions } from 'node:https';
import { type ConnectionOptions, createSecureContext, getCACertificates } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { type Cluster, KubeConfig } from '@kubernetes/client-node';
import { Agent, type buildConnector, type Dispatcher, ProxyAgent } from 'undici';
import { ClientCertificateError } from './api-error.ts';
import { type TokenFile, createTokenFile, createTokenFileUser, tokenPathOf } from './token-file.ts';

const CONNECT_TIMEOUT_MS = 10_000;
/**
 * The time after which the client closes an idle connection. The API server does so after 90 seconds. The client must
 * be first, or it could send a request on a connection that the server is just closing.
 */
const IDLE_MS = 60_000;
/**
 * The most connections that the client opens to the API server, unless it connects through a proxy. Each open watch
 * occupies one connection.
 */
export const MAX_CONNECTIONS = 32;

const HTTP2_OPTIONS = {
  // Unread watches must not fill the connection's window.
  connectionWindowSize: 2 ** 30,
  // The server sends this much of a response before it waits for the client, which is about a compressed list of 500
  // pods. kubectl's 4 MiB are not possible, because a connection of Node.js stalls once its streams hold about 10 MB of
  // unread data. undici's types have the option under `settings`, where undici does not read it.
  initialWindowSize: 512 * 1024,
  // A request that times out leaves its connection open, so retries would fail on the same dead connection. undici
  // closes a connection only if a ping is still unanswered when the next ping is due.
  pingInterval: 15_000,
};

interface PoolOptions {
  /**
   * Whether concurrent requests may share one connection, which saves a short-lived program a TLS handshake for each of
   * them. With HTTP/2, undici joins the values of a repeated header into one.
   */
  readonly allowsHttp2?: boolean;
}

/** The API server's address, the client's credentials, and the shared connections. */
export interface PooledConfig {
  /**
   * The configuration for `@kubernetes/client-node`. All clients that `config.makeApiClient()` creates use the shared
   * pool of connections.
   */
  readonly config: KubeConfig;
  readonly tokens: TokenFile;
  /** Closes all connections. No request may follow. */
  close(): Promise<void>;
}

/**
 * Creates a KubeConfig whose requests share one pool of connections. By default, the client library opens a new TLS
 * connection for every request. The shared pool is replaced only when the server, the proxy or the TLS settings change.
 *
 * @param load fills the empty configuration, for example `(config) => config.loadFromCluster()`
 */
export function createPooledConfig(
  load: (config: KubeConfig) => void,
  poolOptions: PoolOptions = {},
): PooledConfig {
  const config = new KubeConfig();
  const tokens = createTokenFile();
  config.addAuthenticator(tokens);
  load(config);
  // Read token files with our own authenticator. The library's authenticator would keep sending a token for up to a
  // minute after the server has rejected it.
  config.users = config.users.map((user) => {
    const path = tokenPathOf(user);
    return path === undefined ? user : { ...user, ...createTokenFileUser(user.name, path) };
  });

  let pool: { readonly key: readonly unknown[]; readonly dispatcher: Dispatcher } | undefined;
  const retired = new Set<Dispatcher>();

  function dispatcherFor(cluster: Cluster | null, agentOptions: AgentOptions): Dispatcher {
    const key = poolKey(cluster, agentOptions);
    if (pool !== undefined && isDeepStrictEqual(pool.key, key)) return pool.dispatcher;
    if (pool !== undefined) retire(pool.dispatcher);
    pool = { key, dispatcher: openDispatcher(config, cluster, agentOptions, poolOptions) };
    return pool.dispatcher;
  }

  /** Closes a replaced pool once its requests, including open watches, have ended. */
  function retire(dispatcher: Dispatcher): void {
    retired.add(dispatcher);
    void dispatcher.close().then(() => retired.delete(dispatcher));
  }

  // Override `createDispatcher` to make the library share connections. The method is private in the library's types, so
  // a test checks that the library still has it.
  Object.defineProperty(config, 'createDispatcher', { value: dispatcherFor });
  return {
    config,
    tokens,
    async close() {
      const dispatchers = [...retired, ...(pool === undefined ? [] : [pool.dispatcher])];
      await Promise.all(dispatchers.map(async (dispatcher) => await dispatcher.destroy()));
    },
  };
}

function poolKey(cluster: Cluster | null, options: AgentOptions): readonly unknown[] {
  const { ca, cert, key, pfx, passphrase, rejectUnauthorized, servername } = options;
  return [cluster?.server, cluster?.proxyUrl, ca, cert, key, pfx, passphrase, rejectUnauthorized, servername];
}

function openDispatcher(
  config: KubeConfig,
  cluster: Cluster | null,
  agentOptions: AgentOptions,
  { allowsHttp2 = false }: PoolOptions,
): Dispatcher {
  const options = config.createDispatcherOptions(cluster, agentOptions);
  const protocol = { allowH2: allowsHttp2, h2Options: HTTP2_OPTIONS };
  if (options.type === 'proxy') {
    const { uri, requestTls, connect } = options;
    // Like kubectl, verify an HTTPS proxy with the cluster's certificate authority. The system's authorities are
    // accepted too. That does not affect how the API server is verified inside the tunnel.
    const proxyTls = uri.startsWith('https:')
      ? withTrust({ ca: [requestTls.ca ?? [], readSystemAuthorities()].flat() })
      : {};
    return new ProxyAgent({
      ...protocol,
      uri,
      connect,
      requestTls: { ...withTrust(requestTls), allowH2: allowsHttp2 },
      proxyTls,
    } as ProxyAgent.Options);
  }
  if (options.type === 'socks') {
    const create = Reflect.get(KubeConfig.prototype, 'createDispatcher') as (
      this: Pick<KubeConfig, 'createDispatcherOptions'>,
      cluster: Cluster | null,
      options: AgentOptions,
    ) => Dispatcher;
    const trusting = { ...options, requestTls: withTrust(options.requestTls) };
    return create.call({ createDispatcherOptions: () => trusting }, cluster, agentOptions);
  }
  return new Agent({
    ...protocol,
    connections: MAX_CONNECTIONS,
    keepAliveTimeout: IDLE_MS,
    keepAliveMaxTimeout: IDLE_MS,
    // Turn off undici's timeouts, because requests and watches have time limits of their own.
    headersTimeout: 0,
    bodyTimeout: 0,
    connect: {
      ...(withTrust(options.type === 'agent' ? options.connect : {}) as buildConnector.BuildOptions),
      timeout: CONNECT_TIMEOUT_MS,
    },
  });
}

/**
 * Adjusts TLS options so that certificates are verified as in Go programs such as kubectl: the configured certificate
 * authority may be an intermediate one, and the system's authorities are trusted only if none is configured.
 */
function withTrust(tls: ConnectionOptions): ConnectionOptions {
  // If this option were left undefined, NODE_TLS_REJECT_UNAUTHORIZED=0 in the environment would turn the check off.
  const rejectUnauthorized = tls.rejectUnauthorized ?? true;
  const anchored = { ...tls, allowPartialTrustChain: true };
  if (tls.ca === undefined && rejectUnauthorized) anchored.ca = readSystemAuthorities();
  try {
    // Create one context for all connections, so that the certificates and the key are parsed only once.
    return { ...tls, rejectUnauthorized, secureContext: createSecureContext(anchored) };
  } catch (cause) {
    throw new ClientCertificateError(cause);
  }
}

/**
 * Returns the certificate authorities of the operating system (or those in SSL_CERT_FILE and SSL_CERT_DIR), together
 * with the authorities that Node.js bundles and those in NODE_EXTRA_CA_CERTS.
 */
function readSystemAuthorities(): string[] {
  return [...getCACertificates('system'), ...getCACertificates('default')];
}
