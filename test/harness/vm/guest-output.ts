const MAX_LINE_CHARACTERS = 1_000_000;

/** The parsed output of a guest's second serial port. */
export interface GuestOutput {
  push(chunk: Uint8Array): void;
  /** Seconds from power-on until the command started; undefined before. */
  readonly readySeconds: number | undefined;
  /** The command's exit code; undefined until it ended. */
  readonly exitCode: number | undefined;
  /** The command's output so far, without marks. */
  readonly text: string;
}

/**
 * Separates the command's lines from the start script's `MARK ready SECONDS` and `MARK exit CODE`. Lines are split
 * after a million characters.
 *
 * @param mark random text, so that the command's output is never mistaken for a mark
 */
export function createGuestOutput(mark: string, onLine: (line: string) => void): GuestOutput {
  const decoder = new TextDecoder();
  const lines: string[] = [];
  let pending = '';
  let readySeconds: number | undefined;
  let exitCode: number | undefined;
  let emptyLineHeld = false;

  const emit = (line: string): void => {
    lines.push(line);
    onLine(line);
  };
  const takeLine = (line: string): void => {
    const [event, value] = line.startsWith(mark) ? line.slice(mark.length).trim().split(' ') : [];
    if (event === 'exit') {
      // The start script prints a newline before this mark, to terminate the command's last line.
      exitCode = Number(value);
      return;
    }
    if (emptyLineHeld) emit('');
    emptyLineHeld = line === '';
    if (event === 'ready') readySeconds = Number(value);
    else if (line !== '') emit(line);
  };

  return {
    push(chunk) {
      if (exitCode !== undefined) return;
      pending += decoder.decode(chunk, { stream: true });
      for (let end = pending.indexOf('\n'); end >= 0; end = pending.indexOf('\n')) {
        takeLine(pending.slice(0, end));
        pending = pending.slice(end + 1);
      }
      if (pending.length > MAX_LINE_CHARACTERS) {
        takeLine(pending);
        pending = '';
      }
    },
    get readySeconds() {
      return readySeconds;
    },
    get exitCode() {
      return exitCode;
    },
    get text() {
      return [...lines, pending].join('\n');
    },
  };
}
