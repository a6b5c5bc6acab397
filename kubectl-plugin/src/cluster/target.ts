import { resolve } from 'node:path';
import type { Context, User } from '@kubernetes/client-node';
import { DEFAULT_NAMESPACE } from '@runtime-enforcer/api/resources/api-names';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isDnsLabel } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import { kubectlConfig } from '../base/command.ts';
import { prose } from '../base/prose.ts';
import { quoteFile } from '../base/input-file.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import type { KubeFlags } from './kube-flags.ts';
import type { Impersonation, Kubeconfig, KubeconfigCluster, KubeconfigUser } from './kubeconfig.ts';

/** Where requests are sent and as whom: the API server, the user and the namespace. */
export interface Target {
  readonly cluster: KubeconfigCluster;
  readonly user: User;
  readonly impersonation?: Impersonation | undefined;
  readonly namespace: string;
  /** The value of `--context`, or else the kubeconfig's current context. It is undefined if neither is set. */
  readonly contextName: string | undefined;
}

const FLAG_ENTRY = 'flags';

/** Combines the kubeconfig with kubectl's flags, which take precedence. Throws a PluginError. */
export function resolveTarget(config: Kubeconfig, flags: KubeFlags): Target {
  const contextName = flags.context ?? config.currentContext;
  const context = config.contexts.find(({ name }) => name === contextName);
  if (context === undefined && flags.context !== undefined) throw missingEntry('context', flags.context);
  const cluster = clusterOf(config, flags, context);
  const { user, impersonation } = userOf(config, flags, context);
  const namespace = flags.namespace ?? context?.namespace ?? DEFAULT_NAMESPACE;
  if (!isDnsLabel(namespace))
    throw new UsageError(`invalid namespace ${quote(namespace)}; use lower-case letters, digits and "-"`);
  return { cluster, user, namespace, contextName, impersonation };
}

function missingEntry(kind: 'context' | 'cluster' | 'user', name: string): PluginError {
  const remedy = prose`to list the ${kind}s: ${kubectlConfig`get-${kind}s`}`;
  return new PluginError(`${kind} ${quote(name)} does not exist in the kubeconfig`, remedy);
}

function clusterOf(config: Kubeconfig, flags: KubeFlags, context: Context | undefined): KubeconfigCluster {
  const name = flags.cluster ?? context?.cluster;
  const known = config.clusters.find((each) => each.name === name);
  if (known === undefined && flags.cluster !== undefined) throw missingEntry('cluster', flags.cluster);
  const server = flags.server ?? known?.server;
  if (server === undefined || server === '') {
    if (known === undefined) throw noServer(config, flags.context ?? config.currentContext);
    const remedy = prose`to set the server: ${kubectlConfig`set-cluster ${known.name} --server URL`}`;
    throw new PluginError(`cluster ${quote(known.name)} of the kubeconfig has no server`, remedy);
  }
  const protocol = URL.canParse(server) ? new URL(server).protocol : '';
  if (protocol !== 'https:' && protocol !== 'http:') {
    throw new PluginError(`invalid server ${quote(server)}; expected a URL such as https://host:6443`);
  }
  const { certificateAuthority, insecureSkipTlsVerify, tlsServerName, proxyUrl } = flags;
  const cluster: Writable<KubeconfigCluster> = {
    name: known?.name ?? FLAG_ENTRY,
    ...known,
    server,
    // The client library refuses a plain HTTP server, such as `kubectl proxy`, unless this is set.
    skipTLSVerify: protocol === 'http:' || (insecureSkipTlsVerify ?? known?.skipTLSVerify ?? false),
  };
  if (certificateAuthority !== undefined) {
    cluster.caFile = resolve(certificateAuthority);
    // The kubeconfig's inline CA data is cleared, because the file on the command line must take precedence.
    cluster.caData = '';
  }
  if (tlsServerName !== undefined) cluster.tlsServerName = tlsServerName;
  if (proxyUrl !== undefined) cluster.proxyUrl = proxyUrl;
  return cluster;
}

function userOf(config: Kubeconfig, flags: KubeFlags, context: Context | undefined): KubeconfigUser {
  const name = flags.user ?? context?.user;
  const known = config.users.find(({ user }) => user.name === name);
  if (known === undefined && flags.user !== undefined) throw missingEntry('user', flags.user);
  const { token, username, password, clientCertificate, clientKey } = flags;
  // --token replaces all credentials that the kubeconfig has for the user.
  const credentials = token === undefined ? known?.user : { token };
  const user: Writable<User> = { ...credentials, name: known?.user.name ?? FLAG_ENTRY };
  if (username !== undefined) user.username = username;
  if (password !== undefined) user.password = password;
  if (clientCertificate !== undefined) {
    user.certFile = resolve(clientCertificate);
    user.certData = '';
  }
  if (clientKey !== undefined) {
    user.keyFile = resolve(clientKey);
    user.keyData = '';
  }
  return { user, impersonation: impersonationOf(flags) ?? known?.impersonation };
}

function impersonationOf(flags: KubeFlags): Impersonation | undefined {
  const { as: user, asUid, asGroup = [], asUserExtra = [] } = flags;
  if (user === undefined) {
    if (asUid === undefined && asGroup.length + asUserExtra.length === 0) return undefined;
    throw new UsageError('--as-uid, --as-group and --as-user-extra need --as', 'add --as USER');
  }
  const extra = new Map<string, string[]>();
  for (const pair of asUserExtra) {
    const equals = pair.indexOf('=');
    if (equals < 1) throw new UsageError(`--as-user-extra: ${quote(pair)} is not of the form key=value`);
    const key = pair.slice(0, equals);
    extra.getOrInsert(key, []).push(pair.slice(equals + 1));
  }
  return { user, groups: asGroup, extra, uid: asUid };
}

function noServer({ files }: Kubeconfig, currentContext: string | undefined): PluginError {
  if (files.length === 0) {
    return new PluginError(
      'no cluster is configured: no kubeconfig file was found',
      'set KUBECONFIG, or pass --kubeconfig FILE or --server URL',
    );
  }
  const shown = files.map((file) => quoteFile(file)).join(', ');
  const message =
    currentContext === undefined
      ? `no cluster is selected: ${shown} has no current context`
      : `the current context ${quote(currentContext)} of ${shown} names no cluster`;
  return new PluginError(message, prose`select a context with: ${kubectlConfig`use-context NAME`}`);
}
