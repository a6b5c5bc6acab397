import { describeError } from '@runtime-enforcer/api/base/errors';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { DOCKER_HUB, toApiHost } from '@runtime-enforcer/kubectl-plugin/image/reference';
import { authorize, LoginError } from '@runtime-enforcer/kubectl-plugin/image/registry';
import type { Credentials } from '@runtime-enforcer/kubectl-plugin/image/registry-credentials';
import {
  createRegistryTransport,
  NotTlsError,
  type RegistryTransport,
  UntrustedError,
} from '@runtime-enforcer/kubectl-plugin/image/registry-transport';
import { printProgress } from '../host/progress.ts';
import { findLogin, type RegistryPath, toRepositoryName } from './registry.ts';

const SHOWN_CHARACTERS = 300;

/** Thrown if this host cannot reach the registry. A build container in a virtual machine may still reach it. */
export class UnreachableError extends Error {}

interface Refusal {
  readonly repository: string;
  readonly isMissing: boolean;
  readonly answer: string;
}

/**
 * Checks that the registry will accept a push, by starting and cancelling an upload in each repository. A missing
 * repository or permission thus shows before the long build.
 *
 * @param names the names of the repositories, relative to the registry path
 * @throws Error that names every repository which refused the upload, and the remedy
 */
export async function checkPush(
  registry: RegistryPath,
  names: readonly string[],
  environment: NodeJS.ProcessEnv = process.env,
): Promise<void> {
  const { host } = registry;
  const login = await findLogin(registry, environment);
  const { SSL_CERT_FILE } = environment;
  await using transport = await createRegistryTransport(
    host,
    SSL_CERT_FILE ? [SSL_CERT_FILE] : [],
    environment,
  );
  const refusals: Refusal[] = [];
  try {
    for (const name of names) {
      const refusal = await tryUpload(transport, registry, toRepositoryName(registry, name), login);
      if (refusal !== undefined) refusals.push(refusal);
    }
  } catch (cause) {
    const message = `cannot push to ${host}: ${describeError(cause)}`;
    if (cause instanceof NotTlsError) throw new Error(`${message}\nto fix it: add --plain-http`, { cause });
    if (cause instanceof UntrustedError)
      throw new Error(`${message}\nto fix it: set SSL_CERT_FILE to a file that also has the registry's CA`, {
        cause,
      });
    // With --plain-http, this check fails on a server that speaks TLS, but skopeo can still push to that server,
    // without verifying it. So with that option, give up only if the server cannot be reached at all.
    if (!registry.isPlainHttp || /ECONNREFUSED|ENOTFOUND/.test(message))
      throw new UnreachableError(message, { cause });
    printProgress(`${host} could not be checked before the build`);
  }
  if (refusals.length === 0) return;
  const lines = refusals.map(({ repository, answer }) => `\n  ${repository}: ${answer}`);
  throw new Error(`cannot push to ${host}:${lines.join('')}\nto fix it: ${toRemedy(host, refusals, login)}`);
}

async function tryUpload(
  transport: RegistryTransport,
  { host, isPlainHttp }: RegistryPath,
  repository: string,
  credentials: Credentials | undefined,
): Promise<Refusal | undefined> {
  const url = new URL(
    `${isPlainHttp ? 'http' : 'https'}://${toApiHost(host)}/v2/${repository}/blobs/uploads/`,
  );
  const authorizations = new Map<string, string | undefined>();
  let response = await transport.send(url, { method: 'POST' });
  if (response.statusCode === 401 && response.url.origin === url.origin) {
    await response.body.dump();
    const account = { registry: host, repository, credentials };
    try {
      authorizations.set(
        url.origin,
        await authorize(transport, url, response.headers['www-authenticate'], account, 'pull,push'),
      );
    } catch (error) {
      if (!(error instanceof LoginError)) throw error;
      return { repository, isMissing: false, answer: error.message };
    }
    response = await transport.send(url, { method: 'POST', authorizations });
  }
  const { statusCode, headers, body } = response;
  const text = await body.text();
  if (statusCode === 202 && typeof headers['location'] === 'string') {
    // Ignore a failure to cancel. Not every registry supports cancelling, and an empty upload expires by itself.
    await transport.send(new URL(headers['location'], url), { method: 'DELETE', authorizations }).then(
      async (cancelled) => await cancelled.body.dump(),
      () => undefined,
    );
  }
  // The response counts as a refusal only if it has one of these statuses and comes from the registry itself. Leave
  // other errors to the push.
  if (![401, 403, 404].includes(statusCode) || response.url.origin !== url.origin) return undefined;
  const message = /"message"\s*:\s*"((?:[^"\\]|\\.)*)"/.exec(text)?.[1];
  const answer = `HTTP ${statusCode}${message === undefined ? '' : `, ${message.slice(0, SHOWN_CHARACTERS)}`}`;
  return { repository, isMissing: statusCode === 404, answer: escapeUnprintable(answer) };
}

function toRemedy(host: string, refusals: readonly Refusal[], login: Credentials | undefined): string {
  const names = refusals.map(({ repository }) => repository);
  if (refusals.every(({ isMissing }) => isMissing)) {
    const region = /\.dkr\.ecr(?:-fips)?\.([\w-]+)\./.exec(host)?.[1];
    return region === undefined
      ? `create these repositories: ${names.join(' ')}`
      : `for name in ${names.join(' ')}; do aws ecr create-repository --region ${region} --repository-name $name; done`;
  }
  if (login === undefined) return `run \`docker login ${host}\` or \`podman login ${host}\``;
  // Name both possible causes, because Harbor and Artifact Registry give the same answer for a missing repository and
  // for a missing permission.
  const [first = ''] = names[0]?.split('/') ?? [];
  const place =
    host === DOCKER_HUB ? `the namespace ${first}` : `the project or repository in ${host}/${first}`;
  return `check that ${place} exists, and that the login of ${login.username} from ${login.source} is current and may push there`;
}
