import type { X509Certificate } from 'node:crypto';
import { quote } from '@runtime-enforcer/api/schema/field-error';

/** The component that calls the agent. It determines which gRPC methods the client may call. */
export type ClientRole = 'controller' | 'debugger';

/** Maps the DNS name in a client's certificate to the component that the client counts as. */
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

/** Makes `checkHost` accept only an exact DNS name, and neither a wildcard nor a name in the certificate's subject. */
const EXACT_DNS_NAME = { subject: 'never', wildcards: false } as const;

/** Identifies a client by the DNS names in its certificate. The caller must already have verified the certificate. */
export function clientIdentity(certificate: X509Certificate, names: ClientNames): ClientIdentity {
  const notAfter = certificate.validToDate;
  for (const [name, role] of names) {
    if (certificate.checkHost(name, EXACT_DNS_NAME) !== undefined) return { name, role, notAfter };
  }
  return { name: quote(certificate.subjectAltName ?? 'no name'), role: undefined, notAfter };
}
