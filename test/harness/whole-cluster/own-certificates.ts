import { type CertifiedKey, createAuthority, issueCertificate } from '@runtime-enforcer/certs/authority';
import { CLUSTER_DOMAIN } from './node-files.ts';
import { NAMESPACE, RELEASE } from './installation.ts';

const VALID_FOR_MS = 86_400_000;
/** The DNS names from the chart's README. */
const DNS_NAMES = {
  agent: `${RELEASE}-agent`,
  controller: `${RELEASE}-controller`,
  webhook: `${RELEASE}-controller-webhook.${NAMESPACE}.svc`,
  collector: `${RELEASE}-otel-collector.${NAMESPACE}.svc.${CLUSTER_DOMAIN}`,
};
const secretOf = (part: string): string => `own-${part}`;

/** Creates an operator-managed CA for the `secret` certificate mode. */
export async function createOperatorsAuthority(): Promise<CertifiedKey> {
  return await createAuthority({ commonName: 'operator', now: new Date(), validForMs: VALID_FOR_MS });
}

/** The chart's values for certificates of {@link createOwnCertificates}. */
export function ownCertificateValues({ certificate }: CertifiedKey): object {
  const secrets = Object.keys(DNS_NAMES).map((part) => [part, secretOf(part)] as const);
  const secret = { ...Object.fromEntries(secrets), webhookAuthority: certificate };
  return { certificates: { mode: 'secret', secret } };
}

/** Returns a kubectl list of Secrets with a new certificate for each component. */
export async function createOwnCertificates(authority: CertifiedKey): Promise<string> {
  const items = [];
  for (const [part, name] of Object.entries(DNS_NAMES)) {
    const { certificate, key } = await issueCertificate(authority, {
      commonName: part,
      dnsNames: [name],
      usages: ['server', 'client'],
      now: new Date(),
      validForMs: VALID_FOR_MS,
    });
    items.push({
      apiVersion: 'v1',
      kind: 'Secret',
      type: 'kubernetes.io/tls',
      metadata: { name: secretOf(part) },
      stringData: { 'tls.crt': certificate, 'tls.key': key, 'ca.crt': authority.certificate },
    });
  }
  return JSON.stringify({ apiVersion: 'v1', kind: 'List', items });
}
