/**
 * The table of `allowedShellCommands`, as the kernel and the matcher walk it (bpf/shell_command.h). Each state is a row
 * of transitions, and the first transition whose range has the byte leads to the next row. Neither knows shell syntax.
 */
import { END_OF_TEXT } from './symbols.ts';

/** The kernel stores a table in blocks of this many transitions. No row crosses the end of a block. */
export const TRANSITIONS_PER_BLOCK = 2016;
/** A row is known by the index of its first transition, which has 16 bits. */
export const MAX_TRANSITIONS = 32 * TRANSITIONS_PER_BLOCK;

export const REJECTED = 0;
export const START_STATE = 1;
/** Where the end of a text that fits leads. */
export const ACCEPTED = 0xffff;

export const BYTE_VALUES = 256;

/** The bytes from `first` to `last` lead to `next`. */
export interface Transition {
  readonly first: number;
  readonly last: number;
  readonly next: number;
}

/** The transitions of each state, in which `next` is the number of a state. Every other byte is rejected. */
export type StateRows = readonly (readonly Transition[])[];

export interface ShellTable {
  /** Whole blocks of `struct transition` in bpf/abi.h. Here, `next` is the index of a row. */
  readonly transitions: Uint32Array;
}

/** Ends each row, and rejects every byte. */
const END_OF_ROW = pack({ first: 0, last: 0xff, next: REJECTED });
/** Fills a block after its last row. */
const UNUSED = 0;

function pack({ first, last, next }: Transition): number {
  return first + last * 2 ** 8 + next * 2 ** 16;
}

function unpack(transition: number): Transition {
  return { first: transition & 0xff, last: (transition >>> 8) & 0xff, next: transition >>> 16 };
}

/** @param nextByByte the next state for each byte */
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

/** Returns undefined if the rows need more than {@link MAX_TRANSITIONS}. The row of {@link REJECTED} is empty. */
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

/** The reverse of {@link toShellTable}. It reads one row at a time, so a caller that stops early pays for no others. */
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

/** The state of each row at the index of its first transition, and {@link REJECTED} at all other indexes. */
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
