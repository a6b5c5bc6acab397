// The credentials in the environment of one container, by which redaction finds them wherever they stand. The search of
// one variable can take milliseconds, so it begins only when a record needs it, and can pause after each variable.
import { credentialKindOf } from '../shell/credential-names.ts';
import { mayHoldCredential } from './credential-places.ts';
import { secretPartOf, type Span } from './credential-values.ts';
import { findCredentialsIn, type KnownValues } from './redaction.ts';

/** Each value is looked for in every recorded argument. */
const MAX_VALUES = 256;
/** The kernel reports no more of all arguments together. */
const MAX_VALUE_BYTES = 1024;
const MAX_NAME_BYTES = 256;
/** The rest of a variable is not searched. */
export const MAX_VARIABLE_BYTES = MAX_NAME_BYTES + MAX_VALUE_BYTES;

/** A shorter value could be an ordinary word. */
export const MIN_VALUE_BYTES = 8;
/** So could a slightly longer one of only small letters, as `postgres`. */
const SHORT_WORD = /^[a-z]{0,9}$/;
/** A shorter end of a cut argument matches the start of a value by chance. */
const MIN_CUT_BYTES = 3;
/** As `https://auth.example.org:8443/token`. */
const URL_WITHOUT_CREDENTIAL = /^\w+:\/\/[\w.:/[\]-]*$/;

export class ContainerCredentials implements KnownValues {
  /** False if the container has further variables, whose credentials are found only by their place. */
  readonly isComplete: boolean;
  /** One character for each byte. The fields are private, so that no log and no JSON can show them. */
  readonly #values = new Set<string>();
  /** Undefined once the search has ended. */
  #unsearched: Iterator<Uint8Array, unknown> | undefined;

  /** @param variables each is `NAME=VALUE`. They are read later, by the search. */
  constructor(variables: Iterable<Uint8Array>, { isComplete } = { isComplete: true }) {
    this.#unsearched = variables[Symbol.iterator]();
    this.isComplete = isComplete;
  }

  get isSearched(): boolean {
    return this.#unsearched === undefined;
  }

  /** Searches one more variable. Several callers can take turns. */
  searchNext(): void {
    const next = this.#unsearched?.next();
    if (next === undefined || next.done === true || this.#values.size > MAX_VALUES) {
      this.#unsearched = undefined;
      return;
    }
    for (const value of findInVariable(next.value)) if (!isOrdinaryWord(value)) this.#values.add(value);
  }

  /**
   * What `redactArguments` needs: undefined without a credential, and `unknown` with too many. Like `findIn`, it never
   * answers from a part of the search, but runs the rest without a pause. To avoid that, call `searchNext` first.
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

/** The value of a variable that has a credential's name, and the credentials within a URL or options. */
function findInVariable({ buffer, byteOffset, length }: Uint8Array): string[] {
  const text = Buffer.from(buffer, byteOffset, length).toString('latin1', 0, MAX_VARIABLE_BYTES);
  const valueAt = text.indexOf('=') + 1;
  // A Secret that was made from a file often ends with a line break, which applications remove.
  const value = text.slice(valueAt, valueAt + MAX_VALUE_BYTES).replace(/\r?\n$/, '');
  const named = [secretPartOf(value, credentialKindOf(text.slice(0, valueAt - 1)))];
  if (!/[=: ]/.test(value) || URL_WITHOUT_CREDENTIAL.test(value) || !mayHoldCredential(value)) return named;
  return [...named, ...findCredentialsIn(value).flatMap(withDecoded)];
}

function isOrdinaryWord(value: string): boolean {
  return value.length < MIN_VALUE_BYTES || SHORT_WORD.test(value);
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
