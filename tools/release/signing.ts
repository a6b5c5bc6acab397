import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { runHostCommand, runOnTerminal } from '../host/host-command.ts';
import { printProgress } from '../host/progress.ts';
import type { PushOptions } from './images/push.ts';

const COSIGN_MAJOR = 3;
/**
 * The cosign options for signing with a key. The two files list no Sigstore service, so cosign neither uploads to
 * Sigstore's public log nor fetches Sigstore's root certificates.
 */
const WITHOUT_SERVICES = [
  `--signing-config=${join(import.meta.dirname, 'cosign/signing-config.json')}`,
  `--trusted-root=${join(import.meta.dirname, 'cosign/trusted-root.json')}`,
];

export interface Signer {
  /** Signs the pushed images and charts that the references name, and stores the signatures in the registry. */
  signReferences(references: readonly string[], options: PushOptions): Promise<void>;
  /** Signs a file, and writes the signature to `FILE.sigstore.json`. */
  signFile(file: string): Promise<void>;
}

/**
 * Returns a signer that uses cosign, after signing a scratch file to check that signing works. Without a key, cosign
 * uses an OIDC identity and Sigstore's public log. With a key, it publishes nothing outside the registry. cosign runs
 * on the terminal, so that it can ask for a password or a login.
 *
 * @returns undefined if no key is given and cosign is not installed
 */
export async function openSigner(key: string | undefined): Promise<Signer | undefined> {
  const printed = await runHostCommand(['cosign', 'version']).catch(() => undefined);
  if (printed === undefined) {
    if (key === undefined) return undefined;
    throw new Error('--key needs cosign, which is not on PATH');
  }
  // A cosign that was built from source may print no version, and is then accepted.
  const [, version, major] = /GitVersion:\s*v?((\d+)\.\S+)/.exec(printed) ?? [];
  if (Number(major) < COSIGN_MAJOR)
    throw new Error(`cosign ${version ?? ''} is on PATH; signing needs cosign ${COSIGN_MAJOR} or later`);
  const identity = key === undefined ? [] : ['--key', key, ...WITHOUT_SERVICES];
  const signer: Signer = {
    async signReferences(references, { registry, loginFile }) {
      const http = `--allow-http-registry=${String(registry.isPlainHttp)}`;
      const env = { DOCKER_CONFIG: dirname(loginFile) };
      await runOnTerminal(['cosign', 'sign', '--yes', '--recursive', http, ...identity, ...references], {
        env,
      });
    },
    async signFile(file) {
      await runOnTerminal([
        'cosign',
        'sign-blob',
        '--yes',
        ...identity,
        `--bundle=${file}.sigstore.json`,
        file,
      ]);
    },
  };
  printProgress('signing a scratch file with cosign');
  await using scratch = await mkdtempDisposable(join(tmpdir(), 'runtime-enforcer-signing-'));
  try {
    await writeFile(join(scratch.path, 'scratch'), 'scratch\n');
    await signer.signFile(join(scratch.path, 'scratch'));
  } catch (cause) {
    const remedy =
      key === undefined
        ? 'pass --key, or provide an OIDC identity'
        : 'check the key and its password; without a terminal, set COSIGN_PASSWORD';
    throw new Error(`nothing was pushed, because ${describeError(cause)}\nto fix it: ${remedy}`, { cause });
  }
  return signer;
}
