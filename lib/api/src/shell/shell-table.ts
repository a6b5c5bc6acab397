/**
 * The lookup table into which `allowedShellCommands` is compiled. It is a finite automaton that the kernel
 * (bpf/shell_command.h) and the matcher walk byte by byte, without knowing shell syntax. Each state is a row of
 * transitions, and the first transition whose range contains the byte leads to the next row.
 */
import { END_OF_TEXT } from './symbols.ts';

/** The kernel stores a table in blocks of this many transitions. No row crosses the end of a block. */
export const TRANSITIONS_PER_BLOCK = 2016;
/**
 * The most transitions in a table. A state is addressed by the index of its first transition, which must fit into 16
 * bits.
 */
export const MAX_TRANSITIONS = 32 * TRANSITIONS_PER_BLOCK;

export const REJECTED = 0;
export const START_STATE = 1;
/** The state that is reached at the end of a shell command that matches an entry. */
export const ACCEPTED = 0xffff;

export const BYTE_VALUES = 256;

/** One transition of the automaton: every byte from `first` to `last` leads to the state `next`. */
export interface Transition {
  readonly first: number;
  readonly last: number;
  readonly next: number;
}

/** The transitions of each state, where `next` is a state's number. A byte without a transition is rejected. */
export type StateRows = readonly (readonly Transition[])[];

export interface ShellTable {
  /** Whole blocks of `struct transition` from bpf/abi.h. Here, `next` is the index at which the next row begins. */
  readonly transitions: Uint32Array;
}

/** The transition that ends each row. It rejects every byte that no earlier transition has matched. */
const END_OF_ROW = pack({ first: 0, last: 0xff, next: REJECTED });
/** The value that pads a block after its last row. */
const UNUSED = 0;

function pack({ first, last, next }: Transition): number {
  return first + last * 2 ** 8 + next * 2 ** 16;
}

function unpack(transition: number): Transition {
  return { first: transition & 0xff, last: (transition >>> 8) & 0xff, next: transition >>> 16 };
}

/**
 * Builds a state's row from the next state of each byte, merging neighbouring bytes with the same state into ranges.
 */
export function toRow(nextByByte: Uint16Array): Transition[] {
  const row: Transition[] = [];
  let first = 0;
  for (let last = 0; last < BYTE_VALUES; last++) {
    const next = nextByByte[last] ?? REJECTED;
    if (last + 1 < BYTE_VALUES && nextByByte[last + 1] === next) continue;
    if (next !== REJECTED) row.push({ first, last, next });
    first = last + 1;
  }
  return row;
}

/**
 * Packs rows into the kernel's layout. The first row is that of {@link REJECTED}, and must be empty. Returns undefined
 * if the rows need more than {@link MAX_TRANSITIONS}.
 */
export function toShellTable(rows: StateRows): ShellTable | undefined {
  const starts: number[] = [];
  let length = 0;
  for (const row of rows) {
    const room = TRANSITIONS_PER_BLOCK - (length % TRANSITIONS_PER_BLOCK);
    if (row.length >= room) length += room;
    starts.push(length);
    length += row.length + 1;
  }
  if (length > MAX_TRANSITIONS) return undefined;
  const transitions = new Uint32Array(Math.ceil(length / TRANSITIONS_PER_BLOCK) * TRANSITIONS_PER_BLOCK);
  for (const [state, row] of rows.entries()) {
    let at = starts[state] ?? 0;
    for (const { first, last, next } of row)
      transitions[at++] = pack({
        first,
        last,
        next: next === ACCEPTED ? ACCEPTED : (starts[next] ?? REJECTED),
      });
    transitions[at] = END_OF_ROW;
  }
  return { transitions };
}

/**
 * Reverses {@link toShellTable}. It yields one row at a time, so a caller that stops early does not unpack the rest.
 */
export function* toStateRows(table: ShellTable): Generator<Transition[]> {
  const statesByStart = numberStates(table);
  let row: Transition[] = [];
  for (const transition of table.transitions) {
    if (transition === END_OF_ROW) {
      yield row;
      row = [];
    } else if (transition !== UNUSED) {
      const { first, last, next } = unpack(transition);
      row.push({ first, last, next: next === ACCEPTED ? ACCEPTED : (statesByStart[next] ?? REJECTED) });
    }
  }
}

/** Returns an array that maps the index at which each row begins to the number of its state. */
function numberStates({ transitions }: ShellTable): Uint16Array {
  const statesByStart = new Uint16Array(transitions.length);
  let state = 0;
  let isStart = true;
  transitions.forEach((transition, at) => {
    if (transition === UNUSED) return;
    if (isStart) statesByStart[at] = state++;
    isStart = transition === END_OF_ROW;
  });
  return statesByStart;
}

export function countBlocks({ transitions }: ShellTable): number {
  return transitions.length / TRANSITIONS_PER_BLOCK;
}

export function fitsShellTable(table: ShellTable, text: string | Uint8Array): boolean {
  let row = START_STATE;
  for (const byte of typeof text === 'string' ? new TextEncoder().encode(text) : text) {
    row = findNextRow(table, row, byte);
    if (row === REJECTED || row === ACCEPTED) return false;
  }
  return findNextRow(table, row, END_OF_TEXT) === ACCEPTED;
}

function findNextRow({ transitions }: ShellTable, row: number, byte: number): number {
  for (let at = row; ; at++) {
    const { first, last, next } = unpack(transitions[at] ?? END_OF_ROW);
    if (byte >= first && byte <= last) return next;
  }
}
