// Finds the credentials that a single word reveals by its form, such as `PASSWORD=VALUE`, a header, a URL, JSON or SQL.
// Shell quoting has already been removed from the word.
import { credentialKindOf } from '../shell/credential-names.ts';
import {
  type CredentialForm,
  isCredentialValue,
  isTokenAsUser,
  secretPartOf,
  type Span,
} from './credential-values.ts';

/** A name that suggests a credential, such as `password`, with what surrounds it in a word. */
interface NameInWord {
  /** The character before the name. It is empty if the name begins the word or follows `=`, as in `--env=TOKEN=…`. */
  readonly before: string;
  readonly name: string;
  readonly separator: string;
  /** The rest of the word after the separator. */
  readonly rest: string;
}

interface NamedPlace extends CredentialForm {
  readonly matches: (found: NameInWord) => boolean;
  /** Returns the range of `rest` that holds the value. */
  readonly measure: (found: NameInWord) => Span;
}

interface PatternPlace extends CredentialForm {
  /** Matches the credential with its context. The first capture group is the credential itself. */
  readonly pattern: RegExp;
  /**
   * Used in addition to `pattern` if the kernel has truncated the word. It matches a credential at the end of the word,
   * even though what normally follows it, such as `@host`, is missing.
   */
  readonly cutPattern?: RegExp;
  readonly accepts?: (value: string) => boolean;
}

const NAME_AND_SEPARATOR = /(?<![\w.-])([\w.-]+)(["'\]]{0,2} ?(?:=>|[=:]) *)/g;
const SCHEME = /^(?:basic|bearer|token|apikey)(?: +|$)/i;
const QUOTED_VALUE = /^(?:"(?:[^"\\]|\\.)*|'(?:[^'\\]|\\.)*)/s;
/** Matches the start of the next field in a form or a connection string, such as `&user=`. */
const NEXT_FIELD = /[&; ][a-zA-Z_]{2,}=/;
const FIELD_NAME = /^[a-zA-Z][a-z_]+$/;
const HEADER_NAME = /^(?:-H)?(?:x-|(?:proxy-)?authorization$|cookie$|private-token$)/i;
const PASSWORD_NAME = /(?:pass(?:word|wd|phrase)?|pwd)$/i;
const TOKEN_NAME = /(?:secret|token|key)$/i;
/** Matches a port, a version, or lowercase words such as `latest` and `rotate-all`. */
const PORT_TAG_OR_TASK =
  /^(?:v?\d{1,5}(?:\.\d+)*(?:-[a-z][\w.]*)?|[a-z]+(?:[_:-][a-z]+)*)(?:$|[\s/@,;:'"([])/;
/**
 * A quick test before the slower `PATTERN_PLACES`. Each `pattern` there needs an `@` or a quote, so a word without
 * these characters is skipped.
 */
const PATTERN_HINT = /[@'"]/;

/**
 * The forms in which a value follows the name of a credential. The first form that matches decides where the value
 * ends.
 */
const NAMED_PLACES: readonly NamedPlace[] = [
  {
    name: 'a field of a form',
    example: "curl -d 'password=VALUE&user=app' host",
    matches: (found) => isAssignment(found) && FIELD_NAME.test(found.name),
    measure: ({ separator, rest }) => ({ start: 1 - separator.length, end: upTo(NEXT_FIELD, rest).end }),
  },
  {
    name: 'a variable, or an option with `=`',
    example: 'PGPASSWORD=VALUE pg_dump shop',
    matches: isAssignment,
    measure: ({ separator, rest }) => ({ start: 1 - separator.length, end: rest.length }),
  },
  {
    name: 'a header',
    example: "http host 'Authorization: Bearer VALUE'",
    matches: ({ before }) => before === '',
    measure: ({ rest }) => ({ start: skipScheme(rest, 0), end: rest.length }),
  },
  {
    name: 'a query parameter',
    example: "curl 'https://host/?access_token=VALUE&page=1'",
    matches: isInQuery,
    measure: ({ rest }) => upTo(/[&\n ]/, rest),
  },
  {
    name: 'a quoted value, as in JSON',
    example: `curl -d '{"apiKey":"VALUE"}' host`,
    matches: ({ rest }) => QUOTED_VALUE.test(rest),
    measure: ({ rest }) => {
      const end = QUOTED_VALUE.exec(rest)?.[0].length ?? 0;
      return { start: Math.min(skipScheme(rest, 1), end), end };
    },
  },
  {
    name: 'a connection string',
    example: "migrate 'Server=db;PWD=VALUE;Uid=app'",
    matches: ({ before }) => before === ';',
    measure: ({ rest }) => upTo(/[;\n ]/, rest),
  },
  {
    name: 'a list of settings',
    example: 'mount -o user=app,password=VALUE,ro /mnt',
    matches: ({ before, separator, rest }) => {
      const hasOwnNames = /^[{[]/.test(rest);
      // Skip a `NAME=VALUE` that follows a blank. It is found later, when the string is split into words.
      const isOwnWord = /[ \t\n]/.test(before) && separator === '=';
      return !hasOwnNames && !isOwnWord && before !== '/';
    },
    measure: ({ rest }) => upTo(/[,}'"\n ]/, rest, skipScheme(rest, 0)),
  },
];

const PATTERN_PLACES: readonly PatternPlace[] = [
  {
    name: 'the password of a URL',
    example: 'pg_dump postgres://app:VALUE@db/shop',
    // The password ends at the last `@` before the path. The second alternative is for a password that contains `/`.
    pattern: /:\/\/[^/: [?"]*:([^/ ]+(?=@)|(?!\d+[/?])[^@ ]{1,128}(?=@))/dg,
    cutPattern: /:\/\/[^/: [?"]*:((?!\d+[/?])[^@ ]{1,128})$/dg,
  },
  {
    name: 'a token as the user of a URL',
    example: 'git clone https://VALUE@host/site.git',
    pattern: /:\/\/([^/:@ [?"]+)(?::[^/ ]*)?@/dg,
    cutPattern: /:\/\/([\w%=+-]+)(?::[^/@ ]*)?$/dg,
    accepts: isTokenAsUser,
  },
  {
    name: 'a URL of Redis without a user',
    example: 'redis-cli -u redis://VALUE@cache ping',
    pattern: /\b(?:redis|valkey)s?:\/\/([^: ]{1,256})@/dg,
  },
  {
    name: "an address of Go's MySQL driver",
    example: "migrate 'app:VALUE@tcp(db)/shop'",
    pattern: /(?:^|[= ])[\w.-]+:([^ ]{1,128})@(?:tcp|unix)\(/dg,
  },
  {
    name: 'SQL, in single quotes',
    example: `psql -c "ALTER USER app PASSWORD 'VALUE'"`,
    pattern: /\b(?:password|identified +(?:with +\S+ +)?by)(?: +|\()'((?:[^']|'')+)/dgi,
  },
  {
    name: 'SQL, in double quotes',
    example: `mysql -e 'ALTER USER app IDENTIFIED BY "VALUE"'`,
    pattern: /(?<![\w-])(?:password|identified +(?:with +\S+ +)?by)(?: +|\()"((?:[^"]|"")+)/dgi,
  },
];

export const WORD_FORMS: readonly CredentialForm[] = [...NAMED_PLACES, ...PATTERN_PLACES];

/** Returns the ranges of a word that hold a credential in one of the {@link WORD_FORMS}. The ranges can overlap. */
export function findInWord(word: string, { isCut }: { readonly isCut: boolean }): Span[] {
  const spans = findNamedValues(word);
  if (!isCut && !PATTERN_HINT.test(word)) return spans;
  for (const { pattern, cutPattern, accepts = isCredentialValue } of PATTERN_PLACES) {
    const matches = [...word.matchAll(pattern)];
    if (isCut && cutPattern !== undefined) matches.push(...word.matchAll(cutPattern));
    for (const match of matches) {
      const [start, end] = match.indices?.[1] ?? [0, 0];
      if (accepts(word.slice(start, end))) spans.push({ start, end });
    }
  }
  return spans;
}

function findNamedValues(word: string): Span[] {
  const spans: Span[] = [];
  for (const { index, 1: name = '', 2: separator = '' } of word.matchAll(NAME_AND_SEPARATOR)) {
    if (index < (spans.at(-1)?.end ?? 0)) continue;
    const at = index + name.length + separator.length;
    const found = { before: word.charAt(index - 1).replace('=', ''), name, separator, rest: word.slice(at) };
    const isSecretOnlyHere = (name === 'key' && isInQuery(found)) || (name === 'PWD' && found.before === ';');
    const kind = isSecretOnlyHere ? 'secret' : credentialKindOf(name);
    if (kind === undefined || isHostOrImage(found)) continue;
    const value = NAMED_PLACES.find(({ matches }) => matches(found))?.measure(found);
    if (value === undefined) continue;
    const end = at + value.end;
    const secret = secretPartOf(word.slice(at + value.start, end), kind);
    if (secret !== '') spans.push({ start: end - secret.length, end });
  }
  return spans;
}

function isAssignment({ before, separator }: NameInWord): boolean {
  return before === '' && separator.startsWith('=');
}

function isInQuery({ before }: NameInWord): boolean {
  return before === '?' || before === '&';
}

/**
 * Whether a `NAME:VALUE` without a blank is taken for something other than a credential: a host (`auth:8080`), an image
 * (`registry/token:latest`), a task (`secret:rotate`), or a part of an ARN. It never is if the name is that of a known
 * header, or follows `{` or `,`.
 */
function isHostOrImage({ before, name, separator, rest }: NameInWord): boolean {
  if (separator !== ':' || HEADER_NAME.test(name) || before === '{' || before === ',') return false;
  if (/[/@:]/.test(before) || rest.startsWith(':')) return true;
  if (PASSWORD_NAME.test(name)) return false;
  return !TOKEN_NAME.test(name) || rest.startsWith('/') || PORT_TAG_OR_TASK.test(rest);
}

function upTo(delimiter: RegExp, text: string, start = 0): Span {
  const length = text.slice(start).search(delimiter);
  return { start, end: length < 0 ? text.length : start + length };
}

/** Returns the index at which a credential begins, after skipping a scheme such as `Bearer ` at `start`. */
export function skipScheme(text: string, start: number): number {
  return start + (SCHEME.exec(text.slice(start))?.[0].length ?? 0);
}
