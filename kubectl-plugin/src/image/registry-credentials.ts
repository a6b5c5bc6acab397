// Finds the login for a registry in the files and credential helpers of Podman and Docker.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { decodeText } from '@runtime-enforcer/api/schema/text-file';
import { readInput } from '../base/input-file.ts';
import { recordOf, textOf, unchecked } from '../base/kube-types.ts';
import { PluginError } from '../base/plugin-error.ts';
import { parseJson } from './byte-stream.ts';
import { isAtOrBelow } from './file-tree.ts';
import { DOCKER_HUB, type ImageReference, toRegistryName } from './reference.ts';

/** Docker stores the login for Docker Hub under this key. */
const DOCKER_HUB_KEY = 'https://index.docker.io/v1/';
const HELPER_TIMEOUT_MS = 120_000;
/** With this user name, the secret is an OAuth 2 refresh token. */
export const TOKEN_USER = '<token>';

export interface Credentials {
  readonly username: string;
  readonly secret: string;
  /** The file, environment variable or credential helper that supplied the credentials, for error messages. */
  readonly source: string;
}

type LoginEntry = Record<'identitytoken' | 'auth' | 'username' | 'password', string>;
type Repository = Pick<ImageReference, 'registry' | 'repository'>;

/**
 * Finds the credentials that Podman or Docker has stored for a repository, or returns undefined if there are none. It
 * searches the variable `DOCKER_AUTH_CONFIG` first, then Podman's files, and then Docker's file. Throws a PluginError
 * if a file is invalid or a credential helper fails.
 */
export async function findCredentials(
  wanted: Repository,
  environment: NodeJS.ProcessEnv,
): Promise<Credentials | undefined> {
  for await (const [source, text] of readConfigurations(environment)) {
    if (text.trim() === '') continue;
    const { auths, credHelpers, credsStore } = recordOf(parseJson(text, source));
    const helper = textOf(entryFor(credHelpers, wanted)) || textOf(credsStore);
    const found =
      (helper === '' ? undefined : askHelper(helper, wanted.registry, environment)) ??
      toCredentials(entryFor(auths, wanted), source);
    if (found !== undefined) return found;
  }
  return undefined;
}

async function* readConfigurations(
  environment: NodeJS.ProcessEnv,
): AsyncGenerator<readonly [source: string, text: string]> {
  const {
    HOME = homedir(),
    DOCKER_CONFIG,
    REGISTRY_AUTH_FILE,
    XDG_CONFIG_HOME,
    XDG_RUNTIME_DIR,
  } = environment;
  yield ['DOCKER_AUTH_CONFIG', environment['DOCKER_AUTH_CONFIG'] ?? ''];
  const podman = XDG_RUNTIME_DIR
    ? join(XDG_RUNTIME_DIR, 'containers')
    : `/run/containers/${process.getuid?.() ?? 0}`;
  for (const file of [
    REGISTRY_AUTH_FILE ?? join(podman, 'auth.json'),
    join(XDG_CONFIG_HOME ?? join(HOME, '.config'), 'containers/auth.json'),
    join(DOCKER_CONFIG ?? join(HOME, '.docker'), 'config.json'),
  ]) {
    if (existsSync(file)) yield [file, decodeText(await readInput(file)).text];
  }
}

/**
 * Returns the most specific entry of `auths` or `credHelpers` that covers a repository. A key can be a URL, a host, or
 * a host followed by the start of a repository name.
 */
function entryFor(entries: unknown, { registry, repository }: Repository): unknown {
  const toScope = (key: string) =>
    key.replace(/^https?:\/\/([^/]*).*/, '$1').replace(/^[^/]*/, toRegistryName);
  return Object.entries(unchecked<Record<string, string>>(entries))
    .filter(([key]) => isAtOrBelow(`${registry}/${repository}`, toScope(key)))
    .sort(([one], [other]) => toScope(other).length - toScope(one).length)[0]?.[1];
}

function toCredentials(json: unknown, source: string): Credentials | undefined {
  const entry = unchecked<LoginEntry>(json);
  const token = textOf(entry.identitytoken);
  if (token !== '') return { username: TOKEN_USER, secret: token, source };
  const [, username = textOf(entry.username), secret = textOf(entry.password)] =
    /^([^:]*):(.*)$/s.exec(Buffer.from(textOf(entry.auth), 'base64').toString()) ?? [];
  return secret === '' ? undefined : { username, secret, source };
}

function askHelper(helper: string, registry: string, env: NodeJS.ProcessEnv): Credentials | undefined {
  const source = `docker-credential-${helper}`;
  const input = registry === DOCKER_HUB ? DOCKER_HUB_KEY : registry;
  const { error, status, stdout, stderr } = spawnSync(source, ['get'], {
    input,
    env,
    encoding: 'utf8',
    timeout: HELPER_TIMEOUT_MS,
  });
  if (status === null) {
    throw new PluginError(
      `the credential helper ${quote(source)} cannot be run: ${error?.message ?? 'it was killed'}`,
      "install the credential helper, or remove it from credsStore and credHelpers in Docker's or Podman's configuration",
    );
  }
  if (status !== 0) {
    if (stdout.includes('credentials not found')) return undefined;
    // Credential helpers may report errors on standard output. Do not quote that output if it may contain a secret.
    const reason = stderr.trim() || (stdout.includes('Secret') ? '' : stdout.trim());
    throw new PluginError(`the credential helper ${quote(source)} exited with ${status}: ${reason}`);
  }
  const answer = unchecked<Record<'Username' | 'Secret', string>>(
    parseJson(stdout, `the output of ${source}`),
  );
  const secret = textOf(answer.Secret);
  return secret === '' ? undefined : { username: textOf(answer.Username), secret, source };
}
