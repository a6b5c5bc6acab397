import { createAuthority, issueCertificate } from './authority.ts';
import { type KeyPair, parseKeyPair } from './key-pair.ts';

const COMMON_NAME = 'no certificate yet';
const VALID_FOR_MS = 10 * 365 * 24 * 3_600_000;

/**
 * Creates a key pair that no peer trusts, because it comes from a throwaway authority. A program can start with this
 * pair before its directory has valid certificates. Until those arrive, the TLS connections that use this pair fail.
 */
export async function createPlaceholderPair(now: Date): Promise<KeyPair> {
  const request = { commonName: COMMON_NAME, now, validForMs: VALID_FOR_MS };
  const authority = await createAuthority(request);
  const { certificate, key } = await issueCertificate(authority, {
    ...request,
    usages: ['client', 'server'],
  });
  return parseKeyPair({ 'tls.crt': certificate, 'tls.key': key, 'ca.crt': authority.certificate }, now);
}
