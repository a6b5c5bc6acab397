import { deleteExpired, setNewest } from './bounded-map.ts';

/**
 * Decides which lines of a recurring log message are written, so that the message cannot flood the log. The first line
 * with a key is written, and further lines with that key are only counted until the interval has passed.
 */
export class RepeatFilter {
  readonly #intervalMs: number;
  readonly #maxKeys: number;
  readonly #written = new Map<string, { readonly atMs: number; readonly detail: string; repeats: number }>();

  /** While `maxKeys` different keys are within their interval, lines with any further key are suppressed. */
  constructor({ intervalMs = Infinity, maxKeys = Infinity }) {
    this.#intervalMs = intervalMs;
    this.#maxKeys = maxKeys;
  }

  /**
   * Returns undefined if a log line must be suppressed. Otherwise returns how many lines with this key were suppressed
   * since the last written one. That count is lost if the interval ends and a line with another key is written first.
   * @param detail if it differs from that of the last written line, as for a new error, the line is written at once
   */
  admit(key: string, nowMs: number, detail = ''): { readonly repeats: number } | undefined {
    const last = this.#written.get(key);
    if (last?.detail === detail && nowMs - last.atMs < this.#intervalMs) {
      last.repeats++;
      return undefined;
    }
    deleteExpired(this.#written, ({ atMs }) => nowMs - atMs >= this.#intervalMs);
    if (last === undefined && this.#written.size >= this.#maxKeys) return undefined;
    setNewest(this.#written, key, { atMs: nowMs, detail, repeats: 0 }, this.#maxKeys);
    return { repeats: last?.repeats ?? 0 };
  }

  /** Ends the interval of a key, and returns the number of repeats that were suppressed in it. */
  forget(key: string): number {
    const repeats = this.#written.get(key)?.repeats ?? 0;
    this.#written.delete(key);
    return repeats;
  }
}
