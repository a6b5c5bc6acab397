// Converts between the entries of a table of `allowedShellCommands` and their keys and values in `allowed_32`.
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { formatTransition, parseTransition } from '@runtime-enforcer/api/shell/transition-entries';
import { viewOf } from '../kernel/bytes.ts';
import { TRANSITION_KEY_LAYOUT, TRANSITION_MARK_BYTE } from '../kernel/gen/abi.ts';
import type { TableEntry } from './pattern-entries.ts';

const KEY = TRANSITION_KEY_LAYOUT.offsets;

/** Returns undefined if the entry is no transition. */
export function encodeTransition(entry: string): TableEntry | undefined {
  const transition = parseTransition(entry);
  if (transition === undefined) return undefined;
  const { state, pair, nextStates } = transition;
  return {
    text: String.fromCharCode(TRANSITION_MARK_BYTE, pair, state & 0xff, state >> 8),
    value: nextStates,
  };
}

/** Returns undefined if the key is not that of a transition. */
export function decodeTransition(key: Uint8Array, value: number): ExecutablePath | undefined {
  if (key[KEY.mark] !== TRANSITION_MARK_BYTE) return undefined;
  const view = viewOf(key);
  return formatTransition({
    state: view.getUint16(KEY.state, true),
    pair: view.getUint8(KEY.pair),
    nextStates: value,
  });
}
