export interface ReflectorCounters {
  /** The number of completed lists, whether they were read in pages or streamed through a watch. */
  lists: number;
  watches: number;
  events: number;
  bookmarks: number;
  /** The number of times that the server rejected the resource version as expired, which causes a new list. */
  expired: number;
  /** The number of watches that the reflector closed because no event had arrived for too long. */
  silences: number;
  /** The number of failed requests, lost connections and malformed events. */
  failures: number;
  /** The number of list items that were skipped because they are not objects with a name. */
  malformed: number;
  /** The number of errors that the `onChange` callback has thrown. */
  handlerErrors: number;
}

export function createReflectorCounters(): ReflectorCounters {
  return {
    lists: 0,
    watches: 0,
    events: 0,
    bookmarks: 0,
    expired: 0,
    silences: 0,
    failures: 0,
    malformed: 0,
    handlerErrors: 0,
  };
}
