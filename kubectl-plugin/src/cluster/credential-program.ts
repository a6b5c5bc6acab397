import { spawn } from 'node:child_process';
import type { RequestOptions } from 'node:https';
import type { Cluster, KubeConfig, User } from '@kubernetes/client-node';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { fieldOf, listAt, textAt } from '../base/json-field.ts';
import { PluginError } from '../base/plugin-error.ts';

type Authenticator = Parameters<KubeConfig['addAuthenticator']>[0];

const PROVIDER = 'credential-program';
const API_VERSION = 'client.authentication.k8s.io/v1';

interface Credential {
  readonly token: string;
  readonly certificate: string;
  readonly key: string;
  readonly endsAtMs: number;
}

/** A client-go credential plugin: the `exec` entry of a kubeconfig user. */
export interface CredentialProgram extends Authenticator {
  /** Fetches a credential ahead of a request, so that login does not count towards the request timeout. */
  ready(): Promise<void>;
}

export interface CredentialProgramOptions {
  /** `exec` of the kubeconfig's user. */
  readonly exec: unknown;
  readonly cluster: Cluster;
  /** Whether the program may prompt. */
  readonly interactive: boolean;
  readonly timeoutMs: number;
}

/** Routes the authentication of a user to {@link createCredentialProgram}. */
export function createCredentialProgramUser(user: User): User {
  return { ...user, exec: null, authProvider: { name: PROVIDER } };
}

/**
 * Runs the program on demand and caches the credential. The client library's implementation hides the
 * program's stderr, gives it no terminal and has no timeout.
 */
export function createCredentialProgram(options: CredentialProgramOptions): CredentialProgram {
  let asked: Promise<Credential> | undefined;
  const ask = async (): Promise<Credential> => {
    try {
      return await runCredentialProgram(options);
    } catch (error) {
      asked = undefined;
      throw error;
    }
  };
  async function credential(): Promise<Credential> {
    const last = (asked ??= ask());
    const known = await last;
    if (known.endsAtMs > Date.now()) return known;
    if (asked === last) asked = undefined;
    return await (asked ??= ask());
  }
  return {
    async ready() {
      await credential();
    },
    isAuthProvider: (user) => textAt(user.authProvider, 'name') === PROVIDER,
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
  const { exec, interactive, timeoutMs } = options;
  const command = textAt(exec, 'command');
  const mode = textAt(exec, 'interactiveMode');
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
  const child = spawn(command, listAt(exec, 'args').map(String), {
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
    const hint = textAt(exec, 'installHint') || 'install it, or select another user with --user';
    // The search for a name ends with EACCES if PATH has a directory that the user may not enter.
    const isMissing = cause.code === 'ENOENT' || (cause.code === 'EACCES' && !command.includes('/'));
    fail(isMissing ? 'is not installed' : `cannot be run (${cause.code ?? ''})`, hint, cause);
  });
  child.on('close', (code, signal) => {
    const credential = code === 0 ? parseCredential(answer) : undefined;
    if (credential !== undefined) resolve(credential);
    else fail(code === 0 ? 'returned no credential' : `exited with ${code ?? signal ?? ''}`);
  });
  try {
    return await promise;
  } finally {
    clearTimeout(timer);
    // Do not wait for descendants that keep the pipe open.
    child.kill();
    child.stdout.destroy();
    child.unref();
  }
}

function parseCredential(answer: string): Credential | undefined {
  let status: unknown;
  try {
    status = fieldOf(JSON.parse(answer), 'status');
  } catch {
    return undefined;
  }
  const token = textAt(status, 'token');
  const certificate = textAt(status, 'clientCertificateData');
  const end = Date.parse(textAt(status, 'expirationTimestamp'));
  if (token === '' && certificate === '') return undefined;
  const endsAtMs = Number.isNaN(end) ? Number.POSITIVE_INFINITY : end;
  return { token, certificate, key: textAt(status, 'clientKeyData'), endsAtMs };
}

/** The kubeconfig's `env`, plus KUBERNETES_EXEC_INFO as client-go sets it. */
function environmentOf(
  { exec, cluster }: CredentialProgramOptions,
  interactive: boolean,
): Readonly<Record<string, string>> {
  const info = {
    kind: 'ExecCredential',
    apiVersion: textAt(exec, 'apiVersion') || API_VERSION,
    spec: {
      interactive,
      ...(fieldOf(exec, 'provideClusterInfo') === true && {
        cluster: {
          server: cluster.server,
          'tls-server-name': cluster.tlsServerName,
          'insecure-skip-tls-verify': cluster.skipTLSVerify,
          'certificate-authority-data': cluster.caData,
          'proxy-url': cluster.proxyUrl,
        },
      }),
    },
  };
  return {
    ...Object.fromEntries(listAt(exec, 'env').map((each) => [textAt(each, 'name'), textAt(each, 'value')])),
    KUBERNETES_EXEC_INFO: JSON.stringify(info),
  };
}
