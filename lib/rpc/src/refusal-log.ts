import { RepeatFilter } from '@runtime-enforcer/api/base/repeat-filter';

/** The part of a logger that this package uses. */
export interface RpcLog {
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

/** Each message is logged only once in this interval. At its end, a second line counts the repeats, if any. */
const INTERVAL_MS = 10_000;
/** The number of different messages whose repeats are tracked. */
const MAX_MESSAGES = 16;

/** Logs rejected connections and calls, and suppresses repeats so that a client cannot flood the log. */
export interface RefusalLog {
  refused(fields: object, message: string): void;
  stop(): void;
}

export function createRefusalLog(log: RpcLog): RefusalLog {
  const filter = new RepeatFilter({ maxKeys: MAX_MESSAGES });
  const timers = new Map<string, NodeJS.Timeout>();

  function endInterval(message: string): number {
    clearTimeout(timers.get(message));
    timers.delete(message);
    return filter.forget(message);
  }

  return {
    refused(fields, message) {
      if (filter.admit(message, performance.now()) === undefined) return;
      log.warn(fields, message);
      const timer = setTimeout(() => {
        const times = endInterval(message);
        if (times > 0) log.warn({ times }, `${message} (repeated)`);
      }, INTERVAL_MS);
      timers.set(message, timer.unref());
    },
    stop() {
      for (const message of timers.keys()) endInterval(message);
    },
  };
}
