import type { X509Certificate } from 'node:crypto';
import { quote } from '@runtime-enforcer/api/schema/field-error';

/** The component of a client. It decides which methods the client may call. */
export type ClientRole = 'controller' | 'debugger';

/** Roles by the DNS name in a client's certificate. */
export type ClientNames = ReadonlyMap<string, ClientRole>;

export const DEFAULT_CLIENT_NAMES: ClientNames = new Map([
  ['controller', 'controller'],
  ['debugger', 'debugger'],
]);

/** An authenticated client; `role` is undefined if it may not call any method. */
export interface ClientIdentity {
  readonly name: string;
  readonly role: ClientRole | undefined;
  readonly notAfter: Date;
}

/** Only DNS names in the certificate count, not its subject or wildcards. */
const EXACT_DNS_NAME = { subject: 'never', wildcards: false } as const;

/** The client of a verified certificate. */
export function clientIdentity(certificate: X509Certificate, names: ClientNames): ClientIdentity {
  const notAfter = certificate.validToDate;
  for (const [name, role] of names) {
    if (certificate.checkHost(name, EXACT_DNS_NAME) !== undefined) return { name, role, notAfter };
  }
  return { name: quote(certificate.subjectAltName ?? 'no name'), role: undefined, notAfter };
}
