// Finds credentials by their place in the words of one command. The words have no shell quoting any more.
import { fileNameOf } from '../paths/executable-path.ts';
import { CREDENTIAL_HINT, isCredentialName } from '../shell/credential-names.ts';

/** A part of a word. */
export interface Span {
  readonly start: number;
  readonly end: number;
}

/** How a client takes its password. */
interface Client {
  readonly name: RegExp;
  /** Matches the option at the start of a word. The value follows in that word, or is the next word. */
  readonly option: RegExp;
  /** Without an attached value, the client asks for the password. */
  readonly isAttachedOnly?: true;
  /** The value begins with a user's name and this character. */
  readonly afterUser?: string;
}

const CLIENTS: readonly Client[] = [
  { name: /^(?:mysql\w*|maria(?:db[\w-]*|backup)|xtrabackup|7z[ar]?)$/, option: /^-p/, isAttachedOnly: true },
  // `login` is the subcommand of docker, podman, helm, oc and az.
  {
    name: /^(?:mongo[a-z]*|cqlsh|cypher-shell|mydumper|myloader|rabbitmqadmin|sshpass|login)$/,
    option: /^-p/,
  },
  { name: /^(?:(?:redis|valkey|keydb)-(?:cli|benchmark))$/, option: /^-a/ },
  { name: /^(?:sqlcmd|bcp|[it]sql|ipmitool|mosquitto_[ps]ub|(?:un)?zip)$/, option: /^-P/ },
  { name: /^(?:ldap[a-z]+)$/, option: /^-w/ },
  { name: /^(?:influx)$/, option: /^-t/ },
  { name: /^(?:openssl)$/, option: /^-k$/ },
  { name: /^(?:curl|etcdctl)$/, option: /^(?:-[fiIkLsSv]*[uU]|--(?:proxy-)?user(?:=|$))/, afterUser: ':' },
  { name: /^(?:https?|xh)$/, option: /^-a/, afterUser: ':' },
  { name: /^(?:lftp)$/, option: /^-u/, afterUser: ',' },
  { name: /^(?:smbclient)$/, option: /^-U/, afterUser: '%' },
  { name: /^(?:sqlplus|expdp|impdp)$/, option: /^\w+\/(?=.+@)/, isAttachedOnly: true },
];
const CLIENT_NAMES = CLIENTS.map(({ name }) => name.source.slice(1, -1)).join('|');
const ANY_CLIENT = new RegExp(`^(?:${CLIENT_NAMES})$`);
const OTHER_HINT = new RegExp(String.raw`:\/\/|@|IDENTIFIED|identified|\b(?:${CLIENT_NAMES})\b`);
/** Their `-p` is a port or a switch, also below sshpass, and their first operand is a host of any name. */
const REMOTE_SHELL = /^(?:autossh|rsync|scp|sftp|ssh|ssh-copy-id)$/;
/** For them, `--password` without `=` is a switch. */
const PROMPTING_CLIENT = /^(?:psql|pg_\w+|mysql\w*|mariadb[\w-]*)$/;

const OPTION = /^(?:-[a-zA-Z]|--[a-z][a-z-]*(?:=.*)?)$/s;
const NAME_AND_SEPARATOR = /(?<![\w.-])([\w.-]+)(["'\]]{0,2} ?(?:=>|[=:]) *)/g;
const SCHEME = /^(?:basic|bearer|token|apikey)(?: +|$)/i;
const QUOTED_VALUE = /^(?:"(?:[^"\\]|\\.)*|'(?:[^'\\]|\\.)*)/s;
/** The next field of a form, or of a connection string. */
const NEXT_FIELD = /[&; ][a-zA-Z_]{2,}=/;
/** The first group of each is a password. That of a URL ends at the last `@` before the path, or else holds a slash. */
const PASSWORDS = [
  /:\/\/[^/: [?"]*:([^/ ]+(?=@)|(?!\d+[/?])[^@ ]{1,128}(?=@))/dg,
  /(?:^|[= ])[\w.-]+:([^ ]{1,128})@(?:tcp|unix)\(/dg,
  /\b(?:password|identified by) +'((?:[^']|'')+)/dgi,
];
const CUT_URL = /:\/\/[^/: [?"]*:((?!\d+[/?])[^@ ]{1,128})$/d;
/** Switches, methods of authentication, references to variables and files, and paths. */
const NO_CREDENTIAL = [
  /^(?:-|\d|true|false|yes|no|on|off|none|null|stdin|trust|peer|md5|scram-sha-256)$/i,
  /^(?:\$[({]?[A-Z_]+[)}]?|env:[A-Z_]+|fd:\d)$/,
  /^(?:file:\/*|@)?(?:\.\.?|~|\0|\/[a-z]{3,})(?:\/[a-z\d_.-]+)+$/,
];

/** False if no word of the text can hold a credential by its place. That spares most commands the search. */
export function mayHoldCredential(text: string): boolean {
  return CREDENTIAL_HINT.test(text) || OTHER_HINT.test(text);
}

/** Whether a value in a credential's place is a credential. */
export function isCredentialValue(value: string): boolean {
  return value !== '' && !NO_CREDENTIAL.some((pattern) => pattern.test(value));
}

/** For each word of a command, where the option or the name before it makes a credential begin. */
export function findOptionValues(words: readonly string[]): ReadonlyMap<number, Span> {
  const found = new Map<number, Span>();
  const add = (index: number, start: number): void => {
    const word = words[index] ?? '';
    if (isCredentialValue(word.slice(start))) found.set(index, { start, end: word.length });
  };
  const clients = new Set<Client>();
  let prompts = false;
  for (const [index, word] of words.entries()) {
    if (found.has(index)) continue;
    const next = words[index + 1] ?? '';
    if (/^--?[a-zA-Z][\w.-]+$/.test(word) && !prompts && !OPTION.test(next) && isCredentialName(word))
      add(index + 1, 0);
    if (word.endsWith(':') && isCredentialName(/(?<![\w-])[\w-]+(?=:$)/.exec(word)?.[0] ?? '')) {
      const scheme = SCHEME.exec(next)?.[0] ?? '';
      if (scheme === next) add(index + 2, 0);
      else add(index + 1, scheme.length);
    }
    for (const client of clients) {
      const place = findClientValue(client, word, next);
      if (place !== undefined) add(index + place.wordsAhead, place.start);
    }

    // A client can follow any wrapper. After an option such as `-h`, its name is that of a host.
    const name = fileNameOf(word);
    const previous = words[index - 1] ?? '';
    if (REMOTE_SHELL.test(name)) clients.clear();
    if (/^(?:-[dhHuU]|--host)$/.test(previous) || REMOTE_SHELL.test(previous)) continue;
    prompts ||= index === 0 && PROMPTING_CLIENT.test(name);
    if (!ANY_CLIENT.test(name)) continue;
    for (const client of CLIENTS) if (client.name.test(name)) clients.add(client);
  }
  return found;
}

function findClientValue(
  { option, isAttachedOnly, afterUser = '' }: Client,
  word: string,
  next: string,
): { readonly wordsAhead: number; readonly start: number } | undefined {
  const length = option.exec(word)?.[0].length;
  if (length === undefined) return undefined;
  const isAttached = length < word.length;
  if (!isAttached && (isAttachedOnly === true || OPTION.test(next))) return undefined;
  const at = isAttached ? word.indexOf(afterUser, length) : next.indexOf(afterUser);
  return at < 0 ? undefined : { wordsAhead: isAttached ? 0 : 1, start: at + afterUser.length };
}

/** The credentials that a word names itself: as `NAME=VALUE`, a header, a URL, JSON or SQL. */
export function findNamedValues(word: string, { isCut }: { readonly isCut: boolean }): Span[] {
  const spans: Span[] = [];
  for (const { index, 1: name = '', 2: separator = '' } of word.matchAll(NAME_AND_SEPARATOR)) {
    if (index < (spans.at(-1)?.end ?? 0)) continue;
    const before = word.charAt(index - 1);
    const isOfQuery = (before === '?' || before === '&') && name === 'key';
    const isOfOdbc = before === ';' && name === 'PWD';
    if (!isOfQuery && !isOfOdbc && !isCredentialName(name)) continue;
    const at = index + name.length + separator.length;
    const span = measureValue({ before, name, separator }, word.slice(at));
    if (span !== undefined) spans.push({ start: at + span.start, end: at + span.end });
  }
  const matches = /[@']/.test(word) ? PASSWORDS.flatMap((pattern) => [...word.matchAll(pattern)]) : [];
  for (const match of isCut ? [...matches, CUT_URL.exec(word)] : matches) {
    const [start, end] = match?.indices?.[1] ?? [0, 0];
    spans.push({ start, end });
  }
  return spans.filter(({ start, end }) => isCredentialValue(word.slice(start, end)));
}

/** Where the value lies in `rest`, which follows a credential's name. Undefined if the name has no value here. */
function measureValue(
  { before, name, separator }: Readonly<Record<'before' | 'name' | 'separator', string>>,
  rest: string,
): Span | undefined {
  const upTo = (delimiter: RegExp, start = 0): Span => {
    const length = rest.slice(start).search(delimiter);
    return { start, end: length < 0 ? rest.length : start + length };
  };
  // As in `--env=TOKEN=…`, a name after `=` begins a value of its own.
  const isFirst = before === '' || before === '=';
  if (isFirst && separator.startsWith('=')) {
    const { end } = /^[a-zA-Z][a-z_]+$/.test(name) ? upTo(NEXT_FIELD) : { end: rest.length };
    return { start: 1 - separator.length, end };
  }
  // `auth:8080` is a host, and `/token:latest` an image.
  const isHeader = /^(?:-H)?(?:x-|(?:proxy-)?authorization$|cookie$|private-token$)/i.test(name);
  if (separator === ':' && !isHeader && before !== '{' && before !== ',') return undefined;
  const schemeAt = (start: number): number => start + (SCHEME.exec(rest.slice(start))?.[0].length ?? 0);
  if (isFirst) return { start: schemeAt(0), end: rest.length };
  if (before === '?' || before === '&') return upTo(/[&\n ]/);
  const quoted = QUOTED_VALUE.exec(rest)?.[0];
  if (quoted !== undefined) return { start: Math.min(schemeAt(1), quoted.length), end: quoted.length };
  if (before === ';') return upTo(/[;\n ]/);
  // An object or a list has names of its own. Words between blanks are read like those of a shell command.
  if (/^[{[]/.test(rest) || before === '/' || (/[ \t\n]/.test(before) && separator === '=')) return undefined;
  return upTo(/[,}'"\n ]/, schemeAt(0));
}
