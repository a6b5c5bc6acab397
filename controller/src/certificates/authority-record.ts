// Decides when the built-in certificate authority (CA) is replaced. A new CA is first added to the trusted
// certificates, and signs after all components have had time to receive them. It signs at once if the current CA is
// missing, invalid or expired.

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { type CertifiedKey, createAuthority } from '@runtime-enforcer/certs/authority';

const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;
/** The next CA is created when only this fraction of the current CA's lifetime is left. */
const SUCCESSION = 1 / 4;
/**
 * The longest wait between adding a new CA to the trusted certificates and letting it sign. The wait must exceed the
 * two minutes that the kubelet can take to update the files of a mounted Secret.
 */
const MAX_ANNOUNCEMENT_MS = 3_600_000;
/**
 * A new CA is trusted for a while before it signs certificates. That wait is this fraction of the CA's lifetime, but at
 * most `MAX_ANNOUNCEMENT_MS`.
 */
const ANNOUNCEMENT = 1 / 16;

/** The state of the built-in CA, as it is stored in a Secret. */
export interface AuthorityRecord {
  /** The CA that signs new certificates. */
  readonly current: CertifiedKey;
  /** The CA that will replace the current one. It is already trusted, and starts to sign some time after `since`. */
  readonly next: { readonly pair: CertifiedKey; readonly since: Date } | undefined;
  /** The certificates of all trusted CAs, in PEM format. */
  readonly trusted: string;
}

/** The data of a Secret, with its values decoded from Base64. */
export type SecretFields = Readonly<Record<string, string>>;

/**
 * Returns the state that the CA's Secret should have now. It creates the first CA, adds a successor before the current
 * CA expires, later lets the successor sign, and stops trusting expired CAs. Usually nothing has to change.
 * @param fields the data of the Secret. A missing or invalid CA is replaced by a new one.
 */
export async function renewedAuthority(
  fields: SecretFields,
  options: { readonly commonName: string; readonly lifetimeMs: number; readonly now: Date },
): Promise<AuthorityRecord> {
  const { commonName, lifetimeMs, now } = options;
  const make = async (): Promise<CertifiedKey> =>
    await createAuthority({ commonName, now, validForMs: lifetimeMs });
  const read = readRecord(fields);
  const trusted = living(fields['ca.crt'] ?? '', now);
  const ended = read === undefined || endOf(read.current) <= now;
  if (ended && (read?.next === undefined || endOf(read.next.pair) <= now)) {
    const current = await make();
    return { current, next: undefined, trusted: bundle([...trusted, current.certificate]) };
  }
  const { current, next } = read;
  const announcementMs = Math.min(MAX_ANNOUNCEMENT_MS, lifetimeMs * ANNOUNCEMENT);
  if (next !== undefined && (ended || now.getTime() - next.since.getTime() >= announcementMs)) {
    return { current: next.pair, next: undefined, trusted: bundle([...trusted, next.pair.certificate]) };
  }
  if (next === undefined && endOf(current).getTime() - now.getTime() <= lifetimeMs * SUCCESSION) {
    const pair = await make();
    return {
      current,
      next: { pair, since: now },
      trusted: bundle([...trusted, current.certificate, pair.certificate]),
    };
  }
  const all = [current.certificate];
  if (next !== undefined) all.push(next.pair.certificate);
  return { current, next, trusted: bundle([...trusted, ...all]) };
}

/** Converts the state of the CA to the data of its Secret. */
export function recordFields({ current, next, trusted }: AuthorityRecord): SecretFields {
  const fields = { 'tls.crt': current.certificate, 'tls.key': current.key, 'ca.crt': trusted };
  if (next === undefined) return fields;
  return {
    ...fields,
    'next.crt': next.pair.certificate,
    'next.key': next.pair.key,
    'next.since': next.since.toISOString(),
  };
}

function readRecord(fields: SecretFields): Omit<AuthorityRecord, 'trusted'> | undefined {
  const current = readPair(fields['tls.crt'], fields['tls.key']);
  if (current === undefined) return undefined;
  const pair = readPair(fields['next.crt'], fields['next.key']);
  const since = new Date(fields['next.since'] ?? '');
  const isAnnounced = pair !== undefined && !Number.isNaN(since.getTime());
  return { current, next: isAnnounced ? { pair, since } : undefined };
}

/** Returns the certificate and the key if both can be parsed and belong together, and otherwise undefined. */
function readPair(certificate: string | undefined, key: string | undefined): CertifiedKey | undefined {
  if (certificate === undefined || key === undefined) return undefined;
  try {
    const isPair = new X509Certificate(certificate).checkPrivateKey(createPrivateKey(key));
    return isPair ? { certificate, key } : undefined;
  } catch {
    return undefined;
  }
}

function endOf({ certificate }: CertifiedKey): Date {
  return new X509Certificate(certificate).validToDate;
}

/** Returns the certificates in a PEM bundle that can be parsed and have not expired. */
function living(text: string, now: Date): string[] {
  return (text.match(PEM_CERTIFICATE) ?? []).filter((block) => {
    try {
      return new X509Certificate(block).validToDate > now;
    } catch {
      return false;
    }
  });
}

function bundle(certificates: readonly string[]): string {
  return [...new Set(certificates.map((each) => `${each.trim()}\n`))].join('');
}
