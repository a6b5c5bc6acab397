/**
 * The lookup table into which `allowedShellCommands` is compiled. It is a finite automaton that the kernel
 * (bpf/shell_command.h) and the matcher walk byte by byte, without knowing shell syntax. Each state is a row of
 * transitions, and the first transition whose range contains the byte leads to the next row.
 */
import { END_OF_TEXT } from './symbols.ts';

/**
 * The kernel stores the lookup table for shell commands in blocks of this many transitions. All transitions of one
 * state must lie in the same block.
 */
export const TRANSITIONS_PER_BLOCK = 2016;
/**
 * The most transitions in the kernel's lookup table for shell commands. The kernel refers to a state by the index of
 * its first transition, and that index must fit into 16 bits.
 */
export const MAX_TRANSITIONS = 32 * TRANSITIONS_PER_BLOCK;

export const REJECTED = 0;
export const START_STATE = 1;
/** The final state of the lookup table, which means that the shell command is allowed. */
export const ACCEPTED = 0xffff;

export const BYTE_VALUES = 256;

/** One transition of the automaton: every byte from `first` to `last` leads to the state `next`. */
export interface Transition {
  readonly first: number;
  readonly last: number;
  readonly next: number;
}

/**
 * A lookup table for shell commands, with one row of transitions for each state. In a transition, `next` is the number
 * of a row. If a row has no transition for the next byte, the command does not match.
 */
export type StateRows = readonly (readonly Transition[])[];

export interface ShellTable {
  /**
   * The table as the kernel reads it: an array of `struct transition` (bpf/abi.h), padded to whole blocks. In these
   * transitions, `next` is the array index of the next state's first transition.
   */
  readonly transitions: Uint32Array;
}

/** The last transition of every state. If no earlier transition matched the byte, this one rejects the command. */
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
 * Builds the transitions of one state of the lookup table. `nextByByte` gives the next state for each byte.
 * Neighbouring bytes that lead to the same state are merged into one transition.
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
 * Packs a lookup table for shell commands into the kernel's layout. `rows` holds the transitions of each state. The
 * first row belongs to {@link REJECTED}, and must be empty. Returns undefined if the table exceeds
 * {@link MAX_TRANSITIONS}.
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
 * Unpacks the kernel's lookup table for shell commands, and so reverses {@link toShellTable}. It yields the transitions
 * of one state at a time, so a caller that stops early does not unpack the rest.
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

/** Numbers the states of a packed table. The result maps the index of each state's first transition to that number. */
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
