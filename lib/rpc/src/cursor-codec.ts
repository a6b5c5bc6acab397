import type { WireCursor } from './gen/messages.ts';
import { wireText } from './message-codec.ts';
import { type Cursor, NO_CURSOR } from './reported.ts';

/** The longest `incarnation` that a received cursor may have. An agent uses a UUID, which has 36 characters. */
const MAX_INCARNATION_CHARACTERS = 128;

export function cursorToWire({ incarnation, sequence }: Cursor): WireCursor {
  return { incarnation: wireText(incarnation), sequence };
}

/** Decodes a cursor. A missing or invalid cursor becomes `NO_CURSOR`, which is the position before the first change. */
export function cursorFromWire(cursor: WireCursor | null): Cursor {
  if (cursor === null || cursor.incarnation.length > MAX_INCARNATION_CHARACTERS) return NO_CURSOR;
  const sequence = Number(cursor.sequence);
  return Number.isSafeInteger(sequence) ? { incarnation: cursor.incarnation, sequence } : NO_CURSOR;
}
