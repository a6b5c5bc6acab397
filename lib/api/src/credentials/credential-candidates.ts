// Selects the variables of a container that can hold a credential. It runs while the runtime waits, on a tenant's input,
// so it searches nothing: it drops what can never be a credential, and copies the rest. It compares bytes, because
// a string for each variable would take several times as long.
import { ContainerCredentials, MAX_VARIABLE_BYTES, MIN_VALUE_BYTES } from './container-credentials.ts';

/** The kubelet puts the variables of Services after the container's own. */
const MAX_VARIABLES = 4096;
/** Bounds the memory of a container, and the work of its search. */
export const MAX_CANDIDATE_BYTES = 128 * 1024;
/** In a message, a tag and a length stand between two variables. */
const MAX_GAP_BYTES = 3;

const EQUALS = '='.charCodeAt(0);
const SEARCH_PATH = Buffer.from('PATH=');
/** The parts of an address that the kubelet adds for each Service, as `DB_PORT=tcp://10.0.0.1:5432`. */
const SERVICE_ENDINGS = ['_HOST=', '_PORT=', '_ADDR=', '_TCP=', '_UDP=', '_SCTP='].map((each) =>
  Buffer.from(each),
);
const SERVICE_SCHEMES = ['tcp://', 'udp://', 'sctp://'].map((each) => Buffer.from(each));
const IS_ADDRESS_BYTE = Uint8Array.from({ length: 256 }, (_, byte) =>
  Number('0123456789abcdef.:[]'.includes(String.fromCharCode(byte))),
);

/** A part of a message. */
interface Range {
  readonly bytes: Uint8Array;
  readonly start: number;
  end: number;
}

export class CredentialCandidates {
  /** Neighbouring candidates share a range, because one copy is much faster than thousands. */
  readonly #ranges: Range[] = [];
  /** For each candidate: the gap before it within its range, and its length. */
  readonly #sizes: number[] = [];
  #keptBytes = 0;
  #variableCount = 0;

  /** The variable is `NAME=VALUE`, from `start` up to `end`. It is copied only by `toCredentials`. */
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
    this.#sizes.push(start - range.end, length);
    range.end = start + length;
    this.#keptBytes += length;
  }

  /**
   * The result finds what a search of the first 4,096 variables finds. It is undefined if there is nothing to search, and
   * `unknown` if the candidates exceed their limit: the container's arguments must then be withheld.
   */
  toCredentials(): ContainerCredentials | 'unknown' | undefined {
    if (this.#keptBytes > MAX_CANDIDATE_BYTES) return 'unknown';
    const isComplete = this.#variableCount <= MAX_VARIABLES;
    if (this.#keptBytes === 0 && isComplete) return undefined;
    const variables = split(copyAll(this.#ranges), new Uint16Array(this.#sizes));
    return new ContainerCredentials(variables, { isComplete });
  }
}

/** Whether the variable is `PATH`, which lists only directories. */
export function isSearchPath(bytes: Uint8Array, start: number, end: number): boolean {
  return hasPrefix(bytes, start, end, SEARCH_PATH);
}

function isCandidate(bytes: Uint8Array, start: number, end: number): boolean {
  const equalsAt = findByte(bytes, start, end, EQUALS);
  const valueAt = equalsAt < end ? equalsAt + 1 : start;
  if (end - valueAt < MIN_VALUE_BYTES || isSearchPath(bytes, start, end)) return false;
  return !isAddress(bytes, valueAt, end) || !hasServiceEnding(bytes, start, valueAt);
}

/** Returns `end` if the byte is missing. Unlike `indexOf`, it does not search the following variables. */
function findByte(bytes: Uint8Array, start: number, end: number, byte: number): number {
  let at = start;
  while (at < end && bytes[at] !== byte) at++;
  return at;
}

function hasServiceEnding(bytes: Uint8Array, start: number, end: number): boolean {
  return SERVICE_ENDINGS.some((ending) =>
    hasPrefix(bytes, Math.max(start, end - ending.length), end, ending),
  );
}

function isAddress(bytes: Uint8Array, start: number, end: number): boolean {
  let at = end;
  while (at > start && IS_ADDRESS_BYTE[bytes[at - 1] ?? 0] === 1) at--;
  return at === start || isServiceScheme(bytes, start, at);
}

function isServiceScheme(bytes: Uint8Array, start: number, end: number): boolean {
  return SERVICE_SCHEMES.some(
    (scheme) => scheme.length === end - start && hasPrefix(bytes, start, end, scheme),
  );
}

function hasPrefix(bytes: Uint8Array, start: number, end: number, prefix: Uint8Array): boolean {
  for (let at = 0; at < prefix.length; at++) if (bytes[start + at] !== prefix[at]) return false;
  return start + prefix.length <= end;
}

/** `Buffer.concat` would take a small result from a pool, and keep all of that pool in memory. */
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
