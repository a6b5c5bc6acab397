// Recognizes a token because it looks random, even if no name such as `--token` precedes it. The agent redacts such
// values in recorded arguments, and the plugin warns about them in the rules of a policy.
import type { Span } from './credential-values.ts';

/** The settings that hold commands. */
interface CommandLists {
  readonly allowedShellCommands?: readonly string[];
  readonly allowedCommands?: readonly { readonly command: readonly string[] }[];
}

/** The warning for a command that is about to be allowed and seems to contain a token. */
export const TOKEN_CAVEAT =
  'a value in the command looks like a token, and is visible to everybody who can read the policy; if the value is a credential, write {}{} in its place, or pass it in an environment variable or a file';

/**
 * Patterns for the parts of a command that can look random but are not secret. `findTokens` removes these parts before
 * it looks for tokens.
 */
const PUBLIC_PARTS = {
  /** A UUID, such as `3f2b8c1e-9d4a-4e7b-a1c6-5e8f0d2b7a93`. */
  uuid: /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/gi,
  /** A digest that names its algorithm, such as `sha256:9f86d0…` or `sha512-z4PhNX…==`. */
  digest: /\b(?:sha-?(?:1|224|256|384|512)|md5|blake[23][bs]?)[:=/-](?:[\da-f]{32,}\b|[a-z\d+/]{22,})/gi,
  /**
   * The host of a URL, such as `d1x7k2q9zb4w8m3f.example.net:8443`. It must contain a dot, because some clients take a
   * token in place of the host, as in `slack://TOKEN/channel`.
   */
  host: /(?<=:\/\/|@)[a-z\d-]+(?:\.[a-z\d-]+)+(?::\d+)?(?=[/\s'"?]|$)/g,
  /** The top-level domain before a path, such as `.io` in `example.io/hooks`. */
  topLevelDomain: /\.[a-z]+(?::\d+)?(?=\/)/g,
  /** A short option before an attached value, such as `-k` in `-kVALUE`. */
  option: /(?<![^\s'"])-[a-z]/gi,
} as const;

/** Matches at least 16 characters of the Base64 alphabet, including its variant for URLs. */
const ENCODED_RUN = /[\w+/-]{16,}/g;
const VALUE_CHARACTER = /[\w+-]/;
const PART = /[a-z\d]+/gi;
const MIN_CHARACTERS = 16;
/**
 * A string counts as random if at least this share of its adjacent character pairs is unusual in words, such as `qz` or
 * `x7`. The share is about 0.7 in Base64, 0.5 in random letters, and 0.1 in names.
 */
const MIN_ODD_SHARE = 0.4;
/**
 * The fewest different digits in a random hexadecimal token. A counter such as `000000010000000A000000FF` has fewer.
 */
const MIN_HEX_VARIETY = 9;
/** The fewest different characters in any token. Padding such as `xxxxxxxxxxxxxxxx` has fewer. */
const MIN_VARIETY = 6;
/** Each letter, and the letters that often follow it in English words. */
const FOLLOWERS =
  'a:bcdfgiklmnprstuvwxy b:aceijlorsuy c:acehiklorstuy d:abdeilorsuy e:abcdefgilmnpqrstvwxy f:aefilorstuy g:aeghilnorsu ' +
  'h:aeiortu i:abcdefglmnoprstvxz j:aeosu k:aeisu l:adefilopstuy m:abeilmopsuy n:acdefgiklnopstuvy o:abcdfgiklmnoprstuvwx ' +
  'p:adehiloprstuy q:lu r:acdefgiklmnoprstuvy s:acehiklmopqstuy t:acehilmoprstuy u:abcdefgilmnprst v:aeio w:aehinors ' +
  'x:ceipt y:emnopst z:aeio';
const USUAL_PAIRS: ReadonlySet<string> = new Set(
  FOLLOWERS.split(' ').flatMap((row) => Array.from(row.slice(2), (next) => row.charAt(0) + next)),
);

/**
 * Returns the parts of a string that look like random tokens. This is a guess. It misses short tokens, passwords that
 * people have chosen, and random strings that resemble words. It also reports public keys, and hashes without a prefix.
 */
export function findTokens(text: string): string[] {
  if (text.search(ENCODED_RUN) < 0) return [];
  let rest = text;
  for (const pattern of Object.values(PUBLIC_PARTS)) rest = rest.replaceAll(pattern, ' ');
  return (rest.match(ENCODED_RUN) ?? []).flatMap(splitAtWords).filter(isRandom);
}

/**
 * Returns the ranges of a string that hold a token. What {@link findTokens} finds may be only a part of the secret, so
 * a range also covers adjacent word characters, further dot-separated parts with a token, as in a JWT, and Base64
 * padding. It does not cover an option such as `--key`.
 */
export function findTokenSpans(text: string, tokens: readonly string[] = findTokens(text)): Span[] {
  const spans: Span[] = [];
  for (const token of new Set(tokens)) {
    for (let at = text.indexOf(token); at >= 0; at = text.indexOf(token, at + token.length)) {
      let start = at;
      while (VALUE_CHARACTER.test(text.charAt(start - 1))) start--;
      if (!/\w/.test(text.charAt(start))) start = at;
      let end = at + token.length;
      while (VALUE_CHARACTER.test(text.charAt(end))) end++;
      while (text.charAt(end) === '=') end++;
      spans.push({ start, end });
    }
  }
  const joined: Span[] = [];
  for (const span of spans.toSorted((one, other) => one.start - other.start)) {
    const last = joined.at(-1);
    const continues =
      last !== undefined && (span.start <= last.end || text.slice(last.end, span.start) === '.');
    if (continues) joined.splice(-1, 1, { start: last.start, end: Math.max(last.end, span.end) });
    else joined.push(span);
  }
  return joined;
}

/** Returns the values that look like tokens in `allowedShellCommands` and `allowedCommands`. */
export function findListedTokens({
  allowedShellCommands = [],
  allowedCommands = [],
}: CommandLists): string[] {
  return [...allowedShellCommands, ...allowedCommands.flatMap(({ command }) => command)].flatMap(findTokens);
}

/** Removes ordinary words from a string, and returns the pieces between them. `/services/T1/x9Qz` gives `T1/x9Qz`. */
function splitAtWords(run: string): string[] {
  const isWord = (part: string): boolean =>
    /^[a-z]{3,}$/i.test(part) && countOddPairs(part) <= part.length / 8;
  const stretches = run.replaceAll(PART, (part) => (isWord(part) ? ' ' : part)).split(' ');
  return stretches.flatMap((stretch) => /[a-z\d].*[a-z\d]/i.exec(stretch)?.[0] ?? []);
}

function isRandom(stretch: string): boolean {
  if (new Set(stretch).size < MIN_VARIETY) return false;
  const parts = stretch.match(PART) ?? [];
  if (parts.some((part) => isRandomHex(part) || hasManyOddPairs([part]))) return true;
  // Several short parts are checked together only if they mix upper and lower case, as Base64 does. Otherwise a
  // generated name such as `web-7d9f8b6c5d-x2k4p` would count as a token.
  const changesOfCase = stretch.match(/[a-z]\d*[A-Z]/g) ?? [];
  return changesOfCase.length >= 2 && hasManyOddPairs(parts);
}

function isRandomHex(part: string): boolean {
  const isHex = /^[\da-f]+$/i.test(part) && /[a-f]/i.test(part);
  return isHex && part.length >= MIN_CHARACTERS && new Set(part).size >= MIN_HEX_VARIETY;
}

function hasManyOddPairs(parts: readonly string[]): boolean {
  const { length } = parts.join('');
  const odd = parts.reduce((sum, part) => sum + countOddPairs(part), 0);
  return length >= MIN_CHARACTERS && odd >= MIN_ODD_SHARE * (length - parts.length);
}

function countOddPairs(part: string): number {
  let count = 0;
  for (let index = 0; index + 1 < part.length; index++) {
    const pair = part.slice(index, index + 2);
    const isNumber = /\d\d/.test(pair);
    const beginsWord = /^.[A-Z][a-z]{3}/.test(part.slice(index, index + 5));
    const isInWord = USUAL_PAIRS.has(pair.toLowerCase()) && !/[a-z][A-Z]/.test(pair);
    if (!isNumber && !beginsWord && !isInWord) count++;
  }
  return count;
}
