import { KeyObject, webcrypto, createPrivateKey } from 'node:crypto';
// @peculiar/x509 needs this polyfill to be loaded first.
import 'reflect-metadata';
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  type Extension,
  KeyUsageFlags,
  KeyUsagesExtension,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from '@peculiar/x509';

const KEY_ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256' } as const;
const SIGNING_ALGORITHM = { name: 'ECDSA', hash: 'SHA-256' } as const;
/** A certificate's validity starts this long before it is issued, so that a peer whose clock is behind accepts it. */
const CLOCK_TOLERANCE_MS = 5 * 60_000;

/** A certificate and its private key (PKCS #8), both as PEM. */
export interface CertifiedKey {
  readonly certificate: string;
  readonly key: string;
}

export interface AuthorityRequest {
  readonly commonName: string;
  readonly now: Date;
  readonly validForMs: number;
}

export interface CertificateRequest extends AuthorityRequest {
  /** The O fields of the subject. Kubernetes treats them as the groups of a client. */
  readonly organizations?: readonly string[];
  readonly dnsNames?: readonly string[];
  readonly ipAddresses?: readonly string[];
  /** Whether the certificate may identify a TLS client, a TLS server, or both. These become its extended key usages. */
  readonly usages: readonly ('client' | 'server')[];
}

/** Creates a self-signed certificate authority with an ECDSA P-256 key. It can sign only leaf certificates. */
export async function createAuthority(request: AuthorityRequest): Promise<CertifiedKey> {
  const keys = await webcrypto.subtle.generateKey(KEY_ALGORITHM, true, ['sign', 'verify']);
  const certificate = await X509CertificateGenerator.createSelfSigned({
    name: [{ CN: [request.commonName] }],
    ...validity(request),
    keys,
    signingAlgorithm: SIGNING_ALGORITHM,
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return certifiedKey(certificate, keys.privateKey);
}

/**
 * Generates a key, and a certificate for it that the authority signs. The certificate expires no later than the
 * authority does.
 *
 * @throws Error if the authority has expired, or does not consist of a certificate and a P-256 key
 */
export async function issueCertificate(
  authority: CertifiedKey,
  request: CertificateRequest,
): Promise<CertifiedKey> {
  const issuer = new X509Certificate(authority.certificate);
  if (issuer.notAfter <= request.now) {
    throw new Error(
      `the certificate authority ${issuer.subject} expired at ${issuer.notAfter.toISOString()}: create a new one`,
    );
  }
  const { notBefore, notAfter } = validity(request);
  const keys = await webcrypto.subtle.generateKey(KEY_ALGORITHM, true, ['sign', 'verify']);
  const certificate = await X509CertificateGenerator.create({
    subject: [
      ...(request.organizations ?? []).map((organization) => ({ O: [organization] })),
      { CN: [request.commonName] },
    ],
    issuer: issuer.subjectName,
    notBefore,
    notAfter: notAfter < issuer.notAfter ? notAfter : issuer.notAfter,
    publicKey: keys.publicKey,
    signingKey: createPrivateKey(authority.key).toCryptoKey(KEY_ALGORITHM, false, ['sign']),
    signingAlgorithm: SIGNING_ALGORITHM,
    extensions: await leafExtensions(request, issuer, keys.publicKey),
  });
  return certifiedKey(certificate, keys.privateKey);
}

async function leafExtensions(
  request: CertificateRequest,
  issuer: X509Certificate,
  publicKey: webcrypto.CryptoKey,
): Promise<Extension[]> {
  const names = [
    ...(request.dnsNames ?? []).map((value) => ({ type: 'dns' as const, value })),
    ...(request.ipAddresses ?? []).map((value) => ({ type: 'ip' as const, value })),
  ];
  const usages = request.usages.map(
    (usage) => ExtendedKeyUsage[usage === 'client' ? 'clientAuth' : 'serverAuth'],
  );
  const extensions: Extension[] = [
    new BasicConstraintsExtension(false, undefined, true),
    new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
    new ExtendedKeyUsageExtension(usages),
    await SubjectKeyIdentifierExtension.create(publicKey),
    await AuthorityKeyIdentifierExtension.create(issuer.publicKey),
  ];
  if (names.length > 0) extensions.push(new SubjectAlternativeNameExtension(names));
  return extensions;
}

function validity({ now, validForMs }: AuthorityRequest): { notBefore: Date; notAfter: Date } {
  return {
    notBefore: new Date(now.getTime() - CLOCK_TOLERANCE_MS),
    notAfter: new Date(now.getTime() + validForMs),
  };
}

function certifiedKey(certificate: X509Certificate, key: webcrypto.CryptoKey): CertifiedKey {
  return {
    certificate: `${certificate.toString('pem')}\n`,
    key: KeyObject.from(key).export({ type: 'pkcs8', format: 'pem' }),
  };
}
