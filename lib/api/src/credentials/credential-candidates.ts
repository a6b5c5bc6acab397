// Selects the variables of a container that can hold a credential. It runs while the runtime waits, on a tenant's input,
// so it searches nothing: it drops what can never be a credential, and copies the rest.
import { ContainerCredentials, MAX_VARIABLE_BYTES, MIN_VALUE_BYTES } from './container-credentials.ts';

/** The kubelet puts the variables of Services after the container's own. */
const MAX_VARIABLES = 4096;
/** Bounds the memory of a container, and the work of its search. */
export const MAX_CANDIDATE_BYTES = 128 * 1024;
/**
 * Matches at the `=` of an address that the kubelet adds for a Service, as `DB_PORT=tcp://10.0.0.1:5432`. A namespace can
 * have thousands of these variables.
 */
const SERVICE_ADDRESS =
  /(?<=_(?:HOST|PORT|ADDR|TCP|UDP|SCTP))=(?:(?:tcp|udp|sctp):\/\/)?[\da-f.:[\]]{1,47}$/y;

export class CredentialCandidates {
  readonly #kept: string[] = [];
  #keptBytes = 0;
  #variableCount = 0;

  /** @param variable `NAME=VALUE`, with one character for each byte */
  add(variable: string): void {
    this.#variableCount++;
    if (this.#variableCount > MAX_VARIABLES || this.#keptBytes > MAX_CANDIDATE_BYTES) return;
    const text = variable.slice(0, MAX_VARIABLE_BYTES);
    if (!isCandidate(text)) return;
    this.#kept.push(text);
    this.#keptBytes += text.length;
  }

  /**
   * The result finds what a search of the first 4,096 variables finds. It is undefined if there is nothing to search, and
   * `unknown` if the candidates exceed their limit: the container's arguments must then be withheld.
   */
  toCredentials(): ContainerCredentials | 'unknown' | undefined {
    if (this.#keptBytes > MAX_CANDIDATE_BYTES) return 'unknown';
    const isComplete = this.#variableCount <= MAX_VARIABLES;
    if (this.#kept.length === 0 && isComplete) return undefined;
    // A part of a string keeps the whole string in memory, so the candidates are copied.
    const bytes = Buffer.alloc(this.#keptBytes, this.#kept.join(''), 'latin1');
    const lengths = new Uint16Array(this.#kept.map(({ length }) => length));
    return new ContainerCredentials(split(bytes, lengths), { isComplete });
  }
}

function isCandidate(variable: string): boolean {
  const equalsAt = variable.indexOf('=');
  if (variable.length - equalsAt - 1 < MIN_VALUE_BYTES) return false;
  SERVICE_ADDRESS.lastIndex = equalsAt;
  return !SERVICE_ADDRESS.test(variable) && !variable.startsWith('PATH=');
}

function* split(bytes: Uint8Array, lengths: Uint16Array): Generator<Uint8Array> {
  let start = 0;
  for (const length of lengths) {
    yield bytes.subarray(start, start + length);
    start += length;
  }
}
