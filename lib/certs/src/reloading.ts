// Reads certificate files again when their directories change. It also polls, because not every change causes a
// notification.

import { createDirectoryWatch } from './directory-watch.ts';

/**
 * The polling interval while the directories cannot be watched or the files are invalid. Invalid files are polled
 * because a certificate that is not valid yet becomes valid without any change to its file.
 */
const POLL_MS = 10_000;
/**
 * The polling interval while the directories are being watched and the files are valid. Polling is still needed,
 * because the watch reports neither the expiry of a certificate, nor a change behind a symbolic link to another
 * directory.
 */
const FALLBACK_MS = 60_000;
/**
 * The delay between a notification and the read. One update of a volume causes several notifications, and this delay
 * merges them into one read.
 */
const DEBOUNCE_MS = 50;

export interface Reloading {
  /** Starts watching the directories. Call it before you first read the files, so that no change is missed. */
  watch(): Promise<void>;
  /** Starts calling `reload` after changes and at intervals. Call it after you have first read the files. */
  start(): void;
  stop(): void;
}

export function createReloading(options: {
  readonly directories: readonly string[];
  /** Reads the files again. Must not reject. */
  readonly reload: () => Promise<unknown>;
  /** Returns whether the files were valid when they were last read. */
  readonly isValid: () => boolean;
  /** Replaces both default polling intervals, `POLL_MS` and `FALLBACK_MS`. */
  readonly pollMs?: number | undefined;
}): Reloading {
  const { directories, reload, isValid, pollMs } = options;
  let timer: NodeJS.Timeout | undefined;
  let isStarted = false;
  let isWatched = false;
  /** Whether a directory has reported a change since the last read began. */
  let isDirty = false;

  const nextDelayMs = (): number => {
    if (isDirty) return DEBOUNCE_MS;
    if (pollMs !== undefined) return pollMs;
    return isWatched && isValid() ? FALLBACK_MS : POLL_MS;
  };
  const schedule = (): void => {
    if (!isStarted) return;
    clearTimeout(timer);
    timer = setTimeout(() => void run(), nextDelayMs()).unref();
  };
  const watches = [...new Set(directories)].map((directory) =>
    createDirectoryWatch(directory, (name) => {
      if (name === undefined) isWatched = false;
      isDirty = true;
      schedule();
    }),
  );
  const watch = async (): Promise<void> => {
    isWatched = (await Promise.all(watches.map((each) => each.follow()))).every(Boolean);
  };
  /** Reads the files, and then schedules the next read. A change in a directory can start another read before then. */
  const run = async (): Promise<void> => {
    isDirty = false;
    if (!isWatched) await watch();
    await reload();
    await watch();
    schedule();
  };

  return {
    watch,
    start() {
      isStarted = true;
      schedule();
    },
    stop() {
      isStarted = false;
      clearTimeout(timer);
      for (const each of watches) each.close();
    },
  };
}
