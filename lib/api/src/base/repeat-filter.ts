import { deleteExpired, setNewest } from './bounded-map.ts';

/**
 * Decides which lines of a recurring log message are written, so that the message cannot flood the log. The first line
 * with a key is written, and further lines with that key and the same `detail` are only counted until the interval has
 * passed.
 */
export class RepeatFilter {
  readonly #intervalMs: number;
  readonly #maxKeys: number;
  readonly #written = new Map<string, { readonly atMs: number; readonly detail: string; repeats: number }>();

  /** At most `maxKeys` keys are tracked at once. While that many are tracked, a line with a new key is suppressed. */
  constructor({ intervalMs = Infinity, maxKeys = Infinity }) {
    this.#intervalMs = intervalMs;
    this.#maxKeys = maxKeys;
  }

  /**
   * Decides whether a log line is written. Returns undefined if the line must be suppressed. Otherwise returns how many
   * lines with this key were suppressed since the last written one. That count is forgotten if the key's interval has
   * ended and a line with another key is written first.
   * @param detail a value such as the error's message. If it has changed since the last written line, this line is
   * written at once.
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

  /** Forgets a key, so that its next log line is written. Returns how many of its lines were suppressed. */
  forget(key: string): number {
    const repeats = this.#written.get(key)?.repeats ?? 0;
    this.#written.delete(key);
    return repeats;
  }
}
