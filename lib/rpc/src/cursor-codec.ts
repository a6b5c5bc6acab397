import type { WireCursor } from './gen/messages.ts';
import { wireText } from './message-codec.ts';
import { type Cursor, NO_CURSOR } from './reported.ts';

/** Longest valid incarnation; an agent's has 36 characters. */
const MAX_INCARNATION_CHARACTERS = 128;

export function cursorToWire({ incarnation, sequence }: Cursor): WireCursor {
  return { incarnation: wireText(incarnation), sequence };
}

/** An invalid cursor counts as none. */
export function cursorFromWire(cursor: WireCursor | null): Cursor {
  if (cursor === null || cursor.incarnation.length > MAX_INCARNATION_CHARACTERS) return NO_CURSOR;
  const sequence = Number(cursor.sequence);
  return Number.isSafeInteger(sequence) ? { incarnation: cursor.incarnation, sequence } : NO_CURSOR;
}
