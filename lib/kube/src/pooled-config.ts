// Makes the requests of the Kubernetes client library share their connections, and trust what kubectl trusts.

import type { AgentOptions } from 'node:https';
import { type ConnectionOptions, createSecureContext, getCACertificates } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { type Cluster, KubeConfig } from '@kubernetes/client-node';
import { Agent, type buildConnector, type Dispatcher, ProxyAgent } from 'undici';
import { type TokenFile, createTokenFile, createTokenFileUser, tokenPathOf } from './token-file.ts';

const CONNECT_TIMEOUT_MS = 10_000;
/** Less than the 90 s after which an API server closes idle connections, so that no request fails because of it. */
const IDLE_MS = 60_000;
/** Each open watch uses one connection. */
export const MAX_CONNECTIONS = 32;

/** The API server's address, the client's credentials, and the shared connections. */
export interface PooledConfig {
  /** For typed calls: `config.makeApiClient(CoreV1Api)` uses the same connections. */
  readonly config: KubeConfig;
  readonly tokens: TokenFile;
  /** Closes all connections. No request may follow. */
  close(): Promise<void>;
}

/**
 * Prepares a configuration whose requests share connections. The client opens a new pool, and so a TLS connection,
 * for every request; here one lives until the server, the CA or the client's certificate change in content.
 *
 * @param load fills the empty configuration, for example `(config) => config.loadFromCluster()`
 */
export function createPooledConfig(load: (config: KubeConfig) => void): PooledConfig {
  const config = new KubeConfig();
  const tokens = createTokenFile();
  config.addAuthenticator(tokens);
  load(config);
  // The client library caches a rejected token for a minute.
  config.users = config.users.map((user) => {
    const path = tokenPathOf(user);
    return path === undefined ? user : createTokenFileUser(user.name, path);
  });

  let pool: { readonly key: readonly unknown[]; readonly dispatcher: Dispatcher } | undefined;
  const retired = new Set<Dispatcher>();

  function dispatcherFor(cluster: Cluster | null, agentOptions: AgentOptions): Dispatcher {
    const key = poolKey(cluster, agentOptions);
    if (pool !== undefined && isDeepStrictEqual(pool.key, key)) return pool.dispatcher;
    if (pool !== undefined) retire(pool.dispatcher);
    pool = { key, dispatcher: openDispatcher(config, cluster, agentOptions) };
    return pool.dispatcher;
  }

  /** Requests on the previous pool may complete, also open watches. */
  function retire(dispatcher: Dispatcher): void {
    retired.add(dispatcher);
    void dispatcher.close().then(() => retired.delete(dispatcher));
  }

  // Private in the client's types, and the only place where its connections can be shared. A test pins the method.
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

function openDispatcher(config: KubeConfig, cluster: Cluster | null, agentOptions: AgentOptions): Dispatcher {
  const options = config.createDispatcherOptions(cluster, agentOptions);
  if (options.type === 'proxy') {
    const { uri, requestTls, connect } = options;
    // kubectl verifies a proxy with the cluster's authority. A public proxy is accepted too: it only carries the tunnel.
    const proxyTls = uri.startsWith('https:')
      ? withTrust({ ca: [requestTls.ca ?? [], readSystemAuthorities()].flat() })
      : {};
    return new ProxyAgent({
      uri,
      connect,
      requestTls: withTrust(requestTls),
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
    // On one HTTP/2 connection, a watch that is not read can block other requests.
    allowH2: false,
    connections: MAX_CONNECTIONS,
    keepAliveTimeout: IDLE_MS,
    keepAliveMaxTimeout: IDLE_MS,
    // Requests and watches have deadlines of their own.
    headersTimeout: 0,
    bodyTimeout: 0,
    connect: {
      ...(withTrust(options.type === 'agent' ? options.connect : {}) as buildConnector.BuildOptions),
      timeout: CONNECT_TIMEOUT_MS,
    },
  });
}

/** As in Go, a named authority need not be a root, and the system's authorities count only if none is named. */
function withTrust(tls: ConnectionOptions): ConnectionOptions {
  const anchored = { ...tls, allowPartialTrustChain: true };
  if (tls.ca !== undefined || tls.rejectUnauthorized === false) return anchored;
  // All connections share the context, so that its hundreds of certificates are parsed once.
  return { ...tls, secureContext: createSecureContext({ ...anchored, ca: readSystemAuthorities() }) };
}

/** Those of the operating system or of SSL_CERT_FILE and SSL_CERT_DIR, and Node's own with NODE_EXTRA_CA_CERTS. */
function readSystemAuthorities(): string[] {
  return [...getCACertificates('system'), ...getCACertificates('default')];
}
