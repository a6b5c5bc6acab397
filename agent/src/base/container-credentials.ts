// Finds the credentials in the environment variables of one container, so that redaction can recognize their values
// anywhere in an exec's arguments. Searching one variable can take milliseconds, so the search begins only when a
// record needs it, and can pause after each variable.
import { credentialKindOf } from '@runtime-enforcer/api/shell/credential-names';
import { mayHoldCredential } from '@runtime-enforcer/api/credentials/credential-forms';
import { secretPartOf, type Span } from '@runtime-enforcer/api/credentials/credential-values';
import { findCredentialsIn, type KnownValues } from '@runtime-enforcer/api/credentials/redaction';

/**
 * The most credentials that are handled for one container. Each of them must be looked for in every recorded argument.
 */
const MAX_VALUES = 256;
/**
 * The number of bytes at the start of a value that are searched. The kernel reports no more than this for all arguments
 * of an exec together.
 */
const MAX_VALUE_BYTES = 1024;
const MAX_NAME_BYTES = 256;
/** The number of bytes at the start of a variable that are searched for credentials. The rest is ignored. */
export const MAX_VARIABLE_BYTES = MAX_NAME_BYTES + MAX_VALUE_BYTES;

/** The shortest value that is treated as a credential. A shorter value could be an ordinary word. */
export const MIN_VALUE_BYTES = 8;
/** Matches a short value of only lowercase letters, such as `postgres`, which could also be an ordinary word. */
const SHORT_WORD = /^[a-z]{0,9}$/;
/**
 * If an argument was truncated in the middle of a credential, the remaining part is redacted only if it has at least
 * this many bytes. Fewer bytes could match by chance.
 */
const MIN_CUT_BYTES = 3;
/** Matches a URL that has no user, password or query, such as `https://auth.example.org:8443/token`. */
const URL_WITHOUT_CREDENTIAL = /^\w+:\/\/[\w.:/[\]-]*$/;

export class ContainerCredentials implements KnownValues {
  /**
   * False if the container has so many environment variables that some were skipped. A credential from a skipped
   * variable is redacted only where its position reveals it, such as after `--password`.
   */
  readonly isComplete: boolean;
  /** The credentials found so far, with one character for each byte. The field is private so that no log shows it. */
  readonly #values = new Set<string>();
  /** The variables that are still to be searched. It is undefined once the search has ended. */
  #unsearched: Iterator<Uint8Array, unknown> | undefined;

  /** @param variables the container's variables as `NAME=VALUE`. They are not read until the search runs. */
  constructor(variables: Iterable<Uint8Array>, { isComplete } = { isComplete: true }) {
    this.#unsearched = variables[Symbol.iterator]();
    this.isComplete = isComplete;
  }

  get isSearched(): boolean {
    return this.#unsearched === undefined;
  }

  /** Searches the next variable for credentials. Several callers may advance the same search. */
  searchNext(): void {
    const next = this.#unsearched?.next();
    if (next === undefined || next.done === true || this.#values.size > MAX_VALUES) {
      this.#unsearched = undefined;
      return;
    }
    for (const value of findInVariable(next.value)) if (!isOrdinaryWord(value)) this.#values.add(value);
  }

  /**
   * Returns the credentials to pass to `redactArguments` as its option `known`. The result is undefined if the
   * container has no credential, and the string `unknown` if it has too many.
   *
   * This method blocks until all environment variables have been searched. To avoid that, first call `searchNext` until
   * `isSearched` is true.
   */
  toKnown(): KnownValues | 'unknown' | undefined {
    const { size } = this.#finishSearch();
    if (size > MAX_VALUES) return 'unknown';
    return size === 0 ? undefined : this;
  }

  #finishSearch(): ReadonlySet<string> {
    while (!this.isSearched) this.searchNext();
    return this.#values;
  }

  findIn(text: string, { isCut }: { readonly isCut: boolean }): Span[] {
    const spans: Span[] = [];
    for (const value of this.#finishSearch()) {
      if (value.length > text.length && !isCut) continue;
      for (let at = text.indexOf(value); at >= 0; at = text.indexOf(value, at + value.length))
        spans.push({ start: at, end: at + value.length });
      const start = isCut ? findCutValue(text, value) : undefined;
      if (start !== undefined) spans.push({ start, end: text.length });
    }
    return spans;
  }
}

/**
 * Returns the credentials in one variable: its value if the name suggests a credential, and any password inside the
 * value, such as in a URL or in command-line options.
 */
function findInVariable({ buffer, byteOffset, length }: Uint8Array): string[] {
  const text = Buffer.from(buffer, byteOffset, length).toString('latin1', 0, MAX_VARIABLE_BYTES);
  const valueAt = text.indexOf('=') + 1;
  // A Secret that was made from a file often ends with a line break, which applications remove before they use it.
  const value = text.slice(valueAt, valueAt + MAX_VALUE_BYTES).replace(/\r?\n$/, '');
  const named = [secretPartOf(value, credentialKindOf(text.slice(0, valueAt - 1)))];
  if (!/[=: ]/.test(value) || URL_WITHOUT_CREDENTIAL.test(value) || !mayHoldCredential(value)) return named;
  return [...named, ...findCredentialsIn(value).flatMap(withDecoded)];
}

function isOrdinaryWord(value: string): boolean {
  return value.length < MIN_VALUE_BYTES || SHORT_WORD.test(value);
}

/**
 * Returns the index at which a truncated argument ends with the first {@link MIN_CUT_BYTES} or more bytes of `value`,
 * or undefined if it does not.
 */
function findCutValue(text: string, value: string): number | undefined {
  const start = value.slice(0, MIN_CUT_BYTES);
  for (let at = text.indexOf(start, text.length - value.length); at >= 0; at = text.indexOf(start, at + 1)) {
    if (value.startsWith(text.slice(at))) return at;
  }
  return undefined;
}

/**
 * Returns a value and its percent-decoded form, because an application decodes a URL's password before passing it on.
 */
function withDecoded(value: string): string[] {
  const decode = (_escape: string, hex: string): string => String.fromCharCode(Number.parseInt(hex, 16));
  return [value, value.replaceAll(/%([\da-f]{2})/gi, decode)];
}
