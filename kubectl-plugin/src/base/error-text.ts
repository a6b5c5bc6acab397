import type { ApiError } from '@runtime-enforcer/kube/api-error';
import { kubectl, plugin } from './command.ts';
import { EXIT_ERROR, EXIT_USAGE, type ExitCode } from './exit-code.ts';
import { escapeProse, type Message, toCommandLine, toPlainText } from './line.ts';
import { CommandLineError, PluginError, UsageError } from './plugin-error.ts';
import { isProse, joinProse, mapWords, type Prose, prose, splitLines } from './prose.ts';

/** The message and exit code with which the plugin reports an error. The message never contains a stack trace. */
export interface ErrorReport {
  /** The message as separate lines. The `commands` of a remedy come last, and are never wrapped or cut. */
  readonly lines: readonly Prose[];
  /** The same message as one text. */
  readonly text: Prose;
  /** The first line of the problem, without `error:` and without the remedy, for use inside another sentence. */
  readonly summary: string;
  readonly exitCode: ExitCode;
}

interface ErrorText {
  /** The beginning of the message. It is empty if `problem` begins with "Error from server". */
  readonly label: 'error: ' | '';
  readonly problem: Prose;
  readonly remedy: Prose | Message | undefined;
}

const MAX_CHARACTERS = 4_000;
const MAX_CAUSES = 5;

/** Matches Node's TLS certificate errors. */
const CERTIFICATE = /certificate|CERT_|SELF_SIGNED|UNABLE_TO_VERIFY/i;

const OWN_WEBHOOK_FAILURE =
  /failed calling webhook "[^"]*(?:runtimeenforcer\.kubewarden|workloadpolic[a-z]*\.rancher)\.io"/;

/** Matches the message with which Kubernetes RBAC refuses a request for one of our custom resources. */
const RBAC_DENIAL = /cannot (\w+) resource "(\w+)" in API group "runtimeenforcer\.kubewarden\.io"/;

/**
 * Turns any thrown value into a message for the user and an exit code. Errors of the API client are recognized by their
 * name instead of `instanceof`, so that offline commands need not load that client.
 */
export function reportError(error: unknown): ErrorReport {
  const { label, problem, remedy } = errorText(error);
  const advice: Message | undefined = isProse(remedy) ? { text: remedy } : remedy;
  const sentences = toLines(advice ? prose`${label}${problem}\n${advice.text}` : prose`${label}${problem}`);
  const [summary = ''] = toLines(problem);
  const commands = advice?.commands ?? [];
  const lines = [...sentences, ...commands.map(toCommandLine)].map(escapeProse);
  return {
    lines,
    text: joinProse(lines, '\n'),
    summary: toPlainText(escapeProse(summary)),
    exitCode: error instanceof UsageError || error instanceof CommandLineError ? EXIT_USAGE : EXIT_ERROR,
  };
}

function toLines(text: Prose): Prose[] {
  return splitLines(mapWords(text, (words) => words.slice(0, MAX_CHARACTERS)));
}

function errorText(error: unknown): ErrorText {
  if (error instanceof PluginError) return withRemedy(error.problem, error.remedy);
  if (error instanceof UsageError) return withRemedy(error.message, error.remedy);
  if (!(error instanceof Error)) return withRemedy(String(error));
  if (isApiError(error)) return apiErrorText(error);
  return error.name === 'ConnectionError' ? connectionText(error) : withRemedy(error.message);
}

function isApiError(error: Error): error is ApiError {
  return (
    error.name === 'ApiError' && 'code' in error && typeof error.code === 'number' && 'serverMessage' in error
  );
}

/** Whether the API server has refused a write because a webhook of the controller did not answer. */
export function isControllerUnreachable({ serverMessage }: ApiError): boolean {
  return OWN_WEBHOOK_FAILURE.test(serverMessage);
}

function apiErrorText(error: ApiError): ErrorText {
  const { code, reason, serverMessage, message } = error;
  const shown = reason === '' ? String(code) : reason;
  if (isControllerUnreachable(error)) {
    return serverError(
      shown,
      serverMessage,
      prose`The change was not made, because the controller must check it and did not answer. To find out why, run: ${plugin`doctor`}\nIf you need to stop denials now, "unprotect" with --for works without the controller.`,
    );
  }
  switch (code) {
    case 401:
      return withRemedy(
        'you must be logged in to the server (Unauthorized)',
        prose`log in again, or check the user of the context: ${kubectl`config view --minify`}`,
      );
    case 403:
      return serverError(
        'Forbidden',
        serverMessage,
        prose`ask an administrator for ${describeMissingAccess(serverMessage)}; to see what you may do, run: ${kubectl`auth can-i --list`}`,
      );
    case 404:
      if (serverMessage.includes('"')) return serverError('NotFound', serverMessage);
      return withRemedy(
        `the server does not have this resource type (${message.split(':')[0] ?? ''})`,
        prose`the Runtime Enforcer CRDs are not installed in this cluster; see: ${plugin`doctor`}`,
      );
    case 409:
      return serverError(
        'Conflict',
        serverMessage,
        'Somebody else changed the object at the same time, so run the command again.',
      );
    case 429:
    case 503:
      return serverError(shown, serverMessage, 'the server is busy: try again later');
    default:
      return serverError(shown, serverMessage === '' ? message : serverMessage);
  }
}

function describeMissingAccess(serverMessage: string): string {
  const [, verb, resource] = RBAC_DENIAL.exec(serverMessage) ?? [];
  return verb === undefined || resource === undefined ? 'access' : describeUserRole(verb, resource);
}

/** Names the chart's least privileged ClusterRole that allows a request. */
export function describeUserRole(verb: string, resource: string): string {
  return `the ClusterRole runtime-enforcer-${findUserRole(verb, resource)} (its prefix depends on the Helm release)`;
}

/** Returns the name suffix of the chart's least privileged ClusterRole that allows a request, such as `viewer`. */
function findUserRole(verb: string, resource: string): string {
  const isRead = ['get', 'list', 'watch'].includes(verb);
  if (resource === 'clusterworkloadpolicies')
    return isRead ? 'cluster-policy-viewer' : 'cluster-policy-writer';
  if (isRead) return 'viewer';
  if (verb === 'pause') return 'on-call';
  if (verb === 'update' || verb === 'patch') return 'operator';
  return verb === 'create' && resource === 'workloadpolicies' ? 'operator' : 'policy-writer';
}

/** Formats an error of the API server as kubectl does, followed by a remedy if there is one. */
function serverError(reason: string, serverMessage: string, remedy?: Prose): ErrorText {
  return { label: '', problem: `Error from server (${reason}): ${serverMessage}`, remedy };
}

function connectionText(error: Error): ErrorText {
  const causes = causesOf(error);
  const codes = causes.flatMap((cause) =>
    'code' in cause ? [cause.name, String(cause.code)] : [cause.name],
  );
  const last = causes.at(-1)?.message ?? error.message;
  if (codes.includes('TimeoutError')) {
    return withRemedy(
      'the request to the server timed out',
      prose`check the server address (${kubectl`cluster-info`}), or increase --request-timeout`,
    );
  }
  if (codes.includes('ClientCertificateError')) {
    return withRemedy(
      `your client certificate or its key cannot be used (${last})`,
      'check that client-certificate and client-key in the kubeconfig belong together, and that an RSA key has at least 2048 bits',
    );
  }
  if (causes.some((cause) => 'syscall' in cause && cause.syscall === 'open')) {
    return withRemedy(
      `a file with a certificate, a key or a token cannot be read (${last})`,
      prose`check the paths in your options and in the kubeconfig: ${kubectl`config view --minify`}`,
    );
  }
  if (codes.includes('SyntaxError') || codes.includes('RedirectError')) {
    return withRemedy(
      codes.includes('RedirectError') ? last : `the response is not JSON (${last})`,
      prose`check that the address points to an API server, not a proxy or login page: ${kubectl`cluster-info`}`,
    );
  }
  if (codes.includes('Z_BUF_ERROR') || codes.includes('Z_DATA_ERROR')) {
    return withRemedy(
      `the compressed response is incomplete or damaged (${last})`,
      'run the command again. If the error remains, pass --disable-compression',
    );
  }
  if (codes.some((code) => CERTIFICATE.test(code)) || CERTIFICATE.test(last)) {
    return withRemedy(
      `unable to connect to the server: its certificate is not trusted (${last})`,
      'check certificate-authority in the kubeconfig, or pass --certificate-authority FILE',
    );
  }
  const code = codes.find((each) => /^E[A-Z]+$/.test(each));
  const reason = last || (code ?? '');
  return withRemedy(
    `unable to connect to the server: ${reason}`,
    prose`check that the address is right and the server is running: ${kubectl`cluster-info`}`,
  );
}

function causesOf(error: Error): readonly Error[] {
  const causes: Error[] = [];
  let cause: unknown = error.cause;
  while (cause instanceof Error && causes.length < MAX_CAUSES) {
    causes.push(cause);
    // If a host has several addresses, Node reports an AggregateError with one error for each. The first is used.
    cause = cause instanceof AggregateError ? (cause.errors as readonly unknown[])[0] : cause.cause;
  }
  return causes;
}

function withRemedy(problem: Prose, remedy?: Prose | Message): ErrorText {
  return { label: 'error: ', problem, remedy };
}
