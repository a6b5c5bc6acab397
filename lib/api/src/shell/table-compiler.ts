// Compiles a container's `allowedShellCommands` into one lookup table, which the kernel walks byte by byte. The table
// is a deterministic automaton, built by subset construction.
import { hash } from 'node:crypto';
import { setNewest } from '../base/bounded-map.ts';
import { finishSteps, type Steps } from '../base/steps.ts';
import { advance, positionBefore, symbolsAt, type EntryStep } from './entry-steps.ts';
import { toSteps } from './shell-entry.ts';
import {
  ACCEPTED,
  BYTE_VALUES,
  REJECTED,
  toRow,
  toShellTable,
  type ShellTable,
  type Transition,
} from './shell-table.ts';
import { BYTES_BY_CLASS, CLASS_SYMBOL_BASE, END_OF_TEXT } from './symbols.ts';

/**
 * The most work that may be spent on compiling one container's `allowedShellCommands`. A limit is needed because a few
 * overlapping commands with placeholders can produce a huge lookup table.
 */
export const MAX_SHELL_TABLE_COST = 800_000;

/**
 * The fixed cost that counts towards `MAX_SHELL_TABLE_COST` for each transition that is computed. On top of that, the
 * transition costs 1 for each partial match that its state keeps track of.
 */
const SYMBOL_COST = 12;
const CACHED_TABLES = 128;
/** The work that is done between two pauses of the compiler. It takes about half a millisecond. */
const COST_PER_STEP = 5_000;

export interface CompiledTable extends ShellTable {
  /** How much work compiling the table took. This number is compared with {@link MAX_SHELL_TABLE_COST}. */
  readonly cost: number;
}

const tablesByEntries = new Map<string, CompiledTable | undefined>();

/**
 * Compiles the entries of `allowedShellCommands` into the kernel's lookup table. Their order does not matter, and
 * invalid entries are ignored. Returns undefined if the table exceeds a limit, in which case no command matches.
 */
export function compileShellCommands(entries: readonly string[]): CompiledTable | undefined {
  return finishSteps(compileInSteps(entries));
}

/**
 * Compiles shell commands like {@link compileShellCommands}, but pauses regularly so that other work can run. The
 * result is cached. A call of `compileShellCommands` directly afterwards, with no pause in between, finds it in the
 * cache.
 */
export function* compileInSteps(entries: readonly string[]): Steps<CompiledTable | undefined> {
  const sorted = [...new Set(entries)].sort();
  const text = `${sorted.map(({ length }) => length).join()} ${sorted.join('')}`;
  // Hash the text as UTF-16, because UTF-8 would encode an unpaired surrogate like the valid character U+FFFD.
  const key = hash('sha256', Buffer.from(text, 'utf16le'), 'base64');
  const table = tablesByEntries.has(key) ? tablesByEntries.get(key) : yield* compile(sorted);
  setNewest(tablesByEntries, key, table, CACHED_TABLES);
  return table;
}

function* compile(entries: readonly string[]): Steps<CompiledTable | undefined> {
  const steps: EntryStep[] = [];
  const starts: number[] = [];
  for (const entry of entries) {
    yield;
    const own = toSteps(entry);
    if (own.length > 0) starts.push(positionBefore(steps.length));
    steps.push(...own);
  }
  const states: (readonly number[])[] = [[], starts];
  const numbers = new Map<number | string | undefined, number>([[undefined, REJECTED]]);
  const toState = (positions: readonly number[]): number => {
    const key = positions.length > 1 ? positions.join() : positions[0];
    return numbers.getOrInsertComputed(key, () => states.push(positions) - 1);
  };
  const rows: Transition[][] = [];
  const nextByByte = new Uint16Array(BYTE_VALUES);
  let cost = 0;
  let stepEnd = COST_PER_STEP;
  // The iterator also visits the states that the loop adds.
  for (const positions of states) {
    nextByByte.fill(REJECTED);
    // The transition for a single byte must overwrite the transition for its class of bytes. That works because
    // `symbolsAt` returns the classes first.
    for (const symbol of symbolsAt(steps, positions)) {
      cost += SYMBOL_COST + positions.length;
      if (cost > MAX_SHELL_TABLE_COST) return undefined;
      if (cost > stepEnd) {
        stepEnd = cost + COST_PER_STEP;
        yield;
      }
      const next = symbol === END_OF_TEXT ? ACCEPTED : toState(advance(steps, positions, symbol));
      if (symbol < CLASS_SYMBOL_BASE) nextByByte[symbol] = next;
      else for (const byte of BYTES_BY_CLASS[symbol - CLASS_SYMBOL_BASE] ?? []) nextByByte[byte] = next;
    }
    rows.push(toRow(nextByByte));
  }
  const table = toShellTable(rows);
  return table && { transitions: table.transitions, cost };
}
