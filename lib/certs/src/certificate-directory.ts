import { readFile, realpath, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { CertificateError, type KeyPairFiles } from './key-pair.ts';

/** The symbolic link that the kubelet and CSI drivers replace to update all files of a volume at once. */
const CURRENT_VERSION = '..data';
const MAX_FILE_BYTES = 1024 * 1024;
/** How often to try reading a directory whose files are replaced while they are being read. */
const READ_ATTEMPTS = 5;

/** The names of the files that hold the certificate, its private key, and the trusted certificate authorities. */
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
 * Reads `tls.crt`, `tls.key` and `ca.crt` from a mounted volume. It reads all three from the directory that the link
 * `..data` points to, so that an update of the volume cannot mix old and new files. If there is no such link, it reads
 * the given directory itself.
 *
 * @param names the file names, if they differ from those of a Kubernetes TLS Secret
 * @throws CertificateError if a file is missing, unreadable or larger than 1 MiB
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
      // An update of the volume deletes the old files, possibly while we read them. In that case, retry with the new
      // ones.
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
