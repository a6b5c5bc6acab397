import { X509Certificate } from 'node:crypto';
import { issueCertificate } from '@runtime-enforcer/certs/authority';
import { type KeyPair, parseKeyPair } from '@runtime-enforcer/certs/key-pair';
import type { AuthorityRecord, SecretFields } from './authority-record.ts';

/** A certificate is renewed when only this fraction of its lifetime is left. */
const RENEWAL = 1 / 3;

/**
 * Returns the data that a component's Secret should have now. The certificate is kept if the current CA signed it for
 * these names and it is either not about to expire or expires together with the CA. Otherwise a new key and a new
 * certificate are issued.
 */
export async function renewedCertificate(
  fields: SecretFields,
  options: {
    readonly authority: AuthorityRecord;
    readonly dnsNames: readonly string[];
    readonly lifetimeMs: number;
    readonly now: Date;
  },
): Promise<SecretFields> {
  const { authority, dnsNames, lifetimeMs, now } = options;
  const certificate = fields['tls.crt'] ?? '';
  const key = fields['tls.key'] ?? '';
  const kept = { 'tls.crt': certificate, 'tls.key': key, 'ca.crt': authority.trusted };
  if (isGood(readPair(kept, now), options)) return kept;
  const issued = await issueCertificate(authority.current, {
    commonName: dnsNames[0] ?? '',
    dnsNames,
    usages: ['client', 'server'],
    now,
    validForMs: lifetimeMs,
  });
  return { 'tls.crt': issued.certificate, 'tls.key': issued.key, 'ca.crt': authority.trusted };
}

function readPair(fields: Parameters<typeof parseKeyPair>[0], now: Date): KeyPair | undefined {
  try {
    return parseKeyPair(fields, now);
  } catch {
    return undefined;
  }
}

function isGood(pair: KeyPair | undefined, options: Parameters<typeof renewedCertificate>[1]): boolean {
  if (pair === undefined) return false;
  const { authority, dnsNames, lifetimeMs, now } = options;
  const certificate = new X509Certificate(pair.certificate);
  const issuer = new X509Certificate(authority.current.certificate);
  if (!certificate.verify(issuer.publicKey)) return false;
  const names = new Set((certificate.subjectAltName ?? '').split(', '));
  if (names.size !== dnsNames.length || !dnsNames.every((name) => names.has(`DNS:${name}`))) return false;
  const end = pair.notAfter.getTime();
  // No certificate is valid for longer than its CA, so renewing one that expires with the CA would gain nothing.
  const isLongest = end >= issuer.validToDate.getTime();
  return isLongest || end - now.getTime() > lifetimeMs * RENEWAL;
}
