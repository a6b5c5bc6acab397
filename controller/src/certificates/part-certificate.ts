import type { Resource } from '@runtime-enforcer/kube/resource-path';

export const SECRETS: Resource = { group: '', version: 'v1', plural: 'secrets' };

/** The components that authenticate with a certificate. */
const PARTS = ['agent', 'controller', 'webhook', 'debugger', 'otel-collector'] as const;
export type CertifiedPart = (typeof PARTS)[number];

/** The names that the chart gives to a release. */
export interface ReleaseNames {
  /** The name prefix of all its objects. */
  readonly release: string;
  readonly namespace: string;
  readonly clusterDomain: string;
}

/** The certificate of one component. */
export interface PartCertificate {
  readonly part: CertifiedPart;
  /** The Secret that stores it. */
  readonly secret: string;
  readonly dnsNames: readonly string[];
}

/** The secret of the authority itself. */
export function authoritySecret({ release }: ReleaseNames): string {
  return `${release}-ca`;
}

/** The certificates of all components, with the DNS names that their peers verify. */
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
