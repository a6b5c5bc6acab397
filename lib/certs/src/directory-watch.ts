// Watches the directory at a given path for changes, even if that directory is deleted and created again.

import { type FSWatcher, watch } from 'node:fs';
import { stat } from 'node:fs/promises';
import { basename } from 'node:path';

export interface DirectoryWatch {
  /**
   * Starts watching the directory that is now at the path. Call it before each read of the directory, so that no change
   * is missed. Returns false if the directory is missing or the node has run out of inotify watches. The caller must
   * then poll.
   */
  follow(): Promise<boolean>;
  /** Stops watching for good. Later calls of `follow` return false. */
  close(): void;
}

/**
 * Creates a watch, which starts with the first call of `follow`.
 *
 * @param onChange called with the name of a changed entry, or with undefined if the watch was lost, for example because
 * the directory was deleted
 */
export function createDirectoryWatch(
  directory: string,
  onChange: (name: string | undefined) => void,
): DirectoryWatch {
  const ownName = basename(directory);
  let watched: { readonly watcher: FSWatcher; readonly identity: string } | undefined;
  let isClosed = false;

  const end = (): void => {
    watched?.watcher.close();
    watched = undefined;
  };
  const lose = (): void => {
    end();
    onChange(undefined);
  };

  return {
    async follow() {
      try {
        const { dev, ino } = await stat(directory, { bigint: true });
        const identity = `${dev}:${ino}`;
        if (watched?.identity === identity || isClosed) return !isClosed;
        end();
        // An event with the directory's own name can mean that the directory itself was deleted, so drop the watch. It
        // is not enough that `follow` compares inode numbers. A new directory can reuse the old number, and would then
        // never be watched.
        const watcher = watch(directory, { persistent: false }, (_kind, name) =>
          name === null || name === ownName ? lose() : onChange(name),
        );
        watched = { watcher: watcher.on('error', lose), identity };
        return true;
      } catch {
        end();
        return false;
      }
    },
    close() {
      isClosed = true;
      end();
    },
  };
}
