import { readFile, realpath, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { CertificateError, type KeyPairFiles } from './key-pair.ts';

/** The symbolic link that the kubelet and CSI drivers replace to update all files of a volume at once. */
const CURRENT_VERSION = '..data';
const MAX_FILE_BYTES = 1024 * 1024;
/** Attempts to read a directory that changes while it is being read. */
const READ_ATTEMPTS = 5;

/** The names of the three files in a directory. */
export interface CertificateFileNames {
  readonly certificate: string;
  readonly key: string;
  readonly authorities: string;
}

export const CERTIFICATE_FILE_NAMES: CertificateFileNames = {
  certificate: 'tls.crt',
  key: 'tls.key',
  authorities: 'ca.crt',
};

/**
 * Reads `tls.crt`, `tls.key` and `ca.crt` of one version of a mounted volume: all three from the current target of `..data`,
 * or from the directory itself if there is no such link.
 *
 * @param names if the files do not have the names of a Kubernetes secret
 * @throws CertificateError if a file is missing, unreadable or longer than 1 MiB
 */
export async function readCertificateDirectory(
  directory: string,
  names: CertificateFileNames = CERTIFICATE_FILE_NAMES,
): Promise<KeyPairFiles> {
  for (let attempt = 1; ; attempt++) {
    const version = await currentVersion(directory);
    try {
      return {
        'tls.crt': await readBounded(version, names.certificate),
        'tls.key': await readBounded(version, names.key),
        'ca.crt': await readBounded(version, names.authorities),
      };
    } catch (error) {
      // The version can be removed while it is being read.
      if (attempt === READ_ATTEMPTS || (await currentVersion(directory)) === version) throw error;
    }
  }
}

async function currentVersion(directory: string): Promise<string> {
  try {
    return await realpath(join(directory, CURRENT_VERSION));
  } catch {
    return directory;
  }
}

async function readBounded(directory: string, name: string): Promise<string> {
  const path = join(directory, name);
  try {
    const { size } = await stat(path);
    if (size > MAX_FILE_BYTES) {
      throw new CertificateError(path, `the file has ${size} bytes`, `expected at most ${MAX_FILE_BYTES}`);
    }
    return await readFile(path, 'utf8');
  } catch (cause) {
    if (cause instanceof CertificateError) throw cause;
    const reason = describeError(cause);
    throw new CertificateError(path, `cannot be read (${reason})`, 'mount the certificate there', { cause });
  }
}
