import type { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { connect, createSecureContext, type SecureContext } from 'node:tls';
import { ChannelCredentials, CallCredentials, type experimental } from '@grpc/grpc-js';
import type { CertificateStore } from '@runtime-enforcer/certs/certificate-store';
import type { KeyPair } from '@runtime-enforcer/certs/key-pair';
import { toTlsOptions } from './tls-listener.ts';

/** The default time limit for a TLS handshake. */
const HANDSHAKE_MS = 10_000;

export interface AgentCredentialsOptions {
  readonly certificates: Pick<CertificateStore, 'current'>;
  /** The DNS name that the agent's certificate must have. */
  readonly serverName: string;
  readonly handshakeMs?: number | undefined;
}

/**
 * The gRPC credentials for mutual TLS 1.3 with one agent. Each new connection uses the current certificate of the
 * store. The built-in credentials of grpc-js do not suffice: they have no time limit for the handshake, and cannot
 * require a TLS version if the certificates are reloaded.
 */
export class AgentCredentials extends ChannelCredentials {
  readonly #options: AgentCredentialsOptions;
  readonly #sockets = new Set<Socket>();
  #isDestroyed = false;

  constructor(options: AgentCredentialsOptions) {
    super();
    this.#options = options;
  }

  /**
   * Destroys all sockets at once. Closing the gRPC channel is not enough, because that waits for open calls, and an
   * agent that hangs never ends them.
   */
  destroyConnections(): void {
    this.#isDestroyed = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  override _isSecure(): boolean {
    return true;
  }

  override _equals(other: ChannelCredentials): boolean {
    return this === other;
  }

  override _createSecureConnector(): experimental.SecureConnector {
    return {
      connect: (socket) => this.#connect(socket),
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => CallCredentials.createEmpty(),
      destroy: () => undefined,
    };
  }

  async #connect(socket: Socket): Promise<experimental.SecureConnectResult> {
    if (this.#isDestroyed) throw new Error('the client is closed');
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    return await secure(socket, this.#options);
  }
}

/** Caches the TLS context of each key pair, so that its certificates are not parsed again for every connection. */
const contexts = new WeakMap<KeyPair, SecureContext>();

function secureContextOf(pair: KeyPair): SecureContext {
  return contexts.getOrInsertComputed(pair, () => createSecureContext(toTlsOptions(pair)));
}

async function secure(
  socket: Socket,
  { certificates, serverName, handshakeMs = HANDSHAKE_MS }: AgentCredentialsOptions,
): Promise<experimental.SecureConnectResult> {
  const secureContext = secureContextOf(certificates.current());
  return await new Promise((resolve, reject) => {
    const tls = connect({
      socket,
      secureContext,
      servername: serverName,
      ALPNProtocols: ['h2'],
      // Set this explicitly, because NODE_TLS_REJECT_UNAUTHORIZED=0 in the environment would otherwise turn it off.
      rejectUnauthorized: true,
      // `identityError` checks the server's name instead. Unlike Node's check, it accepts neither a wildcard nor a name
      // in the certificate's subject.
      checkServerIdentity: () => undefined,
    });
    const timer = setTimeout(() => {
      fail(new Error(`no TLS handshake within ${handshakeMs} ms`));
    }, handshakeMs);
    const fail = (error: Error): void => {
      clearTimeout(timer);
      reject(error);
      tls.destroy();
      socket.destroy();
    };
    tls.once('error', fail);
    tls.once('close', () => fail(new Error('the agent closed the connection during the TLS handshake')));
    tls.once('secureConnect', () => {
      const wrong = identityError(tls.getPeerX509Certificate(), serverName);
      if (wrong !== undefined) {
        fail(wrong);
        return;
      }
      if (tls.alpnProtocol !== 'h2') {
        fail(new Error('the agent does not support HTTP/2'));
        return;
      }
      clearTimeout(timer);
      tls.off('error', fail);
      resolve({ socket: tls, secure: true });
    });
  });
}

function identityError(certificate: X509Certificate | undefined, serverName: string): Error | undefined {
  if (certificate?.checkHost(serverName, { subject: 'never', wildcards: false }) !== undefined)
    return undefined;
  const names = certificate?.subjectAltName ?? 'no name';
  return new Error(`the agent's certificate is for ${names}; expected DNS:${serverName}`);
}
