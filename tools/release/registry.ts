import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError } from '@runtime-enforcer/api/base/errors';
import { DOCKER_HUB, toImageReference } from '@runtime-enforcer/kubectl-plugin/image/reference';
import {
  type Credentials,
  findCredentials,
  TOKEN_USER,
} from '@runtime-enforcer/kubectl-plugin/image/registry-credentials';
import { withTemporaryDirectory } from '../host/clean-up.ts';

/** The location in a registry, such as `registry.example/team`, below which each image has its own repository. */
export interface RegistryPath {
  /** The registry's host, including its port if it has one. */
  readonly host: string;
  /** The start of each image's name, which is `HOST/PATH` or only `HOST`. */
  readonly prefix: string;
  readonly isPlainHttp: boolean;
}

/**
 * Parses a location in a registry, such as `registry.example/team`.
 *
 * @param flag the name of the option that supplied the text, for the error message
 * @throws UsageError if the text is invalid. It must begin with a host, because no default registry is assumed.
 */
export function parseRegistryPath(
  flag: string,
  text: string,
  { isPlainHttp }: Pick<RegistryPath, 'isPlainHttp'>,
): RegistryPath {
  const prefix = text.replace(/\/+$/, '');
  const reference = toImageReference(`${prefix}/agent`);
  if (reference === undefined || !/^([^/]*[.:]|localhost(\/|$))/.test(prefix)) {
    throw new UsageError(
      `${flag} ${JSON.stringify(text)}: expected a host and a path in lower case, without scheme or tag, such as registry.example/runtime-enforcer`,
    );
  }
  const [, namespace = 'NAMESPACE', ...nested] = prefix.split('/');
  if (reference.registry === DOCKER_HUB && (nested.length > 0 || !prefix.includes('/'))) {
    throw new UsageError(
      `${flag} ${JSON.stringify(text)}: repositories on Docker Hub are named NAMESPACE/NAME; use ${DOCKER_HUB}/${namespace}`,
    );
  }
  return { host: reference.registry, prefix, isPlainHttp };
}

/**
 * Returns the full name of a repository without the host, such as `team/agent` for `agent` in `registry.example/team`.
 */
export function toRepositoryName({ prefix }: RegistryPath, name: string): string {
  return [...prefix.split('/').slice(1), name].join('/');
}

/**
 * Returns the name of the chart's repository, relative to the registry path. On Docker Hub, the name lacks `charts/`,
 * because Docker Hub has no nested repositories.
 */
export function chartRepository({ host }: RegistryPath): string {
  return host === DOCKER_HUB ? 'runtime-enforcer' : 'charts/runtime-enforcer';
}

/** Returns the credentials that Docker or Podman has stored for the registry path, if there are any. */
export async function findLogin(
  registry: RegistryPath,
  environment: NodeJS.ProcessEnv = process.env,
): Promise<Credentials | undefined> {
  const repository = toRepositoryName(registry, 'agent');
  return await findCredentials({ registry: registry.host, repository }, environment);
}

/**
 * Writes the credentials that Docker or Podman has stored for the registry to a temporary file, calls `use`, and
 * deletes the file. This way skopeo, Helm, cosign and the build container all use the same credentials, even if those
 * come from a credential helper.
 *
 * @param use receives the path of a `config.json` in Docker's format, which holds only these credentials
 */
export async function withRegistryLogin<Result>(
  registry: RegistryPath,
  use: (loginFile: string) => Promise<Result>,
): Promise<Result> {
  const { host } = registry;
  const found = await findLogin(registry);
  const login =
    found?.username === TOKEN_USER
      ? { auth: btoa(`${TOKEN_USER}:`), identitytoken: found.secret }
      : found && { auth: Buffer.from(`${found.username}:${found.secret}`).toString('base64') };
  const auths = { [host === DOCKER_HUB ? 'https://index.docker.io/v1/' : host]: login };
  return await withTemporaryDirectory('runtime-enforcer-login-', async (directory) => {
    const file = join(directory, 'config.json');
    await writeFile(file, JSON.stringify({ auths }), { mode: 0o600 });
    return await use(file);
  });
}
