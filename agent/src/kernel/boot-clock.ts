import { uptime } from 'node:os';

/** How long the computed boot time is cached. It must be read again because the wall clock can be set at any time. */
const READING_MAX_AGE_MS = 1_000;

/** Converts kernel timestamps to wall-clock time. */
export interface BootClock {
  /**
   * Converts a CLOCK_BOOTTIME timestamp in nanoseconds to milliseconds since 1970. The result is never in the future.
   */
  epochMs(bootNs: bigint): number;
}

interface Clocks {
  /** Returns the seconds since the machine booted. */
  readonly uptime: () => number;
  /** Returns the milliseconds since 1970. */
  readonly now: () => number;
}

/**
 * Creates a converter for kernel timestamps that follows changes of the wall clock. Like /proc/uptime, it is accurate
 * to about 10 ms.
 */
export function createBootClock(clocks: Clocks = { uptime, now: Date.now }): BootClock {
  let bootedAtMs = 0;
  let readAtMs = Number.NaN;

  return {
    epochMs(bootNs) {
      const now = clocks.now();
      // Read the boot time again if the cached value is old, if the clock was set back (the age is negative), or if the
      // boot time was never read (the age is NaN).
      if (!(now - readAtMs >= 0 && now - readAtMs < READING_MAX_AGE_MS)) {
        readAtMs = now;
        bootedAtMs = now - clocks.uptime() * 1_000;
      }
      return Math.min(now, Math.round(bootedAtMs + Number(bootNs / 1_000n) / 1_000));
    },
  };
}
