// This file implements client-go's protocol for credential plugins. The program gets an ExecCredential in
// KUBERNETES_EXEC_INFO, and prints an ExecCredential with a token or a client certificate. The credential is cached
// until it expires or the server rejects it.
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { RequestOptions } from 'node:https';
import type { KubeConfig, User } from '@kubernetes/client-node';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { tryParseJson } from '@runtime-enforcer/api/schema/validators';
import { unreadable } from '../base/input-file.ts';
import { listOf, textOf, unchecked } from '../base/kube-types.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { KubeconfigCluster } from './kubeconfig.ts';

type Authenticator = Parameters<KubeConfig['addAuthenticator']>[0];

const PROVIDER = 'credential-program';
const API_VERSION = 'client.authentication.k8s.io/v1';

type ExecConfig = Record<'apiVersion' | 'command' | 'installHint' | 'interactiveMode', string> & {
  args: string[];
  env: { name: string; value: string }[];
  provideClusterInfo: boolean;
};

interface ExecCredential {
  status: Record<'token' | 'clientCertificateData' | 'clientKeyData' | 'expirationTimestamp', string>;
}

interface Credential {
  readonly token: string;
  readonly certificate: string;
  readonly key: string;
  endsAtMs: number;
}

/** A client-go credential plugin: the `exec` entry of a kubeconfig user. */
export interface CredentialProgram extends Authenticator {
  /**
   * Runs the kubeconfig's credential program, unless a valid credential is cached. Call this before each request, so
   * that the time for the login does not count towards the request's timeout.
   * If the server rejects the credential, call `expire` on the result to make the program run again. Several requests
   * that expire the same credential cause only one new run.
   */
  ready(): Promise<{ expire(): void }>;
}

export interface CredentialProgramOptions {
  /** The `exec` section of the user in the kubeconfig. */
  readonly exec: unknown;
  readonly cluster: KubeconfigCluster;
  /** Whether the program may prompt the user on the terminal. */
  readonly interactive: boolean;
  readonly timeoutMs: number;
}

/**
 * Returns a copy of a kubeconfig user without its `exec` entry. For this copy, the client library does not run the
 * credential program itself, but calls the authenticator from {@link createCredentialProgram}.
 */
export function createCredentialProgramUser(user: User): User {
  return { ...user, exec: null, authProvider: { name: PROVIDER } };
}

/**
 * Creates an authenticator that runs the credential program on demand and caches the credential. It replaces the client
 * library's implementation, which hides the program's stderr, gives it no terminal and has no timeout.
 */
export function createCredentialProgram(options: CredentialProgramOptions): CredentialProgram {
  /** The run of the program that all requests share. Undefined before the first run, and after a failed one. */
  let run: Promise<Credential> | undefined;
  function startRun(): Promise<Credential> {
    return runCredentialProgram(options).catch((error: unknown) => {
      run = undefined;
      throw error;
    });
  }
  async function credential(): Promise<Credential> {
    run ??= startRun();
    const awaited = run;
    const cached = await awaited;
    if (cached.endsAtMs > Date.now()) return cached;
    // The cached credential has expired, so the credential program must run again. If `run` has changed, another
    // request has already started the program, and this request waits for the same result.
    if (run === awaited) run = undefined;
    run ??= startRun();
    return await run;
  }
  return {
    async ready() {
      const used = await credential();
      return { expire: () => void (used.endsAtMs = 0) };
    },
    isAuthProvider: (user) => unchecked<{ name: string }>(user.authProvider).name === PROVIDER,
    async applyAuthentication(_user: User, request: RequestOptions) {
      const { token, certificate, key } = await credential();
      if (certificate !== '') Object.assign(request, { cert: certificate, key });
      if (token === '') return;
      const headers = request.headers as Readonly<Record<string, string>> | undefined;
      request.headers = { ...headers, authorization: `Bearer ${token}` };
    },
  };
}

async function runCredentialProgram(options: CredentialProgramOptions): Promise<Credential> {
  const { interactive, timeoutMs } = options;
  const exec = unchecked<ExecConfig>(options.exec);
  const command = textOf(exec.command);
  const mode = textOf(exec.interactiveMode);
  const { promise, resolve, reject } = Promise.withResolvers<Credential>();
  const fail = (what: string, remedy?: string, cause?: unknown): void =>
    reject(
      new PluginError(`the kubeconfig's credential program ${quote(command)} ${what}`, remedy, { cause }),
    );
  if (mode === 'Always' && !interactive) {
    fail('requires an interactive terminal', 'run the command on a terminal');
    return await promise;
  }
  const mayAsk = interactive && mode !== 'Never';
  const child = spawn(command, listOf(exec.args).map(String), {
    env: { ...process.env, ...environmentOf(options, mayAsk) },
    stdio: [mayAsk ? 'inherit' : 'ignore', 'pipe', 'inherit'],
  });
  const timer = setTimeout(
    () => fail(`timed out after ${timeoutMs / 1_000} s`, 'increase --request-timeout'),
    timeoutMs,
  );
  let answer = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (answer += text));
  child.on('error', (cause: NodeJS.ErrnoException) => {
    const hint = textOf(exec.installHint) || 'install it, or select another user with --user';
    // Looking up a missing program ends with EACCES instead of ENOENT if PATH has a directory that the user may not
    // enter.
    const isMissing = cause.code === 'ENOENT' || (cause.code === 'EACCES' && !command.includes('/'));
    fail(isMissing ? 'is not installed' : `cannot be run (${cause.code ?? ''})`, hint, cause);
  });
  child.on('close', (code, signal) => {
    const credential = code === 0 ? parseCredential(answer) : undefined;
    if (credential !== undefined) resolve(credential);
    else
      fail(
        code === 0
          ? 'returned no credential'
          : `exited with ${code === null ? `signal ${signal ?? ''}` : `code ${code}`}`,
      );
  });
  try {
    return await promise;
  } finally {
    clearTimeout(timer);
    // A process that the credential program has started may keep the program's stdout open. That would keep the plugin
    // from exiting, so close the pipe here.
    child.kill();
    child.stdout.destroy();
    child.unref();
  }
}

function parseCredential(answer: string): Credential | undefined {
  const json = tryParseJson(answer);
  if (json === undefined) return undefined;
  const { status } = unchecked<ExecCredential>(json);
  const token = textOf(status?.token);
  const certificate = textOf(status?.clientCertificateData);
  const end = Date.parse(textOf(status?.expirationTimestamp));
  if (token === '' && certificate === '') return undefined;
  const endsAtMs = Number.isNaN(end) ? Number.POSITIVE_INFINITY : end;
  return { token, certificate, key: textOf(status?.clientKeyData), endsAtMs };
}

/**
 * Returns the variables for the credential program: the kubeconfig's `env`, and KUBERNETES_EXEC_INFO as client-go sets
 * it.
 */
function environmentOf(
  options: CredentialProgramOptions,
  interactive: boolean,
): Readonly<Record<string, string>> {
  const { cluster } = options;
  const exec = unchecked<ExecConfig>(options.exec);
  const info = {
    kind: 'ExecCredential',
    apiVersion: textOf(exec.apiVersion) || API_VERSION,
    spec: { interactive, cluster: exec.provideClusterInfo === true ? toClusterInfo(cluster) : undefined },
  };
  return {
    ...Object.fromEntries(listOf(exec.env).map((each) => [textOf(each.name), textOf(each.value)])),
    KUBERNETES_EXEC_INFO: JSON.stringify(info),
  };
}

function authorityOf({ caFile, caData }: KubeconfigCluster): string | undefined {
  if (caFile === undefined) return caData;
  try {
    return readFileSync(caFile, 'base64');
  } catch (cause) {
    throw unreadable(caFile, cause);
  }
}

function toClusterInfo(cluster: CredentialProgramOptions['cluster']) {
  return {
    server: cluster.server,
    'tls-server-name': cluster.tlsServerName,
    'insecure-skip-tls-verify': cluster.skipTLSVerify,
    'certificate-authority-data': authorityOf(cluster),
    'proxy-url': cluster.proxyUrl,
    config: cluster.execConfig,
  };
}
