// Selects the variables of a container that can hold a credential. It runs while the runtime waits, on a tenant's input,
// so it searches nothing: it drops what can never be a credential, and copies the rest. It compares bytes, because
// a string for each variable would take several times as long.
import { ContainerCredentials, MAX_VARIABLE_BYTES, MIN_VALUE_BYTES } from './container-credentials.ts';

/** The kubelet puts the variables of Services after the container's own. */
const MAX_VARIABLES = 4096;
/** Bounds the memory of a container, and the work of its search. */
export const MAX_CANDIDATE_BYTES = 128 * 1024;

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

export class CredentialCandidates {
  /** The candidates, one after the other. It grows as needed. */
  #kept = new Uint8Array();
  #keptBytes = 0;
  readonly #lengths: number[] = [];
  #variableCount = 0;

  /** The variable is `NAME=VALUE`, from `start` up to `end`. */
  add(bytes: Uint8Array, start: number, end: number): void {
    this.#variableCount++;
    if (this.#variableCount > MAX_VARIABLES || this.#keptBytes > MAX_CANDIDATE_BYTES) return;
    const length = Math.min(end - start, MAX_VARIABLE_BYTES);
    if (!isCandidate(bytes, start, start + length)) return;
    const offset = this.#keptBytes;
    if (offset + length > this.#kept.length) {
      const larger = new Uint8Array(2 * (offset + length));
      larger.set(this.#kept);
      this.#kept = larger;
    }
    const kept = this.#kept;
    for (let at = 0; at < length; at++) kept[offset + at] = bytes[start + at] ?? 0;
    this.#lengths.push(length);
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
    const variables = split(this.#kept.slice(0, this.#keptBytes), new Uint16Array(this.#lengths));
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

function* split(bytes: Uint8Array, lengths: Uint16Array): Generator<Uint8Array> {
  let start = 0;
  for (const length of lengths) {
    yield bytes.subarray(start, start + length);
    start += length;
  }
}
