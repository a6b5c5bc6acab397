// Selects the environment variables of a container that could hold a credential, and copies them for a later search.
// This runs on a tenant's input while the container runtime waits, so it makes only quick tests, which drop short
// values, `PATH` and the addresses of Services. It compares bytes, because creating a string for each variable would be
// slower. The tests run a million times for a full node, so they allocate nothing, not even a callback or an iterator.
import { ContainerCredentials, MAX_VARIABLE_BYTES, MIN_VALUE_BYTES } from '../base/container-credentials.ts';

/**
 * The most variables that are looked at. The kubelet puts those for Services last, so they are the first to be skipped.
 */
const MAX_VARIABLES = 4096;
/** The most bytes that are kept for one container. This bounds both the memory and the work of the search. */
export const MAX_CANDIDATE_BYTES = 128 * 1024;
/**
 * The largest gap between two environment variables that are still copied as one range. In the runtime's protobuf
 * message, the gap between adjacent variables holds the next field's tag and length.
 */
const MAX_GAP_BYTES = 3;

const EQUALS = '='.charCodeAt(0);
const SLASH = '/'.charCodeAt(0);
const SEARCH_PATH = 'PATH=';
/** The endings of the variable names that the kubelet adds for each Service, as in `DB_PORT=tcp://10.0.0.1:5432`. */
const SERVICE_ENDINGS = ['_HOST=', '_PORT=', '_ADDR=', '_TCP=', '_UDP=', '_SCTP='];
const SERVICE_SCHEMES = ['tcp://', 'udp://', 'sctp://'];
const IS_ADDRESS_BYTE = Uint8Array.from({ length: 256 }, (_, byte) =>
  Number('0123456789abcdef.:[]'.includes(String.fromCharCode(byte))),
);

/** A range of bytes in the runtime's message, which holds one or more adjacent variables. */
interface Range {
  readonly bytes: Uint8Array;
  readonly start: number;
  end: number;
}

export class CredentialCandidates {
  /**
   * The parts of the runtime's message that hold the kept environment variables. Adjacent variables share one range,
   * because one large copy is much faster than thousands of small copies.
   */
  readonly #ranges: Range[] = [];
  /**
   * Two numbers for each kept environment variable, which locate it in the copied bytes. The first is the gap after the
   * previous variable, and the second is the variable's length.
   */
  readonly #sizes = new Uint16Array(2 * MAX_VARIABLES);
  #sizeCount = 0;
  #keptBytes = 0;
  #variableCount = 0;

  /**
   * Takes one environment variable, `NAME=VALUE`, which lies between `start` and `end`, and keeps it if it could hold a
   * credential. The bytes are not copied until `toCredentials` is called.
   */
  add(bytes: Uint8Array, start: number, end: number): void {
    this.#variableCount++;
    if (this.#variableCount > MAX_VARIABLES || this.#keptBytes > MAX_CANDIDATE_BYTES) return;
    const length = Math.min(end - start, MAX_VARIABLE_BYTES);
    if (!isCandidate(bytes, start, start + length)) return;
    let range = this.#ranges.at(-1);
    if (range?.bytes !== bytes || start < range.end || start > range.end + MAX_GAP_BYTES) {
      range = { bytes, start, end: start };
      this.#ranges.push(range);
    }
    this.#sizes[this.#sizeCount++] = start - range.end;
    this.#sizes[this.#sizeCount++] = length;
    range.end = start + length;
    this.#keptBytes += length;
  }

  /**
   * Copies the kept variables into an object that searches them for credentials. Returns undefined if there is nothing
   * to search. Returns `unknown` if they exceed the size limit, in which case the container's arguments must not be
   * recorded.
   */
  toCredentials(): ContainerCredentials | 'unknown' | undefined {
    if (this.#keptBytes > MAX_CANDIDATE_BYTES) return 'unknown';
    const isComplete = this.#variableCount <= MAX_VARIABLES;
    if (this.#keptBytes === 0 && isComplete) return undefined;
    const variables = split(copyAll(this.#ranges), this.#sizes.slice(0, this.#sizeCount));
    return new ContainerCredentials(variables, { isComplete });
  }
}

/** Whether the variable is `PATH`, which lists only directories. */
export function isSearchPath(bytes: Uint8Array, start: number, end: number): boolean {
  return end - start >= SEARCH_PATH.length && hasTextAt(bytes, start, SEARCH_PATH);
}

function isCandidate(bytes: Uint8Array, start: number, end: number): boolean {
  const equalsAt = findByte(bytes, start, end, EQUALS);
  const valueAt = equalsAt < end ? equalsAt + 1 : start;
  if (end - valueAt < MIN_VALUE_BYTES || isSearchPath(bytes, start, end)) return false;
  return !isAddress(bytes, valueAt, end) || findEnding(bytes, start, valueAt, SERVICE_ENDINGS) === undefined;
}

/** Returns the index of a byte, or `end` if it is missing. Unlike `indexOf`, it does not search beyond `end`. */
function findByte(bytes: Uint8Array, start: number, end: number, byte: number): number {
  let at = start;
  while (at < end && bytes[at] !== byte) at++;
  return at;
}

/** Returns the first of the `endings` with which the bytes between `start` and `end` end. */
function findEnding(
  bytes: Uint8Array,
  start: number,
  end: number,
  endings: readonly string[],
): string | undefined {
  // oxlint-disable-next-line typescript/prefer-for-of -- the iterator would be allocated for each variable
  for (let index = 0; index < endings.length; index++) {
    const ending = endings[index] ?? '';
    if (end - ending.length >= start && hasTextAt(bytes, end - ending.length, ending)) return ending;
  }
  return undefined;
}

function isAddress(bytes: Uint8Array, start: number, end: number): boolean {
  let at = end;
  while (at > start && IS_ADDRESS_BYTE[bytes[at - 1] ?? 0] === 1) at--;
  if (at === start) return true;
  return bytes[at - 1] === SLASH && findEnding(bytes, start, at, SERVICE_SCHEMES)?.length === at - start;
}

function hasTextAt(bytes: Uint8Array, start: number, text: string): boolean {
  for (let at = 0; at < text.length; at++) if (bytes[start + at] !== text.charCodeAt(at)) return false;
  return true;
}

/**
 * Copies the ranges into one new array. `Buffer.concat` is avoided because it takes a small result from a shared pool,
 * which would keep the whole pool in memory.
 */
function copyAll(ranges: readonly Range[]): Uint8Array {
  const copy = new Uint8Array(ranges.reduce((sum, { start, end }) => sum + end - start, 0));
  let offset = 0;
  for (const { bytes, start, end } of ranges) {
    copy.set(bytes.subarray(start, end), offset);
    offset += end - start;
  }
  return copy;
}

function* split(bytes: Uint8Array, sizes: Uint16Array): Generator<Uint8Array> {
  let end = 0;
  for (let index = 0; index < sizes.length; index += 2) {
    const start = end + (sizes[index] ?? 0);
    end = start + (sizes[index + 1] ?? 0);
    yield bytes.subarray(start, end);
  }
}
