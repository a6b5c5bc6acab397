// Rate limits as token buckets: one bucket, or one for each key.
import { deleteExpired, setNewest } from './bounded-map.ts';

/** A bucket holds `burst` tokens, and gains one every `refillMs`. */
export interface Rate {
  readonly burst: number;
  readonly refillMs: number;
}

export interface TokenBucket {
  /** Returns the milliseconds until the next token is available, or 0 if one is available now. */
  waitMs(nowMs: number): number;
  /** Takes a token. Returns false if none is available. */
  take(nowMs: number): boolean;
}

/** Creates a token bucket that starts full. */
export function createTokenBucket({ burst, refillMs }: Rate): TokenBucket {
  /** When the next token is available. */
  let nextMs = -Infinity;
  return {
    waitMs: (nowMs) => Math.max(0, nextMs - nowMs),
    take(nowMs) {
      if (nextMs > nowMs) return false;
      nextMs = Math.max(nextMs, nowMs - refillMs * (burst - 1)) + refillMs;
      return true;
    },
  };
}

/**
 * Returns a function that looks up the token bucket for a key, and creates it if needed. A bucket is dropped after it
 * has been unused for as long as an empty bucket takes to fill. Beyond `maxKeys`, a new key replaces the least recently
 * used one.
 */
export function createTokenBuckets(rate: Rate, maxKeys: number): (key: string, nowMs: number) => TokenBucket {
  const buckets = new Map<string, { readonly bucket: TokenBucket; readonly usedMs: number }>();
  return (key, nowMs) => {
    deleteExpired(buckets, ({ usedMs }) => nowMs - usedMs > rate.burst * rate.refillMs);
    const bucket = buckets.get(key)?.bucket ?? createTokenBucket(rate);
    setNewest(buckets, key, { bucket, usedMs: nowMs }, maxKeys);
    return bucket;
  };
}
