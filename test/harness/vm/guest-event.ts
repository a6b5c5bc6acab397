/** Starts a record in the output of a guest, as in JSON text sequences (RFC 7464). */
const RECORD_SEPARATOR = '\u001e';

/** A record from the guest's reporter to the host. */
export type GuestEvent =
  | { event: 'running'; name: string }
  | { event: 'passed'; name: string; durationMs: number }
  | { event: 'failed'; name: string; durationMs: number; message: string }
  | { event: 'skipped'; name: string; reason: string }
  | { event: 'end' };

/** Encodes an event as one line. */
export function encodeGuestEvent(event: GuestEvent): string {
  return `${RECORD_SEPARATOR}${JSON.stringify(event)}\n`;
}

/** Splits a line into test output and a trailing record. A malformed record is treated as output. */
export function decodeGuestLine(line: string): { text: string; event: GuestEvent | undefined } {
  const start = line.lastIndexOf(RECORD_SEPARATOR);
  if (start < 0) return { text: line, event: undefined };
  try {
    const value: unknown = JSON.parse(line.slice(start + 1));
    if (isGuestEvent(value)) return { text: line.slice(0, start), event: value };
  } catch {
    // A test printed the record separator.
  }
  return { text: line, event: undefined };
}

function isGuestEvent(value: unknown): value is GuestEvent {
  if (typeof value !== 'object' || value === null || !('event' in value)) return false;
  const has = (name: string, type: string): boolean =>
    typeof (value as Readonly<Record<string, unknown>>)[name] === type;
  switch (value.event) {
    case 'end':
      return true;
    case 'running':
      return has('name', 'string');
    case 'passed':
      return has('name', 'string') && has('durationMs', 'number');
    case 'failed':
      return has('name', 'string') && has('durationMs', 'number') && has('message', 'string');
    case 'skipped':
      return has('name', 'string') && has('reason', 'string');
    default:
      return false;
  }
}
