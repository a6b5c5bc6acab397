// The certificates for the connection to a collector, which can be replaced while the program runs.

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { createReloadedFiles, type ReloadedFiles } from '@runtime-enforcer/certs/reloading';
import type { Writable } from '@runtime-enforcer/api/base/writable';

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
  /** Returns the last valid certificates, as the same object until they change, or undefined if there are none. */
  current(): TlsMaterial | undefined;
}

/** The paths of the PEM files that hold the trusted authorities, and the client certificate together with its key. */
export interface TlsFiles {
  readonly authorities?: string | undefined;
  readonly certificate?: string | undefined;
  readonly key?: string | undefined;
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
): Promise<ReloadedFiles<TlsMaterial>> {
  const paths = [files.authorities, files.certificate, files.key].filter((path) => path !== undefined);
  const directories = paths.map((path) => dirname(path));
  const source = createReloadedFiles({ directories, read: () => readMaterial(files), onRefused, pollMs });
  await source.start('optional');
  return source;
}

async function readMaterial(files: TlsFiles): Promise<TlsMaterial> {
  const material: Writable<TlsMaterial> = {};
  if (files.authorities !== undefined) {
    material.authorities = await readPem(files.authorities);
    certificateOf(files.authorities, material.authorities);
  }
  if (files.certificate !== undefined && files.key !== undefined) {
    material.certificate = await readPem(files.certificate);
    material.key = await readPem(files.key);
    const certificate = certificateOf(files.certificate, material.certificate);
    if (!certificate.checkPrivateKey(privateKeyOf(files.key, material.key)))
      throw new Error(`${files.key}: the key does not belong to ${files.certificate}`);
  }
  return material;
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
