// Decides which API server the plugin talks to, and as whom. The rules are kubectl's, except that the plugin never
// ignores an option: where kubectl would, the plugin uses the option or fails. The test `like-kubectl` compares the two.
import { resolve } from 'node:path';
import type { User } from '@kubernetes/client-node';
import { DEFAULT_NAMESPACE } from '@runtime-enforcer/api/resources/api-names';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isDnsLabel } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import { tokenPathOf } from '@runtime-enforcer/kube/token-file';
import { kubectlConfig } from '../base/command.ts';
import { prose } from '../base/prose.ts';
import { quoteFile } from '../base/input-file.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import type { KubeFlags } from './kube-flags.ts';
import type {
  Impersonation,
  Kubeconfig,
  KubeconfigCluster,
  KubeconfigUser,
  PodAccount,
} from './kubeconfig.ts';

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

/** The options that say who the user is. */
const CREDENTIAL_FLAGS = ['token', 'username', 'password', 'clientCertificate', 'clientKey'] as const;

/**
 * Combines the kubeconfig with kubectl's flags, which take precedence. Throws a PluginError or a UsageError.
 * @param pod supplies the cluster and the user if there is neither a kubeconfig nor `--server`, and the namespace if
 * nothing else names one
 */
export function resolveTarget(config: Kubeconfig, flags: KubeFlags, pod?: PodAccount): Target {
  // An empty value usually comes from an unset variable. Ignoring it would run the command as another user.
  for (const name of ['token', 'as'] as const)
    if (flags[name] === '') throw new UsageError(`--${name} is empty`, 'give it a value, or leave it out');
  const contextName = flags.context ?? config.currentContext;
  const context = config.contexts.find(({ name }) => name === contextName);
  if (context === undefined && flags.context !== undefined) throw missingEntry('context', flags.context);
  if (context === undefined && contextName !== undefined) throw noServer(config, contextName);
  let knownCluster = config.clusters.find(({ name }) => name === (flags.cluster ?? context?.cluster));
  if (knownCluster === undefined && flags.cluster !== undefined) throw missingEntry('cluster', flags.cluster);
  let knownUser = config.users.find(({ user }) => user.name === (flags.user ?? context?.user));
  if (knownUser === undefined && flags.user !== undefined) throw missingEntry('user', flags.user);

  const hasCredentialFlag = CREDENTIAL_FLAGS.some((name) => flags[name] !== undefined);
  if (pod !== undefined && config.files.length === 0 && flags.server === undefined) {
    knownCluster = pod.cluster;
    if (!hasCredentialFlag) knownUser = { user: pod.user };
  }
  if (knownCluster === undefined && flags.server === undefined) throw noServer(config, contextName);
  const cluster = clusterOf(knownCluster, flags);
  // Credentials are never sent without encryption. A plain HTTP server, such as `kubectl proxy`, adds its own.
  const isEncrypted = new URL(cluster.server).protocol === 'https:';
  if (!isEncrypted && hasCredentialFlag) {
    throw new UsageError(
      'the server does not use TLS, so the credentials on the command line cannot be sent to it',
      'use an address that begins with https://, or leave out the credentials',
    );
  }
  if (isEncrypted && knownUser === undefined && !hasCredentialFlag && context?.user)
    throw missingEntry('user', context.user);
  const user = isEncrypted ? userOf(knownUser?.user, flags) : { name: FLAG_ENTRY };

  const namespace = flags.namespace ?? context?.namespace ?? pod?.namespace ?? DEFAULT_NAMESPACE;
  if (!isDnsLabel(namespace))
    throw new UsageError(`invalid namespace ${quote(namespace)}; use lower-case letters, digits and "-"`);
  return { cluster, user, namespace, contextName, impersonation: impersonationOf(knownUser, flags) };
}

function missingEntry(kind: 'context' | 'cluster' | 'user', name: string): PluginError {
  const remedy = prose`to list the ${kind}s: ${kubectlConfig`get-${kind}s`}`;
  return new PluginError(`${kind} ${quote(name)} does not exist in the kubeconfig`, remedy);
}

function clusterOf(known: KubeconfigCluster | undefined, flags: KubeFlags): KubeconfigCluster {
  const server = flags.server ?? known?.server ?? '';
  if (known !== undefined && server === '') {
    const remedy = prose`to set the server: ${kubectlConfig`set-cluster ${known.name} --server URL`}`;
    throw new PluginError(`cluster ${quote(known.name)} of the kubeconfig has no server`, remedy);
  }
  const protocol = URL.canParse(server) ? new URL(server).protocol : '';
  if (protocol !== 'https:' && protocol !== 'http:') {
    throw new PluginError(`invalid server ${quote(server)}; expected a URL such as https://host:6443`);
  }
  const { certificateAuthority, insecureSkipTlsVerify = false, tlsServerName, proxyUrl } = flags;
  const cluster: Writable<KubeconfigCluster> = { name: FLAG_ENTRY, skipTLSVerify: false, ...known, server };
  // Either option replaces all that the kubeconfig says about trusting the server.
  if (certificateAuthority !== undefined || insecureSkipTlsVerify) {
    cluster.skipTLSVerify = insecureSkipTlsVerify;
    cluster.caFile = certificateAuthority === undefined ? '' : resolve(certificateAuthority);
    cluster.caData = '';
  }
  if (cluster.caFile && cluster.caData)
    throw contradiction('certificate-authority', 'certificate-authority-data');
  // The client library refuses a plain HTTP server, such as `kubectl proxy`, unless this is set.
  if (protocol === 'http:') cluster.skipTLSVerify = true;
  else if (cluster.skipTLSVerify && (cluster.caFile || cluster.caData))
    throw contradiction('certificate-authority', 'insecure-skip-tls-verify');
  // The kubeconfig's name for the certificate belongs to the kubeconfig's server.
  if (tlsServerName !== undefined || flags.server !== undefined) cluster.tlsServerName = tlsServerName ?? '';
  if (proxyUrl !== undefined) cluster.proxyUrl = proxyUrl;
  if (flags.disableCompression === true) cluster.disableCompression = true;
  return cluster;
}

function userOf(known: User | undefined, flags: KubeFlags): User {
  const { token, username, password, clientCertificate, clientKey } = flags;
  // --token replaces all credentials that the kubeconfig has for the user.
  const credentials = token === undefined ? known : { token };
  const user: Writable<User> = { ...credentials, name: known?.name ?? FLAG_ENTRY };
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
  if (user.certFile && user.certData) throw contradiction('client-certificate', 'client-certificate-data');
  if (user.keyFile && user.keyData) throw contradiction('client-key', 'client-key-data');
  const hasToken = Boolean(user.token) || tokenPathOf(user) !== undefined;
  if (hasToken && user.username) throw contradiction('token', 'username');
  const hasCertificate = [user.certFile, user.certData].some(Boolean);
  if (hasCertificate !== [user.keyFile, user.keyData].some(Boolean)) {
    throw new PluginError(
      'only one of client-certificate and client-key is set',
      'set both, in the kubeconfig or as options',
    );
  }
  // As in kubectl, a credential program runs only if the user has no other credentials.
  if (user.exec && (hasToken || hasCertificate || user.username)) user.exec = null;
  return user;
}

function contradiction(one: string, other: string): PluginError {
  return new PluginError(
    `${one} and ${other} cannot be used together`,
    'remove one of them from the kubeconfig or from the options',
  );
}

/** Each option for impersonation replaces only its own field of the kubeconfig's user. */
function impersonationOf(known: KubeconfigUser | undefined, flags: KubeFlags): Impersonation | undefined {
  const { as, asUid, asGroup = [], asUserExtra = [] } = flags;
  const stored = known?.impersonation;
  const given = new Map<string, string[]>();
  for (const pair of asUserExtra) {
    const equals = pair.indexOf('=');
    if (equals < 1) throw new UsageError(`--as-user-extra: ${quote(pair)} is not of the form key=value`);
    given.getOrInsert(pair.slice(0, equals), []).push(pair.slice(equals + 1));
  }
  const user = as ?? stored?.user ?? '';
  const uid = asUid ?? stored?.uid;
  const groups = asGroup.length > 0 ? asGroup : (stored?.groups ?? []);
  const extra = new Map([...(stored?.extra ?? []), ...given]);
  if (user !== '') return { user, groups, extra, uid };
  if (uid === undefined && groups.length + extra.size === 0) return undefined;
  throw new UsageError('--as-uid, --as-group and --as-user-extra need --as', 'add --as USER');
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
