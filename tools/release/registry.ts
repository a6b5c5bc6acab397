import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { UsageError } from '@runtime-enforcer/api/base/errors';
import { DOCKER_HUB, toImageReference } from '@runtime-enforcer/kubectl-plugin/image/reference';
import { findCredentials, TOKEN_USER } from '@runtime-enforcer/kubectl-plugin/image/registry-credentials';

/** The place in a registry below which each image has a repository. */
export interface RegistryPath {
  /** With its port. */
  readonly host: string;
  /** `HOST/PATH`, or `HOST`. */
  readonly prefix: string;
  readonly isPlainHttp: boolean;
}

/**
 * @param flag the option that has the text, for the error
 * @throws UsageError unless the text begins with a host: no default registry is assumed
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
  return { host: reference.registry, prefix, isPlainHttp };
}

/**
 * Finds the login that Docker or Podman has stored, also through a credential helper, so that skopeo, helm, cosign and
 * a builder container all use the same one.
 *
 * @param use receives a temporary `config.json` in Docker's format, with this login only
 */
export async function withRegistryLogin<Result>(
  { host, prefix }: RegistryPath,
  use: (loginFile: string) => Promise<Result>,
): Promise<Result> {
  const repository = [...prefix.split('/').slice(1), 'agent'].join('/');
  const found = await findCredentials({ registry: host, repository }, process.env);
  const login =
    found?.username === TOKEN_USER
      ? { auth: btoa(`${TOKEN_USER}:`), identitytoken: found.secret }
      : found && { auth: Buffer.from(`${found.username}:${found.secret}`).toString('base64') };
  const auths = { [host === DOCKER_HUB ? 'https://index.docker.io/v1/' : host]: login };
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-login-'));
  try {
    const file = join(directory, 'config.json');
    await writeFile(file, JSON.stringify({ auths }), { mode: 0o600 });
    return await use(file);
  } finally {
    await rm(directory, { recursive: true });
  }
}
