import { BlockList, isIP } from 'node:net';

/**
 * Returns the proxy URL for a server by kubectl's rules (golang.org/x/net/http/httpproxy): HTTPS_PROXY or
 * HTTP_PROXY by scheme, except for loopback addresses and entries of NO_PROXY.
 */
export function proxyFromEnvironment(
  server: string,
  environment: Readonly<NodeJS.ProcessEnv>,
): string | undefined {
  if (!URL.canParse(server)) return undefined;
  const { protocol, hostname, port } = new URL(server);
  const isSecure = protocol === 'https:';
  const named = variable(environment, isSecure ? 'HTTPS_PROXY' : 'HTTP_PROXY');
  if (named === '') return undefined;
  const host = hostname.replace(/^\[(.*)\]$/, '$1').toLowerCase();
  const defaultPort = isSecure ? '443' : '80';
  const place = { host, port: port || defaultPort };
  const exceptions = variable(environment, 'NO_PROXY').toLowerCase().split(',');
  if (isLoopback(host) || exceptions.some((entry) => isMatch(place, entry.trim()))) return undefined;
  return named.includes('://') ? named : `http://${named}`;
}

function variable(environment: Readonly<NodeJS.ProcessEnv>, name: string): string {
  return [environment[name], environment[name.toLowerCase()]].find(Boolean) ?? '';
}

function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || (isIP(host) === 4 && host.startsWith('127.'));
}

/**
 * Whether a host matches one entry of NO_PROXY, which is `*`, a CIDR range, or an address or domain with an optional
 * port.
 */
function isMatch({ host, port }: Record<'host' | 'port', string>, entry: string): boolean {
  if (entry === '') return false;
  if (entry === '*') return true;
  const [network = '', bits, ...more] = entry.split('/');
  if (bits !== undefined) return more.length === 0 && isInNetwork(host, network, bits);
  const [, name = entry, onlyPort] = /^\[?(.*?)\]?:(\d+)$/.exec(isIP(entry) === 6 ? '' : entry) ?? [];
  if (onlyPort !== undefined && onlyPort !== port) return false;
  if (isIP(host) !== 0 || isIP(name) !== 0) return host === name;
  const domain = name.replace(/^\*?\./, '');
  return host.endsWith(`.${domain}`) || (host === domain && domain === name);
}

function isInNetwork(host: string, network: string, bits: string): boolean {
  const version = isIP(host);
  const length = Number(bits);
  const most = version === 6 ? 128 : 32;
  if (version === 0 || isIP(network) !== version || !/^\d{1,3}$/.test(bits) || length > most) return false;
  const family = version === 6 ? 'ipv6' : 'ipv4';
  const list = new BlockList();
  list.addSubnet(network, length, family);
  return list.check(host, family);
}
