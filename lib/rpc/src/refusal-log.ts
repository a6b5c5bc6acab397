import { RepeatFilter } from '@runtime-enforcer/api/base/repeat-filter';

/** The logger of both ends of a connection. */
export interface RpcLog {
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

/** Each message is logged once per interval, with the number of suppressed ones. */
const INTERVAL_MS = 10_000;
/** Different messages that are tracked. */
const MAX_MESSAGES = 16;

/** Logs rejected connections with a rate limit. */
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
