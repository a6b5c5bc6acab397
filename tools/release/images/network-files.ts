import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { withTemporaryDirectory } from '../../host/clean-up.ts';
import { runHostCommand } from '../../host/host-command.ts';
import { REPOSITORY } from '../../host/repository.ts';

const NPM_SETTINGS = ['registry', 'proxy', 'https-proxy', 'noproxy'];

/**
 * Writes temporary files that let a container use the host's npm registry and trust the host's certificate authorities.
 * It calls `use`, and then deletes the files.
 *
 * @param use receives the paths of the files, keyed by the environment variable that must point to each file
 */
export async function withNetworkFiles(
  use: (files: Readonly<Record<string, string>>) => Promise<void>,
): Promise<void> {
  const [cafile, userconfig = '', ...values] = await Promise.all(
    ['cafile', 'userconfig', ...NPM_SETTINGS].map(readNpmSetting),
  );
  const [registry = ''] = values;
  const settings = NPM_SETTINGS.flatMap((name, index) => (values[index] ? [`${name}=${values[index]}`] : []));
  const { SSL_CERT_FILE, NODE_EXTRA_CA_CERTS } = process.env;
  const authorityFiles = [...new Set([SSL_CERT_FILE, NODE_EXTRA_CA_CERTS, cafile])].flatMap((file) =>
    file ? [file] : [],
  );
  await withTemporaryDirectory('runtime-enforcer-network-', async (directory) => {
    const [npmrc, authorities] = [join(directory, 'npmrc'), join(directory, 'ca.crt')];
    await writeFile(npmrc, `${[...settings, ...(await readLogin(userconfig, registry))].join('\n')}\n`, {
      mode: 0o600,
    });
    const certificates = await Promise.all(authorityFiles.map(async (file) => await readFile(file, 'utf8')));
    await writeFile(authorities, certificates.join('\n'));
    // These two variables only add to the authorities that the container trusts, because skopeo still reads
    // /etc/ssl/certs.
    const trust = { SSL_CERT_FILE: authorities, NODE_EXTRA_CA_CERTS: authorities };
    await use({ npm_config_userconfig: npmrc, ...(certificates.length > 0 && trust) });
  });
}

/** Returns the value of an npm setting, or undefined if it is not set or npm hides it because it holds a password. */
async function readNpmSetting(name: string): Promise<string | undefined> {
  const printed = await runHostCommand(['npm', 'config', 'get', name], { cwd: REPOSITORY }).catch(() => '');
  return ['', 'null', 'undefined'].includes(printed.trim()) ? undefined : printed.trim();
}

/**
 * Returns the lines of an npmrc that hold the credentials for one registry, such as `//HOST/PATH/:_authToken=${TOKEN}`,
 * with their variables expanded.
 */
async function readLogin(npmrc: string, registry: string): Promise<readonly string[]> {
  const address = `${registry.replace(/^https?:/, '').replace(/\/$/, '')}/`;
  const lines = (await readFile(npmrc, 'utf8').catch(() => '')).split(/\r?\n/);
  return lines
    .filter((line) => {
      const scope = /^(\/\/.*?)\/?:(?:_authToken|_auth|_password|username)\s*=/.exec(line)?.[1];
      return scope !== undefined && address.startsWith(`${scope}/`);
    })
    .map((line) => line.replaceAll(/\$\{(\w+)\??\}/g, (_, name: string) => process.env[name] ?? ''));
}
