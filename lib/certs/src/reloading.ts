// Holds the last valid content of certificate files, and reads the files again when their directories change. It also
// polls, because not every change causes a notification.

import { describeError } from '@runtime-enforcer/api/base/errors';
import { createDirectoryWatch } from './directory-watch.ts';
import type { KeyPair } from './key-pair.ts';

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

export interface ReloadedFiles<Content> {
  /**
   * Reads the files and starts to watch them.
   * @throws the error of `read` if the files are `required` and invalid; nothing is started then
   */
  start(files: 'required' | 'optional'): Promise<void>;
  stop(): void;
  /** Returns the last valid content, or undefined if the files have never been valid. */
  current(): Content | undefined;
  /** Reads the files now. Returns whether their content changed. */
  reload(): Promise<boolean>;
  /** Calls the listener with each new content. Returns a function that removes the listener. */
  onChange(listener: (content: Content) => void): () => void;
}

export function createReloadedFiles<Content extends Partial<KeyPair>>(options: {
  readonly directories: readonly string[];
  /** Reads the files, and throws if they are invalid. */
  readonly read: () => Promise<Content>;
  /** Called if `read` or a listener throws, but not again while the error of `read` stays the same. */
  readonly onRefused: (error: unknown) => void;
  /** Replaces both default polling intervals, `POLL_MS` and `FALLBACK_MS`. */
  readonly pollMs?: number | undefined;
}): ReloadedFiles<Content> {
  const { directories, read, onRefused, pollMs } = options;
  const listeners = new Set<(content: Content) => void>();
  let content: Content | undefined;
  /** The error of the last read, if the files were invalid. */
  let refusal: string | undefined;
  let reading = Promise.resolve(false);
  let timer: NodeJS.Timeout | undefined;
  let isStarted = false;
  let isWatched = false;
  /** Whether a directory has reported a change since the last read began. */
  let isDirty = false;

  const update = async (): Promise<boolean> => {
    try {
      const next = await read();
      refusal = undefined;
      if (content !== undefined && isSameKeyPair(content, next)) return false;
      content = next;
    } catch (error) {
      if (describeError(error) !== refusal) onRefused(error);
      refusal = describeError(error);
      return false;
    }
    for (const listener of listeners) {
      try {
        listener(content);
      } catch (error) {
        onRefused(error);
      }
    }
    return true;
  };
  /** Reads run one after another, so that a slow read of old files cannot overwrite a newer result. */
  const reload = (): Promise<boolean> => (reading = reading.then(update, update));

  const nextDelayMs = (): number => {
    if (isDirty) return DEBOUNCE_MS;
    if (pollMs !== undefined) return pollMs;
    return isWatched && refusal === undefined ? FALLBACK_MS : POLL_MS;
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
    async start(files) {
      // Watch before the first read, so that no change is missed.
      await watch();
      if (files === 'required') content = await read();
      else await reload();
      isStarted = true;
      schedule();
    },
    stop() {
      isStarted = false;
      clearTimeout(timer);
      for (const each of watches) each.close();
    },
    current: () => content,
    reload,
    onChange(listener) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
}

/** Whether two key pairs have the same certificate, key and trusted authorities. */
function isSameKeyPair(one: Partial<KeyPair>, other: Partial<KeyPair>): boolean {
  return (
    one.certificate === other.certificate && one.key === other.key && one.authorities === other.authorities
  );
}
