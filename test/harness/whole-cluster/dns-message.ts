import dns from 'dns-packet';

const NO_SUCH_NAME = 3;
const LIFETIME_S = 1;

/** The one question of a DNS query. */
export interface DnsQuestion {
  readonly id: number;
  /** Lowercase, without the trailing dot. */
  readonly name: string;
  readonly asked: dns.Question;
}

/** Returns undefined for a malformed query. */
export function parseDnsQuestion(query: Buffer): DnsQuestion | undefined {
  try {
    const { id = 0, questions: [asked] = [] } = dns.decode(query);
    return asked && { id, name: asked.name.toLowerCase(), asked };
  } catch {
    return undefined;
  }
}

/** @param addresses the IPv4 addresses of the name, or undefined if it does not exist */
export function createDnsResponse(
  { id, asked }: DnsQuestion,
  addresses: readonly string[] | undefined,
): Buffer {
  const answers = asked.type === 'A' ? (addresses ?? []) : [];
  return dns.encode({
    id,
    type: 'response',
    flags: dns.RECURSION_DESIRED | dns.RECURSION_AVAILABLE | (addresses === undefined ? NO_SUCH_NAME : 0),
    questions: [asked],
    answers: answers.map((data) => ({ type: 'A', name: asked.name, ttl: LIFETIME_S, data })),
  });
}
