import { randomUUID } from 'node:crypto';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ApiClient, createApiClient } from '@runtime-enforcer/kube/api-client';
import { type PooledConfig, createPooledConfig } from '@runtime-enforcer/kube/pooled-config';
import { createTokenFileUser } from '@runtime-enforcer/kube/token-file';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { createRunDirectory } from '../vm/run-directory.ts';
import { apiServerCommand, etcdCommand, betaArguments, prepareEgressProxy } from './api-server.ts';
import { type ClusterCredentials, makeClusterCredentials } from './cluster-credentials.ts';
import { type Etcd, etcdBinaries } from './etcd-binary.ts';
import { kubernetesBinary, testedKubernetesVersion } from './kubernetes-binary.ts';
import { freePorts } from './port.ts';
import { type ServerProcess, startServer } from './server-process.ts';
import { waitUntilReady } from './server-ready.ts';
import { ensureServiceAccount, type Grants, requestToken } from './service-account.ts';
import { startWorkloadControllers } from './workload-controllers.ts';

const PORT_ATTEMPTS = 3;
/** A real control plane is down for at least this long. */
const RESTORE_OUTAGE_MS = 5_000;

/** A client with its credentials and connections. */
export interface ClusterClient extends PooledConfig {
  readonly client: ApiClient;
}

/** A service account with a token file, as in a pod. */
export interface ServiceAccountClient extends ClusterClient {
  readonly tokenFile: string;
  /** Writes another token into the file: a fresh one, or the text given. */
  renewToken(token?: string): Promise<void>;
}

export interface ServiceAccountOptions extends Grants {
  /** Another address than the API server's own, for example that of a proxy. */
  readonly server?: string;
}

/** etcd and kube-apiserver of this machine, with RBAC and an authority of their own. */
export interface ControlPlane {
  /** `https://127.0.0.1:PORT` */
  readonly url: string;
  readonly credentials: ClusterCredentials;
  /** A member of `system:masters`: RBAC does not bind it. */
  readonly admin: ClusterClient;
  readonly apiServer: ServerProcess;
  /** Creates a service account with exactly the given permissions, its namespace, and a client. */
  serviceAccount(
    namespace: string,
    name: string,
    options?: ServiceAccountOptions,
  ): Promise<ServiceAccountClient>;
  /**
   * Starts kube-controller-manager and kube-scheduler if needed, and waits until they are ready. Install CRDs first:
   * the garbage collector discovers resources at its start and then every 30 seconds.
   */
  startControllers(): Promise<void>;
  /** Ends the API server, waits as long as asked, starts it again on the same port and waits until it is ready. */
  restartApiServer(downMs?: number, furtherArguments?: readonly string[]): Promise<void>;
  /** Compacts etcd, so that older resource versions expire. */
  compact(): Promise<void>;
  /**
   * Saves a snapshot of etcd. The function that it returns stops the API server and etcd, restores the snapshot without
   * raising its revision, and waits until both are ready again.
   */
  snapshot(): Promise<() => Promise<void>>;
  /** Ends everything and removes every file. May be called again. */
  stop(): Promise<void>;
}

export interface ControlPlaneOptions {
  /** The Kubernetes version; the default is the tested one. */
  readonly version?: string;
  /** The Debian release whose etcd runs. */
  readonly etcdSuite?: string;
  /** Further arguments of the API server. */
  readonly apiServerArguments?: readonly string[];
  /**
   * Addresses besides 127.0.0.1, in a network namespace without a route to other machines. The API server then listens
   * on all addresses, and may call any. Otherwise it can call only the addresses of this machine's interfaces.
   */
  readonly addresses?: readonly string[];
  /** The port of the API server; the default is a free one. */
  readonly port?: number;
}

/**
 * Starts a control plane on free ports of 127.0.0.1: ready in a few seconds once its programs are built.
 *
 * @throws Error with the end of the logs when it is not ready within a minute; nothing is left behind then
 */
export async function startControlPlane(options: ControlPlaneOptions = {}): Promise<ControlPlane> {
  const etcd = await etcdBinaries(options.etcdSuite);
  const version = options.version ?? testedKubernetesVersion();
  const program = await kubernetesBinary('kube-apiserver', version);
  for (let attempt = 1; ; attempt++) {
    try {
      return await startOnce(etcd, program, version, options);
    } catch (error) {
      // Another process may have taken a port that was free when we looked.
      if (attempt === PORT_ATTEMPTS || !String(error).includes('address already in use')) throw error;
    }
  }
}

async function startOnce(
  etcd: Etcd,
  program: string,
  version: string,
  options: ControlPlaneOptions,
): Promise<ControlPlane> {
  const directory = await createRunDirectory();
  const servers: ServerProcess[] = [];
  const clients: PooledConfig[] = [];

  async function stop(): Promise<void> {
    await Promise.all(clients.splice(0).map(async (client) => await client.close()));
    // Without etcd, an API server takes minutes to exit.
    for (const server of servers.splice(0).reverse()) await server.stop();
    await rm(directory, { recursive: true, force: true });
  }

  try {
    const credentials = await makeClusterCredentials(directory, options.addresses);
    const [etcdPort = 0, peerPort = 0, freePort = 0] = await freePorts(3);
    const apiPort = options.port ?? freePort;
    const etcdUrl = `http://127.0.0.1:${etcdPort}`;
    const startEtcd = () =>
      startServer('etcd', etcdCommand(etcd.server, directory, etcdUrl, peerPort), logOf('etcd'));
    servers.push(startEtcd());
    const url = `https://127.0.0.1:${apiPort}`;
    const command = [
      ...apiServerCommand(program, credentials, etcdUrl, apiPort),
      ...betaArguments(version),
      ...(options.apiServerArguments ?? []),
    ];
    if (options.addresses === undefined) {
      const proxy = await prepareEgressProxy(directory);
      servers.push(startServer('egress-proxy', proxy.command, logOf('egress-proxy')));
      command.push(proxy.argument);
    } else {
      command.push('--bind-address=0.0.0.0');
    }
    let apiServer = startServer('kube-apiserver', command, logOf('kube-apiserver'));
    servers.push(apiServer);

    const open = (server: string, user: Parameters<PooledConfig['config']['loadFromClusterAndUser']>[1]) => {
      const caData = Buffer.from(credentials.authority.certificate).toString('base64');
      const pool = createPooledConfig((config) =>
        config.loadFromClusterAndUser({ name: 'test', server, caData, skipTLSVerify: false }, user),
      );
      clients.push(pool);
      return { ...pool, client: createApiClient(pool) };
    };
    const asAdmin = {
      ca: credentials.authority.certificate,
      cert: credentials.admin.certificate,
      key: credentials.admin.key,
    };
    const admin = open(url, {
      name: 'admin',
      certData: Buffer.from(credentials.admin.certificate).toString('base64'),
      keyData: Buffer.from(credentials.admin.key).toString('base64'),
    });
    const ready = async (): Promise<void> =>
      await waitUntilReady('the API server', { port: apiPort, path: '/readyz', ...asAdmin }, servers);
    await ready();
    let controllers: Promise<void> | undefined;
    const restartAround = async (
      outage: () => Promise<void>,
      furtherArguments: readonly string[] = [],
    ): Promise<void> => {
      await apiServer.stop();
      await outage();
      const place = servers.indexOf(apiServer);
      apiServer = startServer('kube-apiserver', [...command, ...furtherArguments], logOf('kube-apiserver'));
      servers[place] = apiServer;
      await ready();
    };

    return {
      url,
      credentials,
      admin,
      get apiServer() {
        return apiServer;
      },
      async serviceAccount(namespace, name, { server = url, ...grants } = {}) {
        await ensureServiceAccount(admin.client, namespace, name, grants);
        const tokenFile = join(directory, `${namespace}.${name}.token`);
        const renewToken = async (token?: string): Promise<void> =>
          await writeFile(tokenFile, token ?? (await requestToken(admin.client, namespace, name)));
        await renewToken();
        return { ...open(server, createTokenFileUser(name, tokenFile)), tokenFile, renewToken };
      },
      async startControllers() {
        controllers ??= startWorkloadControllers({ url, version, directory, credentials, servers });
        await controllers;
      },
      restartApiServer: async (downMs = 0, furtherArguments = []) =>
        await restartAround(() => sleep(downMs), furtherArguments),
      async snapshot() {
        const file = join(directory, `snapshot-${randomUUID()}.db`);
        await runHostCommand([etcd.client, `--endpoints=${etcdUrl}`, 'snapshot', 'save', file]);
        return async () =>
          await restartAround(async () => {
            await servers[0]?.stop();
            await restoreEtcd(etcd.utility, file, join(directory, 'etcd'), peerPort);
            servers[0] = startEtcd();
            await sleep(RESTORE_OUTAGE_MS);
          });
      },
      compact: async () => await compactEtcd(etcd.client, etcdUrl),
      stop,
    };
  } catch (error) {
    const logs = await Promise.all(servers.map(async (server) => await server.logTail()));
    await stop();
    throw new Error(`the control plane did not start: ${String(error)}\n${logs.join('\n')}`, {
      cause: error,
    });
  }

  function logOf(name: string): string {
    return join(directory, `${name}.log`);
  }
}

async function restoreEtcd(etcdutl: string, snapshot: string, data: string, peerPort: number): Promise<void> {
  const peer = `http://127.0.0.1:${peerPort}`;
  const member = [`--initial-advertise-peer-urls=${peer}`, `--initial-cluster=default=${peer}`];
  await rm(data, { recursive: true });
  await runHostCommand([etcdutl, 'snapshot', 'restore', snapshot, `--data-dir=${data}`, ...member]);
}

async function compactEtcd(etcdctl: string, url: string): Promise<void> {
  const env = { ETCDCTL_API: '3' };
  const status = await runHostCommand([etcdctl, `--endpoints=${url}`, 'endpoint', 'status', '-w', 'json'], {
    env,
  });
  const [
    {
      Status: { header },
    },
  ] = JSON.parse(status) as [{ Status: { header: { revision: number } } }];
  await runHostCommand([etcdctl, `--endpoints=${url}`, 'compact', String(header.revision)], { env });
}
