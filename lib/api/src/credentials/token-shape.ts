// Recognizes a token by its shape, where no known place shows it. This guards only the way into a policy. An agent never
// redacts by shape, because an attacker's encoded payload looks the same, and a responder needs it.

/** The settings that hold commands. */
interface CommandLists {
  readonly allowedShellCommands?: readonly string[];
  readonly allowedCommands?: readonly { readonly command: readonly string[] }[];
}

/** A clause about an entry. */
export const TOKEN_CAVEAT =
  'a value in the command looks like a token, and is visible to everybody who can read the policy; if the value is a credential, write {}{} in its place, or pass it in an environment variable or a file';

/** They can look random, and are no secrets. */
const PUBLIC_PARTS = {
  /** `3f2b8c1e-9d4a-4e7b-a1c6-5e8f0d2b7a93` */
  uuid: /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/gi,
  /** `sha256:9f86d0…`, or `sha512-z4PhNX…==` */
  digest: /\b(?:sha-?(?:1|224|256|384|512)|md5|blake[23][bs]?)[:=/-](?:[\da-f]{32,}\b|[a-z\d+/]{22,})/gi,
  /** `d1x7k2q9zb4w8m3f.example.net:8443` in a URL. Some clients take a token there, as in `slack://TOKEN/channel`. */
  host: /(?<=:\/\/|@)[a-z\d-]+(?:\.[a-z\d-]+)+(?::\d+)?(?=[/\s'"?]|$)/g,
  /** `.io` in `example.io/hooks` */
  topLevelDomain: /\.[a-z]+(?::\d+)?(?=\/)/g,
  /** `-k` in `-kVALUE` */
  option: /(?<![^\s'"])-[a-z]/gi,
} as const;

/** Letters and digits, with the further characters of base64, also of its form for URLs. */
const ENCODED_RUN = /[\w+/-]{16,}/g;
const PART = /[a-z\d]+/gi;
const MIN_CHARACTERS = 16;
/** Of the pairs of adjacent characters, about 0.7 are odd in base64, 0.5 in random letters, and 0.1 in names. */
const MIN_ODD_SHARE = 0.4;
/** A hexadecimal counter, such as `000000010000000A000000FF`, has fewer different characters. */
const MIN_HEX_VARIETY = 9;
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
 * The parts of a text that look like random tokens. This is a guess: it misses short tokens, passwords that people have
 * chosen, and a random text that happens to resemble words. It also finds public keys, and hashes without a prefix.
 */
export function findTokens(text: string): string[] {
  if (text.search(ENCODED_RUN) < 0) return [];
  let rest = text;
  for (const pattern of Object.values(PUBLIC_PARTS)) rest = rest.replaceAll(pattern, ' ');
  return (rest.match(ENCODED_RUN) ?? []).flatMap(splitAtWords).filter(isRandom);
}

/** The tokens in the entries for commands. */
export function findListedTokens({
  allowedShellCommands = [],
  allowedCommands = [],
}: CommandLists): string[] {
  return [...allowedShellCommands, ...allowedCommands.flatMap(({ command }) => command)].flatMap(findTokens);
}

/** What remains of `/services/T1/x9Qz` without its words: `T1/x9Qz`. */
function splitAtWords(run: string): string[] {
  const isWord = (part: string): boolean =>
    /^[a-z]{3,}$/i.test(part) && countOddPairs(part) <= part.length / 8;
  const stretches = run.replaceAll(PART, (part) => (isWord(part) ? ' ' : part)).split(' ');
  return stretches.flatMap((stretch) => /[a-z\d].*[a-z\d]/i.exec(stretch)?.[0] ?? []);
}

function isRandom(stretch: string): boolean {
  const parts = stretch.match(PART) ?? [];
  if (parts.some((part) => isRandomHex(part) || hasManyOddPairs([part]))) return true;
  // Short parts count together only in base64. Those of `web-7d9f8b6c5d-x2k4p` are a generated name.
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
