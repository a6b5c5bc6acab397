// The certificates for the connection to a collector, which can be replaced while the program runs.

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { describeError } from '@runtime-enforcer/api/base/errors';
import type { CertificateStore } from '@runtime-enforcer/certs/certificate-store';
import { createReloading } from '@runtime-enforcer/certs/reloading';
import { isSameKeyPair } from '@runtime-enforcer/certs/key-pair';

const MAX_FILE_BYTES = 1024 * 1024;

/** The certificates and the key that a TLS client uses, in PEM format. */
export interface TlsMaterial {
  /** The trusted certificate authorities. If they are absent, the default authorities of Node.js are trusted. */
  readonly authorities?: string;
  /** The client certificate. It is set if and only if `key` is set. */
  readonly certificate?: string;
  readonly key?: string;
}

/** Certificates that can be replaced while the program runs. */
export interface TlsSource {
  /** Returns the last valid certificates, or undefined if the files have never been valid. */
  current(): TlsMaterial | undefined;
  /** Calls the listener whenever the certificates change. Returns a function that removes the listener. */
  onChange(listener: () => void): () => void;
  stop(): void;
}

/** The paths of the PEM files that hold the trusted authorities, the client certificate and its key. */
export interface TlsFiles {
  readonly authorities?: string | undefined;
  readonly certificate?: string | undefined;
  readonly key?: string | undefined;
}

/**
 * Wraps a certificate store as a {@link TlsSource}. The caller remains responsible for starting and stopping the store.
 */
export function createTlsFromStore(store: CertificateStore): TlsSource {
  return {
    current: () => store.current(),
    onChange: (listener) => store.onChange(listener),
    stop: () => undefined,
  };
}

/**
 * Creates a {@link TlsSource} that reads the given files, and reads them again when they change. If the files become
 * invalid, the last valid certificates stay in use.
 *
 * @param onRefused called with the error if the files are invalid, but not again while the error stays the same
 */
export async function createTlsFromFiles(
  files: TlsFiles,
  onRefused: (error: unknown) => void,
  pollMs?: number,
): Promise<TlsSource> {
  let material: TlsMaterial | undefined;
  let refusal = '';
  let reading = Promise.resolve();
  const listeners = new Set<() => void>();
  const read = async (): Promise<void> => {
    try {
      const next = await readMaterial(files);
      refusal = '';
      if (material !== undefined && isSameKeyPair(material, next)) return;
      material = next;
      for (const listener of listeners) listener();
    } catch (error) {
      const text = describeError(error);
      if (text !== refusal) onRefused(error);
      refusal = text;
    }
  };
  const paths = [files.authorities, files.certificate, files.key].filter((path) => path !== undefined);
  const reloading = createReloading({
    directories: paths.map((path) => dirname(path)),
    reload: () => (reading = reading.then(read)),
    isValid: () => refusal === '',
    pollMs,
  });
  await reloading.watch();
  await read();
  reloading.start();
  return {
    current: () => material,
    onChange(listener) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    stop: () => reloading.stop(),
  };
}

async function readMaterial(files: TlsFiles): Promise<TlsMaterial> {
  if ((files.certificate === undefined) !== (files.key === undefined)) {
    const only = files.certificate ?? files.key ?? '';
    throw new Error(`${only}: set both the client certificate and its key, or neither`);
  }
  const authorities = files.authorities === undefined ? undefined : await readPem(files.authorities);
  const certificate = files.certificate === undefined ? undefined : await readPem(files.certificate);
  const key = files.key === undefined ? undefined : await readPem(files.key);
  if (authorities !== undefined) certificateOf(files.authorities ?? '', authorities);
  const trust = authorities === undefined ? {} : { authorities };
  if (certificate === undefined || key === undefined) return trust;
  const pair = certificateOf(files.certificate ?? '', certificate);
  if (!pair.checkPrivateKey(privateKeyOf(files.key ?? '', key))) {
    throw new Error(`${files.key ?? ''}: the key does not belong to ${files.certificate ?? ''}`);
  }
  return { ...trust, certificate, key };
}

async function readPem(path: string): Promise<string> {
  try {
    const { size } = await stat(path);
    if (size > MAX_FILE_BYTES) throw new Error(`it has ${size} bytes, expected at most ${MAX_FILE_BYTES}`);
    return await readFile(path, 'utf8');
  } catch (cause) {
    throw new Error(`${path}: cannot be read: ${describeError(cause)}`, {
      cause,
    });
  }
}

function certificateOf(path: string, pem: string): X509Certificate {
  try {
    return new X509Certificate(pem);
  } catch (cause) {
    throw new Error(`${path}: contains no valid certificate; write a complete PEM file`, {
      cause,
    });
  }
}

function privateKeyOf(path: string, pem: string): ReturnType<typeof createPrivateKey> {
  try {
    return createPrivateKey(pem);
  } catch (cause) {
    throw new Error(`${path}: the key cannot be read; write an unencrypted key, as PEM`, { cause });
  }
}
