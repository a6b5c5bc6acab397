import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

/** A server that has sent nothing for this long is taken to wait for the client. */
const QUIET_MS = 500;

/** A TCP proxy to a port of this machine, which counts the server's bytes and the round trips. */
export class CountingLink implements Disposable {
  receivedBytes = 0;
  /** Counted only while `countsRoundTrips` is set. */
  roundTrips = 0;
  /** If true, the client's bytes are held back until the server is quiet, as a very long link would hold them. */
  countsRoundTrips = false;
  readonly #server: Server;

  private constructor(port: number) {
    this.#server = createServer((client) => this.#forward(client, connect(port, '127.0.0.1')));
  }

  static async start(port: number): Promise<CountingLink> {
    const link = new CountingLink(port);
    await once(link.#server.listen(0, '127.0.0.1'), 'listening');
    return link;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  [Symbol.dispose](): void {
    this.#server.close();
  }

  #forward(client: Socket, server: Socket): void {
    const held: Buffer[] = [];
    let isAnswerDue = false;
    const quiet = setInterval(() => {
      if (held.length === 0) return;
      isAnswerDue = true;
      server.write(Buffer.concat(held.splice(0)));
    }, QUIET_MS);
    client.on('data', (chunk: Buffer) => (this.countsRoundTrips ? held.push(chunk) : server.write(chunk)));
    server.on('data', (chunk: Buffer) => {
      quiet.refresh();
      if (isAnswerDue) this.roundTrips++;
      isAnswerDue = false;
      this.receivedBytes += chunk.length;
      client.write(chunk);
    });
    const close = (): void => {
      clearInterval(quiet);
      client.destroy();
      server.destroy();
    };
    for (const socket of [client, server]) socket.on('error', close).on('close', close);
  }
}
