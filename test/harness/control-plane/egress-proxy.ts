// The program through which a test's API server makes its calls: to webhooks, aggregated APIs, kubelets, Services and
// pods. It connects only to the addresses of this machine's network interfaces, and resolves no names.
// Its argument is the name of the abstract socket on which it serves HTTP CONNECT.
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { Duplex } from 'node:stream';

function isOwnAddress(host: string): boolean {
  const own = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  return own.some(({ address }) => address === host);
}

/** The API server puts the status line into its error message. */
function refuse(client: Duplex, reason: string): void {
  client.end(`HTTP/1.1 502 ${reason}\r\n\r\n`);
}

function tunnel(target: string, client: Duplex): void {
  client.on('error', () => client.destroy());
  const [, name = '', port = ''] = /^\[?(.*?)\]?:(\d+)$/.exec(target) ?? [];
  const host = name === 'localhost' ? '127.0.0.1' : name;
  if (!isOwnAddress(host) || Number(port) > 65_535) {
    refuse(client, 'unreachable: tests call only the addresses of this machine');
    return;
  }
  const server = connect({ host, port: Number(port), noDelay: true });
  let isConnected = false;
  server.on('connect', () => {
    isConnected = true;
    client.write('HTTP/1.1 200 OK\r\n\r\n');
    client.pipe(server).pipe(client);
  });
  server.on('error', ({ code, message }: NodeJS.ErrnoException) => {
    if (isConnected) client.destroy();
    else refuse(client, code === 'ECONNREFUSED' ? 'connection refused' : message);
  });
  client.on('close', () => server.destroy());
}

createServer()
  .on('connect', ({ url = '' }, client) => tunnel(url, client))
  .listen(`\0${process.argv[2] ?? ''}`);
