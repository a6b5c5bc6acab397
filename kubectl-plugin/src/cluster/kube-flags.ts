import { type OptionSpec, repeatable } from '../base/option-spec.ts';

/** The values of kubectl's global flags. */
export interface KubeFlags {
  readonly kubeconfig?: string;
  readonly context?: string;
  readonly cluster?: string;
  readonly user?: string;
  readonly server?: string;
  readonly token?: string;
  readonly username?: string;
  readonly password?: string;
  readonly as?: string;
  readonly asGroup?: readonly string[];
  readonly asUid?: string;
  readonly asUserExtra?: readonly string[];
  readonly certificateAuthority?: string;
  readonly clientCertificate?: string;
  readonly clientKey?: string;
  readonly insecureSkipTlsVerify?: boolean;
  readonly tlsServerName?: string;
  readonly proxyUrl?: string;
  readonly namespace?: string;
  readonly requestTimeout?: string;
  readonly disableCompression?: boolean;
  readonly verbosity?: number;
}

/** kubectl's global flags. Some have no effect, and are accepted only so that scripts which pass them still work. */
export const KUBE_FLAGS: readonly OptionSpec[] = [
  { flags: '-n, --namespace <name>', help: 'the namespace to use', completes: 'namespaces' },
  { flags: '--kubeconfig <file>', help: 'the kubeconfig file to use', completes: 'files' },
  { flags: '--context <name>', help: 'the kubeconfig context to use', completes: 'contexts' },
  { flags: '--cluster <name>', help: 'the kubeconfig cluster to use', completes: 'clusters' },
  { flags: '--user <name>', help: 'the kubeconfig user to use', completes: 'users' },
  { flags: '-s, --server <url>', help: 'address of the API server' },
  { flags: '--token <token>', help: 'bearer token' },
  { flags: '--username <name>', help: 'user name for basic authentication' },
  { flags: '--password <password>', help: 'password for basic authentication' },
  { flags: '--as <user>', help: 'user to impersonate' },
  repeatable('--as-group <group>', 'group to impersonate'),
  { flags: '--as-uid <uid>', help: 'UID to impersonate' },
  repeatable('--as-user-extra <key=value>', 'user attribute to impersonate'),
  { flags: '--certificate-authority <file>', help: 'the CA certificate', completes: 'files' },
  { flags: '--client-certificate <file>', help: 'the client certificate', completes: 'files' },
  { flags: '--client-key <file>', help: 'the client key', completes: 'files' },
  { flags: '--insecure-skip-tls-verify', help: "do not check the server's certificate" },
  { flags: '--tls-server-name <name>', help: "the name to expect in the server's certificate" },
  { flags: '--proxy-url <url>', help: 'URL of the proxy to use' },
  { flags: '--request-timeout <time>', help: 'timeout of one request, such as 5s or 1m; 0 means 30s' },
  { flags: '--cache-dir <directory>', help: 'ignored: nothing is cached' },
  { flags: '--disable-compression', help: 'do not ask the API server to compress its responses' },
  { flags: '--verbosity <level>', help: "6 logs every request to standard error, as kubectl's -v does" },
];
