import { X509Certificate } from 'node:crypto';
import {
  ServerInterceptingCall,
  status,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
} from '@grpc/grpc-js';
import { clientIdentity, type ClientNames, type ClientRole } from './client-identity.ts';
import { createRefusalLog, type RpcLog } from './refusal-log.ts';

/** The default time within which a client must send the whole request after it has started a call. */
const REQUEST_MS = 10_000;

export interface CallGuardOptions {
  readonly clients: ClientNames;
  /** The components that may call each gRPC method, keyed by the method's path. Unlisted methods are forbidden. */
  readonly allowed: ReadonlyMap<string, readonly ClientRole[]>;
  readonly log: RpcLog;
  readonly requestMs?: number | undefined;
}

interface Refusal {
  readonly code: status;
  readonly details: string;
}

/**
 * Creates a gRPC interceptor that checks the client's certificate, and rejects a forbidden call before its request is
 * read. The interceptor also ends a call whose request does not arrive in time.
 */
export function createCallGuard(options: CallGuardOptions): ServerInterceptor {
  const { requestMs = REQUEST_MS } = options;
  const refusals = createRefusalLog(options.log);

  const refusalOf = (call: ServerInterceptingCallInterface, path: string): Refusal | undefined => {
    const raw = call.getAuthContext().sslPeerCertificate?.raw;
    if (raw === undefined) return { code: status.UNAUTHENTICATED, details: 'no client certificate' };
    const { name, role, notAfter } = clientIdentity(new X509Certificate(raw), options.clients);
    if (notAfter <= new Date()) {
      const details = `the certificate of ${name} expired at ${notAfter.toISOString()}: connect with a new one`;
      return { code: status.UNAUTHENTICATED, details };
    }
    const roles = options.allowed.get(path) ?? [];
    if (role !== undefined && roles.includes(role)) return undefined;
    const expected = [...options.clients]
      .filter(([, other]) => roles.includes(other))
      .map(([known]) => known);
    const details = `${name} may not call ${path}: expected a certificate with the DNS name ${expected.join(' or ')}`;
    return { code: status.PERMISSION_DENIED, details };
  };

  return ({ path }, call) => {
    let timer: NodeJS.Timeout | undefined;
    return new ServerInterceptingCall(call, {
      start(next) {
        next({
          onReceiveMetadata(metadata, proceed) {
            const refusal = refusalOf(call, path);
            if (refusal !== undefined) {
              refusals.refused({ peer: call.getPeer(), path, reason: refusal.details }, 'call refused');
              call.sendStatus(refusal);
              return;
            }
            timer = setTimeout(() => {
              call.sendStatus({
                code: status.DEADLINE_EXCEEDED,
                details: 'timed out waiting for the request',
              });
            }, requestMs);
            proceed(metadata);
          },
          onReceiveHalfClose(proceed) {
            clearTimeout(timer);
            proceed();
          },
          onCancel() {
            clearTimeout(timer);
          },
        });
      },
    });
  };
}
