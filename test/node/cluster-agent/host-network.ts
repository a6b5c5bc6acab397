import { execFileSync } from 'node:child_process';
import { createConnection, createServer, type Server, type Socket } from 'node:net';

const GUEST_ADDRESS = '10.0.2.15/24';
const HOST_ADDRESS = '10.0.2.2';

/** Ports of the host's loopback interface, forwarded to the guest's. */
export interface HostPorts {
  /** Drops existing and new connections until `reconnect`. */
  disconnect(): void;
  reconnect(): void;
  close(): void;
}

/** Forwards ports, so that certificates for 127.0.0.1 are valid in the guest. Needs the guest option `network`. */
export async function forwardHostPorts(ports: readonly number[]): Promise<HostPorts> {
  execFileSync('modprobe', ['virtio_net']);
  execFileSync('ip', ['addr', 'replace', GUEST_ADDRESS, 'dev', 'eth0']);
  execFileSync('ip', ['link', 'set', 'eth0', 'up']);
  const sockets = new Set<Socket>();
  let isDisconnected = false;
  const servers = ports.map((port) =>
    createServer((socket) => {
      if (isDisconnected) {
        socket.destroy();
        return;
      }
      const other = createConnection({ host: HOST_ADDRESS, port });
      socket.pipe(other).pipe(socket);
      for (const [each, peer] of [
        [socket, other],
        [other, socket],
      ] as const) {
        sockets.add(each);
        each.on('error', () => peer.destroy());
        each.on('close', () => {
          sockets.delete(each);
          peer.destroy();
        });
      }
    }),
  );
  await Promise.all(servers.map((server, index) => listen(server, ports[index] ?? 0)));
  const disconnect = (): void => {
    isDisconnected = true;
    for (const socket of sockets) socket.destroy();
  };
  return {
    disconnect,
    reconnect() {
      isDisconnected = false;
    },
    close() {
      disconnect();
      for (const server of servers) server.close();
    },
  };
}

async function listen(server: Server, port: number): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen(port, '127.0.0.1', resolve);
  });
}
