/**
 * The form in which release 0.4.0 stores a table: one entry of the allow-list for each state and pair of neighbouring
 * bytes. Digests keep this form, so that all releases agree on them, and agents find it in pinned maps.
 */
import { hash } from 'node:crypto';
import {
  ACCEPTED,
  BYTE_VALUES,
  REJECTED,
  START_STATE,
  toRow,
  toShellTable,
  toStateRows,
  type ShellTable,
  type Transition,
} from './shell-table.ts';

/** Release 0.4.0 refuses a container with more. */
const MAX_PAIRS = 16_384;
const MARK = 'T';
const STATE_VALUES = 2 ** 16;
/** Two control characters lead to the same state only in a wide placeholder. */
const CONTROL_BYTES = { first: 0x02, last: 0x03 };

export interface PairTransition {
  readonly state: number;
  /** The two bytes, halved. */
  readonly pair: number;
  /** The next state for the even byte in the low 16 bits, and for the odd byte in the high ones. */
  readonly nextStates: number;
}

/** Undefined if release 0.4.0 accepts no policy with this table. */
export function toPairTransitions(table: ShellTable): PairTransition[] | undefined {
  const transitions: PairTransition[] = [];
  let state = 0;
  for (const row of toStateRows(table)) {
    if (row.some(isOfWidePlaceholder)) return undefined;
    const byPair = new Map<number, number>();
    for (const { first, last, next } of row) {
      for (let byte = first; byte <= last; byte++)
        byPair.set(byte >> 1, (byPair.get(byte >> 1) ?? 0) + (byte % 2 === 0 ? next : next * STATE_VALUES));
    }
    for (const [pair, nextStates] of byPair) transitions.push({ state, pair, nextStates });
    if (transitions.length > MAX_PAIRS) return undefined;
    state++;
  }
  return transitions;
}

function isOfWidePlaceholder({ first, last }: Transition): boolean {
  return first <= CONTROL_BYTES.first && last >= CONTROL_BYTES.last;
}

/** Undefined if the table is too large. */
export function fromPairTransitions(transitions: readonly PairTransition[]): ShellTable | undefined {
  const byState = Map.groupBy(transitions, ({ state }) => state);
  let lastState = START_STATE;
  for (const { state, nextStates } of transitions) {
    const named = [state, nextStates % STATE_VALUES, nextStates >>> 16];
    lastState = Math.max(lastState, ...named.filter((each) => each !== ACCEPTED));
  }
  const nextByByte = new Uint16Array(BYTE_VALUES);
  const rows = Array.from({ length: lastState + 1 }, (_, state) => {
    nextByByte.fill(REJECTED);
    for (const { pair, nextStates } of byState.get(state) ?? []) {
      nextByByte[2 * pair] = nextStates % STATE_VALUES;
      nextByByte[2 * pair + 1] = nextStates >>> 16;
    }
    return toRow(nextByByte);
  });
  return toShellTable(rows);
}

/** What a table adds to the digested entries of its allow-list. No other entry has their mark. */
export function toDigestedTexts(table: ShellTable): string[] {
  const pairs = toPairTransitions(table);
  if (pairs === undefined) return [MARK + hash('sha256', table.transitions)];
  return pairs.map(
    ({ state, pair, nextStates }) =>
      `${MARK}${state.toString(16)}:${pair.toString(16)}:${nextStates.toString(16)}`,
  );
}
