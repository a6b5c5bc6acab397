// Accepts TLS 1.3 connections from clients whose certificate comes from the trusted authority. The listener limits the
// number of handshakes, and the number of connections that each client may keep open.

import { constants } from 'node:crypto';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import {
  createSecureContext,
  createServer as createTlsServer,
  type SecureContext,
  type TLSSocket,
} from 'node:tls';
import type { CertificateStore } from '@runtime-enforcer/certs/certificate-store';
import type { KeyPair } from '@runtime-enforcer/certs/key-pair';
import { clientIdentity, type ClientIdentity, type ClientNames } from './client-identity.ts';
import { createHandshakeAdmission, HANDSHAKE_LIMITS, type HandshakeLimits } from './connection-limits.ts';
import { createRefusalLog, type RpcLog } from './refusal-log.ts';
import { once } from 'node:events';

const HANDSHAKE_MS = 5_000;
/** The number of connections that the kernel queues until the listener accepts them. */
const BACKLOG = 2_048;
/**
 * The most open connections for one client name, such as `controller`. A further connection closes the oldest one,
 * because the process that opened the oldest one may no longer exist.
 */
const MAX_CONNECTIONS_PER_CLIENT = 8;
/**
 * The most open connections, in total, of clients whose certificate is valid but has none of the expected DNS names.
 * The listener accepts such clients only so that they get an error message.
 */
const MAX_UNAUTHORIZED = 4;
const UNAUTHORIZED_MS = 5_000;

export interface TlsListenerOptions {
  readonly host: string;
  /** The port to listen on. With 0, the system picks a free port. */
  readonly port: number;
  readonly certificates: Pick<CertificateStore, 'current' | 'onChange'>;
  readonly clients: ClientNames;
  /** Called with each authenticated connection. */
  readonly onConnection: (socket: TLSSocket) => void;
  readonly log: RpcLog;
  readonly limits?: HandshakeLimits | undefined;
  readonly handshakeMs?: number | undefined;
}

export interface ListenerCounters {
  /** The number of connections that completed their handshake. */
  accepted: number;
  handshakesFailed: number;
  /** The number of connections that were rejected or closed because a limit was reached. */
  connectionsRefused: number;
}

export interface TlsListener {
  /** Starts listening, and returns the port. Rejects if the port cannot be bound. */
  start(): Promise<number>;
  /** Closes the port and every connection. */
  stop(): Promise<void>;
  /** Closes the connection of one client, which is given as `address:port`. */
  close(peer: string): void;
  readonly counters: Readonly<ListenerCounters>;
}

interface Connection {
  readonly socket: TLSSocket;
  readonly name: string;
}

/** Creates a listener that switches to the new certificates of the store when they change, unless they are invalid. */
export function createTlsListener(options: TlsListenerOptions): TlsListener {
  const { certificates, clients, onConnection, limits = HANDSHAKE_LIMITS } = options;
  const admission = createHandshakeAdmission<string>(limits);
  const pending = new Map<string, Socket>();
  const connections = new Map<string, Connection>();
  const counters: ListenerCounters = { accepted: 0, handshakesFailed: 0, connectionsRefused: 0 };
  const refusals = createRefusalLog(options.log);
  let stopFollowing = (): void => undefined;
  let tls: ReturnType<typeof createTlsServer> | undefined;
  /**
   * The TLS context for clients that send a server name (SNI), as our clients do. It is needed because Node's TLS
   * server honours `allowPartialTrustChain` only in a context that `SNICallback` returns.
   */
  let namedContext: SecureContext | undefined;
  const tcp = createServer({ noDelay: true }, accept);

  function accept(raw: Socket): void {
    const peer = peerOf(raw);
    const { remoteAddress: address } = raw;
    raw.on('error', () => raw.destroy());
    if (peer === undefined || address === undefined || tls === undefined) return void raw.destroy();
    const { admitted, evicted } = admission.begin(peer, address, performance.now());
    if (!admitted) {
      counters.connectionsRefused++;
      refusals.refused({ address }, 'connection rejected: the address exceeds the connection limit');
      return void raw.destroy();
    }
    pending.set(peer, raw);
    raw.once('close', () => endHandshake(peer));
    if (evicted !== undefined) {
      counters.connectionsRefused++;
      pending.get(evicted)?.destroy();
    }
    tls.emit('connection', raw);
  }

  function endHandshake(peer: string): void {
    admission.end(peer);
    pending.delete(peer);
  }

  function secured(socket: TLSSocket): void {
    const peer = peerOf(socket);
    if (peer !== undefined) endHandshake(peer);
    socket.on('error', () => socket.destroy());
    const certificate = socket.getPeerX509Certificate();
    if (peer === undefined || certificate === undefined || !socket.authorized) return void socket.destroy();
    counters.accepted++;
    const client = clientIdentity(certificate, clients);
    makeRoom(client);
    connections.set(peer, { socket, name: client.role === undefined ? '' : client.name });
    socket.once('close', () => connections.delete(peer));
    if (client.role === undefined) {
      refusals.refused(
        { address: socket.remoteAddress, names: client.name },
        `client rejected: expected one of the DNS names ${[...clients.keys()].join(', ')} in its certificate`,
      );
      const timer = setTimeout(() => socket.destroy(), UNAUTHORIZED_MS);
      socket.once('close', () => clearTimeout(timer));
    }
    onConnection(socket);
  }

  function makeRoom({ name, role }: ClientIdentity): void {
    const key = role === undefined ? '' : name;
    const max = role === undefined ? MAX_UNAUTHORIZED : MAX_CONNECTIONS_PER_CLIENT;
    const own = Array.from(connections.values()).filter((connection) => connection.name === key);
    for (const { socket } of own.slice(0, Math.max(0, own.length - max + 1))) {
      counters.connectionsRefused++;
      socket.destroy();
    }
  }

  function replacePair(pair: KeyPair, before: KeyPair): void {
    try {
      tls?.setSecureContext(toTlsOptions(pair));
      namedContext = createSecureContext(toTlsOptions(pair));
    } catch (error) {
      options.log.error(
        { error: String(error) },
        'the new certificate is invalid; the previous one stays in use',
      );
      return;
    }
    options.log.info({ fingerprint: pair.fingerprint, notAfter: pair.notAfter }, 'certificate replaced');
    // If the authorities have changed, disconnect all clients, because their certificates may no longer be trusted.
    if (pair.authorities !== before.authorities)
      for (const { socket } of connections.values()) socket.destroy();
  }

  return {
    counters,
    async start() {
      let current = certificates.current();
      namedContext = createSecureContext(toTlsOptions(current));
      tls = createTlsServer({
        ...toTlsOptions(current),
        SNICallback: (_name, use) => use(null, namedContext),
        ALPNProtocols: ['h2'],
        requestCert: true,
        rejectUnauthorized: true,
        handshakeTimeout: options.handshakeMs ?? HANDSHAKE_MS,
      });
      tls.on('secureConnection', secured);
      tls.on('tlsClientError', (error: Error & { code?: string }, socket) => {
        counters.handshakesFailed++;
        // Do not log ECONNRESET, which a TCP probe of the port causes by connecting and disconnecting at once.
        if (error.code !== 'ECONNRESET')
          refusals.refused({ address: socket.remoteAddress, error: error.message }, 'TLS handshake failed');
        socket.destroy();
      });
      stopFollowing = certificates.onChange((pair) => {
        replacePair(pair, current);
        current = pair;
      });
      tcp.listen({ port: options.port, host: options.host, backlog: BACKLOG });
      await once(tcp, 'listening').catch((error: unknown) => {
        stopFollowing();
        throw error;
      });
      tcp.on('error', (error) => options.log.error({ error: error.message }, 'gRPC port failed'));
      return (tcp.address() as AddressInfo).port;
    },
    async stop() {
      stopFollowing();
      const closed = new Promise<void>((resolve) => tcp.close(() => resolve()));
      for (const socket of pending.values()) socket.destroy();
      for (const { socket } of connections.values()) socket.destroy();
      await closed;
      refusals.stop();
    },
    close: (peer) => connections.get(peer)?.socket.destroy(),
  };
}

/** Returns the TLS options that both ends of a connection to an agent use. */
export function toTlsOptions(pair: KeyPair) {
  // Always return every option, because `setSecureContext` resets the missing options to their defaults.
  return {
    cert: pair.certificate,
    key: pair.key,
    ca: pair.authorities,
    // Allow ca.crt to hold an intermediate authority, without trusting the root authority above it.
    allowPartialTrustChain: true,
    minVersion: 'TLSv1.3',
    // Turn off session tickets, because the client's certificate is not verified again when a session is resumed.
    secureOptions: constants.SSL_OP_NO_TICKET,
  } as const;
}

function peerOf({ remoteAddress, remotePort }: Socket): string | undefined {
  return remoteAddress === undefined || remotePort === undefined
    ? undefined
    : `${remoteAddress}:${remotePort}`;
}
