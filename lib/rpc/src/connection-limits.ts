// Limits the TLS handshakes of clients that are not authenticated yet, to make it harder for a flood of connections to
// keep the controller from reaching the agent.

import { createTokenBuckets } from '@runtime-enforcer/api/base/token-bucket';

/** Limits for clients that are not authenticated yet. */
export interface HandshakeLimits {
  /** The most handshakes in progress at one time. A further connection cancels the oldest handshake. */
  readonly pending: number;
  /** The most handshakes in progress from one IP address. Further connections from that address are rejected. */
  readonly pendingPerAddress: number;
  /** The number of connections that one IP address may open per second, after an initial `burst`. */
  readonly perSecond: number;
  readonly burst: number;
}

/** The default limits. They are generous, because the controller and the debugger open few connections. */
export const HANDSHAKE_LIMITS: HandshakeLimits = {
  pending: 128,
  pendingPerAddress: 16,
  perSecond: 5,
  burst: 32,
};

/** The number of IP addresses whose rate is tracked. A further address replaces the least recently seen address. */
const MAX_ADDRESSES = 4096;

/** Decides which connections may start a handshake. `C` is the type of a connection. */
export interface HandshakeAdmission<C> {
  /**
   * Decides whether a new connection may start its handshake. If the result has `evicted`, the caller must close that
   * older connection to make room.
   *
   * @param nowMs the time on a monotonic clock
   */
  begin(connection: C, address: string, nowMs: number): { readonly admitted: boolean; readonly evicted?: C };
  /**
   * Records that the connection's handshake has succeeded or failed, so that it no longer counts towards the limits.
   */
  end(connection: C): void;
  readonly pending: number;
}

/**
 * Creates the limiter for handshakes. When the total limit is reached, it evicts the oldest handshake instead of
 * rejecting the new one, so that stalled handshakes from other addresses cannot lock out a new client.
 */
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
      const [evicted] = addressOf.size >= limits.pending ? addressOf.keys() : [];
      if (evicted !== undefined) end(evicted);
      addressOf.set(connection, address);
      pendingOf.set(address, (pendingOf.get(address) ?? 0) + 1);
      return evicted === undefined ? { admitted: true } : { admitted: true, evicted };
    },
    end,
    get pending() {
      return addressOf.size;
    },
  };
}
