import { MAX_MESSAGE_CHARACTERS } from '../resources/limits.ts';
import { escapeUnprintable } from '../schema/printable-text.ts';

/** Escapes untrusted text and truncates it to the CRDs' limit for a status message. */
export function statusMessage(text: string): string {
  const escaped = escapeUnprintable(text.slice(0, MAX_MESSAGE_CHARACTERS * 2));
  const characters = Array.from(escaped);
  if (characters.length <= MAX_MESSAGE_CHARACTERS) return escaped;
  return `${characters.slice(0, MAX_MESSAGE_CHARACTERS - 1).join('')}…`;
}
