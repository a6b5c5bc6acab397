// Reads and merges kubeconfig files, and reads the service account of a pod. target.ts combines the results with
// kubectl's flags.
import { existsSync, readFileSync } from 'node:fs';
import { isIPv6 } from 'node:net';
import { homedir } from 'node:os';
import { delimiter, dirname, isAbsolute, join, resolve } from 'node:path';
import { type Cluster, type Context, KubeConfig, type User } from '@kubernetes/client-node';
import { newUsers } from '@kubernetes/client-node/dist/config_types.js';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { decodeText } from '@runtime-enforcer/api/schema/text-file';
import { stringsOf } from '@runtime-enforcer/kube/kube-object';
import { createTokenFileUser } from '@runtime-enforcer/kube/token-file';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import { kubectlConfig } from '../base/command.ts';
import { prose } from '../base/prose.ts';
import { quoteFile } from '../base/input-file.ts';
import { listOf, recordOf, textOf, type Unchecked, unchecked } from '../base/kube-types.ts';
import { parseManifestText } from '../base/manifest-parser.ts';
import { PluginError } from '../base/plugin-error.ts';

export interface Impersonation {
  /** Empty if the kubeconfig has no `as`. */
  readonly user: string;
  readonly uid?: string | undefined;
  readonly groups: readonly string[];
  readonly extra: ReadonlyMap<string, readonly string[]>;
}

/** The merged kubeconfig files. */
export interface Kubeconfig {
  readonly clusters: readonly KubeconfigCluster[];
  readonly contexts: readonly Context[];
  readonly users: readonly KubeconfigUser[];
  readonly currentContext: string | undefined;
  /** The files that were read. */
  readonly files: readonly string[];
}

export interface KubeconfigCluster extends Cluster {
  /** The cluster's extension `client.authentication.k8s.io/exec`, which holds settings for credential programs. */
  readonly execConfig?: unknown;
  readonly disableCompression?: boolean;
}

export interface KubeconfigUser {
  readonly user: User;
  readonly impersonation?: Impersonation | undefined;
}

/** The cluster in which the plugin's pod runs, and the pod's service account and namespace. */
export interface PodAccount {
  readonly cluster: KubeconfigCluster;
  readonly user: User;
  readonly namespace: string | undefined;
}

interface KubeconfigFile {
  'current-context': string;
  clusters: { name: string; cluster: ClusterEntry }[];
  contexts: { name: string; context: Record<'cluster' | 'user' | 'namespace', string> }[];
  users: { name: string; user: UserEntry }[];
}

type ClusterEntry = Record<ClusterText, string> & {
  'insecure-skip-tls-verify': boolean;
  'disable-compression': boolean;
  extensions: { name: string; extension: object }[];
};
type ClusterText =
  | 'server'
  | 'certificate-authority'
  | 'certificate-authority-data'
  | 'tls-server-name'
  | 'proxy-url';

type UserEntry = Record<'token' | 'tokenFile' | 'as' | 'as-uid', string> & {
  'as-groups': string[];
  'as-user-extra': object;
  exec: { command: string };
};

const EXEC_EXTENSION = 'client.authentication.k8s.io/exec';
const ACCOUNT_DIRECTORY = '/var/run/secrets/kubernetes.io/serviceaccount';
const EMPTY: Kubeconfig = { clusters: [], contexts: [], users: [], currentContext: undefined, files: [] };

/**
 * Reads the kubeconfig as kubectl does: the file of `--kubeconfig`, or else the files in KUBECONFIG, or else
 * `~/.kube/config`. If several files define the same name, the first wins. Incomplete entries are accepted here,
 * because only the entries in use are checked later. A missing file is skipped, unless `--kubeconfig` names it.
 * @throws PluginError with the file's name if a file cannot be read
 */
export function readKubeconfig(flag: string | undefined, environment: NodeJS.ProcessEnv): Kubeconfig {
  const fromEnvironment = environment['KUBECONFIG']?.split(delimiter).filter((file) => file !== '') ?? [];
  const home = environment['HOME'] ?? homedir();
  const usual = fromEnvironment.length > 0 ? fromEnvironment : [join(home, '.kube', 'config')];
  const files = flag === undefined ? usual : [flag];
  return files
    .map((file) => readFile(file, flag === undefined ? 'optional' : 'required'))
    .reduce(merge, EMPTY);
}

/** Returns undefined unless the plugin runs in a pod that has the token of a service account. */
export function readPodAccount(environment: NodeJS.ProcessEnv): PodAccount | undefined {
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port, POD_NAMESPACE } = environment;
  const tokenFile = `${ACCOUNT_DIRECTORY}/token`;
  if (!host || !port || !existsSync(tokenFile)) return undefined;
  const server = `https://${isIPv6(host) ? `[${host}]` : host}:${port}`;
  const namespaceFile = `${ACCOUNT_DIRECTORY}/namespace`;
  const mounted = existsSync(namespaceFile) ? readFileSync(namespaceFile, 'utf8').trim() : '';
  return {
    cluster: { name: 'pod', server, caFile: `${ACCOUNT_DIRECTORY}/ca.crt`, skipTLSVerify: false },
    user: createTokenFileUser('pod', tokenFile),
    namespace: [POD_NAMESPACE, mounted].find(Boolean),
  };
}

function readFile(file: string, need: 'optional' | 'required'): Kubeconfig {
  let text: string;
  try {
    text = decodeText(readFileSync(file)).text;
  } catch (cause) {
    const { code = 'unreadable' } = cause as NodeJS.ErrnoException;
    if (code === 'ENOENT' && need === 'optional') return EMPTY;
    throw new PluginError(`kubeconfig ${quoteFile(file)} cannot be read (${code})`, undefined, { cause });
  }
  try {
    return readText(text, file);
  } catch (cause) {
    const [reason = ''] = describeError(cause).split('\n');
    const remedy = prose`check it with \`${kubectlConfig`view`}\``;
    throw new PluginError(`kubeconfig ${quoteFile(file)} is invalid: ${quote(reason)}`, remedy, { cause });
  }
}

function readText(text: string, file: string): Kubeconfig {
  const [raw] = parseManifestText(text);
  if (raw === undefined) return { ...EMPTY, files: [file] };
  const { clusters, contexts, users, 'current-context': current } = unchecked<KubeconfigFile>(raw);
  const directory = dirname(resolve(file));
  const config = new KubeConfig();
  config.users = newUsers(users, { onInvalidEntry: 'filter' });
  config.makePathsAbsolute(directory);
  const userEntries = new Map(listOf(users).map(({ name, user }) => [textOf(name), user]));
  return {
    clusters: listOf(clusters).map(({ name, cluster }) => toCluster(textOf(name), cluster ?? {}, directory)),
    contexts: listOf(contexts).map(({ name, context }) => {
      const entry = { name: textOf(name), cluster: textOf(context?.cluster), user: textOf(context?.user) };
      const namespace = textOf(context?.namespace);
      return namespace === '' ? entry : { ...entry, namespace };
    }),
    users: config.users.map((user) => {
      const entry = userEntries.get(user.name) ?? {};
      return { user: completedUser(user, entry, directory), impersonation: impersonationOf(entry) };
    }),
    currentContext: textOf(current) || undefined,
    files: [file],
  };
}

/**
 * Converts a `clusters` entry of a kubeconfig. The client library is not used for this, because it drops all
 * extensions, and also drops a cluster without a server, although `--server` can supply one.
 */
function toCluster(name: string, entry: Unchecked<ClusterEntry>, directory: string): KubeconfigCluster {
  const cluster: Writable<KubeconfigCluster> = {
    name,
    server: textOf(entry.server).replace(/\/$/, ''),
    skipTLSVerify: entry['insecure-skip-tls-verify'] === true,
    disableCompression: entry['disable-compression'] === true,
    execConfig: listOf(entry.extensions).find((each) => each.name === EXEC_EXTENSION)?.extension,
  };
  const caFile = textOf(entry['certificate-authority']);
  if (caFile !== '') cluster.caFile = resolve(directory, caFile);
  const caData = textOf(entry['certificate-authority-data']);
  if (caData !== '') cluster.caData = caData;
  const tlsServerName = textOf(entry['tls-server-name']);
  if (tlsServerName !== '') cluster.tlsServerName = tlsServerName;
  const proxyUrl = textOf(entry['proxy-url']);
  if (proxyUrl !== '') cluster.proxyUrl = proxyUrl;
  return cluster;
}

/**
 * Adds what the client library omits from a kubeconfig user: `tokenFile` and all fields of `exec`. A relative path in
 * `exec.command` is resolved against the kubeconfig's directory.
 */
function completedUser(user: User, { tokenFile, exec }: Unchecked<UserEntry>, directory: string): User {
  const tokenPath = resolve(directory, textOf(tokenFile));
  // As in kubectl, the file takes precedence over `token`, which serves only if the file is missing.
  if (textOf(tokenFile) !== '' && (!user.token || existsSync(tokenPath)))
    return { ...user, token: '', exec: null, ...createTokenFileUser(user.name, tokenPath) };
  const command = textOf(exec?.command);
  if (command === '') return user;
  const isRelative = command.includes('/') && !isAbsolute(command);
  return { ...user, exec: { ...exec, command: isRelative ? join(directory, command) : command } };
}

function impersonationOf(entry: Unchecked<UserEntry>): Impersonation | undefined {
  const [user, uid, extra] = [textOf(entry.as), textOf(entry['as-uid']), entry['as-user-extra']];
  const groups = stringsOf(entry['as-groups']);
  if (user === '' && uid === '' && groups.length === 0 && extra === undefined) return undefined;
  return {
    user,
    groups,
    extra: new Map(Object.entries(recordOf(extra)).map(([key, values]) => [key, stringsOf(values)])),
    uid: uid === '' ? undefined : uid,
  };
}

function merge(first: Kubeconfig, second: Kubeconfig): Kubeconfig {
  const firstOf = <T>(one: readonly T[], other: readonly T[], name: (entry: T) => string): T[] => {
    const known = new Set(one.map(name));
    return [...one, ...other.filter((entry) => !known.has(name(entry)))];
  };
  return {
    clusters: firstOf(first.clusters, second.clusters, ({ name }) => name),
    contexts: firstOf(first.contexts, second.contexts, ({ name }) => name),
    users: firstOf(first.users, second.users, ({ user }) => user.name),
    currentContext: first.currentContext ?? second.currentContext,
    files: [...first.files, ...second.files],
  };
}
