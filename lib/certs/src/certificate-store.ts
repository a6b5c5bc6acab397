// Holds the validated key pair of a directory, and reads it again when the files change.

import { type CertificateFileNames, readCertificateDirectory } from './certificate-directory.ts';
import { type KeyPair, parseKeyPair } from './key-pair.ts';
import { createReloadedFiles, type ReloadedFiles } from './reloading.ts';

export interface CertificateStoreOptions {
  /** The directory that holds `tls.crt`, `tls.key` and `ca.crt`. It is usually a mounted volume. */
  readonly directory: string;
  /** The file names, if they differ from `tls.crt`, `tls.key` and `ca.crt`. */
  readonly names?: CertificateFileNames;
  /**
   * Called with the error if the files are invalid, or if a listener throws. Invalid files leave the previous
   * certificate in use. If the next read fails with the same error, the callback is not called again.
   */
  readonly onRefused: (error: unknown) => void;
  /**
   * Creates a temporary key pair for use until the directory has valid files. Without this option, `start` fails if the
   * files are missing or invalid.
   */
  readonly placeholder?: () => Promise<KeyPair>;
  /** Replaces the default intervals at which the store reads the files even though it saw no change. */
  readonly pollMs?: number;
  readonly now?: () => Date;
}

export interface CertificateStore extends ReloadedFiles<KeyPair> {
  /**
   * Reads the directory and starts to watch it.
   * @throws CertificateError if there is no valid pair and no placeholder; the store is not started then
   */
  start(): Promise<void>;
  /**
   * Returns the last key pair that was valid when it was read, or the pair from `placeholder` if there has been none.
   * The pair may have expired since, so check `notAfter`.
   *
   * @throws Error if the store has not been started
   */
  current(): KeyPair;
}

/**
 * Creates a store that keeps the key pair of a directory up to date. If new files are invalid, incomplete or do not
 * belong together, the store keeps the previous pair.
 */
export function createCertificateStore(options: CertificateStoreOptions): CertificateStore {
  const { directory, names, onRefused, placeholder, pollMs, now = () => new Date() } = options;
  const files = createReloadedFiles({
    directories: [directory],
    read: async () => parseKeyPair(await readCertificateDirectory(directory, names), now()),
    onRefused,
    pollMs,
  });
  let temporaryPair: KeyPair | undefined;
  return {
    ...files,
    async start() {
      await files.start(placeholder === undefined ? 'required' : 'optional');
      if (files.current() === undefined) temporaryPair = await placeholder?.();
    },
    current() {
      const pair = files.current() ?? temporaryPair;
      if (pair === undefined) throw new Error('the certificate store has not been started');
      return pair;
    },
  };
}
