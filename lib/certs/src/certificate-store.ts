// Holds the validated key pair of a directory, and reads it again when the files change.

import { describeError } from '@runtime-enforcer/api/base/errors';
import { type CertificateFileNames, readCertificateDirectory } from './certificate-directory.ts';
import { isSameKeyPair, type KeyPair, parseKeyPair } from './key-pair.ts';
import { createReloading } from './reloading.ts';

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

export interface CertificateStore {
  /**
   * Reads the directory and starts to watch it.
   * @throws CertificateError if there is no valid pair and no placeholder; the store is not started then
   */
  start(): Promise<void>;
  stop(): void;
  /**
   * Returns the last key pair that was valid when it was read, or the pair from `placeholder` if there has been none.
   * The pair may have expired since, so check `notAfter`.
   *
   * @throws Error if the store has not been started
   */
  current(): KeyPair;
  /** Reads the directory now. Returns whether the pair changed. */
  reload(): Promise<boolean>;
  /** Calls the listener with each new pair. Returns a function that removes the listener. */
  onChange(listener: (pair: KeyPair) => void): () => void;
}

/**
 * Creates a store that keeps the key pair of a directory up to date. If new files are invalid, incomplete or do not
 * belong together, the store keeps the previous pair.
 */
export function createCertificateStore(options: CertificateStoreOptions): CertificateStore {
  const { directory, names, onRefused, placeholder, pollMs, now = () => new Date() } = options;
  const listeners = new Set<(pair: KeyPair) => void>();
  let pair: KeyPair | undefined;
  let reading: Promise<boolean> = Promise.resolve(false);
  let lastRefusal: string | undefined;

  /**
   * Reads the files, and returns whether they changed. Reads run one after another, so that a slow read of old files
   * cannot overwrite a newer result.
   */
  function read(): Promise<boolean> {
    reading = reading
      .catch(() => false)
      .then(async () => {
        const next = parseKeyPair(await readCertificateDirectory(directory, names), now());
        if (pair !== undefined && isSameKeyPair(pair, next)) return false;
        pair = next;
        return true;
      });
    return reading;
  }

  function notify(): void {
    if (pair === undefined) return;
    for (const listener of listeners) {
      try {
        listener(pair);
      } catch (error) {
        onRefused(error);
      }
    }
  }

  async function reload(): Promise<boolean> {
    try {
      const changed = await read();
      lastRefusal = undefined;
      if (changed) notify();
      return changed;
    } catch (error) {
      const refusal = describeError(error);
      if (refusal !== lastRefusal) onRefused(error);
      lastRefusal = refusal;
      return false;
    }
  }

  const isValid = (): boolean => lastRefusal === undefined;
  const reloading = createReloading({ directories: [directory], reload, isValid, pollMs });

  return {
    async start() {
      await reloading.watch();
      if (placeholder === undefined) await read();
      else if (!(await reload())) pair ??= await placeholder();
      reloading.start();
    },
    stop: () => reloading.stop(),
    current() {
      if (pair === undefined) throw new Error('the certificate store has not been started');
      return pair;
    },
    reload,
    onChange(listener) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
}
