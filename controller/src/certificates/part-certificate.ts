import type { Resource } from '@runtime-enforcer/kube/resource-path';

export const SECRETS: Resource = { group: '', version: 'v1', plural: 'secrets' };

/** The components for which the built-in CA issues a certificate. */
const PARTS = ['agent', 'controller', 'webhook', 'debugger', 'otel-collector'] as const;
export type CertifiedPart = (typeof PARTS)[number];

/** The names from which the Secrets and DNS names of one Helm release are derived. */
export interface ReleaseNames {
  /** The prefix that the chart puts before the name of each object of the release. */
  readonly release: string;
  readonly namespace: string;
  readonly clusterDomain: string;
}

/** Where the certificate of one component is stored, and for which DNS names it is issued. */
export interface PartCertificate {
  readonly part: CertifiedPart;
  /** The name of the Secret that stores the certificate. */
  readonly secret: string;
  readonly dnsNames: readonly string[];
}

/** Returns the name of the Secret that stores the CA itself. */
export function authoritySecret({ release }: ReleaseNames): string {
  return `${release}-ca`;
}

/** Returns the Secret of each component's certificate, and the DNS names that the component's peers verify. */
export function partCertificates(names: ReleaseNames): PartCertificate[] {
  return PARTS.map((part) => ({
    part,
    secret: `${names.release}-${part}-tls`,
    dnsNames: dnsNames(part, names),
  }));
}

function dnsNames(part: CertifiedPart, { release, namespace, clusterDomain }: ReleaseNames): string[] {
  switch (part) {
    case 'agent':
    case 'controller':
    case 'debugger':
      return [`${release}-${part}`];
    case 'webhook':
      return serviceNames(`${release}-controller-webhook`, namespace, clusterDomain).slice(2);
    case 'otel-collector':
      return serviceNames(`${release}-${part}`, namespace, clusterDomain);
  }
}

function serviceNames(service: string, namespace: string, clusterDomain: string): string[] {
  const inCluster = `${service}.${namespace}.svc`;
  return [service, `${service}.${namespace}`, inCluster, `${inCluster}.${clusterDomain}`];
}
