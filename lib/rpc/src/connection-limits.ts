// Limits the TLS handshakes of clients that are not authenticated yet, so that a flood cannot keep the controller out.

import { createTokenBuckets } from '@runtime-enforcer/api/base/token-bucket';

/** Limits for clients that are not authenticated yet. */
export interface HandshakeLimits {
  /** Concurrent handshakes; then the oldest one is cancelled. */
  readonly pending: number;
  /** Concurrent handshakes from one address; further ones are rejected. */
  readonly pendingPerAddress: number;
  /** New connections per second from one address, and the burst. */
  readonly perSecond: number;
  readonly burst: number;
}

/** The controller and the debugger open a few connections per hour. */
export const HANDSHAKE_LIMITS: HandshakeLimits = {
  pending: 128,
  pendingPerAddress: 16,
  perSecond: 5,
  burst: 32,
};

/** Addresses with a rate limit; further ones replace the least recent. */
const MAX_ADDRESSES = 4096;

/** Decides which connections may start a handshake. `C` is the type of a connection. */
export interface HandshakeAdmission<C> {
  /**
   * @param nowMs monotonic
   * @returns whether the handshake may start; `evicted` is an older one to cancel
   */
  begin(connection: C, address: string, nowMs: number): { readonly admitted: boolean; readonly evicted?: C };
  /** The handshake has ended. */
  end(connection: C): void;
  readonly pending: number;
}

/** Creates limits under which a new client always gets its turn. */
export function createHandshakeAdmission<C>(limits: HandshakeLimits): HandshakeAdmission<C> {
  const addressOf = new Map<C, string>();
  const pendingOf = new Map<string, number>();
  const bucketOf = createTokenBuckets(
    { burst: limits.burst, refillMs: 1_000 / limits.perSecond },
    MAX_ADDRESSES,
  );

  const end = (connection: C): void => {
    const address = addressOf.get(connection);
    if (address === undefined) return;
    addressOf.delete(connection);
    const left = (pendingOf.get(address) ?? 1) - 1;
    if (left === 0) pendingOf.delete(address);
    else pendingOf.set(address, left);
  };

  return {
    begin(connection, address, nowMs) {
      const pendingHere = pendingOf.get(address) ?? 0;
      if (!bucketOf(address, nowMs).take(nowMs) || pendingHere >= limits.pendingPerAddress)
        return { admitted: false };
      const oldest = addressOf.size >= limits.pending ? addressOf.keys().next() : undefined;
      if (oldest !== undefined && oldest.done !== true) end(oldest.value);
      addressOf.set(connection, address);
      pendingOf.set(address, (pendingOf.get(address) ?? 0) + 1);
      return oldest === undefined || oldest.done === true
        ? { admitted: true }
        : { admitted: true, evicted: oldest.value };
    },
    end,
    get pending() {
      return addressOf.size;
    },
  };
}
