import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';

/** A certificate with its key and the trusted authorities, as PEM. */
export interface KeyPair {
  /** The certificate, followed by any intermediate certificates. */
  readonly certificate: string;
  readonly key: string;
  readonly authorities: string;
  readonly notBefore: Date;
  readonly notAfter: Date;
  /** The SHA-256 fingerprint of the certificate, for logs. */
  readonly fingerprint: string;
}

/** Thrown if a certificate file is invalid. The message names the file and the remedy. */
export class CertificateError extends Error {
  readonly file: string;

  constructor(file: string, message: string, remedy: string, options?: ErrorOptions) {
    super(`${file}: ${message}; ${remedy}`, options);
    this.name = 'CertificateError';
    this.file = file;
  }
}

/** The contents of the certificate files, under the names that they have in a Kubernetes TLS Secret. */
export interface KeyPairFiles {
  readonly 'tls.crt': string;
  readonly 'tls.key': string;
  readonly 'ca.crt': string;
}

const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;
const PEM_BEGIN = /-----BEGIN CERTIFICATE-----/g;
const WAIT_OR_RENEW = 'renew the certificate, or check why its issuer does not';

/**
 * Parses and validates the certificate files. Each file must be complete, the key must belong to the certificate, the
 * certificate must be valid now, and at least one authority must not have expired.
 *
 * @throws CertificateError if any of these checks fails
 */
export function parseKeyPair(files: KeyPairFiles, now: Date): KeyPair {
  const [leaf] = certificates('tls.crt', files['tls.crt']);
  const authorities = certificates('ca.crt', files['ca.crt']);
  const key = privateKey(files['tls.key']);
  if (!leaf.checkPrivateKey(key)) {
    throw new CertificateError(
      'tls.key',
      'the key does not belong to tls.crt',
      'write both files of one pair',
    );
  }
  requireCurrent('tls.crt', leaf, now);
  if (authorities.every((authority) => authority.validToDate <= now))
    requireCurrent('ca.crt', authorities[0], now);
  return {
    certificate: files['tls.crt'],
    key: files['tls.key'],
    authorities: files['ca.crt'],
    notBefore: leaf.validFromDate,
    notAfter: leaf.validToDate,
    fingerprint: leaf.fingerprint256,
  };
}

function certificates(file: string, text: string): [X509Certificate, ...X509Certificate[]] {
  const remedy = 'write a complete PEM file';
  const blocks = text.match(PEM_CERTIFICATE) ?? [];
  if (blocks.length < (text.match(PEM_BEGIN)?.length ?? 0)) {
    throw new CertificateError(file, 'it contains an incomplete certificate', remedy);
  }
  const [first, ...others] = blocks.map((block, index) => {
    try {
      return new X509Certificate(block);
    } catch (cause) {
      throw new CertificateError(file, `certificate ${index + 1} in it cannot be read`, remedy, { cause });
    }
  });
  if (first === undefined) throw new CertificateError(file, 'it contains no certificate', remedy);
  return [first, ...others];
}

function privateKey(text: string): KeyObject {
  try {
    return createPrivateKey(text);
  } catch (cause) {
    // It is safe to attach the cause, because Node's error does not quote the private key.
    throw new CertificateError('tls.key', 'the key cannot be read', 'write an unencrypted key, as PEM', {
      cause,
    });
  }
}

function requireCurrent(file: string, certificate: X509Certificate, now: Date): void {
  if (certificate.validToDate <= now) {
    const ended = certificate.validToDate.toISOString();
    throw new CertificateError(file, `the certificate expired at ${ended}`, WAIT_OR_RENEW);
  }
  if (certificate.validFromDate > now) {
    const begins = certificate.validFromDate.toISOString();
    throw new CertificateError(
      file,
      `the certificate is not valid before ${begins}`,
      "set this node's clock, or wait",
    );
  }
}
