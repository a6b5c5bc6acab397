// The credentials in the environment of one container, by which redaction finds them wherever they stand. The agent
// collects them while the runtime waits, from a tenant's variables, so the work and the memory are bounded.
import { isCredentialName } from '../shell/credential-names.ts';
import { isCredentialValue, mayHoldCredential, type Span } from './credential-places.ts';
import { findCredentialsIn, type KnownValues } from './redaction.ts';

/** The kubelet puts the variables of Services after the container's own. */
const MAX_VARIABLES = 4096;
const MAX_VALUES = 64;
/** The kernel reports no more of all arguments together. */
const MAX_VALUE_BYTES = 1024;
const MAX_NAME_BYTES = 256;
/** Of the variables that have no credential's name, and may hold a URL or options. */
const MAX_SEARCHED_BYTES = 8 * 1024;

/** A shorter value could be an ordinary word, and so could a slightly longer one of only small letters, as `postgres`. */
const ORDINARY_WORD = /^(?:.{0,7}|[a-z]{0,9})$/s;
/** A shorter end of a cut argument matches the start of a value by chance. */
const MIN_CUT_BYTES = 3;
/** The address of a Service, of which a namespace can have hundreds. */
const URL_WITHOUT_CREDENTIAL = /^\w+:\/\/[\w.:/[\]-]*$/;
/** It lists only directories, but its colons would trigger the search at every container start. */
const SEARCH_PATH = 'PATH=';

export class ContainerCredentials implements KnownValues {
  /** False if the environment exceeds a limit, so that some credentials may be found only by their place. */
  readonly isComplete: boolean;
  /** One character for each byte. The field is private, so that no log and no JSON can show it. */
  readonly #values: readonly string[];

  /** @param environment each is `NAME=VALUE` */
  constructor(environment: readonly Uint8Array[]) {
    const named: string[] = [];
    const embedded: string[] = [];
    let searchedBytes = 0;
    for (const bytes of environment.slice(0, MAX_VARIABLES)) {
      const variable = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
      const text = variable.toString('latin1', 0, MAX_NAME_BYTES + MAX_VALUE_BYTES);
      if (text.startsWith(SEARCH_PATH)) continue;
      const valueAt = text.indexOf('=') + 1;
      // A Secret that was made from a file often ends with a line break, which applications remove.
      const value = text.slice(valueAt, valueAt + MAX_VALUE_BYTES).replace(/\r?\n$/, '');
      if (ORDINARY_WORD.test(value)) continue;
      if (isCredentialName(text.slice(0, valueAt - 1)) && isCredentialValue(value)) named.push(value);
      if (named.length > MAX_VALUES) break;
      if (searchedBytes > MAX_SEARCHED_BYTES || !/[=: ]/.test(value)) continue;
      if (URL_WITHOUT_CREDENTIAL.test(value) || !mayHoldCredential(value)) continue;
      searchedBytes += value.length;
      embedded.push(...findCredentialsIn(value).flatMap(withDecoded));
    }
    const values = [...new Set([...named, ...embedded])].filter((value) => !ORDINARY_WORD.test(value));
    this.#values = values.slice(0, MAX_VALUES);
    this.isComplete =
      environment.length <= MAX_VARIABLES &&
      searchedBytes <= MAX_SEARCHED_BYTES &&
      Math.max(named.length, values.length) <= MAX_VALUES;
  }

  get isEmpty(): boolean {
    return this.#values.length === 0;
  }

  findIn(text: string, { isCut }: { readonly isCut: boolean }): Span[] {
    const spans: Span[] = [];
    for (const value of this.#values) {
      if (value.length > text.length && !isCut) continue;
      for (let at = text.indexOf(value); at >= 0; at = text.indexOf(value, at + value.length))
        spans.push({ start: at, end: at + value.length });
      const start = isCut ? findCutValue(text, value) : undefined;
      if (start !== undefined) spans.push({ start, end: text.length });
    }
    return spans;
  }
}

/** Where the text ends with the start of the value. */
function findCutValue(text: string, value: string): number | undefined {
  const start = value.slice(0, MIN_CUT_BYTES);
  for (let at = text.indexOf(start, text.length - value.length); at >= 0; at = text.indexOf(start, at + 1)) {
    if (value.startsWith(text.slice(at))) return at;
  }
  return undefined;
}

/** An application decodes the password of a URL before it passes that password on. */
function withDecoded(value: string): string[] {
  const decode = (_escape: string, hex: string): string => String.fromCharCode(Number.parseInt(hex, 16));
  return [value, value.replaceAll(/%([\da-f]{2})/gi, decode)];
}
