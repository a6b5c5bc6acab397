import type { WireCursor } from './gen/messages.ts';
import { wireText } from './message-codec.ts';
import { type Cursor, NO_CURSOR } from './reported.ts';

/**
 * The length limit for the `incarnation` of a received cursor, which is the ID of the agent's log. An agent uses a
 * UUID, which has 36 characters.
 */
const MAX_INCARNATION_CHARACTERS = 128;

export function cursorToWire({ incarnation, sequence }: Cursor): WireCursor {
  return { incarnation: wireText(incarnation), sequence };
}

/**
 * Decodes a cursor, which is a position in one of the agent's logs. A missing or invalid cursor becomes `NO_CURSOR`,
 * the position before the first entry.
 */
export function cursorFromWire(cursor: WireCursor | null): Cursor {
  if (cursor === null || cursor.incarnation.length > MAX_INCARNATION_CHARACTERS) return NO_CURSOR;
  const sequence = Number(cursor.sequence);
  return Number.isSafeInteger(sequence) ? { incarnation: cursor.incarnation, sequence } : NO_CURSOR;
}
